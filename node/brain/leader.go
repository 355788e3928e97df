package brain

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/auth/access"
	"lattice/cells/network"
	"lattice/cloudfoundry"
	"lattice/exec"
	"lattice/internal/notify"
	"lattice/leader/alerts"
	"lattice/leader/catalogs"
	"lattice/leader/databases"
	"lattice/leader/deploys"
	"lattice/leader/drills"
	"lattice/leader/forks"
	"lattice/leader/images"
	"lattice/leader/owners"
	"lattice/leader/previews"
	"lattice/leader/push"
	"lattice/leader/repositories"
	"lattice/leader/volumechanges"
	"lattice/leader/volumesnapshots"
	"lattice/leader/volumetransfer"
	"lattice/logs/drain"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
	"lattice/node/run"
	"lattice/operations"
	"lattice/registry"
	"lattice/router/certs"
	"lattice/router/certs/dns01"
	"lattice/router/tracker"
	"lattice/scheduler"
	"lattice/scheduler/placement"
	"lattice/scheduler/webhook"
	"lattice/store"
)

// A leader is a brain during a single term: everything that is loaded from or acts on the store. Nothing here outlives
// the term, so a failover is the same as a restart of these parts on another machine.
type leader struct {
	*brain
	store  *store.Store
	roster *quorum.Roster
	term   app.Term

	hasLostStore bool // the store is new, but the brain has had another

	settings state.Settings
	cfg      config.BrainConfig // the brain's configuration, with the cluster's settings applied

	certificateSettings *wire.CertificateSettings // for all routers; nil: they keep theirs

	ca        *auth.CA
	appsCA    *auth.AppsCA
	secrets   *auth.Secrets
	directory access.Directory
	keys      *auth.KeyRotator
	ssh       sshKeys
	logins    server.Logins

	sched        *scheduler.Scheduler
	cellsChanged notify.Broadcast // sent when cells join, leave or are revoked
	inDoubt      sync.Map         // time.Time by brain: since when the brain's cell has owed a report, after a failure or the end of a term
	reports      reportWatchdog
	routers      *tracker.Routers
	tunnels      *tracker.Tunnels
	routesReady  chan struct{} // closed when the routes are complete
	inherited    bool          // the scheduler has the routes of the previous term

	operations *operations.Runner

	images    *images.Images
	drains    *drain.Set
	deploys   *deploys.Runner
	pushes    *push.Server
	alerts    *alerts.Set
	acme      *certs.Exchange
	dns01     *dns01.Records
	broker    *exec.Broker
	volumes   volumetransfer.Copier
	backups   *volumetransfer.Backups
	snapshots *volumesnapshots.Keeper

	repositories *repositories.Set
	catalogs     *catalogs.Set
	owners       *owners.Keeper
	databases    *databases.Manager
	forks        *forks.Manager
	previews     *previews.Set
	drills       *drills.Set

	cloudFoundry atomic.Pointer[cloudfoundry.Server] // nil: off, or not started yet

	callers         callers
	failedLogins    auth.FailedLogins
	connectionCheck connectionCheck
	standbyProblems sync.Map // []app.Problem by the name of a brain
	leftOut         []string // see leaveOut; doesn't change once the leader runs
}

