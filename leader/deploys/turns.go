package deploys

import (
	"context"
	"slices"
	"sync"
)

// turns limits the deploys that run at the same time. Deploys start in order of arrival, as far as mayStart allows.
type turns struct {
	mu      sync.Mutex
	running []string // their users
	waiting []*turn
}

type turn struct {
	user  string
	begun chan struct{}
}

// mayStart reports whether a user's deploy can start. running has the user of each deploy that is running.
func mayStart(user string, running []string) bool {
	own := 0
	for _, other := range running {
		if other == user {
			own++
		}
	}
	return (own < maxRunningPerUser && len(running) < maxRunning) || (own == 0 && len(running) < maxRunning+reservedTurns)
}

// acquire waits until a deploy of the user may run, or ctx ends. Unless it fails, release must be called once.
func (t *turns) acquire(ctx context.Context, user string) (release func(), err error) {
	own := &turn{user, make(chan struct{})}
	t.change(func() { t.waiting = append(t.waiting, own) })
	release = func() {
		t.change(func() {
			if i := slices.Index(t.waiting, own); i >= 0 {
				t.waiting = slices.Delete(t.waiting, i, i+1)
			} else {
				i = slices.Index(t.running, user)
				t.running = slices.Delete(t.running, i, i+1)
			}
		})
	}

	select {
	case <-own.begun:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, ctx.Err()
	}
}

// change calls f with t.mu held, and then starts the deploys that can.
func (t *turns) change(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()

	f()
	var left []*turn
	for _, w := range t.waiting {
		if mayStart(w.user, t.running) {
			t.running = append(t.running, w.user)
			close(w.begun)
		} else {
			left = append(left, w)
		}
	}
	t.waiting = left
}
