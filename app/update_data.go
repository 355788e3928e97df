package app

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// MaxWorkingStart is how long an instance may take to become healthy if App.WaitsWhileAtWork is true.
const MaxWorkingStart = 6 * time.Hour

// WritesData reports whether the instances of a can change persistent files.
func (a App) WritesData() bool {
	return len(a.WrittenData(0)) > 0
}

// WaitsWhileAtWork reports whether an instance that is visibly at work gets more time than the start timeout.
func (a App) WaitsWhileAtWork() bool {
	return a.WritesData() && (a.StartTimeout == 0 || time.Duration(a.StartTimeout) == DefaultStartTimeout)
}

// RolloutData tracks the state of the data in an app's volumes during a Rollout.
type RolloutData struct {
	// Snapshot names the snapshots that are taken before the new revision first uses a volume. If empty, no snapshots
	// are taken.
	Snapshot string `json:"snapshot,omitempty"`

	// Pending are the indexes at which no instance of the app's current revision is known to have started, in order.
	Pending []int `json:"pending,omitempty"`

	// Guarded means that the app is back at the version that Snapshot belongs to. The Pending instances only start if
	// their volumes haven't changed since.
	Guarded bool `json:"guarded,omitempty"`

	Restored    bool `json:"restored,omitempty"`    // volumes were rolled back to Snapshot
	Unprotected bool `json:"unprotected,omitempty"` // the revision that failed may have changed data that has no snapshots

	// Unattended means that nobody watches the update, and that only the new revision itself can have written to the
	// volumes since Snapshot: it hasn't got ready, and no other app writes to them. A failure then restores the data, if
	// the cells confirm Instance.NoClients.
	Unattended bool `json:"unattended,omitempty"`
}

// A ReleaseSnapshot names the snapshots that were taken at one moment before a release changed anything. They cover the
// apps that the release starts, and the services that those depend on. The zero value means that none were taken.
type ReleaseSnapshot struct {
	Name    string   `json:"name"`
	Volumes []string `json:"volumes,omitempty"` // their IDs

	// Databases has that moment for the managed databases that have point-in-time recovery in place of snapshots, by their unique names.
	// Each time is by the clock of the database's cell.
	Databases map[string]time.Time `json:"databases,omitempty"`
}

// Items returns the IDs of the volumes in s, and the names of its databases. A database has another volume after each restore.
func (s ReleaseSnapshot) Items() []string {
	return slices.Concat(s.Volumes, slices.Sorted(maps.Keys(s.Databases)))
}

// Only returns s with the Items that keep accepts. It doesn't modify s.
func (s ReleaseSnapshot) Only(keep func(item string) bool) ReleaseSnapshot {
	part := ReleaseSnapshot{Name: s.Name}
	for _, id := range s.Volumes {
		if keep(id) {
			part.Volumes = append(part.Volumes, id)
		}
	}

	part.Databases = maps.Clone(s.Databases)
	maps.DeleteFunc(part.Databases, func(name string, _ time.Time) bool { return !keep(name) })
	if len(part.Databases) == 0 {
		part.Databases = nil
	}
	return part
}

// WithDatabase returns s with the moment at for the database with a unique name. It doesn't modify s.
func (s ReleaseSnapshot) WithDatabase(name string, at time.Time) ReleaseSnapshot {
	databases := map[string]time.Time{}
	maps.Copy(databases, s.Databases)
	databases[name] = at
	s.Databases = databases
	return s
}

// DatabasesIn returns the Databases of all the snapshots, of which no two may have the same one. The result isn't nil.
func DatabasesIn(snapshots []ReleaseSnapshot) map[string]time.Time {
	all := map[string]time.Time{}
	for _, s := range snapshots {
		maps.Copy(all, s.Databases)
	}
	return all
}

// DescribeRewinds returns a line for each database that a rollback has taken back to a moment, with the time in a zone.
func DescribeRewinds(moments map[string]time.Time, zone *time.Location) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(moments)) {
		lines = append(lines, fmt.Sprintf("%s has its data as of %s. What it had is kept: 'ltc database rollback %[1]s' returns to that.",
			name, moments[name].In(zone).Format(MomentLayout)))
	}
	return lines
}

// A RestorePoint is an app's part of a ReleaseSnapshot.
type RestorePoint struct {
	Snapshot ReleaseSnapshot `json:"snapshot"`           // only with the data of the app and of its dependencies
	Revision uint64          `json:"revision"`           // the app's revision before the release
	Restored bool            `json:"restored,omitempty"` // the data was rolled back to Snapshot
}

// A DataUse says which data the new version of an app can change during a release.
type DataUse struct {
	App      string   `json:"app"`                 // it may not exist yet
	Needs    []string `json:"needs,omitempty"`     // the apps that the new version depends on directly
	PreStart bool     `json:"pre_start,omitempty"` // a hook runs on its volumes before the update
}

