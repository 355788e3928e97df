package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/safefs"
)

// appHost is a host whose apps answer a command check, and may use any disk.
type appHost struct {
	*fakeHost
	fails atomic.Int64 // checks to come that fail
	used  atomic.Int64
}

func (h *appHost) DiskUsage(context.Context, string) (int64, error) {
	if h.used.Load() < 0 {
		return 0, safefs.ErrTooDeep
	}
	return h.used.Load(), nil
}

func (h *appHost) ExecSync(context.Context, string, []string) (int, string, error) {
	if h.fails.Add(-1) >= 0 {
		return 1, "", nil
	}
	return 0, "", nil
}

// TestCauses checks that an instance's report says why in a form for programs,
// whatever the reason's wording is.
func TestCauses(t *testing.T) {
	check := app.Check{Type: app.CheckCommand, Command: "c", Interval: app.Duration(time.Millisecond), Failures: 1}
	spec := app.App{Name: "web", Spec: app.Spec{Image: "i", Check: check, DiskMB: 1}, Scale: app.Scale{Instances: 1}}
	exits := func(e cells.Exit) func(*appHost) {
		return func(h *appHost) {
			h.mu.Lock()
			defer h.mu.Unlock()
			for guid := range h.containers {
				h.containers[guid] = &e
			}
		}
	}
	for _, tt := range []struct {
		name   string
		fails  int64            // checks from the start
		broken error            // of the start
		then   func(h *appHost) // once it runs
		change func(a *app.App)
		cause  app.Cause
	}{
		{name: "exit code", then: exits(cells.Exit{Code: 3})},
		{name: "completed", then: exits(cells.Exit{Code: 0}), cause: app.CauseCompleted},
		{name: "out of memory", then: exits(cells.Exit{Code: 137, OOMKilled: true}), cause: app.CauseMemory},
		{name: "too much disk", then: func(h *appHost) { h.used.Store(1 << 30) }, cause: app.CauseDisk},
		{name: "hides its files", then: func(h *appHost) { h.used.Store(-1) }, cause: app.CauseDisk},
		{name: "check fails", then: func(h *appHost) { h.fails.Store(1) }, cause: app.CauseUnhealthy},
		{name: "no such command", broken: cells.ErrCommand, cause: app.CauseCommand},
		{name: "no such image", broken: cells.ErrImage, cause: app.CauseImage},
		{name: "starting", fails: 1 << 40, cause: app.CauseStarting},
		{name: "start timeout", fails: 1 << 40, change: func(a *app.App) { a.StartTimeout = 1 }, cause: app.CauseStartTimeout},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := &appHost{fakeHost: &fakeHost{apps: true, dir: t.TempDir(), containers: map[string]*cells.Exit{}, startErr: tt.broken}}
			h.fails.Store(tt.fails)
			b, _ := agentWith(t, h.fakeHost, h)

			a := spec
			if tt.change != nil {
				tt.change(&a)
			}

			b.work <- wire.CellDesiredState{StoreID: "s", Assignments: []wire.Assignment{{ID: "p", App: a}}}
			if tt.then != nil {
				b.waitFor(t, "runs", inState(app.Running))
				tt.then(h)
			}

			in := b.waitFor(t, "says why", func(in *app.Instance) bool { return in != nil && in.Reason != "" })
			if in.Cause != tt.cause {
				t.Errorf("got the cause %q of %q, want %q", in.Cause, in.Reason, tt.cause)
			}
		})
	}
}
