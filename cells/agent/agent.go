package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/keyfile"
	"lattice/internal/notify"
)

// Brain is the part of the brain's API that the agent uses.
type Brain interface {
	// WatchDesiredState calls fn with the complete desired state of the cell:
	// once immediately, then on every change, until ctx is done, the connection
	// breaks or fn fails.
	WatchDesiredState(ctx context.Context, cell string, fn func(wire.CellDesiredState) error) error
	// SendReport sends the status of everything that runs on the cell.
	SendReport(ctx context.Context, r wire.CellReport) error
	// SecretContent returns a version of a secret that an instance on the cell uses. The error is app.ErrNotFound if no
	// instance uses that version, or if the secret was deleted.
	SecretContent(ctx context.Context, cell, name, version string) ([]byte, error)
}

// Config configures an Agent. Fields described as "optional" may be nil, all
// others are required.
type Config struct {
	ID      string        // cell ID
	Host    func() string // returns the address at which other machines reach the host ports; may be nil
	Dir     string        // directory for the agent's instance records
	Runtime cells.Runtime
	Network cells.Network
	Brain   Brain
	Volumes cells.Volumes

	Leases Leases      // for volumes with automatic failover. Optional.
	Gates  cells.Gates // enforces the leases; required with Leases

	// Sleeper and Traffic let idle instances sleep. Optional, but set both or neither.
	Sleeper cells.Sleeper
	Traffic cells.Traffic

	SecretDir string       // directory for the secrets of instances, encrypted with SecretKey
	SecretKey *keyfile.Key // unique to this cell

	// LogEvent adds a line to the log of an instance. The source is CELL or
	// HEALTH, the stream is the placement ID. Optional.
	LogEvent func(stream, name string, index int, source, text string)
	// LastLogSeq returns the sequence number of the last line that a removed
	// container logged, or 0 if it is unknown. Optional.
	LastLogSeq func(guid string) uint64
	// Images deletes images that weren't used for ImageAge, and more if Disk needs the space. Optional.
	Images   cells.Images
	ImageAge time.Duration
	Disk     *diskspace.Keeper // makes room for builds. Optional.
	// Memory returns the memory of all containers together, and must return quickly. Optional.
	Memory func() cells.Memory
	// HostStatus returns the current state of the host. It must return quickly.
	// Optional.
	HostStatus func() app.HostStatus
	// Problems returns the background work that keeps failing. It must return quickly. Optional.
	Problems func() []app.Problem
	// HostResources returns the resources of the host that apps may use, and must return quickly. Optional; by default,
	// apps may use no host resources.
	HostResources func() app.HostResources
	// DescribeVolumes adds details from other parts of the cell to the volumes of a report, and must return quickly.
	// Optional.
	DescribeVolumes func([]app.ReportedVolume)
	// OnChange is called whenever the result of Instances may have changed, the
	// first time once all running instances have been restored. It must return
	// quickly. Optional.
	OnChange func()
	// SetDraining is called for each desired state, with whether the cell is draining. Optional.
	SetDraining func(bool)

	// PrivateNetwork connects containers with other apps. Optional.
	PrivateNetwork PrivateNetwork
	Log            *slog.Logger

	// Dial connects to containers for checks. It defaults to health.ProbeDialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// A PrivateNetwork is the cell's part of the private network.
type PrivateNetwork interface {
	// Join is called before containers are started in the private network. n may
	// be nil, which changes nothing.
	Join(ctx context.Context, n *wire.CellNetwork)
	// Contains reports whether other apps can reach an address of a container.
	Contains(ip netip.Addr) bool
	// HasHostPorts reports whether the ports of a container are open on the host,
	// too.
	HasHostPorts(ip netip.Addr) bool
	// AppAt returns the unique name of the app whose running instance has the address ip, as seen from project, or "".
	AppAt(ip netip.Addr, project string) string
	// Nameserver returns the name server for new containers. The zero value means the host's name servers.
	Nameserver() netip.Addr
	// Tunnel describes how other cells reach this cell.
	Tunnel() app.Tunnel
	// Node describes where the cell accepts connections that are not for apps.
	Node() app.Node
}

// noPrivateNetwork is for cells without one.
type noPrivateNetwork struct{}

func (noPrivateNetwork) Join(context.Context, *wire.CellNetwork) {}
func (noPrivateNetwork) Contains(netip.Addr) bool                { return false }
func (noPrivateNetwork) HasHostPorts(netip.Addr) bool            { return true }
func (noPrivateNetwork) AppAt(netip.Addr, string) string         { return "" }
func (noPrivateNetwork) Nameserver() netip.Addr                  { return netip.Addr{} }
func (noPrivateNetwork) Tunnel() app.Tunnel                      { return app.Tunnel{} }
func (noPrivateNetwork) Node() app.Node                          { return app.Node{} }

const (
	usageInterval = 5 * time.Second
	minRetryDelay = 100 * time.Millisecond // after a failed request to the brain; doubles each time
	maxRetryDelay = 3 * time.Second
)

// An Agent supervises the instances of one cell.
type Agent struct {
	cfg            Config
	records        recordStore
	prober         *health.Prober
	reportInterval atomic.Int64 // time.Duration, as the brain asks for
	connected      atomic.Bool  // the agent is following a brain's desired state

	life    context.Context // done once Run is ending
	endLife context.CancelFunc

	startSlots    chan struct{} // one token per container that is being started
	retrySlots    chan struct{} // one token per start that is likely to fail, see acquireStartSlot
	diskScanSlots chan struct{} // one token per container whose files are being counted
	reclaimSlot   chan struct{} // has a token while a container is moved to swap

	reportNeeded  notify.Signal
	reported      notify.Broadcast // after each report
	statusChanged notify.Broadcast

	pruneRequests chan wire.ImagePrune

	mu           sync.Mutex             // guards the fields below
	instances    map[string]*instance   // by placement ID
	sleepGroups  map[string]*sleepGroup // by app.SleepGroup
	failedStarts map[string]uint64      // by app: the revision whose last start failed
	recentImages []string               // images on this cell, most recently used last

	standbyImages  []string // wire.CellDesiredState.StandbyImages
	standbyChanged notify.Broadcast
	domain         string
	running        sync.WaitGroup // one per instance
	lastPrune      time.Time      // At of the last ImagePrune

	damaged    map[string]string // why the records of some instances can't be read, by placement ID
	unrecorded []cells.Container // which may be theirs
	foundKept  []string          // the kept files at the start, until the brain has said which it wants

	outdated map[string]bool // by GUID, see cells.Container; constant once the instances are restored

	volumeClaims *volumeClaims
	leases       leaseEnforcer
	clients      clientLog
	shortage     memoryShortage

	writersMu     sync.Mutex // held while a file of last writers is updated
	secretFilesMu sync.Mutex // held while files in Config.SecretDir are written or deleted; lock it after mu
}

// New returns an Agent, which does nothing until Run is called.
func New(cfg Config) *Agent {
	if cfg.PrivateNetwork == nil {
		cfg.PrivateNetwork = noPrivateNetwork{}
	}
	if cfg.Leases == nil {
		cfg.Leases = noLeases{}
	}
	if cfg.Problems == nil {
		cfg.Problems = func() []app.Problem { return nil }
	}
	if cfg.Memory == nil {
		cfg.Memory = func() cells.Memory { return cells.Memory{} }
	}
	if cfg.HostResources == nil {
		cfg.HostResources = func() app.HostResources { return app.HostResources{} }
	}

	life, endLife := context.WithCancel(context.Background())
	return &Agent{
		life:          life,
		endLife:       endLife,
		cfg:           cfg,
		records:       recordStore{cfg.Dir, cfg.SecretKey},
		prober:        health.NewProber(cfg.Runtime, cfg.Dial),
		startSlots:    make(chan struct{}, 2*runtime.NumCPU()),
		retrySlots:    make(chan struct{}, 1),
		diskScanSlots: make(chan struct{}, maxDiskScans),
		reportNeeded:  notify.NewSignal(),
		pruneRequests: make(chan wire.ImagePrune, 1),
		instances:     map[string]*instance{},
		failedStarts:  map[string]uint64{},
		volumeClaims:  newVolumeClaims(),
		leases:        leaseEnforcer{restored: make(chan struct{})},
		sleepGroups:   map[string]*sleepGroup{},
		reclaimSlot:   make(chan struct{}, 1),
	}
}

// Run restores the instances that are already running, then follows the desired
// state from the brain until ctx is done. Containers keep running after that.
func (a *Agent) Run(ctx context.Context) error {
	context.AfterFunc(ctx, a.endLife)
	if err := a.restoreInstances(ctx); err != nil {
		return err
	}

	a.inheritLeases()
	if err := a.cfg.Volumes.UnmountUnused(); err != nil {
		a.cfg.Log.Warn("volume is still mounted", "err", err)
	}

	a.deleteUnusedSecrets()
	var loops sync.WaitGroup
	loops.Go(func() { a.watchDesiredState(ctx) })
	loops.Go(func() { a.report(ctx) })
	loops.Go(func() { a.pollUsage(ctx) })
	loops.Go(func() { a.syncVolumes(ctx) })
	loops.Go(func() { a.cfg.Volumes.Run(ctx, a.stopVolumeUsers, a.cfg.Log) })
	loops.Go(func() { a.runImageGC(ctx) })
	loops.Go(func() { a.runGiveWay(ctx) })
	loops.Go(func() { a.pullStandbyImages(ctx) })
	loops.Wait()
	a.running.Wait()
	return nil
}

// restoreInstances resumes supervising the containers that have a record on disk. All other containers were left half
// created or half deleted by a crash, and are removed.
func (a *Agent) restoreInstances(ctx context.Context) error {
	if err := a.records.removeLeftovers(); err != nil {
		a.cfg.Log.Warn("can't delete half-written records", "err", err)
	}

	recs, err := a.records.load()
	if err != nil {
		a.cfg.Log.Error("some instances can't be restored; their containers are kept for when the brain says what they are", "err", err)
	}

	damaged := err != nil
	if all, ok := err.(interface{ Unwrap() []error }); ok {
		a.damaged = map[string]string{}
		for _, err := range all.Unwrap() {
			if d := (damagedRecord{}); errors.As(err, &d) {
				a.damaged[d.id] = d.Error()
			}
		}
	}

	found, err := a.cfg.Runtime.List(ctx)
	if err != nil {
		return fmt.Errorf("restore containers: %w", err)
	}
	if a.foundKept, err = a.cfg.Runtime.ListKept(ctx); err != nil {
		return fmt.Errorf("restore containers: %w", err)
	}

	known := map[string]bool{}
	for _, rec := range recs {
		known[rec.GUID] = true
	}

	a.outdated = map[string]bool{}
	for _, c := range found {
		a.outdated[c.GUID] = c.IsOutdated
		switch {
		case known[c.GUID]:
		case damaged:
			a.unrecorded = append(a.unrecorded, c)
		default:
			a.cfg.Log.Warn("removing a container that has no record", "app", c.App, "instance", c.Index, "guid", c.GUID)
			if err := a.cfg.Runtime.Remove(ctx, c.GUID); err != nil {
				a.cfg.Log.Error("can't remove container", "guid", c.GUID, "err", err)
			}
		}
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	var restored []*instance
	for _, rec := range recs {
		left := lifecycle.FoundNothing
		if slices.ContainsFunc(found, func(c cells.Container) bool { return c.GUID == rec.GUID }) {
			left = lifecycle.FoundContainer
		} else if a.keepAddress(ctx, rec) {
			left = lifecycle.FoundAddress
		}
		if left != lifecycle.FoundNothing {
			a.restoreVolumeClaims(*rec.Assignment)
			a.recordImageLocked(rec.Assignment.App.PinnedImage())
		}

		in := a.newInstance(lifecycle.Restore(rec, a.cell(), left, time.Now()))
		a.joinSleepGroup(in)
		restored = append(restored, in)
	}

	for _, in := range restored { // only now does each know its whole group
		a.addInstance(ctx, in)
	}

	a.changed()
	return nil
}

func (a *Agent) cell() lifecycle.Cell {
	return lifecycle.Cell{ID: a.cfg.ID, CanSleep: a.cfg.Sleeper != nil}
}

// addInstance starts supervising an instance. The caller must hold a.mu.
func (a *Agent) addInstance(ctx context.Context, in *instance) {
	a.instances[in.id] = in
	a.running.Go(func() { in.run(ctx) })
}

// allInstances returns the instances in no particular order.
func (a *Agent) allInstances() []*instance {
	a.mu.Lock()
	defer a.mu.Unlock()

	return slices.Collect(maps.Values(a.instances))
}

// instanceWith returns the instance that has a container, or nil.
func (a *Agent) instanceWith(guid string) *instance {
	for _, in := range a.allInstances() {
		if in.state().GUID == guid {
			return in
		}
	}
	return nil
}

// removeInstance removes an instance that has ended.
func (a *Agent) removeInstance(in *instance) {
	a.mu.Lock()
	delete(a.instances, in.id)
	delete(a.failedStarts, in.state().Assignment.App.Name)
	a.leaveSleepGroup(in)
	a.mu.Unlock()
	a.releaseVolumes(in.id)
	a.deleteUnusedSecrets()
	a.changed()
}

// watchDesiredState reconciles the cell with each desired state that the brain
// sends, and reconnects when the connection breaks.
func (a *Agent) watchDesiredState(ctx context.Context) {
	wait := backoff.Backoff{First: minRetryDelay, Longest: maxRetryDelay}
	level := slog.LevelWarn
	for ctx.Err() == nil {
		err := a.cfg.Brain.WatchDesiredState(ctx, a.cfg.ID, func(w wire.CellDesiredState) error {
			wait.Reset()
			level = slog.LevelWarn
			a.reconcile(ctx, w)
			a.setConnected(true)
			return nil
		})

		if ctx.Err() == nil {
			a.setConnected(false)
			a.cfg.Log.Log(ctx, level, "lost connection to the brain, instances keep running", "err", err)
			level = slog.LevelDebug // the outage may last a while
			a.changed()             // after a restart the brain needs a full report
			wait.Sleep(ctx)
		}
	}
}

// reconcile compares the desired state with what is running, and starts and
// stops instances accordingly.
func (a *Agent) reconcile(ctx context.Context, w wire.CellDesiredState) {
	if err := a.cfg.Volumes.SetDesired(w.Volumes); err != nil { // before instances look at it
		a.cfg.Log.Error("can't save the desired state of volumes", "err", err)
	}

	a.cfg.Leases.SetDesired(w.Volumes)
	if a.cfg.SetDraining != nil {
		a.cfg.SetDraining(w.Draining)
	}

	a.cfg.PrivateNetwork.Join(ctx, w.Network)
	a.mu.Lock()
	defer a.mu.Unlock()

	a.domain = w.Domain
	a.reportInterval.Store(int64(w.ReportInterval))
	a.volumeClaims.setToDelete(w.DeleteVolumes)
	a.volumeClaims.setExpendable(w.Expendable)
	a.volumeClaims.setRetired(a.retiredInstances(w)) // before their successors start
	a.requestPrune(w.PruneImages)
	a.setStandbyImages(w.StandbyImages)

	wanted := make(map[string]bool, len(w.Assignments))
	for _, list := range [][]wire.Assignment{w.Assignments, w.Stopped, w.Tasks} {
		for _, as := range list {
			wanted[as.ID] = true
			switch in := a.instances[as.ID]; {
			case in == nil:
				in = a.newInstance(lifecycle.New(a.newRecord(w.StoreID, as), a.cell(), time.Now()))
				a.joinSleepGroup(in)
				a.addInstance(ctx, in)
			case !in.inEffect.covers(in.state(), w.StoreID, w.Checksums[as.ID]):
				in.updateAssignment(w.StoreID, as, w.Checksums[as.ID])
			}
		}
	}

	for id, in := range a.instances {
		if !wanted[id] {
			in.send(lifecycle.Unassigned{Store: w.StoreID})
		}
		if slices.Contains(w.DiscardStrays, id) {
			in.send(lifecycle.Discarded{})
		}
	}

	a.removeUnownedKept(ctx)
	a.changed()
}

// newRecord returns the record of an instance that the agent doesn't know. If that is only because the saved record is
// damaged, the container keeps running. The caller must hold a.mu.
func (a *Agent) newRecord(store string, as wire.Assignment) lifecycle.Record {
	rec := lifecycle.NewRecord(store, as, time.Now())
	if a.damaged[as.ID] == "" {
		return rec
	}

	delete(a.damaged, as.ID)
	i := slices.IndexFunc(a.unrecorded, func(c cells.Container) bool { return c.App == as.App.Name && c.Index == as.Index })
	if i < 0 {
		return rec
	}

	rec.Adopt(a.unrecorded[i])
	a.unrecorded = slices.Delete(a.unrecorded, i, i+1)
	a.restoreVolumeClaims(as)
	return rec
}

// pollUsage updates the CPU and memory usage of the instances that are awake, and the OOM scores of all.
func (a *Agent) pollUsage(ctx context.Context) {
	for backoff.Tick(ctx, usageInterval) {
		for _, in := range a.allInstances() {
			in.restoreOOMScore(ctx)
			if !in.state().Asleep() {
				in.measureUsage(ctx)
			}
		}
		a.watchForLeak(ctx)
	}
}

// clusterDomain returns the cluster's domain, as last received from the brain.
func (a *Agent) clusterDomain() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.domain
}
