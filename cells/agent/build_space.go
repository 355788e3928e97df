package agent

import (
	"context"
	"fmt"
	"time"

	"lattice/cells/agent/lifecycle"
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
func (in *instance) makeRoomForBuild(ctx context.Context, s *lifecycle.State) error {
	if buildKind(s) == "" {
		return nil
	}

	// The build may well need less. But the build cache can only be emptied before the build has opened it.
	cfg := &in.agent.cfg
	space := diskspace.Measure(cfg.Dir)
	cfg.Disk.Want(ctx, cfg.Dir, space.Share(10, int64(s.Assignment.App.DiskMB)<<20))
	return cfg.Disk.Need(ctx, cfg.Dir, 2*buildMargin(space))
}

// watchBuildRoom holds a build's container while the cell makes room on the disk, and returns an error if that fails.
// For other instances it returns nil at once.
func (in *instance) watchBuildRoom(ctx context.Context, s *lifecycle.State) error {
	cfg := &in.agent.cfg
	for buildKind(s) != "" && ctx.Err() == nil {
		space := diskspace.Measure(cfg.Dir)
		if spare := space.Room() - buildMargin(space); spare >= 0 {
			wait := min(float64(spare)/maxWriteSpeed, maxRoomInterval.Seconds())
			backoff.Sleep(ctx, max(minRoomInterval, time.Duration(wait*float64(time.Second))))
			continue
		}

		in.send(lifecycle.DiskPressure{On: true})
		if full := cfg.Disk.Need(ctx, cfg.Dir, 2*buildMargin(space)); full != nil {
			return &causedError{error: buildRoomError(cfg.ID, full), kind: lifecycle.FailureNoRoom}
		}
		in.send(lifecycle.DiskPressure{})
	}

	return ctx.Err()
}

func buildRoomError(cell string, full error) error {
	return fmt.Errorf("on cell %s, there is %w; free up space there, or make the build smaller", cell, full)
}
