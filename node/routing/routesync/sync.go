// Package routesync keeps a node's router and private network up to date with the routes of the leader. All routers
// work this way, on cells and on brains.
//
// Begin with Sync.
package routesync

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/logship"
	"lattice/cluster"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/internal/sockets"
	"lattice/node/routing/ingress"
	"lattice/node/run"
	"lattice/router"
)

const (
	countsInterval   = 5 * time.Second        // between reports with all counts
	drainingInterval = 100 * time.Millisecond // between reports while instances are draining
	saveInterval     = 200 * time.Millisecond // shortest pause between two writes of the table
	maxSaveInterval  = 10 * time.Second       // longest one, unless writing takes seconds
	routesRetry      = 100 * time.Millisecond // first pause before reconnecting to the brain; doubles
	maxRoutesRetry   = 3 * time.Second        // longest pause
)

// A Sync keeps a node's router and private network up to date. The leader's routes are cached on disk, so that both
// work while there is no leader. For instances on this node's cell, a Sync uses the cell's own, more recent state.
type Sync struct {
	Ingress          *ingress.Ingress // nil: the node has no router
	Network          *PrivateNetwork
	InstancesChanged notify.Signal // to be notified when the cell's instances change

	log         *slog.Logger
	id          string // of the node
	brain       *Brain // nil: there is none in this process
	dir         string // for the cached table, certificates and their keys
	client      *client.Client
	logQueue    *logship.Queue
	certificate appsCertificate
	accepted    func(ctx context.Context, guid string) ([]sockets.Connection, error)
	draining    map[string]*drainingContainer // by GUID; only used by sendReports

	certificateSettings atomic.Pointer[wire.CertificateSettings] // as the leader last sent them

	tableChanged notify.Signal // the cached table is outdated
	reportDue    notify.Signal

	following        atomic.Bool // see setFollowing
	followingChanged notify.Signal

	cellMu        sync.Mutex            // held from reading the cell's instances until they are applied; before mu
	cellInstances func() []app.Instance // nil: there is no cell

	mu         sync.Mutex // guards what follows
	domain     string
	builder    *router.TableBuilder
	instances  []app.Instance              // reused by setApp
	apps       map[string]wire.RouteConfig // as sent by the brain
	leaving    map[string]bool             // apps with instances that are draining on this cell
	local      map[string]app.Instance     // the cell's own instances, by ID
	localKnown bool                        // local is valid; until then, the brain's state is used
	version    uint64                      // of the brain's last update in the table
	confirmed  uint64                      // the same, and also in the private network
	peers      []app.NetworkPeer           // the cells of the private network, also this cell
	kept       []cells.KeptAddress         // see keepAddresses; replaced, never modified
	reached    map[string]netip.Prefix     // subnets of the cells that are reached through it; nil: not known yet
	present    map[string]bool             // the cells in gossip while there is no leader; otherwise nil
}

// Config describes the node of a Sync.
type Config struct {
	ID         string           // the cell's ID, or the name of a brain without a cell
	Ingress    *ingress.Ingress // listening, but not opened yet; nil if there is no router
	Brain      *Brain           // nil if this process has no brain
	Domain     string           // the cluster's domain, until the brain sends an update
	Cluster    string           // api.Membership.Cluster; only needed without a Brain
	Dir        string           // for the cached routes and the router's certificates
	KeyFile    string           // the tunnel's key file
	TunnelName string           // the name of the tunnel's network interface
	Network    Network          // nil: there is no cell in this process
	Netd       Netd             // nil: there is no name server and no tunnel
	Log        *slog.Logger

	// Accepted returns the incoming connections of a container. The error is app.ErrNotFound if the container isn't
	// running.
	Accepted func(ctx context.Context, guid string) ([]sockets.Connection, error)
}

