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
	"lattice/node/config"
	"lattice/node/host/address"
	"lattice/node/host/systemd"
	"lattice/node/routing/ingress"
	"lattice/node/routing/routesync"
	"lattice/node/run"
	"lattice/store/migrations"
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

// MigrateDirectory converts the files that every node has to today's format. The data directory must be locked.
func MigrateDirectory(c config.Common) error { return migrations.CellDirectory.Migrate(dir(c, "")) }

// Run runs a cell until ctx is done, and calls ready once the cell has joined the cluster. A cell that joined before
// also starts while the brain is unreachable.
func Run(
	ctx context.Context, cfg config.CellConfig, host OpenHost, fw OpenFirewall, version string, log *slog.Logger, ready func(Ready),
) (err error) {
	if err := run.CheckDataDir(cfg.DataDir); err != nil {
		return err
	}

	release, err := run.LockDir(cfg.DataDir)
	if err != nil {
		return err
	}
	defer release()
	defer func() { err = yieldToTwin(ctx, cfg.Common, err) }()

	if err := MigrateDirectory(cfg.Common); err != nil {
		return err
	}

	debug, log := debuglog.New(cfg.ID, log)
	sockets, err := systemd.Inherit()
	if err != nil {
		return err
	}

	sockets.Net = cfg.Net
	c := New(cfg, host, diskspace.NewKeeper(cfg.ImageDisk), version, log)
	defer c.Close()

	if err := c.Open(ctx); err != nil {
		return err
	}

	credentials, err := c.join(ctx)
	if err != nil {
		return err
	}

	var router *ingress.Ingress
	if cfg.Router != nil {
		router = ingress.New(*cfg.Router, cfg.Net, cfg.ID, c.log)
		defer router.Close()
		if err := router.Listen(sockets); err != nil {
			return err
		}
	}

	membership := credentials.Get().Membership
	if _, err := c.OpenRoutes(routesync.Config{Ingress: router, Domain: membership.Domain, Cluster: membership.Cluster}); err != nil {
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
	if !cfg.SharesProcess {
		g.AddProcessParts(cfg.DataDir)
	}

	g.Add("gossip", members.Run)
	if cfg.FollowAddress {
		g.Add("address", func(ctx context.Context) error { return address.Follow(ctx, members, log) })
	}
	if err := c.Connect(credentials, credentials.Get().URL, members); err != nil {
		return err
	}

	c.UseFirewall(fw.Open(cfg.Common, log))
	g.Add("firewalls", c.firewall.Run)
	g.Add("address of the brain", c.followBrain)
	g.Add("disk space", c.disk.Run)
	c.AddParts(g, c.Logs())
	g.Add("debug log", func(ctx context.Context) error { return debug.Run(ctx, c.Logs()) })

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
	return g.Run(c.HandOverOnStop(c.EvacuateOnStop(ctx)), run.StopTimeout)
}
