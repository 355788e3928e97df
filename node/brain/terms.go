package brain

import (
	"context"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/node/run"
	"lattice/store"
)

// Pauses before a brain campaigns again after a term.
const (
	firstTermRetry = 20 * time.Millisecond // doubles while terms fail
	maxTermRetry   = 5 * time.Second
)

// campaign waits until this brain leads, and sets b.leader to the leader of that term, which doesn't run yet.
func (b *brain) campaign(ctx context.Context) (*leader, error) {
	s, err := b.quorum.Campaign(ctx)
	if err != nil {
		return nil, err
	}

	if m := s.Migration(); m.From != 0 {
		b.log.Info("the store was migrated", "from", m.From, "to", store.Schema, "copy", m.Copy)
	}

	s.AfterCommit = b.cfg.AfterCommit
	l, err := b.openLeader(s)
	if err == nil {
		b.leader.Store(l)
	}
	return l, err
}

// leadWhenElected runs one term after another until ctx is done. Losing a term is no error.
func (b *brain) leadWhenElected(ctx context.Context) error {
	retry := backoff.Backoff{First: firstTermRetry, Longest: maxTermRetry}
	for {
		hasLed, err := b.leadOnce(ctx)
		switch {
		case ctx.Err() != nil && !hasLed:
			return nil
		case ctx.Err() != nil:
			return err
		case err != nil:
			b.log.Error("can't lead the cluster, retrying", "err", err)
			b.stepDown(ctx)
		default:
			retry.Reset()
		}

		if !retry.Sleep(ctx) {
			return nil
		}
	}
}

// leadOnce waits to be elected, and leads for one term.
func (b *brain) leadOnce(ctx context.Context) (hasLed bool, err error) {
	if l := b.leader.Load(); l != nil { // a single brain has opened the first term during startup
		return true, l.lead(ctx)
	}

	l, err := b.campaign(ctx)
	if err != nil {
		return l != nil, err
	}
	return true, l.lead(ctx)
}

// stepDown lets another brain try to lead, if there is one: the reason for a failed term may be on this machine.
func (b *brain) stepDown(ctx context.Context) {
	if m := b.quorum.Member(); m != nil {
		ctx, cancel := context.WithTimeout(ctx, maxTermRetry)
		defer cancel()
		if err := m.HandOver(ctx); err != nil {
			b.log.Debug("no other brain takes over", "err", err)
		}
	}
}

// lead runs the parts of the term until ctx is done, the term is over or a part fails, and then closes l.
func (l *leader) lead(ctx context.Context) error {
	defer l.close()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)

	term := l.store.Term()
	defer context.AfterFunc(term, func() {
		l.log.Warn("this brain's term as the leader has ended", "reason", context.Cause(term))
		l.leader.CompareAndSwap(l, nil)
		end(context.Cause(term))
	})()

	started := app.Event{Kind: app.EventBrainStarted, Message: "lattice " + l.version}
	if !l.quorum.Single() {
		started.Message = l.node + " is the leader, with " + started.Message
	}

	if m := l.store.Migration(); m.From != 0 {
		started.Message += "; the store was migrated, and its former content is in " + m.Copy
	}

	l.journal.Emit(started)
	g := &run.Group{Log: l.log}
	l.addParts(g)

	err := g.Run(ctx, run.StopTimeout)
	if err != nil && term.Err() != nil {
		l.log.Warn("parts of the leader failed when its term ended", "err", err)
		return nil
	}
	return err
}