// A Brain holds the additions that a brain makes to the router in the same process.
type Brain struct {
	ACMEDir     string                                      // contains the directory acme
	Certificate func(host string) (*tls.Certificate, error) // of the apps' CA, which a brain has
	Counts      func() map[string]app.RouterStats           // for the metrics, by router
	Report      func() wire.BrainReport                     // returns the brain's part of the next report

	// IsSingle reports whether this is the only brain. The leader is then about to send the routes, so the router waits
	// even if routes are cached.
	IsSingle func() bool

	// Leading returns the leader in this process, or nil. The local leader does the same as the API, but changes reach
	// the router before the response reaches the user who made the changes.
	Leading func() Leader
}

// A Leader sends the routes and gets the reports. *client.Client implements Leader.
type Leader interface {
	WatchRoutes(ctx context.Context, node string, fn func(wire.RouteUpdate) error) error
	SendRouterReport(ctx context.Context, r wire.RouterReport) error
}

// Open loads the cached routes, and opens the router, if any. Open doesn't need the leader.
func Open(c Config) (*Sync, error) {
	log := c.Log.With("part", "router")
	rs := &Sync{
		log:              c.Log,
		id:               c.ID,
		dir:              c.Dir,
		accepted:         c.Accepted,
		Ingress:          c.Ingress,
		brain:            c.Brain,
		InstancesChanged: notify.NewSignal(),
		tableChanged:     notify.NewSignal(),
		reportDue:        notify.NewSignal(),
		domain:           c.Domain,
		apps:             map[string]wire.RouteConfig{},
		leaving:          map[string]bool{},
		followingChanged: notify.NewSignal(),
	}
	rs.Network = newPrivateNetwork(c, rs)
	if rs.Ingress == nil {
		return rs, rs.loadTable(log)
	}

	rs.logQueue = logship.NewQueue()
	rs.certificate = appsCertificate{path: filepath.Join(rs.dir, "certificate.json"), log: log}
	acmeDir := rs.dir
	certificate := rs.certificate.certificate

	if c.Brain != nil {
		acmeDir = c.Brain.ACMEDir
		certificate = c.Brain.Certificate
	} else {
		if err := rs.dropForeignKeys(c.Cluster); err != nil {
			return rs, err
		}
		if err := rs.certificate.load(); err != nil {
			return rs, err
		}
	}
	if err := rs.Ingress.Open(acmeDir, certificate, rs.logQueue); err != nil {
		return rs, err
	}

	rs.builder = rs.Ingress.NewTable(c.Domain)
	return rs, rs.loadTable(log)
}

// IsLeader reports whether the leader is in this process, and so sees the router without reports.
func (rs *Sync) IsLeader() bool { return rs.brain != nil && rs.brain.Leading() != nil }

func (rs *Sync) awaitsLeader() bool { return rs.brain != nil && rs.brain.IsSingle() }

// leader returns where the routes come from now.
func (rs *Sync) leader() Leader {
	if rs.brain != nil {
		if l := rs.brain.Leading(); l != nil {
			return l
		}
	}
	return rs.client
}

// Reached returns the subnet of another node if the tunnel to that node works, or else the zero value.
func (rs *Sync) Reached(node string) netip.Prefix {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.reached[node]
}

// Connect must be called before AddParts. logEvent adds a line to the log of an instance.
func (rs *Sync) Connect(brain *client.Client, members *cluster.Cluster, logEvent func(
	stream, name string, index int, source, text string,
)) {
	rs.client = brain
	rs.Network.members = members
	rs.Network.logEvent = logEvent
	if rs.Ingress != nil {
		rs.Ingress.Members = members
	}
}

