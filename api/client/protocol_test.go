package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"lattice/api"
	"lattice/app"
)

// brainWithProtocol returns a client of a brain that answers all requests but Info with an error code. It counts both kinds.
func brainWithProtocol(t *testing.T, p app.PeerProtocol, code string) (c *Client, infos, others *atomic.Int32) {
	infos, others = new(atomic.Int32), new(atomic.Int32)
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == api.GetInfo.Pattern {
			infos.Add(1)
			fmt.Fprintf(w, `{"protocol": %d}`, p)
			return
		}
		others.Add(1)
		http.Error(w, fmt.Sprintf(`{"error": {"code": %q}}`, code), http.StatusBadRequest)
	}))
	t.Cleanup(srv.Close)

	c, err := New(Config{URL: srv.URL, Transport: srv.Client().Transport, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	return c, infos, others
}

func TestUnsupportedBrainIsRefused(t *testing.T) {
	for _, p := range []app.PeerProtocol{0, app.OldestProtocol - 1} {
		for _, code := range []string{"not_found", "malformed", "method_not_allowed"} {
			c, _, _ := brainWithProtocol(t, p, code)
			_, infoErr := c.Info(t.Context())
			_, valuesErr := c.VariableValues(t.Context(), "shop")

			for _, err := range []error{infoErr, valuesErr} {
				if err == nil || !strings.Contains(err.Error(), app.OldestVersion) {
					t.Errorf("protocol %d, %s: got %v, want the way to upgrade", p, code, err)
				}
			}
		}
	}
}

func TestOlderBrainGetsNoDryRunThatItWouldCarryOut(t *testing.T) {
	c, _, others := brainWithProtocol(t, 0, "not_found")
	if _, err := c.DryRunRemoveUser(t.Context(), "ann"); !errors.Is(err, app.ErrConflict) || others.Load() > 0 {
		t.Errorf("got %v after %d requests", err, others.Load())
	}
}

func TestSupportedBrainIsAskedForItsProtocolOnce(t *testing.T) {
	c, infos, _ := brainWithProtocol(t, app.OldestProtocol, "not_found")
	for range 2 {
		if _, err := c.Variables(t.Context()); !errors.Is(err, app.ErrNotFound) || infos.Load() != 1 {
			t.Errorf("got %v after %d questions", err, infos.Load())
		}
	}
}

func TestPreviousVersionIsCalledTooOld(t *testing.T) {
	for _, p := range []app.PeerProtocol{app.CurrentProtocol - 1, app.CurrentProtocol} {
		c, _, _ := brainWithProtocol(t, p, "not_found")
		for text, mayBeNew := range map[string]bool{`unknown API path "/x"`: true, `unknown field "dev"`: true, `app "x" not found`: false} {
			err := c.explainRefusal(t.Context(), api.CreateFork.Target, api.Errorf(app.ErrNotFound, "%s", text))
			if strings.Contains(err.Error(), "too old") != (mayBeNew && p < app.CurrentProtocol) || !errors.Is(err, app.ErrNotFound) {
				t.Errorf("protocol %d, %s: got %v", p, text, err)
			}
		}
	}
}
