package selftest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// maxResponseBytes is how much of a response is read.
const maxResponseBytes = 64 << 10

// request gets a path of a host of the cluster's domain through the router.
func (t *testRun) request(ctx context.Context, host, path string) (code int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+"."+t.Domain+path, nil)
	if err != nil {
		return 0, "", err
	}

	resp, err := t.http.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	return resp.StatusCode, strings.TrimSpace(string(b)), err
}

// get requests a path of the test's app; a status other than 200 is an error.
func (t *testRun) get(ctx context.Context, path string) (string, error) {
	code, body, err := t.request(ctx, t.name, path)
	if err == nil && code != http.StatusOK {
		err = fmt.Errorf("GET %s returned %d: %s", path, code, body)
	}
	return body, err
}

// A load sends requests until stopped, and counts the failures.
type load struct {
	stop func() // ends the requests and waits for the last ones

	mu               sync.Mutex
	requests, failed int
	firstErr         error
}

// startLoad starts to send requests to the app, four at a time.
func (t *testRun) startLoad(ctx context.Context) *load {
	ctx, cancel := context.WithCancel(ctx)
	l := &load{}
	var askers sync.WaitGroup
	for range 4 {
		askers.Go(func() {
			for ctx.Err() == nil {
				_, err := t.get(ctx, "/index")
				if ctx.Err() == nil {
					l.count(err)
				}
				time.Sleep(5 * time.Millisecond) // this is not a benchmark
			}
		})
	}

	l.stop = func() { cancel(); askers.Wait() }
	return l
}

func (l *load) count(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests++
	if err != nil {
		l.failed++
		if l.firstErr == nil {
			l.firstErr = err
		}
	}
}

// err returns the first failure; call it after stop.
func (l *load) err() error {
	switch {
	case l.failed > 0:
		return fmt.Errorf("%d of %d requests failed, the first: %w", l.failed, l.requests, l.firstErr)
	case l.requests == 0:
		return fmt.Errorf("no request was completed")
	}
	return nil
}
