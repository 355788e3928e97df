package scheduler

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/backoff"
	"lattice/internal/changes"
	"lattice/internal/notify"
	"lattice/scheduler/placement"
	"lattice/scheduler/volumes"
)

// maxPlanInterval is how often the loop plans even if nothing seems to have changed.
const maxPlanInterval = 10 * time.Second

// writeRetryDelay is the minimum delay before a failed write is retried.
const writeRetryDelay = time.Second

// A Scheduler holds the desired and the observed state, and reconciles the two. All methods are safe for concurrent
// use. Callers must not modify anything that pointers and maps in the results refer to.
type Scheduler struct {
	cfg           Config
	started       time.Time
	planRequested notify.Signal
	changed       notify.Broadcast
	followChanged notify.Broadcast // see FollowingApps
	changes       changes.Publisher

	volumeController *volumes.Controller

	writeMu   sync.Mutex         // held while planning and while a change is written and applied; locked before mu
	planner   *placement.Planner // guarded by writeMu
	heldBack  map[string]int     // the same; global apps that a quota keeps from growing, with the number of their cells
	planCells []app.Cell         // the same; reused by each plan

	pathsRecorded bool // the same; the host paths of all existing placements have records

	mu            sync.Mutex      // guards the fields below; never held during a write to the store
	routed        []app.Instance  // reused by Routable
	listedCells   map[string]bool // reused by completeCells
	diedEarlier   []string        // the cells that emitEarlierDeaths has reported
	apps          map[string]app.App
	revisions     map[app.RevisionKey]app.Revision
	specs         map[app.RevisionKey]*app.App // of revisions; changed only with writeMu held too, so that the planner can read it
	drains        map[string]app.CellDrain     // by cell
	placements    placementSet
	draining      map[string]drainingInstance // by Placement.ID
	unplaceable   map[instanceKey]unplacedInstance
	index         index
	tasks         taskIndex
	features      []app.Feature          // by name
	projects      map[string]app.Project // by name, only projects with changed settings
	imagePrune    *wire.ImagePrune       // last request to delete unused images; nil: none since the start
	rebalancing   rebalancing
	volumes       *volumes.State
	secrets       map[string]secretVersions     // by name; never empty
	logDrains     map[string]app.StoredLogDrain // by name
	incomplete    bool                          // some records of the store can't be read
	network       app.ClusterNetwork
	peers         []app.NetworkPeer           // network.Peers()
	brains        map[string]wire.BrainReport // by name; zero unless it has called ReportBrain
	addresses     map[netip.Addr]string       // apps by their address
	reports       map[string]wire.CellReport  // by cell, instances in order
	reportedAt    map[string]time.Time        // by cell, even if the cell has died since
	checks        map[string]*reportChecks    // by cell
	discardStrays map[string]map[string]bool  // strays that cells should stop, by cell and ID
	knownCells    map[string]app.Cell         // as last seen, including dead cells that are still needed

	unsupervised map[string][]app.Instance // by app; see unsupervised.go

	hostPaths map[string]app.HostPaths  // by project
	writers   map[string]stoppingWriter // by ID
	releasing map[string]*openRelease   // by app

	snapshotNames snapshotNamer // has its own lock

	records   recordCounter
	watchEnds time.Time // see watchUntil; zero: no instance is surveyed

	unplaceableEvents map[string]unplaceableEvent // by app
	reportDiffer      reportDiffer
	eventLimiter      eventLimiter
}

// An instanceKey identifies an instance of an app.
type instanceKey struct {
	app   string
	index int
}

