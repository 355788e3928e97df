package e2e

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// TestAWeekWithAProject runs docs/tutorials/second-deploy.md with the real Flask, gunicorn and PostgreSQL, while the site has visitors.
func TestAWeekWithAProject(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	const page = "tutorials/second-deploy.md"
	h := newLab(t, "one").host("one")
	h.up()
	h.mirrorTutorialImages("postgres:17")
	home := h.readersHome()
	shell := h.readersShell(home, "notes")

	days := map[string][]step{}
	for _, s := range steps(t, page) {
		day, _, _ := strings.Cut(s.part, ":")
		days[day] = append(days[day], s)
	}
	live := func(names ...string) {
		for _, day := range names {
			for _, s := range days[day] {
				s.try(t, page, shell)
			}
			delete(days, day)
		}
	}

	live("Monday", "Tuesday")
	strangerLeaves := h.keepVisiting("http://notes.localhost/", http.StatusUnauthorized)
	annLeaves := h.keepVisiting("http://ann:sesame@notes.localhost/", http.StatusOK)
	live("Wednesday", "Thursday")
	annLeaves()

	live("Friday") // the database stops for its restore
	annLeaves = h.keepVisiting("http://ann:sesame@notes.localhost/", http.StatusOK)
	live("Saturday", "Sunday")
	annLeaves()
	strangerLeaves()
	if len(days) > 0 {
		t.Errorf("these parts of the page weren't run: %v", days)
	}

	public, err := testlab.Output(shell("", "git log --all --patch; ltc releases --output json; ltc env list --project notes --output json"))
	password := strings.TrimSpace(strings.TrimPrefix(h.read(filepath.Join(home, "notes/.env")), "DB_PASSWORD="))
	if err != nil || strings.Contains(public, password) || strings.Contains(public, "key-from-the-provider") {
		t.Errorf("got %v, want commits and lists without secrets:\n%s", err, public)
	}
}

// keepVisiting requests a URL from the host's router until leave is called. Any other status than want fails the test.
func (h *host) keepVisiting(url string, want int) (leave func()) {
	ctx, cancel := context.WithCancel(h.t.Context())
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return h.dial(ctx, network, "127.0.0.1:80")
		},
	}}

	var visiting sync.WaitGroup
	visiting.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			resp, err := client.Get(url)
			if err != nil {
				h.t.Errorf("request %d: %v", n, err)
				return
			}

			resp.Body.Close()
			if resp.StatusCode != want {
				h.t.Errorf("request %d for %s: got %s, want %d", n, url, resp.Status, want)
				return
			}
			time.Sleep(200 * time.Millisecond)
		}
	})

	h.t.Cleanup(visiting.Wait)
	return func() {
		cancel()
		visiting.Wait()
	}
}
