package registry

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"lattice/internal/retryafter"
)

// How long polling pauses when a registry answers 429.
const (
	usualPause   = 15 * time.Minute // if it doesn't say
	longestPause = 24 * time.Hour
)

type pollingKey struct{}

// Polling returns a context for requests that no user waits for. Such requests aren't sent while their registry has
// asked for a pause.
func Polling(ctx context.Context) context.Context { return context.WithValue(ctx, pollingKey{}, true) }

// pauses has the times until which registries don't want to be asked. The zero value is ready to use.
type pauses struct {
	mu    sync.Mutex
	until map[string]time.Time // by host
}

// extend makes the pause of a host last until at least t.
func (p *pauses) extend(host string, t, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.until == nil {
		p.until = map[string]time.Time{}
	}
	maps.DeleteFunc(p.until, func(_ string, end time.Time) bool { return end.Before(now) })
	if t.After(p.until[host]) {
		p.until[host] = t
	}
}

// check returns an error during the pause of a host.
func (p *pauses) check(host string, now time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if end := p.until[host]; now.Before(end) {
		return pausedError{end}
	}
	return nil
}

// A pausedError stands for a request that wasn't sent, or that started a pause.
type pausedError struct{ until time.Time }

func (e pausedError) Error() string {
	return fmt.Sprintf("has received too many requests, and isn't asked again before %s UTC", e.until.UTC().Format(time.DateTime))
}

// A pauseGuard notices when a registry asks for a pause, whoever the request was for, and then refuses requests from
// Polling.
type pauseGuard struct {
	http.RoundTripper
	host   string
	pauses *pauses
}

func (g pauseGuard) RoundTrip(r *http.Request) (*http.Response, error) {
	polling := r.Context().Value(pollingKey{}) != nil
	if err := g.pauses.check(g.host, time.Now()); err != nil && polling {
		return nil, err
	}

	resp, err := g.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}

	now := time.Now()
	after := resp.Header.Get("Retry-After")
	if resp.StatusCode == http.StatusTooManyRequests || (resp.StatusCode == http.StatusServiceUnavailable && after != "") {
		end := now.Add(pauseFor(after, now))
		g.pauses.extend(g.host, end, now)
		if polling { // as a response, it would be retried at once
			resp.Body.Close()
			return nil, pausedError{end}
		}
	}
	return resp, nil
}

// pauseFor returns how long to wait after a Retry-After header, which has seconds or a date, or is empty.
func pauseFor(retryAfter string, now time.Time) time.Duration {
	pause, ok := retryafter.Parse(retryAfter, now)
	if !ok {
		return usualPause
	}
	return min(max(pause, time.Second), longestPause)
}
