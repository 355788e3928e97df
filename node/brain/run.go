// Package brain runs a brain: it connects the scheduler, the store, the router and the other parts with each other, and
// implements the interfaces of the API on top of these parts. Features belong in other packages.
//
// A brain (brain.go) has the parts that last as long as the process. While leading, a brain also runs a leader
// (leader.go), which lasts for a single term. Begin with Run and the addParts of both. The files named api_*.go
// implement the API's interfaces.
package brain

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/cells/logship"
	"lattice/cluster"
	"lattice/logs/debuglog"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/host/systemd"
	"lattice/node/replica/quorum"
	"lattice/node/routing/routesync"
	"lattice/node/run"
)

// Ready describes a brain that has started.
type Ready struct {
	Roles     string // "brain" or "brain and cell"
	API       string // URL
	LocalAPI  string // the URL for clients on this machine, whatever the machine's address; only set by Access
	CA        string // certificate in PEM
	Token     string // admin token; a secret
	Domain    string
	RouterURL string // HTTP URL of the domain
	AppsURL   string // see api.Info
	Note      string // notes for the user, such as about ports, or ""
	Address   string // the address at which cells reach the brain
	DataDir   string
	Firewall  app.Firewall
	Service   bool // started by systemd, so that output goes to the journal

	CloudFoundry bool // the API also serves the cf command line
	HasApps      bool // or may have some: only the leader knows
	IsLocalOnly  bool // see api.Info
}

// Run runs a brain until ctx is done, and calls ready when the API is up. netd connects the brain's router with the
// private network.
func Run(
	ctx context.Context, cfg config.BrainConfig, netd routesync.Netd, fw cell.OpenFirewall,
	version string, log *slog.Logger, ready func(Ready),
) error {
	var wasReady atomic.Bool
	err := runAlone(ctx, nil, netd, fw, cfg, version, log, func(r Ready) {
		wasReady.Store(true)
		ready(r)
	})
	if errors.Is(err, quorum.ErrRemoved) {
		return endRemoved(wasReady.Load(), cfg.Common, log)
	}
	return err
}

// SimulatedCells returns cells that exist without being members of the cluster, and a channel that is closed when the
// list changes. Benchmarks need simulated cells, because a single machine can't run a thousand gossiping nodes beside
// the brain that is measured.
type SimulatedCells func() ([]app.Cell, <-chan struct{})

// RunSimulation is Run with additional simulated cells, and without a private
// network.
func RunSimulation(
	ctx context.Context, cells SimulatedCells, cfg config.BrainConfig, version string, log *slog.Logger, ready func(Ready),
) error {
	return runAlone(ctx, cells, nil, nil, cfg, version, log, ready)
}

func runAlone(
	ctx context.Context, cells SimulatedCells, netd routesync.Netd, fw cell.OpenFirewall,
	cfg config.BrainConfig, version string, log *slog.Logger, ready func(Ready),
) error {
	release, joined, err := prepare(ctx, cfg, "", version, log)
	if err != nil {
		return err
	}
	defer release()

	debug, log := debuglog.New("brain", log)
	b, err := openBrain(cfg, "", version, log)
	if err != nil {
		return err
	}
	defer b.close()

	b.simulated = cells
	b.netd = netd
	b.firewall = fw.Open(cfg.Common, log)
	b.link = cell.NewLink(config.CellConfig{Common: cfg.Common, ID: b.node}, version, b.log)
	if err := b.connect(ctx, b.link, nil); err != nil {
		return err
	}
	return b.group(b.link, debug, joined, ready).Run(ctx, run.StopTimeout)
}

// RunWithCell runs a brain and a cell in the same process until ctx is done, and calls ready when apps can be created.
func RunWithCell(
	ctx context.Context, cfg config.UpConfig, host cell.OpenHost, fw cell.OpenFirewall, version string, log *slog.Logger, ready func(Ready),
) error {
	var first sync.Once
	readyOnce := func(r Ready) { first.Do(func() { ready(r) }) }

	err := runWithCell(ctx, cfg, host, fw, version, log, readyOnce)
	if errors.Is(err, quorum.ErrRemoved) {
		return goOnAsCell(ctx, err, cfg, host, fw, version, log, readyOnce)
	}
	return err
}