// AddParts adds the parts that follow the routes to group. instances returns the cell's own instances, and is nil
// without a cell. logs gets the access log.
func (rs *Sync) AddParts(group *run.Group, instances func() []app.Instance, logs logship.Sink) {
	rs.Network.addParts(group)
	rs.cellInstances = instances
	group.Add("routes of the brain", rs.followRoutes)
	if instances != nil {
		group.Add("routes of the cell", rs.followInstances)
	}

	group.Add("routes without a leader", rs.followGossip)
	group.Add("routes on disk", rs.persistTable)
	group.Add("report of the router", rs.sendReports)
	if rs.Ingress == nil {
		return
	}

	group.Add("log of the router", func(ctx context.Context) error { return rs.logQueue.Ship(ctx, logs) })
	rs.Ingress.Webhook = rs.webhookHandler()
	rs.Ingress.ACMEExchange = func(ctx context.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
		return rs.client.ShareACME(ctx, rs.id, r)
	}
	if rs.brain != nil {
		rs.Ingress.AddParts(group, rs.brain.Counts)
		return
	}
	if rs.Ingress.ServesHTTPS() {
		group.Add("certificate for apps", rs.renewCertificate)
	}
	rs.Ingress.AddParts(group, func() map[string]app.RouterStats { return map[string]app.RouterStats{"": rs.Ingress.Counts()} })
}

// followRoutes applies the route updates of the brain until ctx is done.
func (rs *Sync) followRoutes(ctx context.Context) error {
	log := rs.log.With("part", "router")
	retry := backoff.Backoff{First: routesRetry, Longest: maxRoutesRetry}
	level := slog.LevelWarn
	for {
		err := rs.leader().WatchRoutes(ctx, rs.id, func(r wire.RouteUpdate) error {
			retry.Reset()
			level = slog.LevelWarn
			rs.applyUpdate(r)
			rs.setServing(true)
			rs.setFollowing(true)
			return nil
		})

		rs.setFollowing(false)
		if errors.Is(err, app.ErrUnauthorized) { // the node was revoked, and the routes will only get worse
			rs.setServing(false)
		}
		if ctx.Err() != nil {
			return nil
		}

		log.Log(ctx, level, "lost connection to the brain, using cached routes", "err", err)
		level = slog.LevelDebug // log an outage only once
		if !retry.Sleep(ctx) {
			return nil
		}
	}
}

// setServing says whether the router may hold floating addresses.
func (rs *Sync) setServing(serving bool) {
	if rs.Ingress != nil {
		rs.Ingress.Floating.SetServing(serving)
	}
}

// SetDraining says whether the cell is draining.
func (rs *Sync) SetDraining(draining bool) {
	if rs.Ingress != nil {
		rs.Ingress.Floating.SetDraining(draining)
	}
}

// applyUpdate applies an update of the brain to the table.
func (rs *Sync) applyUpdate(r wire.RouteUpdate) {
	if rs.mayBeBehind(r) {
		rs.readInstances()
	}
	if r.Certificates != nil {
		rs.setCertificates(r.Certificates)
	}
	if rs.Ingress != nil {
		rs.Ingress.Router.SetDashboardURL(r.DashboardURL)
	}
	if rs.Ingress != nil && r.Full {
		rs.Ingress.SetProxies(r.Proxies)
	}

	rs.mu.Lock()
	defer rs.mu.Unlock()

	if r.Full {
		rs.setDomain(r.Domain)
		keep := map[string]bool{}
		for _, a := range r.Apps {
			keep[a.Name] = true
		}

		for name := range rs.apps {
			if !keep[name] {
				r.RemovedApps = append(r.RemovedApps, name)
			}
		}
	}

	for _, a := range r.Apps {
		rs.apps[a.Name] = a
		delete(rs.leaving, a.Name)
		if slices.ContainsFunc(a.Instances, rs.isDrainingHere) {
			rs.leaving[a.Name] = true
		}
		rs.setApp(a)
	}

	for _, name := range r.RemovedApps {
		delete(rs.apps, name)
		delete(rs.leaving, name)
		if rs.Ingress != nil {
			rs.builder.Remove(name)
			rs.Ingress.L4.Remove(name)
		}
	}

	if r.Full || len(r.Peers) > 0 {
		rs.peers = r.Peers
	}
	if !rs.Network.hasCell() && (r.Full || r.Network != nil) {
		rs.Network.setCell(r.Network)
		rs.Network.peersChanged.Notify()
	}

	rs.version = r.Version
	rs.swapTable()
	rs.tableChanged.Notify()
}

