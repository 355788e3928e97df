package operations

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"lattice/app"
	"lattice/internal/table"
)

var (
	ann = app.Principal{ID: "1", Name: "ann", Role: app.RoleEditor, Projects: []string{"shop", "blog"}}
	bob = app.Principal{ID: "2", Name: "bob", Role: app.RoleEditor, Projects: []string{"shop"}}
)

// A bench is a Runner with its store and its events.
type bench struct {
	*Runner
	t     *testing.T
	store table.Store

	eventsMu sync.Mutex
	events   []string
}

func newBench(t *testing.T, store table.Store) *bench {
	b := &bench{t: t, store: store}
	emit := func(e app.Event) {
		b.eventsMu.Lock()
		defer b.eventsMu.Unlock()
		b.events = append(b.events, e.Kind+": "+e.Message)
	}

	var err error
	b.Runner, err = Open(Config{Store: store, Emit: emit, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func inVirtualTime(t *testing.T, test func(*bench)) {
	synctest.Test(t, func(t *testing.T) { test(newBench(t, &table.Memory{})) })
}

// A job is an operation that works until it is finished or cancelled.
type job struct {
	*Op
	working chan struct{}
	finish  func()
	result  chan error
}

// start runs an operation, and returns when it works or waits. A copy that only claims its moment is at that moment.
func (b *bench) start(who app.Principal, kind app.OperationKind, projects ...string) *job {
	b.t.Helper()
	op, err := b.Begin(app.WithPrincipal(b.t.Context(), who), Spec{Kind: kind, Projects: projects})
	if err != nil {
		b.t.Fatal(err)
	}

	finished := make(chan struct{})
	j := &job{Op: op, working: make(chan struct{}), finish: func() { close(finished) }, result: make(chan error, 1)}
	work := func(ctx context.Context) error {
		if claims[kind] == Copy {
			if _, err := ClaimMoment(ctx, projects[0]); err != nil {
				return err
			}
		}

		close(j.working)
		select {
		case <-finished:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	go func() { j.result <- op.Run(work) }()

	settle()
	return j
}

func settle() {
	synctest.Sleep(2 * quietWait)
}

func (b *bench) expect(j *job, want app.OperationState) app.Operation {
	b.t.Helper()
	settle()
	got, _ := b.Get(j.spec.ID)
	if got.State != want {
		b.t.Fatalf("%s is %s, want %s: %s", got, got.State, want, got.Error)
	}
	return got
}
