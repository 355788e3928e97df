package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"lattice/app"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// An instance that sleeps by stopping has no container. Its address is on hold meanwhile, so that connections wait, and the next
// container gets the same GUID and address.

const (
	// Some servers, such as PostgreSQL, listen a moment before they are ready, and turn clients away until then. Without a check
	// that tells, connections wait until the container has been quiet for quietTime, or for maxQuietWait.
	quietTime    = 250 * time.Millisecond
	maxQuietWait = 2 * time.Second
)

// holdTraffic is lifecycle.JobHoldTraffic. It works whether the container exists or not.
func (in *instance) holdTraffic(ctx context.Context, s *lifecycle.State) error {
	cfg := &in.agent.cfg
	ns, err := cfg.Sleeper.NetNS(ctx, s.GUID)
	if err != nil && !errors.Is(err, app.ErrNotFound) {
		return err
	}

	err = cfg.Traffic.Hold(s.Attachment, ns.PID)
	if errors.Is(err, fs.ErrNotExist) { // the process has exited, but its container hasn't been removed yet
		return cfg.Traffic.Hold(s.Attachment, 0)
	}
	if err != nil {
		return err
	}

	found, err := in.openConnections(ctx, s)
	if found.UsedBy != "" {
		in.send(lifecycle.Used{By: found.UsedBy})
	}
	if errors.Is(err, app.ErrNotFound) {
		return nil
	}
	return err
}

// releaseTraffic is lifecycle.JobReleaseTraffic.
func (in *instance) releaseTraffic(_ context.Context, s *lifecycle.State) error {
	err := in.agent.cfg.Traffic.EndHold(s.GUID)
	if tap := in.tap.Load(); tap != nil {
		(*tap).Replay(s.TrafficHeldAt())
	}
	return err
}

// HoldStopped lets connections wait for the instances that sleep without a container. Run does that, too, but a router
// in the same process would be refused until then.
func (a *Agent) HoldStopped(ctx context.Context) {
	recs, _ := recordStore{dir: a.cfg.Dir}.load() // Run reports what is damaged
	for _, rec := range recs {
		if rec.SleepsStopped() && a.cfg.Sleeper != nil {
			if _, err := a.cfg.Sleeper.NetNS(ctx, rec.GUID); errors.Is(err, app.ErrNotFound) {
				_ = a.cfg.Traffic.Hold(rec.Attachment, 0) // Run tries again
			}
		}
	}
}

// keepAddress gives a record back its address if it sleeps without a container, and reports whether it does. It must be called
// before any new container gets an address.
func (a *Agent) keepAddress(ctx context.Context, rec lifecycle.Record) bool {
	if !rec.SleepsStopped() || a.cfg.Traffic == nil {
		return false
	}
	err := a.cfg.Traffic.Hold(rec.Attachment, 0)
	if err != nil {
		err = errors.Join(err, a.cfg.Network.Release(ctx, rec.GUID))
		a.cfg.Log.Warn("an instance can't stay asleep, so it is started", "app", rec.Assignment.App.Name, "err", err)
	}
	return err == nil
}

// finishWaking waits until the new container is ready for the waiting connections. An error means that it has to be stopped.
func (in *instance) finishWaking(ctx context.Context, s *lifecycle.State) error {
	a := &s.Assignment.App
	t := in.target(s)
	limit := health.StartTimeout(a)
	startup, _ := health.StartupCheck(a)

	if a.Compose {
		startup.Type = app.CheckNone
		hooks, cancel := context.WithTimeout(ctx, limit)
		defer cancel()

		in.runPostStart(hooks, s)
	} else if err := failedCheck(health.Watch(ctx, t, health.UntilPassing(startup, limit), ignoreVerdict)); err != nil {
		return fmt.Errorf("after it was woken, it was %w", err)
	}

	if startup.Type != app.CheckPort && startup.Type != app.CheckHTTP {
		switch earlier := s.Status().Listeners; {
		case earlier == nil && len(a.Ports) == 0: // unknown after a restart of the agent
			health.AwaitListener(ctx, t, min(limit, app.ListenTimeout))
		case earlier == nil, hasPublicListener(earlier, nil):
			health.AwaitListener(ctx, t, limit)
		}
	}

	if c := a.ReadinessCheck(); c != nil {
		_, _ = health.Watch(ctx, t, health.UntilPassing(*c, limit), ignoreVerdict) // the regular checks report a failure
	} else if startup.Type == app.CheckPort || startup.Type == app.CheckNone {
		in.awaitQuiet(ctx, s)
	}

	in.send(lifecycle.Woke{})
	return ctx.Err()
}

// awaitQuiet waits until the container has used no disk, and less than a tenth of a core, for quietTime. If the last process was
// killed, it waits as long as it may: recovering from that mostly means waiting for the disk, which looks quiet.
func (in *instance) awaitQuiet(ctx context.Context, s *lifecycle.State) {
	ctx, cancel := context.WithTimeout(ctx, maxQuietWait)
	defer cancel()

	rt := in.agent.cfg.Runtime
	guid := s.GUID
	killed := s.Sleep.ExitCode == 128+int(syscall.SIGKILL)
	usage, err := rt.Usage(ctx, guid)

	for disk := rt.DiskIO(guid); err == nil && backoff.Sleep(ctx, quietTime); {
		cpuBefore := usage.CPU
		diskBefore := disk
		usage, err = rt.Usage(ctx, guid)
		if disk = rt.DiskIO(guid); !killed && disk == diskBefore && usage.CPU-cpuBefore < quietTime/10 {
			return
		}
	}
}