// setCertificates gives the router the cluster's settings for ACME, unless it is a cell's and has its own.
func (rs *Sync) setCertificates(s *wire.CertificateSettings) {
	rs.certificateSettings.Store(s)
	if rs.Ingress != nil && (rs.brain != nil || !rs.Ingress.HasOwnACME()) {
		rs.Ingress.SetCertificateSettings(*s)
	}
}

// setDomain starts a new table if the domain has changed. The caller must hold
// rs.mu and set all apps again.
func (rs *Sync) setDomain(domain string) {
	if domain == rs.domain {
		return
	}
	rs.domain = domain
	if rs.Ingress != nil {
		rs.builder = rs.Ingress.NewTable(domain)
	}
}

// setApp updates an app in the next table. The caller must hold rs.mu, and call
// swapTable when done.
func (rs *Sync) setApp(a wire.RouteConfig) {
	if rs.Ingress == nil {
		return
	}
	s := rs.withLocal(a).Status(rs.instances)
	rs.instances = s.Instances
	router.PreferTunnels(&s, rs.reached)
	rs.builder.Set(&s)
	rs.Ingress.L4.Set(&s)
}

// withLocal returns the app's routes, corrected with this node's more recent knowledge of the instances. The caller
// must hold rs.mu.
func (rs *Sync) withLocal(a wire.RouteConfig) wire.RouteConfig {
	if rs.localKnown {
		a = a.WithLocalInstances(rs.id, rs.local)
	}
	if rs.present != nil {
		a.Instances = avoidLostCells(a.Instances, rs.present)
	}
	return a
}

// swapTable makes the next table the router's current one, and updates the
// private network. The caller must hold rs.mu.
func (rs *Sync) swapTable() {
	rs.Network.changed.Notify()
	if rs.Ingress == nil {
		return
	}
	rs.Ingress.Router.Swap(rs.builder.Table())
	if rs.version > 0 || !rs.awaitsLeader() {
		rs.Ingress.SetTableReady()
	}
}

// Received returns the last routes that a leader sent to this process, or false if no routes have arrived yet.
func (rs *Sync) Received() ([]wire.RouteConfig, bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Collect(maps.Values(rs.apps)), rs.version != 0
}

// tableVersion returns the version of the brain's last update.
func (rs *Sync) tableVersion() uint64 {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.version
}

// confirm tells the brain that the private network has followed the router to a version.
func (rs *Sync) confirm(version uint64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if version != rs.confirmed {
		rs.confirmed = version
		rs.reportDue.Notify()
	}
}

// hasOtherCells reports whether the private network has a cell besides this machine.
func (rs *Sync) hasOtherCells() bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.ContainsFunc(rs.peers, func(c app.NetworkPeer) bool { return c.Cell != rs.id })
}

// setTunnels sets which other cells are connected, and updates the routes to
// their instances if that has changed.
func (rs *Sync) setTunnels(connected []string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()

	reached := map[string]netip.Prefix{}
	for _, c := range rs.peers {
		if c.Cell != rs.id && !c.Blocked && slices.Contains(connected, c.Cell) {
			reached[c.Cell] = c.Subnet
		}
	}

	if rs.reached != nil && maps.Equal(reached, rs.reached) {
		return
	}

	rs.reached = reached
	rs.setAllApps()
	rs.reportDue.Notify()
}

// setAllApps builds the table again, and puts it into service. The caller must hold rs.mu.
func (rs *Sync) setAllApps() {
	for _, a := range rs.apps {
		rs.setApp(a)
	}
	if len(rs.apps) > 0 {
		rs.swapTable()
	}
}
