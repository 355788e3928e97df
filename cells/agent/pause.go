package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// This file operates the freezer, and lets others wait for it. lifecycle/holds.go decides when a container is frozen.

// sleepFreezeTimeout is short, because a process that waits for a disk can't be frozen, and requests would wait meanwhile.
const sleepFreezeTimeout = time.Second

// setFreezer is lifecycle.JobFreeze, and the only function that freezes a container.
func (in *instance) setFreezer(ctx context.Context, s *lifecycle.State) (err error) {
	cfg := &in.agent.cfg
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()

	switch s.FreezeTarget() {
	case lifecycle.Thawed:
		err = cfg.Runtime.Resume(ctx, s.GUID)
	case lifecycle.Frozen:
		if cfg.Sleeper != nil {
			cfg.Sleeper.ClearAlarm(s.GUID)
		}
		err = cfg.Runtime.Pause(ctx, s.GUID)
	case lifecycle.FrozenUntilTraffic:
		var alarm *os.File
		if tap := in.tap.Load(); tap != nil {
			alarm = (*tap).File()
		}
		if err = cfg.Sleeper.SetAlarm(s.GUID, alarm); err == nil { // first, in case this process is killed
			ctx, cancel := context.WithTimeout(ctx, sleepFreezeTimeout)
			defer cancel()

			err = cfg.Runtime.Pause(ctx, s.GUID)
		}
	}

	if errors.Is(err, app.ErrNotFound) {
		return nil // the process has ended
	}
	return err
}

// enter waits until the holds allow a need, and returns the state at that moment. Unless there is an error, the caller must
// send lifecycle.Left soon.
func (in *instance) enter(ctx context.Context, need lifecycle.Need) (*lifecycle.State, error) {
	var rule lifecycle.Rule
	var hold lifecycle.Hold
	s, err := in.sendWhen(ctx, func(s *lifecycle.State) bool {
		rule, hold = s.Rule(need)
		return rule == lifecycle.Proceed || rule == lifecycle.Refuse
	}, lifecycle.Entered{})

	switch {
	case rule == lifecycle.Refuse:
		in.send(lifecycle.Left{})
		return nil, app.Invalid("%s is paused: 'ltc compose unpause' lets it continue", s.Status().Name())
	case err != nil:
		return nil, stillPaused(hold, err)
	}
	return s, nil
}

// stillPaused explains why a wait for a running container has ended with err.
func stillPaused(hold lifecycle.Hold, err error) error {
	switch hold {
	case "":
		return err
	case lifecycle.HoldSleep:
		return fmt.Errorf("the instance is asleep, and didn't wake in time: try again (%w)", err)
	}
	return fmt.Errorf("the instance is still paused for %s: try again later (%w)", hold, err)
}

// Exec is cells.Runtime.Exec for a user's command. Exec waits while Lattice has paused the container, and returns
// app.ErrInvalid if a user has. Call KeepAwake first.
func (a *Agent) Exec(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error) {
	in := a.instanceWith(guid)
	if in == nil { // such as the container of VisitFiles
		return a.cfg.Runtime.Exec(ctx, guid, cmd)
	}
	return in.exec(ctx, lifecycle.NeedExec, guid, cmd)
}

// exec starts a command once the holds allow a need. A hold that can't wait may freeze the container just before the command
// starts. The runtime then refuses the command, and exec tries again.
func (in *instance) exec(ctx context.Context, need lifecycle.Need, guid string, cmd cells.Command) (cells.Process, error) {
	for {
		before, err := in.enter(ctx, need)
		if err != nil {
			return nil, err
		}

		p, err := in.agent.cfg.Runtime.Exec(ctx, guid, cmd)
		after := in.send(lifecycle.Left{})
		if err == nil || !after.FrozenSince(before) {
			return p, err
		}
	}
}

// WhilePaused calls do while the containers that use any of the volumes are paused, and no other container can get the volumes.
// A volume is named by its ID, and a mounted directory by its path. why is a noun for the instances' status, such as "a backup".
//
// WhilePaused first waits for starts, stops and health checks that are under way. The pause ends when do returns, when ctx is
// done or the agent stops, or after limit, even if do is stuck. If the pause ends first, do's context ends, and the result is
// an error whatever do returns: cells.ErrPauseTooLong after limit.
func (a *Agent) WhilePaused(ctx context.Context, volumes []string, why string, limit time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(a.life, func() { cancel(errInstanceEnded) })()

	claimants, err := a.volumeClaims.freeze(ctx, volumes)
	if err != nil {
		return err
	}

	c := capture{id: app.NewGUID(), why: why}
	c.users = slices.DeleteFunc(a.allInstances(), func(in *instance) bool { return !claimants[in.id] })
	resume := sync.OnceFunc(func() {
		c.end(context.WithoutCancel(ctx))
		a.volumeClaims.unfreeze(volumes)
	})
	defer resume()

	if err := c.announce(ctx); err != nil {
		return err
	}
	if len(c.users) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, cells.ErrPauseTooLong)
		defer cancel()
	}
	if err := c.begin(ctx); err != nil {
		return err
	}

	resumed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		resume()
		close(resumed)
	})
	err = do(ctx)
	if !stop() {
		<-resumed // the deferred call would wait on a mutex, which stops the clock of tests in virtual time
		return context.Cause(ctx)
	}
	return err
}

// A capture takes several instances through the steps of lifecycle.HoldCapture together.
type capture struct {
	id    string
	why   string
	users []*instance
}

// announce returns when all users can be frozen at once.
func (c capture) announce(ctx context.Context) error {
	// A stop can take long, and the other users' checks and commands shouldn't wait meanwhile.
	if err := c.awaitAll(ctx, func(s *lifecycle.State) bool { return !s.InTransition() }); err != nil {
		return err
	}
	c.sendAll(lifecycle.CaptureAnnounced{ID: c.id, Why: c.why})
	return c.awaitAll(ctx, (*lifecycle.State).Quiet)
}

// begin returns when no user can write.
func (c capture) begin(ctx context.Context) error {
	c.sendAll(lifecycle.CaptureBegan{ID: c.id})

	var failed error
	err := c.awaitAll(ctx, func(s *lifecycle.State) bool {
		still, failure := s.Captured(c.id)
		if failure != nil {
			failed = fmt.Errorf("pause the instances: %s", failure.Reason)
		}
		return still || failed != nil
	})
	return cmp.Or(err, failed)
}

func (c capture) end(ctx context.Context) {
	c.sendAll(lifecycle.CaptureEnded{ID: c.id})
	_ = c.awaitAll(ctx, func(s *lifecycle.State) bool { return !s.Thawing() }) // an instance that has ended needs no thaw
}

func (c capture) sendAll(e lifecycle.Event) {
	for _, in := range c.users {
		in.send(e)
	}
}

func (c capture) awaitAll(ctx context.Context, condition func(*lifecycle.State) bool) error {
	for _, in := range c.users {
		if _, err := in.await(ctx, condition); err != nil {
			return err
		}
	}
	return nil
}
