package volumes

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"lattice/app"
	"lattice/scheduler/placement"
)

// Writer is the scheduler's only way to the store. A successful write has reached State.Apply on return. All methods
// are called with Config.WriteMu held, and only CheckQuotas with Config.Mu.
type Writer interface {
	// Commit writes a user's change as a whole, unless a quota or another limit refuses it.
	Commit(app.StoreChange) error
	// WriteEach writes independent records that no limit may refuse. After an error, some may be written.
	WriteEach(app.StoreChange) error
	// WriteSteps writes steps that no limit may refuse, each as a whole, and emits their events.
	WriteSteps([]Step) error
	// CheckQuotas returns an app.ErrQuota if a change needs more than a quota allows.
	CheckQuotas(app.StoreChange) error
}

// A Step is a change to a group of volumes, which must be committed as a whole.
type Step struct {
	Change app.StoreChange // has only volumes and placements
	Events []app.Event
}

// Config configures a Controller. All fields are required.
type Config struct {
	// The locks are the scheduler's, because a volume and the instances that use it must change together.
	WriteMu sync.Locker // held from a decision until its change is written; locked before Mu
	Mu      sync.Locker // guards the State and its Cluster; never held during a write

	Writer         Writer
	Changed        func() <-chan struct{} // returns a channel that is closed at the next write or report
	EditedProjects func() []string        // returns the projects that have editors with limited rights
	EmitEvent      func(app.Event)
	Log            *slog.Logger
}

// A Controller carries out operations on volumes, and is safe for concurrent use. Callers must not modify anything that
// pointers, slices and maps inside the returned volumes refer to.
type Controller struct {
	state *State
	cfg   Config

	databases atomic.Pointer[Databases]
}

// Databases has what the records of managed databases say about volumes. Its methods must not call the scheduler or the Controller.
type Databases interface {
	// VolumeRole returns "" for a volume that belongs to no managed database.
	VolumeRole(app.VolumeKey) app.VolumeRole

	// DescribeVolume says what can run on the data in a volume. It returns the zero value if that belongs to no managed database.
	DescribeVolume(app.VolumeKey) app.DatabaseBackup

	// CheckVolumeRemoval returns an error if a database needs a volume that no instance mounts right now.
	CheckVolumeRemoval(app.VolumeKey) error
}

// SetDatabases lets managed databases decide about their volumes.
func (vc *Controller) SetDatabases(d Databases) {
	vc.databases.Store(&d)
}

// NewController returns a Controller for state. It starts no goroutine.
func NewController(state *State, cfg Config) *Controller {
	return &Controller{state: state, cfg: cfg}
}

// Reconcile brings the records in line with the cells' reports, takes the next step for copies and failovers, and
// returns notes for the planner. The scheduler calls Reconcile before each plan, with WriteMu held.
func (vc *Controller) Reconcile() (map[app.VolumeKey]placement.VolumeNote, error) {
	if err := vc.giveWay(); err != nil {
		return nil, err
	}
	if err := vc.storeReports(); err != nil {
		return nil, err
	}
	if err := vc.confirmVolumes(); err != nil {
		return nil, err
	}
	if err := vc.recordPlainVolumes(); err != nil {
		return nil, err
	}
	return vc.updateCopies()
}

// await calls check with Mu held whenever something has changed, until it returns "". If ctx ends before, the error has the last
// result.
func (vc *Controller) await(ctx context.Context, check func() (waitsFor string)) error {
	for {
		changed := vc.cfg.Changed()
		vc.cfg.Mu.Lock()
		why := check()
		vc.cfg.Mu.Unlock()
		if why == "" {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", why, context.Cause(ctx))
		}
	}
}
