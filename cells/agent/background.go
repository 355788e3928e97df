package agent

import (
	"context"
	"fmt"
	"sync"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// ExecInBackground is Exec for a command that doesn't count as a use; see sessions.Request.Background. It needs no KeepAwake. The
// error is app.ErrConflict if the instance is asleep or isn't running. The command is ended as soon as the instance begins to stop.
// The instance doesn't fall asleep until the process is closed.
func (a *Agent) ExecInBackground(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error) {
	in := a.instanceWith(guid)
	if in == nil {
		return nil, fmt.Errorf("container %s %w", guid, app.ErrNotFound)
	}

	if err := in.openBackground(ctx, guid); err != nil {
		return nil, err
	}
	closeSession := func() { in.send(lifecycle.BackgroundClosed{Totals: in.workTotals(ctx, guid)}) }

	p, err := in.exec(ctx, lifecycle.NeedExec, guid, cmd)
	if err != nil {
		closeSession()
		return nil, err
	}

	watching, stopWatching := context.WithCancel(a.life)
	end := sync.OnceValue(func() error {
		stopWatching()
		defer closeSession()
		return p.Close()
	})
	go func() { // a server may wait for its clients before it exits
		_, _ = in.await(watching, func(s *lifecycle.State) bool { return s.GUID != guid || s.BackgroundObstacle() != "" })
		_ = end() // Close returns the error
	}()
	return backgroundProcess{p, end}, nil
}

func (in *instance) openBackground(ctx context.Context, guid string) error {
	totals := in.workTotals(ctx, guid)

	in.mu.Lock()
	defer in.mu.Unlock()

	if why := in.state().BackgroundObstacle(); why != "" {
		return app.Conflict("%s can't run a command in the background, because %s", in.state().Status().Name(), why)
	}
	in.step(lifecycle.BackgroundOpened{Totals: totals})
	return nil
}

// A backgroundProcess ends its session when it is closed.
type backgroundProcess struct {
	cells.Process
	end func() error
}

func (p backgroundProcess) Close() error { return p.end() }