// New returns a Scheduler with the state of the store. Nothing happens until Run is called.
func New(cfg Config) (*Scheduler, error) {
	desired, err := cfg.Store.Load()
	if err != nil {
		return nil, err
	}
	if cfg.OpenRequests == nil {
		cfg.OpenRequests = func(app.Instance, time.Time) (none app.OpenRequests) { return none }
	}
	if cfg.MachineRuns == nil {
		cfg.MachineRuns = func(string) bool { return false }
	}
	if cfg.SeenDead == nil {
		cfg.SeenDead = func(string) bool { return false }
	}
	if cfg.TasksDeleted == nil {
		cfg.TasksDeleted = func(...string) {}
	}
	if cfg.ReservedPorts == nil {
		cfg.ReservedPorts = func() map[int]string { return nil }
	}
	if cfg.DefaultEgress == nil {
		cfg.DefaultEgress = func(string) *app.Egress { return nil }
	}
	if cfg.Forks == nil {
		cfg.Forks = &app.ForkIndex{}
	}
	if cfg.EditedProjects == nil {
		cfg.EditedProjects = func() []string { return nil }
	}
	if cfg.Accounts == nil {
		cfg.Accounts = func() []app.Principal { return nil }
	}
	if cfg.RouterPorts == nil {
		cfg.RouterPorts = func() []int { return nil }
	}
	if cfg.NeedsHostPorts == nil {
		cfg.NeedsHostPorts = func(string) (needs, certain bool) { return false, true }
	}
	if cfg.PortsInUse == nil {
		cfg.PortsInUse = func() []app.PortInUse { return nil }
	}
	if cfg.EmitEvent == nil {
		cfg.EmitEvent = func(app.Event) {}
	}

	s := &Scheduler{
		cfg:               cfg,
		started:           time.Now(),
		planRequested:     notify.NewSignal(),
		apps:              map[string]app.App{},
		revisions:         map[app.RevisionKey]app.Revision{},
		specs:             map[app.RevisionKey]*app.App{},
		drains:            map[string]app.CellDrain{},
		placements:        placementSet{},
		draining:          map[string]drainingInstance{},
		unplaceable:       map[instanceKey]unplacedInstance{},
		reports:           map[string]wire.CellReport{},
		discardStrays:     map[string]map[string]bool{},
		secrets:           map[string]secretVersions{},
		reportedAt:        map[string]time.Time{},
		logDrains:         map[string]app.StoredLogDrain{},
		addresses:         map[netip.Addr]string{},
		knownCells:        map[string]app.Cell{},
		projects:          map[string]app.Project{},
		unplaceableEvents: map[string]unplaceableEvent{},
		reportDiffer:      reportDiffer{map[string]time.Time{}},
		records:           newRecordCounter(),
		heldBack:          map[string]int{},
		incomplete:        len(desired.Damaged) > 0,
		unsupervised:      map[string][]app.Instance{},
		releasing:         map[string]*openRelease{},
		hostPaths:         map[string]app.HostPaths{},
		writers:           map[string]stoppingWriter{},
		checks:            map[string]*reportChecks{},
		tasks:             newTaskIndex(),
		index:             newIndex(),
		rebalancing:       rebalancing{moving: map[string]bool{}},
		features:          app.DefaultFeatures(),
	}

	if desired.Network.Range.IsValid() {
		s.applyNetwork(desired.Network)
	} else {
		s.network.Range = cfg.NetworkRange
	}

	s.volumes, s.volumeController = newVolumes(s, desired.VolumeSettings)
	s.planner = placement.NewPlanner(cfg.Placement, s.specs)
	s.applyCommitted(app.StoreChange{
		PutApps:       desired.Apps,
		PutPlacements: desired.Placements,
		PutRevisions:  desired.Revisions,
		PutDrains:     desired.Drains,
		PutHostPaths:  desired.HostPaths,
		PutWriters:    desired.Writers,
		PutTasks:      desired.Tasks,
		PutSchedules:  desired.Schedules,
		PutVolumes:    desired.Volumes,
		PutFeatures:   desired.Features,
		PutProjects:   desired.Projects,
		PutSecrets:    desired.Secrets,
		PutLogDrains:  desired.LogDrains,
	})
	return s, nil
}

