package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
)

// shownPause is how long a pause must last to be reported. Snapshots for copies cause a shorter one every few seconds.
const shownPause = 250 * time.Millisecond

// WhilePaused calls do while the containers that use any of the volumes are paused, and no other one can get them. A volume is
// named by its ID, a mounted directory by its path. why appears in the instances' status, and is a noun such as "a backup".
//
// It first waits for other pauses, starts and health checks. The pause ends when do returns, when ctx is done, or after limit,
// even if do is stuck. In the last two cases the context of do ends, and the result is an error whatever do returns:
// cells.ErrPauseTooLong after limit.
func (a *Agent) WhilePaused(ctx context.Context, volumes []string, why string, limit time.Duration, do func(context.Context) error) error {
	claimants, err := a.volumeClaims.freeze(ctx, volumes)
	if err != nil {
		return err
	}
	unfreeze := sync.OnceFunc(func() { a.volumeClaims.unfreeze(volumes) })
	defer unfreeze()
	users := a.usersOf(claimants)
	if err := holdAll(ctx, users); err != nil {
		return err
	}
	resumeAll := func() { _ = inParallel(users, func(in *instance) error { in.resume(); return nil }) }
	if err := inParallel(users, (*instance).recordPause); err != nil { // a busy disk can take long, so none is paused yet
		resumeAll()
		return err
	}
	if len(users) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, cells.ErrPauseTooLong)
		defer cancel()
	}
	shown := make(chan struct{})
	show := time.AfterFunc(shownPause, func() { showPause(users, why); close(shown) })
	resume := sync.OnceFunc(func() {
		if !show.Stop() {
			<-shown
			showPause(users, "")
		}
		resumeAll()
		unfreeze()
	})
	defer resume()
	if err := inParallel(users, func(in *instance) error { return in.pause(ctx) }); err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("pause the instances: %w", err))
	}
	stop := context.AfterFunc(ctx, resume)
	err = do(ctx)
	if !stop() {
		return context.Cause(ctx)
	}
	return err
}

// usersOf returns the instances among the holders of claims, sorted by ID.
func (a *Agent) usersOf(claimants map[string]bool) (users []*instance) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(claimants)) {
		if in := a.instances[id]; in != nil {
			users = append(users, in)
		}
	}
	return users
}

// holdAll locks pauseMu of all instances, in their order, or of none. While it waits for one, no other is paused yet.
func holdAll(ctx context.Context, all []*instance) error {
	held := make(chan struct{})
	go func() {
		for _, in := range all {
			in.pauseMu.Lock()
		}
		select {
		case held <- struct{}{}:
		case <-ctx.Done():
			for _, in := range all {
				in.pauseMu.Unlock()
			}
		}
	}()
	select {
	case <-held:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func inParallel(all []*instance, f func(*instance) error) error {
	errs := make([]error, len(all))
	var running sync.WaitGroup
	for i, in := range all {
		running.Go(func() { errs[i] = f(in) })
	}
	running.Wait()
	return errors.Join(errs...)
}

func showPause(all []*instance, why string) {
	for _, in := range all {
		in.mu.Lock()
		paused := in.rec.Paused
		in.mu.Unlock()
		if paused || why == "" {
			in.updateStatus(func(v *app.Instance) { v.PausedFor = why })
		}
	}
}

// recordPause notes that the container will be paused, so that the next process of this cell resumes it. The caller
// holds pauseMu, and must call resume in any case.
func (in *instance) recordPause() error {
	in.mu.Lock()
	still := !in.rec.hasProcess() || in.rec.Container.Paused || in.rec.isFrozen() || in.rec.sleepsFrozen()
	in.mu.Unlock()
	if still {
		return nil
	}
	return in.persist(func(r *record) { r.Paused = true })
}

// endEarlierPause resumes the container, if it still exists and an earlier process was killed during a pause. If that fails, it
// keeps trying in the background. It must be called before the instance runs.
func (in *instance) endEarlierPause(ctx context.Context, exists bool) {
	if in.rec.Paused && exists {
		if err := in.agent.cfg.Runtime.Resume(ctx, in.rec.GUID); err != nil && !errors.Is(err, app.ErrNotFound) {
			in.pauseMu.Lock()
			in.agent.running.Go(in.resume)
			return
		}
	}
	in.rec.Paused = false
}

// pause pauses the container if recordPause has found it running.
func (in *instance) pause(ctx context.Context) error {
	in.mu.Lock()
	guid, running := in.rec.GUID, in.rec.Paused
	in.mu.Unlock()
	if !running {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// A request that was given up could still take effect after the one to resume.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	err := in.agent.cfg.Runtime.Pause(ctx, guid)
	if errors.Is(err, app.ErrNotFound) {
		return nil // it has ended
	}
	return err
}
