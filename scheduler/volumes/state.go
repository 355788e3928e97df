package volumes

import (
	"iter"
	"maps"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/cellreport"
)

// A View is the scheduler's state that volumes depend on. The maps are the scheduler's own, and must not be changed.
type View struct {
	Apps        map[string]app.App           // by name
	Specs       map[app.RevisionKey]*app.App // all revisions of the apps
	Tasks       map[string]app.Task          // by name
	ActiveTasks map[string]bool              // the names of the tasks that haven't ended
	Schedules   map[string]app.Schedule      // by name
	Projects    map[string]app.Project       // by name; only projects with settings
	HostPaths   map[string]app.HostPaths     // by project

	Cells      map[string]app.Cell        // by ID, as last seen in gossip
	Reports    map[string]wire.CellReport // by cell; dead cells have no report
	Drains     map[string]app.CellDrain   // by cell
	ReportedAt map[string]time.Time       // when each cell last reported, even if the cell has died since

	TermStart    time.Time     // when this brain became the leader
	RestartGrace time.Duration // how long a missing cell is waited for
}

// Cluster is State's view of the scheduler. All methods are called with Config.Mu held.
type Cluster interface {
	// View returns the scheduler's current state. It copies no maps.
	View() View
	// StoreID returns the ID of the store.
	StoreID() string
	// OnlyBrain returns the name of the brain if the cluster has no other, or else "".
	OnlyBrain() string
	// Accounts returns all users and named tokens.
	Accounts() []app.Principal
	// Cells returns all cells as seen by the planner, including missing cells that are still in use.
	Cells() []app.Cell

	// PlacementsUsing returns the placements on the cell of v that mount v.
	PlacementsUsing(v app.StoredVolume) []app.Placement
	// InstanceUsing names an instance that may still write to v, or returns "". held says whether v is held.
	InstanceUsing(v app.StoredVolume, held bool) string
	// CanRun reports whether the placement rules of an instance allow a cell, whatever room the cell has.
	CanRun(spec *app.App, index int, c app.Cell) bool
	// Needs returns the resources for the instances of an app that use a group of volumes: for those that are placed on the
	// group's cell, and for those that wait for a place. Both are zero for an unknown app.
	Needs(group []app.StoredVolume, name string) (placed, unplaced app.Resources)
	// HasRoom reports whether a cell has these resources free.
	HasRoom(cell string, need app.Resources) bool

	// RequestPlan makes the scheduler plan, and so call Controller.Reconcile, soon.
	RequestPlan()
	// NotifyCell tells a cell that its desired state has changed.
	NotifyCell(cell string)
	// Warn announces that parts of a cell's report are ignored.
	Warn(cell string, objections cellreport.Objections)
}

// State is all that the leader knows about volumes. Its methods neither lock nor write to the store: the caller holds Config.Mu.
type State struct {
	cluster Cluster

	// From the store. Only Apply changes these.
	records         map[string]app.StoredVolume // by ID
	clusterSettings app.VolumeSettings

	// Observed.
	reported    map[string]map[string]*app.ReportedVolume // by ID and cell
	currentAt   map[string]map[string]time.Time           // the last VolumeImage.CurrentAt, by ID and cell, even if the cell has died since
	lastBackups map[string]time.Time                      // by app.VolumeBackup.Source
	givenWay    map[string]bool                           // by ID: the deleted volumes that have vanished from their cells

	// Operations in progress, by ID. They end with the leader's term.
	held      map[string]string           // why no instance may use the volume now
	reserved  map[string]app.StoredVolume // see Controller.Reserve
	moves     map[string]string           // the cell to which the volume is being moved
	failovers map[string]bool             // a user waits for the volume's failover

	moveEndedAt    map[string]time.Time // by ID, whether the volume has moved or not
	editedProjects []string             // Config.EditedProjects; only kept up to date while a volume is unwritable

	// Derived.
	cachedGroups   map[string]*group         // see groups; nil: to be computed
	desired        map[string]desiredVolumes // by cell, as of the last Reconcile
	changed        bool                      // see TakeChanged
	reportsPending bool                      // reports may differ from the records
}

// NewState returns a State without volumes. Apply adds the stored volumes.
func NewState(cluster Cluster, clusterSettings app.VolumeSettings) *State {
	return &State{
		cluster:         cluster,
		records:         map[string]app.StoredVolume{},
		clusterSettings: clusterSettings,
		reported:        map[string]map[string]*app.ReportedVolume{},
		currentAt:       map[string]map[string]time.Time{},
		givenWay:        map[string]bool{},
		held:            map[string]string{},
		reserved:        map[string]app.StoredVolume{},
		moves:           map[string]string{},
		moveEndedAt:     map[string]time.Time{},
		failovers:       map[string]bool{},
	}
}

// All yields the stored volumes by ID, in any order, including volumes that are being removed.
func (s *State) All() iter.Seq2[string, app.StoredVolume] {
	return maps.All(s.records)
}

// TakeChanged reports whether Locations, Held or any Policy may have changed since the last call.
func (s *State) TakeChanged() bool {
	changed := s.changed
	s.changed = false
	return changed
}

// Apply applies a change that has been written to the store. The View must not have the projects of c yet.
func (s *State) Apply(c app.StoreChange) {
	for _, id := range c.DeleteVolumes {
		s.notifyCellsOf(s.records[id])
		delete(s.records, id)
		delete(s.currentAt, id)
		delete(s.moveEndedAt, id)
		delete(s.givenWay, id)
		s.changed = true
	}
	for _, v := range c.PutVolumes {
		s.notifyCellsOf(s.records[v.ID])
		s.notifyCellsOf(v)
		s.records[v.ID] = v
		s.changed = true
		s.reportsPending = s.reportsPending || v.Removing // if the cell doesn't have it, no new report will follow
	}

	s.applyVolumeSettings(c)

	volumesChange := len(c.PutVolumes)+len(c.DeleteVolumes) > 0
	usersChange := len(c.PutApps)+len(c.DeleteApps)+len(c.PutSchedules)+len(c.DeleteSchedules) > 0
	settingsChange := len(c.PutProjects) > 0 || c.PutVolumeSettings != nil
	if volumesChange || usersChange || settingsChange {
		s.regroup()
	}
}

func (s *State) notifyCellsOf(v app.StoredVolume) {
	for _, cell := range s.cellsOf(v) {
		s.cluster.NotifyCell(cell)
	}
}

func (s *State) view() View { return s.cluster.View() }

// project returns the settings of a project.
func (s *State) project(name string) app.Project {
	p := s.view().Projects[name]
	p.Name = name
	return p
}

// projectOf returns the settings of the project of an app, task or schedule.
func (s *State) projectOf(name string) app.Project {
	return s.project(app.ProjectOf(name))
}

func (s *State) cellUnavailable(cell string) bool {
	c, seen := s.view().Cells[cell]
	return !seen || c.State == app.CellDead
}
