// Package cell runs a cell: it connects the agent, the container runtime, the
// network and the other parts with each other and with the brain. A cell can
// also run a router.
//
// Begin with Run and then Cell.AddParts in cell.go.
package cell

import (
	"context"
	"log/slog"
	"strings"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/logs/debuglog"
	"lattice/node/address"
	"lattice/node/config"
	"lattice/node/ports"
	"lattice/node/run"
	"lattice/node/systemd"
)

// Ready describes a cell that has started.
type Ready struct {
	ID       string
	Router   bool   // the cell also runs a router
	Note     string // notes about ports and clocks for the user, or ""
	DataDir  string
	Firewall app.Firewall
	Service  bool // started by systemd, so that output goes to the journal
}

// Run runs a cell until ctx is done. It calls ready when it has joined the
// cluster. A cell that joined before also starts while its brain is
// unreachable.
func Run(
	ctx context.Context, cfg config.CellConfig, host OpenHost, fw OpenFirewall, version string, log *slog.Logger, ready func(Ready),
) (err error) {
	release, err := run.LockDir(cfg.DataDir)
	if err != nil {
		return err
	}
	defer release()
	defer func() { err = yieldToTwin(ctx, cfg.Common, err) }()
	debug, log := debuglog.New(cfg.ID, log)
	sockets, err := systemd.Inherit()
	if err != nil {
		return err
	}
	c := New(cfg, host, diskspace.NewKeeper(cfg.ImageDisk), version, log)
	defer c.Close()
	if err := c.Open(ctx); err != nil {
		return err
	}
	credentials, err := c.join(ctx)
	if err != nil {
		return err
	}
	if err := c.openRoutes(sockets, credentials.Get().Domain); err != nil {
		return err
	}
	if err := sockets.CloseUnused(); err != nil {
		return err
	}
	members, err := c.openGossip(credentials)
	if err != nil {
		return err
	}
	g := &run.Group{Log: log}
	g.Add("memory", run.TrimMemory)
	g.Add("gossip", members.Run)
	if cfg.FollowAddress {
		g.Add("address", func(ctx context.Context) error { return address.Follow(ctx, members, log) })
	}
	if err := c.Connect(credentials, members); err != nil {
		return err
	}
	c.UseFirewall(fw.Open(cfg.Common, log))
	g.Add("firewalls", c.firewall.Run)
	g.Add("membership", func(ctx context.Context) error { return c.followMembership(ctx, members) })
	g.Add("address of the brain", c.followBrain)
	g.Add("ports", c.watchNode)
	g.Add("disk space", c.disk.Run)
	c.AddParts(g)
	g.Add("debug log", func(ctx context.Context) error { return debug.Run(ctx, brainLogs{c.client, cfg.ID}) })
	g.Add("start", func(ctx context.Context) error {
		r := Ready{ID: cfg.ID, Router: c.routes.Ingress != nil, DataDir: cfg.DataDir, Service: systemd.IsService()}
		r.Firewall = c.firewall.Wait(ctx)
		if r.Router {
			r.Note = c.routes.Ingress.Note
		}
		r.Note = strings.TrimSpace(r.Note + "\n" + c.startNote)
		ready(r)
		if err := systemd.Ready(); err != nil {
			log.Error("can't notify systemd that lattice is ready", "err", err)
		}
		<-ctx.Done()
		return nil
	})
	defer c.StopAppsAtShutdown(ctx)
	return g.Run(c.EvacuateOnStop(ctx), run.StopTimeout)
}

// watchNode tells the firewall and the brain about the ports of a cell that has no brain in its process.
func (c *Cell) watchNode(ctx context.Context) error {
	return ports.Watch(ctx, c.routes.Ingress, c.log, func(n app.Node) {
		c.routes.Network.SetNode(n)
		c.agent.ReportSoon()
	})
}
