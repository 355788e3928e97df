package server

import (
	"context"
	"sync"

	"lattice/app"
)

// userContexts holds a context for each user and named token with access. Cancelling it when they lose access ends their streams.
type userContexts struct {
	mu     sync.Mutex // guards byName
	byName map[string]userContext
}

type userContext struct {
	id     string // of the principal
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// get returns who's context, which ends when a named token expires.
func (cs *userContexts) get(who app.Principal) context.Context {
	cs.mu.Lock()
	defer cs.mu.Unlock()

	if v, ok := cs.byName[who.Name]; ok && (v.id == who.ID || !who.IsNamedToken()) {
		return v.ctx
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	if !who.ExpiresAt.IsZero() {
		var stop func()
		ctx, stop = context.WithDeadlineCause(ctx, who.ExpiresAt, app.Unauthorized("the token %s has expired", who.Name))
		context.AfterFunc(ctx, stop)
	}
	if cs.byName == nil {
		cs.byName = map[string]userContext{}
	}
	cs.byName[who.Name] = userContext{who.ID, ctx, cancel} // bounded by the number of users and tokens
	return ctx
}

// cancel ends the open requests and streams of a named token, or of a user and all their tokens.
func (cs *userContexts) cancel(name string, why error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for other, v := range cs.byName {
		if other == name || app.UserOf(other) == name {
			v.cancel(why)
			delete(cs.byName, other)
		}
	}
}
