package cell

import (
	"context"
	"time"

	"lattice/cells"
	"lattice/cells/agent"
	"lattice/node/host/systemd"
)

// StopAppsAtShutdown stops all containers if the machine is shutting down; otherwise they keep running. Left to
// systemd, all containers would get SIGTERM at once, when the network and the mounts are gone. Call this method after
// the cell's parts have ended, or the agent would restart the containers.
func (c *Cell) StopAppsAtShutdown(ctx context.Context) {
	ctx = context.WithoutCancel(ctx)
	if !systemd.IsShuttingDown(ctx) {
		return
	}
	defer systemd.ExtendStopTimeout()() // each app has a limit of its own
	c.log.Info("the machine is shutting down, stopping all instances")
	c.stopApps(ctx)
}

func (c *Cell) stopApps(ctx context.Context) {
	err := agent.StopAll(ctx, c.runtime, c.dir("instances"), func(in cells.Container, grace time.Duration) {
		c.log.Warn("killed an instance that was still running after its stop grace", "app", in.App, "instance", in.Index, "took", grace)
	})
	if err != nil {
		c.log.Error("can't stop all instances", "err", err)
	}
}