// openLeader loads the state of the cluster from the store of a new term. It starts nothing. The leader closes the
// store, also if there is an error.
func (b *brain) openLeader(s *store.Store) (_ *leader, err error) {
	l := &leader{
		brain:       b,
		store:       s,
		routers:     tracker.NewRouters(),
		tunnels:     tracker.NewTunnels(b.node, time.Now()),
		routesReady: make(chan struct{}),
	}
	defer func() {
		if err != nil {
			l.close()
		}
	}()

	if err := l.openState(); err != nil {
		return nil, err
	}

	cfg := l.cfg
	dir := b.dir
	log := b.log

	stored, err := l.loadStore()
	if err != nil {
		return nil, err
	}
	if l.term, err = s.BeginTerm(); err != nil {
		return nil, err
	}

	networkRange, err := l.networkRange(stored.Network.Range)
	if err != nil {
		return nil, err
	}

	l.sched, err = scheduler.New(scheduler.Config{
		Store:             l.store,
		Members:           l.cellsForPlans,
		Domain:            cfg.Domain,
		ReservedHosts:     []string{cfg.Dashboard(), l.receptorHost()},
		RestartGrace:      restartGrace,
		MachineRuns:       l.machineRuns,
		SeenDead:          l.seenDead,
		Log:               log.With("part", "scheduler"),
		RebalanceNewCells: cfg.Rebalance,
		OnlyBrain:         l.onlyBrain,
		Joined:            l.joinedCells(),
		EditedProjects:    l.editedProjects,
		Accounts:          l.directory.Accounts,
		Rights:            l.directory.Resolve,
		Forks:             l.directory.Forks,
		ForkKey:           l.store.SecretsKey().Digest(nil, "logins of forks"),
		DefaultEgress:     l.defaultEgress,
		Placement:         placement.Options{Pack: cfg.Pack, MaxStarts: cfg.MaxStarts, MaxStartsPerCell: cfg.MaxStartsPerCell},
		Overcommit:        cfg.Overcommit,
		OpenRequests:      l.openRequests,
		FirstTCPPort:      cfg.Router.FirstTCPPort,
		LastTCPPort:       cfg.Router.LastTCPPort,
		ReservedPorts:     l.reservedPorts,
		RouterPorts:       l.routerPorts,
		PortsInUse:        l.portsInUse,
		LacksAddress:      l.lacksAddress,
		NetworkRange:      networkRange,
		NeedsHostPorts:    func(cell string) (needs, certain bool) { return l.tunnels.NeedsHostPorts(cell, time.Now()) },
		EmitEvent:         l.journal.Emit,
		TasksDeleted:      l.forgetLogs,
	})
	if err != nil {
		return nil, err
	}

	l.journal.Forks.Store(l.directory.Forks)
	l.inheritRoutes()
	l.doubtFormerLeader()
	l.broker = exec.New(exec.Config{
		Cells:        l.sched.Cells,
		CellsChanged: l.sched.Changed,
		Emit:         l.journal.Emit,
		Log:          log.With("part", "sessions"),
	})
	l.operations, err = operations.Open(operations.Config{
		Store:   l.store,
		StoreID: l.store.ID(),
		Emit:    l.journal.Emit,
		Log:     log.With("part", "operations"),
	})
	if err != nil {
		return nil, err
	}
	l.snapshots = volumesnapshots.New(l.sched, l.broker, l.operations, l.journal.Emit, log.With("part", "snapshots"))
	l.volumes = volumetransfer.New(l.sched, l.broker, l.snapshots)
	if err = l.openBackups(); err != nil {
		return nil, err
	}

	if err = l.openRegistry(dir); err != nil {
		return nil, err
	}

	l.drains, err = drain.OpenSet(l.standby.DrainsFile, l.sched,
		l.logs, l.store.SecretsKey(), l.senderDialer, log.With("part", "log drains"))
	if err != nil {
		return nil, err
	}
	if err := l.openServices(); err != nil {
		return nil, err
	}
	volumechanges.Register(l.operations, l.sched.Volumes(), l.restorer().Resume)
	if err := l.openDeploys(); err != nil {
		return nil, err
	}
	if err := l.openForks(); err != nil {
		return nil, err
	}

	if err := l.openAlerts(); err != nil {
		return nil, err
	}
	if err := l.openRoster(); err != nil {
		return nil, err
	}

	l.openCertificates()
	l.dns01 = dns01.New(b.dns01Config(cfg.Router))
	if l.acme, err = certs.OpenExchange(l.store); err != nil {
		return nil, err
	}
	if err := l.openRepositories(); err != nil {
		return nil, err
	}
	if err := l.openCatalogs(); err != nil {
		return nil, err
	}

	if err := errors.Join(l.openPreviews(), l.openDrills()); err != nil {
		return nil, err
	}

	l.pushes = l.newPushes()
	l.owners = l.newOwners()
	l.owners.Sweep(l.store.Term())
	return l, nil
}