// DataUse returns the DataUse of a as a new version.
func (a *App) DataUse() DataUse {
	return DataUse{App: a.Name, Needs: a.Needs(), PreStart: len(a.PreStart) > 0}
}

// Dependencies returns the apps of its own project that u.App needs, directly or not. needsOf returns the direct
// dependencies of another app.
func (u DataUse) Dependencies(needsOf func(name string) []string) (all []string) {
	seen := map[string]bool{u.App: true}
	for queue := slices.Clone(u.Needs); len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if seen[name] || ProjectOf(name) != ProjectOf(u.App) {
			continue
		}

		seen[name] = true
		all = append(all, name)
		queue = append(queue, needsOf(name)...)
	}
	return all
}

// A DelayedStart makes the new instances of an app wait for the dependencies that a restore of their data restarts. A restored
// database waits until its clients' later versions have stopped. The zero value delays nothing.
type DelayedStart struct {
	Needs   []string  `json:"needs,omitempty"`   // the apps to wait for
	Clients []string  `json:"clients,omitempty"` // the apps whose other revisions have to stop first
	Until   time.Time `json:"until"`             // when the wait ends at the latest
}

// DataRevision returns the revision at which RestoreData leaves a.
func (a App) DataRevision() uint64 {
	switch {
	case a.RestorePoint != nil:
		return a.RestorePoint.Revision
	case a.Rollout != nil && !a.Rollout.Data.Guarded:
		return a.Rollout.From
	}
	return a.Revision
}

// RestoreUndoesRollback reports whether RestoreData would take a forward, to a revision that it was rolled back from. Somebody
// who has rolled the code back, and now asks for the data, wants the opposite.
func (a App) RestoreUndoesRollback() bool {
	restoresOwnSnapshot := a.RestorePoint == nil && a.Rollout != nil && a.Rollout.Data.Snapshot != ""
	return restoresOwnSnapshot && a.DataRevision() > a.Revision
}

// GuardsData reports whether instances of a have yet to find out, or have found, that a failed update has changed their volumes.
func (a App) GuardsData() bool {
	r := a.Rollout
	return r != nil && r.Data.Guarded && len(r.Data.Pending) > 0 && r.Data.Pending[0] < a.Instances
}

// RestoresData reports whether the brain would restore the data of a automatically. That only happens within an hour of
// the failure, because by the time of a later start, other apps may have long been using the volumes.
func (a App) RestoresData(now time.Time) bool {
	isWanted := a.GuardsData() && (a.AutoRestoreData || a.Rollout.Data.Unattended)
	return isWanted && min(now.Sub(a.Rollout.StartedAt), now.Sub(a.Rollout.EndedAt)) < time.Hour
}

// An UpdateSnapshot tells a cell how to treat an instance's writable, snapshot-enabled volumes before the instance
// first starts.
type UpdateSnapshot struct {
	Name  string `json:"name,omitempty"`  // RolloutData.Snapshot; empty: nothing
	Take  bool   `json:"take,omitempty"`  // take the snapshot if missing
	Guard bool   `json:"guard,omitempty"` // wait while a volume differs from the snapshot

	Unattended bool `json:"unattended,omitempty"` // RolloutData.Unattended: watch for clients, see Instance.NoClients
}

// A DataChoice says how a rollback treats the app's volumes.
type DataChoice string

// Choices for a rollback. By default, only the revision changes.
const (
	RestoreData DataChoice = "restore" // roll the volumes back to their snapshots from before the last update, too
	KeepData    DataChoice = "keep"    // start the instances that wait because a failed update has changed their volumes
)

// DataChangedAdvice says how to go on if instances of an app wait with CauseDataChanged.
func DataChangedAdvice(name string) string {
	return fmt.Sprintf("'ltc rollback %s --restore-data' restores the snapshot from before the update and starts the old version; "+
		"'ltc rollback %s --keep-data' starts it on the changed data", name, name)
}

// FailureText explains why the rollout of an app failed, and the consequences for the app's data.
func (a App) FailureText() string {
	r := a.Rollout
	if note := r.Data.Note(); note != "" {
		return r.Reason + "; " + note
	}
	return r.Reason
}

// Note returns a sentence about the data after a failed rollout, without a full stop, or "".
func (d RolloutData) Note() string {
	switch {
	case d.Unprotected:
		return "its data may have been changed by the failed update, and there is no snapshot from before it"
	case d.Restored && d.Snapshot == "":
		return "its databases were restored to before that, and the replaced data is kept"
	case d.Restored:
		return "its volumes were rolled back to the snapshot " + d.Snapshot + ", and the replaced data is kept as another snapshot"
	}
	return ""
}

// WaitsForData returns an instance that doesn't start because a failed update has changed the volumes.
func (s Status) WaitsForData() (Instance, bool) {
	for _, in := range s.Instances {
		if in.Cause == CauseDataChanged && !in.Stopping && s.App.GuardsData() && slices.Contains(s.App.Rollout.Data.Pending, in.Index) {
			return in, true
		}
	}
	return Instance{}, false
}
