package lifecycle

import (
	"reflect"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
)

// A Record is the part of a State that is saved, so that the cell can continue after a restart, even without the brain.
// Times are UTC. States share the values behind pointers and slices, so these are replaced and never modified.
type Record struct {
	Store      string           `json:"store"`      // ID of the store that assigned the instance
	Assignment *wire.Assignment `json:"assignment"` // never nil

	GUID       string           `json:"guid,omitempty"` // the container's ID; empty without a container
	Attachment cells.Attachment `json:"lease,omitzero"`
	Domain     string           `json:"domain,omitempty"` // the cluster's domain when the container started, if known
	StopSignal string           `json:"stop_signal,omitempty"`
	Began      bool             `json:"began,omitempty"`  // the instance got past Assignment.Update, and may have changed its volumes
	Frozen     string           `json:"frozen,omitempty"` // equals GUID while HoldLease holds the container
	Sleep      SleepRecord      `json:"sleep,omitzero"`

	HealthyAt   time.Time        `json:"healthy_at,omitzero"` // when the process finished starting; zero until then
	Unready     bool             `json:"unready,omitempty"`
	Health      app.HealthStatus `json:"health,omitempty"`
	HookFailure string           `json:"hook_failure,omitempty"`
	OnTrial     bool             `json:"on_trial,omitempty"` // the new version of a Compose service hasn't settled yet

	SnapshotHookFailed bool `json:"snapshot_hook_failed,omitempty"` // see app.Instance

	Over    bool      `json:"over,omitempty"`   // the process's end is recorded, and the container only has to be removed
	Idle    bool      `json:"idle,omitempty"`   // no further process starts, unless a user orders a start
	Again   bool      `json:"again,omitempty"`  // a user has ordered a restart, and the old process hasn't ended yet
	Reason  string    `json:"reason,omitempty"` // why the last process ended, or couldn't start
	Cause   app.Cause `json:"cause,omitempty"`
	RetryAt time.Time `json:"retry_at,omitzero"` // the next start after a crash
	CrashCounter
	Restarts int `json:"restarts,omitempty"` // restarts of a Compose service since a user last started the service
	Streak   int `json:"streak,omitempty"`   // consecutive short-lived processes of a Compose service

	RecentFailures app.RecentFailures `json:"recent_failures,omitzero"`
	MemoryGrowth   app.MemoryGrowth   `json:"memory_growth,omitzero"`
	UsualMemory    int64              `json:"usual_memory,omitempty"` // app.MemoryGrowth.UsualBytes, to within an eighth
	LostPorts      map[int]time.Time  `json:"lost_ports,omitempty"`   // app.ClosedPort.Since by port; replaced, never modified

	Container app.ContainerStatus `json:"container,omitzero"` // only for Compose services
	Run       app.AttemptStatus   `json:"run,omitzero"`       // only for tasks; StartedAt is saved before the container starts
}

// NewRecord returns the record of an instance that has never run on this cell. Earlier orders don't apply to the instance.
func NewRecord(store string, as wire.Assignment, now time.Time) Record {
	r := Record{Store: store, Assignment: &as}
	if !as.App.Compose || as.Task != nil {
		return r
	}

	r.Container.CreatedAt = now.UTC()
	if as.Ended != nil && as.Ended.IsKept() { // the cell has lost the record
		r.Container = as.Ended.ContainerStatus
	}
	r.Container.Order = as.App.Orders.Last
	return r
}

// Adopt makes a running container the record's own. Adopt replaces a damaged record without restarting the container.
func (r *Record) Adopt(c cells.Container) {
	r.GUID = c.GUID
	r.Attachment = c.Attachment
	if r.IsKept() {
		r.Container.StartedAt = c.Started
	}

	if r.IsTask() {
		r.Run.StartedAt = c.Started
		return
	}
	r.HealthyAt = c.Started
	r.Unready = r.Assignment.App.Readiness != nil
}

// IsTask reports whether the instance is an attempt of a task.
func (r *Record) IsTask() bool { return r.Assignment.Task != nil }

// IsKept reports whether the container's files outlive the process, as with a Compose service.
func (r *Record) IsKept() bool { return r.Container.IsKept() }

// assign takes over the parts of an assignment that can change without a new placement, and reports whether any has changed.
func (r *Record) assign(store string, as *wire.Assignment) bool {
	next := *r.Assignment
	next.App = as.App
	next.Update = as.Update
	next.Sleep = as.Sleep
	next.Survey = as.Survey
	next.Volumes = mergeVolumes(next.Volumes, as.Volumes)
	if !as.Outdated {
		next.Trial = as.Trial
	}

	if r.IsKept() {
		next.Ended = as.Ended
		next.Suspended = as.Suspended

		// A volume may have been removed or restored while the service was stopped.
		next.Volumes = slices.DeleteFunc(next.Volumes, func(v app.AssignedVolume) bool {
			return slices.ContainsFunc(as.Volumes, func(o app.AssignedVolume) bool { return o.Name == v.Name && o.ID != v.ID })
		})
	}

	if r.Store == store && reflect.DeepEqual(r.Assignment, &next) {
		return false
	}
	r.Store = store
	r.Assignment = &next
	return true
}

// mergeVolumes returns a copy of have, updated from assigned. MustExist is never cleared: a missing directory then means
// lost data, and must not be replaced by an empty directory.
func mergeVolumes(have, assigned []app.AssignedVolume) []app.AssignedVolume {
	have = slices.Clone(have)
	for _, v := range assigned {
		i := slices.IndexFunc(have, func(o app.AssignedVolume) bool { return o.ID == v.ID && o.Name == v.Name })
		if i < 0 {
			have = append(have, v)
			continue
		}

		have[i].MustExist = have[i].MustExist || v.MustExist
		have[i].Files = v.Files
		have[i].FilesOrigin = v.FilesOrigin
		have[i].Epoch = max(have[i].Epoch, v.Epoch)
	}

	return have
}
