package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/etcd/server/control"
)

// A term ends unless confirmed by a majority in time. Raft notices a lost majority sooner, but not if the member's own
// process or disk hangs.
const (
	confirmInterval = time.Second
	confirmTimeout  = 5 * time.Second
)

// A term is the store.Backend of a leader.
type term struct {
	member  *Member
	process *process
	begun   control.Begun

	ctx      context.Context // done when the term is over
	end      context.CancelCauseFunc
	watchers sync.WaitGroup
}

// Campaign waits until this member is Raft's leader, and begins a term. Raft's leadership moves on if, for 5 seconds, a
// brain has neither an open term nor a call of Campaign. Campaign only fails when ctx is done or the member has been
// removed.
func (m *Member) Campaign(ctx context.Context) (store.Backend, error) {
	defer m.want()()
	for {
		updated := m.updated.Changed()
		p, err := m.running()
		if errors.Is(err, ErrRemoved) {
			return nil, err
		}

		if st, _ := m.Status(); p != nil && st.Leader == m.cfg.Name {
			t, err := m.begin(ctx, p)
			if err == nil {
				return t, nil
			}
			m.cfg.Log.Debug("can't begin a term", "err", err)
			backoff.Sleep(ctx, 20*time.Millisecond)
		}

		select {
		case <-updated:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// want records that this brain is willing to lead, until done is called.
func (m *Member) want() (done func()) {
	add := func(n int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.willing += n
	}
	add(1)
	return func() { add(-1) }
}

func (m *Member) begin(ctx context.Context, p *process) (*term, error) {
	t := &term{member: m, process: p}
	if err := p.call(ctx, "Begin", struct{}{}, &t.begun); err != nil {
		return nil, err
	}
	t.ctx, t.end = context.WithCancelCause(context.Background())
	done := m.want()
	t.watchers.Go(func() { defer done(); t.end(t.watchLeader()) })
	t.watchers.Go(func() { t.end(t.keepConfirming()) })
	return t, nil
}

// watchLeader returns when Raft has another leader, or has had one.
func (t *term) watchLeader() error {
	for m := t.member; t.ctx.Err() == nil; {
		m.mu.Lock()
		updated := m.updated.Changed()
		p := m.process
		st := m.status
		m.mu.Unlock()
		if p != t.process {
			return errors.New("this brain's member of etcd has stopped")
		}
		if st.Leader != m.cfg.Name || st.RaftTerm > t.begun.RaftTerm {
			return errors.New("this brain is no longer the leader")
		}

		select {
		case <-updated:
		case <-t.ctx.Done():
		}
	}

	return nil
}

func (t *term) keepConfirming() (err error) {
	for err == nil && backoff.Sleep(t.ctx, confirmInterval) {
		ctx, cancel := context.WithTimeoutCause(t.ctx, confirmTimeout, errors.New("no majority has confirmed the term in time"))
		err = t.Confirm(ctx)
		cancel()
	}
	return err
}

// Load implements store.Backend. The member's own copy is enough, because the member has applied the term's beginning
// and all its commits.
func (t *term) Load(prefix string) (map[string][]byte, error) { return t.process.load(t.ctx, prefix) }

func (p *process) load(ctx context.Context, prefix string) (map[string][]byte, error) {
	values := map[string][]byte{}
	if err := p.call(ctx, "Load", prefix, &values); err != nil {
		return nil, err
	}
	fillEmpty(values)
	return values, nil
}

// fillEmpty makes empty values non-nil again, which gob doesn't tell apart. In a batch, nil would delete the key.
func fillEmpty(values map[string][]byte) {
	for key, value := range values {
		if value == nil {
			values[key] = []byte{}
		}
	}
}

// Commit implements store.Backend.
func (t *term) Commit(b table.Batch) error {
	if len(b) == 0 {
		return context.Cause(t.ctx)
	}

	c := control.Commit{Term: t.begun.Term, Puts: make(map[string][]byte, len(b))}
	for key, value := range b {
		if value == nil {
			c.Deletes = append(c.Deletes, key)
		} else {
			c.Puts[key] = value
		}
	}

	result := new(control.Committed)
	if err := t.process.call(t.ctx, "Commit", c, result); err != nil {
		t.end(err)
		return err
	}
	if len(result.Full) > 0 {
		return fmt.Errorf("%w, nothing was changed: free some space on %s and try again", app.ErrDiskFull, strings.Join(result.Full, " and "))
	}
	return nil
}

// Confirm implements store.Backend.
func (t *term) Confirm(ctx context.Context) error {
	call, cancel := context.WithCancelCause(t.ctx)
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	err := t.process.call(call, "Confirm", t.begun.Term, nil)
	if err != nil && ctx.Err() == nil {
		t.end(err)
	}
	return err
}

// Lost implements store.Backend.
func (t *term) Lost() <-chan struct{} { return t.ctx.Done() }

// Close implements store.Backend. The member remains Raft's leader.
func (t *term) Close() error {
	t.end(errors.New("the term is closed"))
	t.watchers.Wait()
	return nil
}