// addParts adds the parts that run during a term to g, in dependency order.
func (l *leader) addParts(g *run.Group) {
	g.Add("logs and events", func(ctx context.Context) error { return l.standby.Lead(ctx, l.store, l.drains) })
	g.Add("problems", l.reportProblems)
	g.Add("health of the brains", l.reportBrains)
	g.Add("copy of the store", l.keepCopy)
	g.Add("events of floating addresses", l.reportFloating)
	g.Add("cells", l.watchMembership)
	l.keys = &auth.KeyRotator{Secrets: l.secrets, SetKeys: l.members.SetKeys, Cells: l.gossiping, Local: l.node, Log: l.log}
	g.Add("gossip keys", l.keys.Run)
	g.Add("scheduler", l.sched.Run)
	g.Add("brains", l.roster.Run)
	g.Add("callbacks", webhook.NewSender(l.sched, l.senderDialer, l.log.With("part", "callbacks")).Run)
	g.Add("log drains", l.drains.Run)
	g.Add("DNS challenges", l.dns01.Run)
	g.Add("reports of cells", l.awaitReports)
	g.Add("measurements", func(ctx context.Context) error { return l.history.Lead(ctx, l.sched, l.totalsByRouter) })
	g.Add("registry", l.images.Registry.Run)
	g.Add("volume backups", l.backups.Run)
	g.Add("snapshots", l.snapshots.Run)
	g.Add("volumes of draining cells", func(ctx context.Context) error { return l.volumes.DrainCells(ctx, l.log) })
	g.Add("followed tags", l.followTags)
	g.Add("logins", l.images.PruneLogins)
	g.Add("repositories", l.repositories.Run) // stops after the API, so that its deploys are interrupted and not cancelled
	g.Add("previews", l.previews.Run)         // likewise
	g.Add("api", l.serveAPI)
	g.Add("announcement", l.announceTerm)
	g.Add("sessions", l.broker.Run)
	g.Add("Git repositories", l.pushes.Run)
	if l.ssh.hostKey != nil { // another brain may have an SSH port even if this brain doesn't
		g.Add("ssh", l.serveSSH)
	}

	g.Add("routers", l.trackRouters)
	g.Add("archives of databases", l.databases.Run)
	g.Add("restore drills", l.drills.Run) // stops before the parts that it needs, or that would count as a failure
	g.Add("alerts", l.alerts.Run)
	g.Add("owners", l.owners.Run)
	g.Add("operations", func(ctx context.Context) error { // stops first, so that work which loses another part is left to the next leader
		l.operations.EndWith(ctx)
		<-ctx.Done()
		return nil
	})
}

// close ends the term. All its parts must have stopped.
func (l *leader) close() {
	l.leader.CompareAndSwap(l, nil)
	if l.images != nil {
		l.images.Registry.Close() // already closed if it ran
	}
	if err := l.store.Close(); err != nil {
		l.log.Error("can't close the store", "err", err)
	}
}

// loadStore returns the content of the store.
func (l *leader) loadStore() (st app.StoreState, err error) {
	if st, err = l.store.Load(); err != nil {
		return st, err
	}

	lost := false
	for _, d := range st.Damaged {
		l.leaveOut(errors.New(d.Problem))
		lost = lost || d.Lost
	}

	if lost { // cells would stop instances of unknown apps, but not instances from another store
		err = l.store.RenewID()
	}
	return st, err
}

// openRegistry opens the brain's image registry and its credentials for other registries.
func (l *leader) openRegistry(dir string) error {
	upstreams, damaged, err := registry.OpenUpstreams(l.store)
	if err != nil {
		return err
	}

	l.leaveOut(damaged)
	l.images, err = images.Open(registry.Config{
		Net:          l.cfg.Net,
		Storage:      l.imageStorage,
		Store:        l.store,
		Upstreams:    upstreams,
		Log:          l.log.With("part", "registry"),
		Emit:         l.journal.Emit,
		Authenticate: func(r *http.Request) (registry.Caller, error) { return l.directory.RegistryCaller(r, l.sched.Task) },
		CheckTag:     l.checkTagUsers,
		CheckDestination: func(project, protocol string, to netip.AddrPort) error {
			return l.checkDestination(l.rulesForDownloads(project), protocol, to)
		},
		MaxAge: l.cfg.ImageAge,
	}, l.sched, cell.BundledImages())
	return err
}

// networkRange returns the range of the private network: the stored range, or a
// free one for a new cluster.
func (l *leader) networkRange(have netip.Prefix) (netip.Prefix, error) {
	wanted := l.cfg.Network
	switch {
	case have.IsValid() && wanted.IsValid() && have != wanted:
		return have, app.Invalid("the private network of this cluster is %v and can't be changed: remove --network %v", have, wanted)
	case have.IsValid():
		return have, nil
	case wanted.IsValid():
		return wanted, nil
	}
	return network.FreeRange()
}

// lostTermGrace is how long open requests have to report their errors after the term was lost.
const lostTermGrace = 200 * time.Millisecond

// handOverDrain is how long they have when a leader stops. No other brain takes over until then.
const handOverDrain = time.Second
