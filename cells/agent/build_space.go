package agent

import (
	"context"
	"fmt"
	"time"

	"lattice/internal/backoff"
	"lattice/internal/diskspace"
)

// A build writes from inside its container, so all that the cell can do is to watch the disk closely.
const (
	maxWriteSpeed   = 2 << 30 // bytes per second that a build is assumed not to exceed
	minRoomInterval = 10 * time.Millisecond
	maxRoomInterval = time.Second
)

// buildMargin returns how many bytes before the reserve of the disk a build is stopped.
func buildMargin(s diskspace.Space) int64 { return s.Share(2, 128<<20) }

// makeRoomForBuild returns a diskspace.ErrFull if the instance is a build that can't even begin.
func (in *instance) makeRoomForBuild(ctx context.Context) error {
	cfg := &in.agent.cfg
	if in.buildKind() == "" {
		return nil
	}
	s := diskspace.Measure(cfg.Dir)
	// It may well need less. But the build cache can only be emptied before the build has opened it.
	_ = cfg.Disk.Need(ctx, cfg.Dir, s.Share(10, int64(in.assignment().App.DiskMB)<<20))
	return cfg.Disk.Need(ctx, cfg.Dir, 2*buildMargin(s))
}

// watchBuildRoom kills the container of a build, and returns why, if the disk has no more room for it. Otherwise
// it returns when ctx ends.
func (in *instance) watchBuildRoom(ctx context.Context) error {
	if in.buildKind() == "" {
		<-ctx.Done()
	}
	for ctx.Err() == nil {
		s := diskspace.Measure(in.agent.cfg.Dir)
		if s.Room() < buildMargin(s) {
			if err := in.makeRoomOrKill(ctx, 2*buildMargin(s)); err != nil {
				return err
			}
			continue
		}
		wait := min(float64(s.Room()-buildMargin(s))/maxWriteSpeed, maxRoomInterval.Seconds())
		backoff.Sleep(ctx, max(minRoomInterval, time.Duration(wait*float64(time.Second))))
	}
	return ctx.Err()
}

// makeRoomOrKill pauses the container while room is made for n bytes, and kills it if that fails.
func (in *instance) makeRoomOrKill(ctx context.Context, n int64) error {
	cfg := &in.agent.cfg
	// Unlike in.pause, this doesn't wait for the record: a disk that is being filled takes long to sync.
	_ = cfg.Runtime.Pause(ctx, in.rec.GUID) // if that fails, the build goes on writing meanwhile
	in.pauseMu.Lock()
	in.tryPersist(func(r *record) { r.Paused = true })
	defer in.resume()
	full := cfg.Disk.Need(ctx, cfg.Dir, n)
	if full == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	kill, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	if _, err := cfg.Runtime.Stop(kill, in.rec.GUID, "SIGKILL", 0); err != nil {
		cfg.Log.Warn("can't kill a build that fills the disk, will retry", "guid", in.rec.GUID, "err", err)
		return nil
	}
	in.tryPersist(func(r *record) { r.Paused = false })
	if cfg.Images != nil {
		in.agent.emptyBuildCache() // it's full of what the build has left
	}
	return fmt.Errorf("it was stopped because %w", buildRoomError(cfg.ID, full))
}

func buildRoomError(cell string, full error) error {
	return fmt.Errorf("cell %s has %w; free up space there, or make the build smaller", cell, full)
}
