package cell

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/node/config"
)

const (
	evacuationPollInterval = 100 * time.Millisecond // between checks of the remaining instances
	evacuationLogInterval  = 10 * time.Second       // between progress messages in the log
	undrainRetry           = 2 * time.Second
)

// evacuatedMarker is the path of a file that exists from the start of an
// evacuation until the restarted cell accepts instances again.
func evacuatedMarker(c config.Common) string { return filepath.Join(c.DataDir, "cell", "evacuated") }

// EvacuateOnStop returns a context that is done after ctx is done and, if the cell is so configured, the instances have
// moved to other cells.
func (c *Cell) EvacuateOnStop(ctx context.Context) context.Context {
	if !c.cfg.EvacuateOnStop {
		return ctx
	}
	later, end := context.WithCancelCause(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		c.evacuate(later)
		end(context.Cause(ctx))
	})
	return later
}

// evacuate drains the cell, and returns when no instances are left or the time
// limit is reached. The remaining instances keep running.
func (c *Cell) evacuate(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.EvacuateTimeout)
	defer cancel()

	start := time.Now()
	c.log.Info("moving instances to other cells before stopping", "cell", c.cfg.ID, "limit", c.cfg.EvacuateTimeout)
	if err := atomicfile.WriteFile(evacuatedMarker(c.cfg.Common), nil); err != nil {
		c.log.Warn("can't record the evacuation; after the restart, run `lattice cell undrain CELL` so that it gets instances again",
			"cell", c.cfg.ID, "err", err)
	}
	if err := c.client.Drain(ctx, c.cfg.ID, 0); err != nil {
		c.log.Error("can't evacuate the cell, its instances keep running here", "cell", c.cfg.ID, "err", err)
		return
	}

	look := time.NewTicker(evacuationPollInterval)
	defer look.Stop()

	for noted := start; ; {
		left, bound := c.agent.Movable()
		switch {
		case left == 0 && c.hasVolumesToMove():
		case left == 0 && bound > 0:
			c.log.Info("all instances have moved, except those of global apps or with a volume on this cell, which keep running",
				"cell", c.cfg.ID, "left", bound, "took", time.Since(start))
			return
		case left == 0:
			c.log.Info("all instances have moved", "cell", c.cfg.ID, "took", time.Since(start))
			return
		case time.Since(noted) >= evacuationLogInterval:
			noted = time.Now()
			c.log.Info("still moving instances", "cell", c.cfg.ID, "left", left)
		}

		select {
		case <-ctx.Done():
			c.log.Error("not all instances could be moved in time, the remaining ones keep running here", "cell", c.cfg.ID, "left", left)
			return
		case <-look.C:
		}
	}
}

// hasVolumesToMove reports whether a drain has yet to take volumes with snapshots off the cell.
func (c *Cell) hasVolumesToMove() bool {
	desired, _ := c.volumes.Desired()
	return slices.ContainsFunc(desired, func(v app.DesiredVolume) bool { return v.Primary == c.cfg.ID && v.Policy.Snapshots && !v.Stays })
}

// undrainOnStart lets a cell that was evacuated when it stopped accept
// instances again.
func (c *Cell) undrainOnStart(ctx context.Context) error {
	mark := evacuatedMarker(c.cfg.Common)
	for {
		if _, err := os.Stat(mark); errors.Is(err, fs.ErrNotExist) {
			break
		}

		if err := c.undrain(ctx, mark); err != nil && ctx.Err() == nil {
			c.log.Warn("can't end the evacuation, the cell accepts no instances yet; retrying", "cell", c.cfg.ID, "err", err)
		}
		if !backoff.Sleep(ctx, undrainRetry) {
			return nil
		}
	}

	<-ctx.Done()
	return nil
}

// undrain ends the cell's evacuation, and removes the file that marks it.
func (c *Cell) undrain(ctx context.Context, mark string) error {
	if err := c.client.Undrain(ctx, c.cfg.ID); err != nil {
		return err
	}
	return os.Remove(mark)
}
