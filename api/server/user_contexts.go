package server

import (
	"context"
	"sync"
)

// userContexts holds a context for each user with access. Cancelling it when
// the user loses access ends the user's streams.
type userContexts struct {
	mu     sync.Mutex // guards byUser
	byUser map[string]userContext
}

type userContext struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// get returns the user's context.
func (cs *userContexts) get(name string) context.Context {
	cs.mu.Lock()
	defer cs.mu.Unlock()

	v, ok := cs.byUser[name]
	if !ok {
		v.ctx, v.cancel = context.WithCancelCause(context.Background())
		if cs.byUser == nil {
			cs.byUser = map[string]userContext{}
		}
		cs.byUser[name] = v // bounded by the number of users
	}
	return v.ctx
}

// cancel ends the user's open requests and streams.
func (cs *userContexts) cancel(name string, why error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if v, ok := cs.byUser[name]; ok {
		v.cancel(why)
		delete(cs.byUser, name)
	}
}
