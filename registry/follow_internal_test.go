package registry

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
)

func TestPauseFor(t *testing.T) {
	now := time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"120": 2 * time.Minute, "Fri, 03 Jul 2026 13:00:00 GMT": time.Hour, "Fri, 03 Jul 2026 11:00:00 GMT": time.Second,
		"": usualPause, "-5": usualPause, "soon": usualPause, "4000000000": longestPause,
	} {
		if got := pauseFor(header, now); got != want {
			t.Errorf("%q: got %v, want %v", header, got, want)
		}
	}

	var p pauses
	p.extend("a", now.Add(time.Hour), now)
	p.extend("a", now.Add(time.Second), now)
	if p.check("a", now.Add(time.Minute)) == nil || p.check("a", now.Add(time.Hour)) != nil || p.check("b", now) != nil {
		t.Errorf("got %v, want a pause of an hour for a only", p.until)
	}
}

// Debian's registry neither pages its tags nor refuses HEAD, so this one does.
func TestOddRegistry(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/endless/tags/list", r.URL.Path == "/paged/tags/list" && r.FormValue("last") == "":
			w.Header().Set("Link", `<https://elsewhere.invalid/v2/other/tags/list?last=1.10&n=2>; rel="next"`)
			fmt.Fprint(w, `{"tags": ["1.1", "1.10"]}`)
		case r.URL.Path == "/paged/tags/list":
			fmt.Fprint(w, `{"tags": ["1.9"]}`)
		case r.URL.Path == "/no-head/manifests/1" && r.Method == http.MethodHead:
			w.WriteHeader(http.StatusMethodNotAllowed)
		default:
			fmt.Fprint(w, "manifest")
		}
	}))
	defer srv.Close()

	repo := func(name string) *repoClient { return &repoClient{baseURL: srv.URL + "/" + name, http: srv.Client()} }
	if got, err := repo("paged").tags(t.Context()); err != nil || !slices.Equal(got, []string{"1.1", "1.10", "1.9"}) {
		t.Errorf("got the tags %v, %v", got, err)
	}
	if _, err := repo("endless").tags(t.Context()); err == nil {
		t.Error("an endless list is no error")
	}

	for _, name := range []string{"no-head", "no-digest"} {
		if got, err := repo(name).digest(t.Context(), "1"); err != nil || got != digest.FromString("manifest").String() {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
}
