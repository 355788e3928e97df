package client

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
)

func TestFenceAdmits(t *testing.T) {
	term := func(store string, n uint64, supersedes ...string) app.Term {
		return app.Term{Store: store, Number: n, Supersedes: supersedes}
	}
	now := term("s", 5, "lost")
	for name, c := range map[string]struct {
		from, known app.Term
		confirmed   bool
		want        error
		ends        bool // the streams of now
	}{
		"the same term":                   {now, now, true, nil, false},
		"a later term":                    {term("s", 6), now, true, nil, true},
		"an earlier one, overtaken":       {term("s", 4), term("s", 4), true, errOldTerm, false},
		"an earlier one, confirmed since": {term("s", 4), now, true, nil, true},
		"an earlier one takes a report":   {term("s", 4), now, false, nil, false},
		"a restored backup":               {term("restored", 1), now, true, nil, true},
		"a superseded store":              {term("lost", 9), now, true, errSuperseded, false},
		"the same takes a report":         {term("lost", 9), now, false, errSuperseded, false},
		"no term":                         {app.Term{}, now, true, nil, false},
	} {
		var saved []string
		f := NewFence(nil, func(stores []string) { saved = append(saved, stores...) })
		streams, err := f.admit(now, app.Term{}, true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err = f.admit(c.from, c.known, c.confirmed); err != c.want || (streams.Err() != nil) != c.ends {
			t.Errorf("%s: got %v and streams that ended with %v, want %v and %v", name, err, streams.Err(), c.want, c.ends)
		}
		if !slices.Equal(saved, []string{"lost"}) {
			t.Errorf("%s: saved %v", name, saved)
		}
	}
}

func TestNewTermEndsSilentStreams(t *testing.T) {
	var number atomic.Uint64
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		term, _ := json.Marshal(app.Term{Store: "s", Number: number.Add(1)})
		w.Header().Set(api.TermHeader, string(term))
		w.Write([]byte("{}\n"))
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	defer srv.Close()

	c, err := New(Config{URL: srv.URL, Transport: srv.Client().Transport, Fence: NewFence(nil, nil)})
	if err != nil {
		t.Fatal(err)
	}

	err = c.WatchDesiredState(t.Context(), "a", func(wire.CellDesiredState) error {
		if err := c.WatchRoutes(t.Context(), "a", func(wire.RouteUpdate) error { return ErrDone }); err != ErrDone {
			return err
		}
		return nil
	})
	if !errors.Is(err, errOldTerm) || c.Term().Number != 2 {
		t.Errorf("got %v in term %d, want the stream of term 1 to end because of term 2", err, c.Term().Number)
	}
}