// Run reconciles whenever something has changed, until ctx is done. Errors are logged and
// retried.
func (s *Scheduler) Run(ctx context.Context) error {
	tick := time.NewTimer(backoff.UntilTick(maxPlanInterval))
	defer tick.Stop()

	if err := s.saveRange(); err != nil {
		return err
	}

	throttle := backoff.Throttle{Longest: 2 * time.Second}
	cells, membersChanged := s.cfg.Members()
	for {
		s.lockForPlan(len(cells))
		start := time.Now()
		select {
		case <-membersChanged:
			cells, membersChanged = s.cfg.Members()
		default:
		}

		minDelay := drainCheckInterval
		err := s.planAndCommit(cells)
		s.writeMu.Unlock()
		if err != nil {
			minDelay = writeRetryDelay
			s.cfg.Log.Error("can't write placements, retrying", "err", err)
		}

		throttle.Interval = time.Duration(len(cells)) * planIntervalPerCell
		throttle.Sleep(ctx, start.Add(-s.cellUpdateTime())) // the next plan handles all changes in the meantime
		select {
		case <-ctx.Done():
			return nil
		case <-s.planRequested:
		case <-membersChanged:
		case <-s.nextDeadline(start, minDelay):
		case <-tick.C:
			tick.Reset(backoff.UntilTick(maxPlanInterval))
			cells, membersChanged = s.cfg.Members()
		}
	}
}

// planIntervalPerCell lets a large cluster collect more changes for each plan, since every plan looks at all cells. With 1,000
// cells, there are at most ten plans a second.
const planIntervalPerCell = 100 * time.Microsecond

// cellUpdateTime estimates the CPU time that follows from the last plan: each affected cell gets the whole desired
// state, and answers with reports.
func (s *Scheduler) cellUpdateTime() (sum time.Duration) {
	const perCell, perInstance = 250 * time.Microsecond, 15 * time.Microsecond // from profiles of `make bench-scale`
	s.mu.Lock()
	defer s.mu.Unlock()
	for cell := range s.index.changedCells {
		sum += perCell + time.Duration(len(s.index.placementsByCell[cell]))*perInstance
	}
	return sum
}

// nextDeadline returns a channel that fires when a plan is due although nothing was
// reported: the grace for missing cells ends, a draining instance may have become idle, an update
// has been watched, or a task is due. Tasks wait at least minDelay. start is when the last plan began.
func (s *Scheduler) nextDeadline(start time.Time, minDelay time.Duration) <-chan time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.draining) > 0 {
		return time.After(drainCheckInterval)
	}

	var wait time.Duration // 0: no deadline
	if graceEnds := s.started.Add(s.cfg.RestartGrace); start.Before(graceEnds) {
		wait = max(time.Until(graceEnds), time.Millisecond)
	}
	if now := time.Now(); !s.nextTaskDeadline(now).IsZero() {
		left := max(s.nextTaskDeadline(now).Sub(now), minDelay)
		wait = cmp.Or(min(wait, left), left)
	}
	if !s.watchEnds.IsZero() {
		left := max(time.Until(s.watchEnds), minDelay)
		wait = cmp.Or(min(wait, left), left)
	}
	if wait == 0 {
		return nil
	}
	return time.After(wait)
}

// lockForPlan locks s.writeMu, but first lets a burst of other changes end. Every plan may make all cells fetch their
// whole desired state, so the larger the cluster, the longer it pays to wait for a plan that covers all changes.
func (s *Scheduler) lockForPlan(cells int) {
	const (
		perCell = 4 * time.Millisecond
		longest = 4 * time.Second
		tries   = 100
	)
	limit := min(time.Duration(cells)*perCell, longest)
	for began := time.Now(); time.Since(began) < limit; time.Sleep(limit / tries) {
		if s.writeMu.TryLock() {
			return
		}
	}
	s.writeMu.Lock()
}