func runWithCell(
	ctx context.Context, cfg config.UpConfig, host cell.OpenHost, fw cell.OpenFirewall, version string, log *slog.Logger, ready func(Ready),
) error {
	release, joined, err := prepare(ctx, cfg.Brain, cfg.Cell.ID, version, log)
	if err != nil {
		return err
	}
	defer release()

	debug, log := debuglog.New(cfg.Cell.ID, log)
	b, err := openBrain(cfg.Brain, cfg.Cell.ID, version, log)
	if err != nil {
		return err
	}
	defer b.close()

	shareBinding(b.cfg, &cfg.Cell)
	c := cell.New(cfg.Cell, host, b.disk, version, log)
	defer c.Close()

	b.link = c.Link
	b.logs.CatchUp = c.DeferLogs(b.mayDeferLogs).CatchUp
	b.firewall = fw.Open(cfg.Brain.Common, log)
	if err := b.connect(ctx, c, &cfg.Cell); err != nil {
		return err
	}

	c.UseFirewall(b.firewall)
	defer c.StopAppsAtShutdown(ctx)
	return b.group(c, debug, joined, ready).Run(c.HandOverOnStop(c.EvacuateOnStop(ctx)), run.StopTimeout)
}

// A follower is the part that follows the leader on a brain's machine: a *cell.Cell, or only a *cell.Link.
type follower interface {
	OpenRoutes(routesync.Config) (*routesync.Sync, error)
	Connect(s *auth.Credentials, url string, members *cluster.Cluster) error
	AddParts(g *run.Group, accessLog logship.Sink)
}

// connect joins the gossip, and connects n with the leader through this brain's own API port. local configures the
// cell, and is nil without a cell.
func (b *brain) connect(ctx context.Context, n follower, local *config.CellConfig) error {
	b.link.OtherPort = b.quorum.PeerPort
	if err := b.openCredentials(ctx); err != nil {
		return err
	}
	if err := b.openGossip(local); err != nil {
		return err
	}

	if err := b.connectFollower(ctx, n); err != nil {
		return errors.Join(err, b.members.Close())
	}
	return nil
}

func (b *brain) connectFollower(ctx context.Context, n follower) error {
	if c, ok := n.(*cell.Cell); ok {
		if err := c.Open(ctx); err != nil {
			return err
		}
	}
	if err := b.openRoutes(n); err != nil {
		return err
	}
	return n.Connect(b.credentials, "https://"+b.apiAddress(), b.members)
}

// group returns all parts of the process. joined says that the brain has just joined others.
func (b *brain) group(n follower, debug *debuglog.Log, joined bool, ready func(Ready)) *run.Group {
	g := &run.Group{Log: b.log}
	if !b.cfg.SharesProcess {
		g.AddProcessParts(b.cfg.DataDir)
	}

	b.addParts(g)
	n.AddParts(g, logSink{b})
	g.Add("debug log", func(ctx context.Context) error { return debug.Run(ctx, logSink{b}) })

	g.Add("start", func(ctx context.Context) error {
		if joined {
			if err := b.waitUntilJoined(ctx); err != nil {
				return err
			}
		}

		isStillABrain := joined || !b.quorum.WasRemoved(ctx)
		if isStillABrain && b.waitForCell(ctx) {
			notifyReady(ready, b.readyInfo(ctx), b.log)
		}
		<-ctx.Done()
		return nil
	})
	return g
}

// waitForCell waits until instances can be placed on the cell of a single brain, and for at most routesReadyTimeout until that cell has
// reported what it runs. A member of a group of brains doesn't wait, because there may be no leader. The result is false if ctx is done
// first.
func (b *brain) waitForCell(ctx context.Context) bool {
	isAlive := func(c app.Cell) bool { return c.ID == b.localCell && c.State == app.CellAlive }
	began := time.Now()
	for b.localCell != "" && b.quorum.Single() {
		var changed <-chan struct{}
		if l := b.leader.Load(); l != nil {
			changed = l.sched.Changed()
			awaitsReport := slices.Contains(l.sched.CellsWithoutReport(), b.localCell) && time.Since(began) < routesReadyTimeout
			if slices.ContainsFunc(l.sched.Cells(), isAlive) && !awaitsReport {
				break
			}
		}

		select {
		case <-ctx.Done():
			return false
		case <-changed:
		case <-time.After(time.Second): // the term may be over
		}
	}

	return true
}

// notifyReady notifies the caller and systemd.
func notifyReady(ready func(Ready), r Ready, log *slog.Logger) {
	r.Service = systemd.IsService()
	ready(r)
	if err := systemd.Ready(); err != nil {
		log.Error("can't notify systemd that lattice is ready", "err", err)
	}
}
