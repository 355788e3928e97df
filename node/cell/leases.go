package cell

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/cells/lease"
	"lattice/node/config"
	"lattice/node/host/systemd"
)

// lastRoundTimeout limits the last update of the volumes' copies before the machine goes down.
const lastRoundTimeout = 30 * time.Second

// openLeases loads the cell's leases, and grants some to other cells.
func (c *Cell) openLeases() {
	c.leases = lease.Open(lease.Config{
		Cell:     c.cfg.ID,
		File:     c.dir("leases.json"),
		Peers:    c.peers,
		Log:      c.log.With("part", "leases"),
		Changed:  c.reportSoon,
		Duration: c.cfg.LeaseDuration,
		Now:      c.uptime,
		Enforce:  func() (map[string]bool, error) { return c.agent.EnforceLeases() },
		InSync: func(id string, epoch uint64, maxLag time.Duration) app.InSyncCopies {
			return c.copies.InSync(id, epoch, maxLag)
		},
		Settled: func(id string, fence uint64) bool { // from then on, they neither take nor delete snapshots
			v, ok := c.volumes.DesiredFor(id)
			return ok && v.Fence == fence
		},
	})
	c.peerServer.Handle("POST "+lease.Path, c.leases.Serve)
}

// runLeases renews the cell's leases until ctx is done, and then gets long leases, so that instances outlive a restart
// of Lattice.
func (c *Cell) runLeases(ctx context.Context) error {
	select {
	case <-c.agent.Restored():
	case <-ctx.Done():
		return nil
	}

	if err := c.leases.Run(ctx); err != nil || c.handover.begun.Load() {
		return err
	}
	if err := c.leases.Extend(context.WithoutCancel(ctx)); err != nil {
		c.log.Warn("instances whose volumes fail over automatically are cut off in a few seconds, until Lattice runs again", "err", err)
	}
	return nil
}

// A handover ends the agent before the cell's other parts.
type handover struct {
	begun      atomic.Bool
	stopAgent  chan struct{} // closed when it has begun
	agentEnded chan struct{}
}

// downMarker is the path of a file that tells a stopping process that its containers won't keep running.
func downMarker(c config.Common) string { return filepath.Join(c.StateDir, "down") }

// handoverMarker is the path of a file that tells 'lattice down' why the process takes longer.
func handoverMarker(c config.Common) string { return filepath.Join(c.StateDir, "handover") }

// runAgent runs the agent until ctx is done, or a handover begins.
func (c *Cell) runAgent(ctx context.Context) error {
	running, stop := context.WithCancel(ctx)
	defer stop()

	go func() {
		select {
		case <-c.handover.stopAgent:
			stop()
		case <-running.Done():
		}
	}()

	err := c.agent.Run(running)
	close(c.handover.agentEnded)
	if c.handover.begun.Load() {
		<-ctx.Done()
	}
	return err
}

// HandOverOnStop returns a context that is done after ctx. If the machine or the cell is going down and has volumes
// with copies, all apps are stopped and the copies updated first, so that a failover loses nothing. That must happen
// while the cell is still in the cluster: afterwards, other cells may refuse the snapshots.
func (c *Cell) HandOverOnStop(ctx context.Context) context.Context {
	_ = os.Remove(downMarker(c.cfg.Common)) // of a command that was interrupted
	later, end := context.WithCancelCause(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		c.handOver(later)
		end(context.Cause(ctx))
	})
	return later
}

func (c *Cell) handOver(ctx context.Context) {
	desired, _ := c.volumes.Desired()
	if !slices.ContainsFunc(desired, func(v app.DesiredVolume) bool { return v.Primary == c.cfg.ID && len(v.Copies) > 0 }) {
		return
	}
	if _, err := os.Stat(downMarker(c.cfg.Common)); err != nil && !systemd.IsShuttingDown(ctx) {
		return
	}
	defer systemd.ExtendStopTimeout()()

	if os.WriteFile(handoverMarker(c.cfg.Common), nil, 0o600) == nil {
		defer os.Remove(handoverMarker(c.cfg.Common))
	}
	c.log.Info("stopping all instances, and bringing the copies of their volumes up to date")
	c.handover.begun.Store(true)
	close(c.handover.stopAgent)
	select {
	case <-c.handover.agentEnded: // or the agent would restart the apps
	case <-time.After(lastRoundTimeout):
	}

	c.stopApps(ctx)
	ctx, cancel := context.WithTimeout(ctx, lastRoundTimeout)
	defer cancel()

	if err := c.copies.Flush(ctx); err != nil {
		c.log.Warn("some copies of volumes lack the last changes", "err", err)
	}
}