// planAndCommit makes a plan and writes the changes. The caller holds s.writeMu.
func (s *Scheduler) planAndCommit(cells []app.Cell) error {
	s.updateCells(cells)
	if err := s.updateTasks(cells, time.Now()); err != nil {
		return err
	}
	if err := s.recordEnded(); err != nil {
		return err
	}
	if err := s.recordBaselines(time.Now()); err != nil {
		return err
	}
	if err := s.recordStarted(); err != nil {
		return err
	}
	if err := s.recordOtherWriters(); err != nil {
		return err
	}
	if err := s.removeEndedOneOffs(time.Now()); err != nil {
		return err
	}
	if err := s.recordProven(time.Now()); err != nil {
		return err
	}
	if err := s.updateHostPaths(); err != nil {
		return err
	}
	if err := s.completeHandovers(cells); err != nil {
		return err
	}

	notes, err := s.volumeController.Reconcile()
	if err != nil {
		return err
	}

	s.planner.SetVolumeNotes(notes)
	if err := s.settleStrays(); err != nil {
		return err
	}
	if err := s.updateGlobalApps(cells); err != nil {
		return err
	}
	if err := s.writeEach(app.StoreChange{DeleteSecrets: s.outdatedSecrets()}); err != nil {
		return err
	}

	now, tasks := s.updatePlanner(cells, time.Now())
	d := s.planner.Plan(tasks)
	mayBeMore := len(d.Rollouts)+len(d.Stop) > 0
	if len(d.Start) > maxBatch { // so that each cell hears of its instances at once, and not of a few after every commit
		slices.SortStableFunc(d.Start, func(a, b app.Placement) int { return cmp.Compare(a.Cell, b.Cell) })
	}
	err = inBatches(func(limit int) (bool, error) {
		part, rest, more := splitPlan(d, limit)
		err := s.commitPlan(part, cells, now)
		if err == nil {
			d = rest
		}
		return more, err
	})
	if err != nil {
		return err
	}
	if mayBeMore {
		s.planRequested.Notify()
	}
	return s.startMoves(now)
}

// commitPlan writes the changes of d. cells are the cells in gossip, and all also has the missing cells. The caller
// holds s.writeMu.
func (s *Scheduler) commitPlan(d placement.Decision, cells, all []app.Cell) error {
	c := app.StoreChange{PutNetwork: s.updateNetwork(cells)}
	placed := s.assignTasks(&c, d.Tasks, time.Now())

	s.mu.Lock()
	placed = append(placed, s.volumes.ForPlan(&c, d)...)
	s.mu.Unlock()

	for _, p := range d.Stop {
		c.DeletePlacements = append(c.DeletePlacements, p.ID)
	}

	for i, p := range d.Start {
		p.ID = app.NewGUID()
		p.At = time.Now().UTC()
		d.Start[i] = p
		c.PutPlacements = append(c.PutPlacements, p)
	}

	for _, t := range d.Rollouts {
		c.PutApps = append(c.PutApps, s.applyRolloutChange(t))
	}

	cut := s.cutEvents(d.Stop)
	if err := s.write(c); err != nil {
		return err
	}

	s.emitLimited(cut)
	s.logPlan(d)
	s.emitPlanEvents(d, all)
	s.emitTaskEvents(placed)
	s.recordPlan(d.Unplaceable, d.Drain)
	return nil
}

// Subscribe returns a feed of changes, which must be closed. A subscription to all apps or cells begins with a change
// for each existing app or cell.
func (s *Scheduler) Subscribe(keys ...changes.Key) *changes.Feed {
	s.mu.Lock()
	defer s.mu.Unlock()

	f := s.changes.Subscribe(keys...)
	for _, k := range keys {
		switch {
		case k.Name != "":
		case k.Kind == changes.App, k.Kind == changes.Routes:
			f.Add(k.Kind, maps.Keys(s.apps))
		case k.Kind == changes.Cell:
			f.Add(k.Kind, maps.Keys(s.knownCells))
		}
	}
	return f
}

// Changed returns a channel that is closed when anything that methods of s return changes. Call Changed before reading,
// then wait on the channel.
func (s *Scheduler) Changed() <-chan struct{} { return s.changed.Changed() }
