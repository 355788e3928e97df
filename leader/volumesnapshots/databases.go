package volumesnapshots

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A database with point-in-time recovery needs no snapshot before a release. Noting the time is enough.

// Databases restores managed databases to a point in time; see databases.Manager.
type Databases interface {
	CanRewind(volume app.VolumeKey) bool
	CheckMoment(name string, at time.Time) error
	RewindTogether(ctx context.Context, id string, moments map[string]time.Time, step func(string), commit func() error) error
}

// SetDatabases must be called before BeginRelease and RestoreData.
func (k *Keeper) SetDatabases(d Databases) { k.databases = d }

// noteMoments returns app.ReleaseSnapshot.Databases for a release that takes snapshots of group. It asks no database.
func (k *Keeper) noteMoments(project string, uses []app.DataUse, group []app.StoredVolume) (moments map[string]time.Time) {
	for _, id := range k.sched.ReleaseVolumes(project, uses) {
		v, err := k.volumes.Find(id, app.VolumeKey{})
		if err != nil || slices.Contains(idsOf(group), id) || !k.databases.CanRewind(v.VolumeKey) {
			continue
		}

		if moments == nil {
			moments = map[string]time.Time{}
		}
		moments[v.App] = k.timeOn(v.Cell, time.Now().UTC())
	}
	return moments
}

// timeOn converts a time of the leader to a cell's clock. If that is behind, a migration would otherwise seem to be from
// before its release.
func (k *Keeper) timeOn(cell string, at time.Time) time.Time {
	for _, c := range k.sched.Cells() {
		if c.ID == cell && c.HostStatus != nil {
			return at.Add(time.Duration(c.HostStatus.ClockSkew))
		}
	}
	return at
}

// mayRewind reports whether a restore to s may involve point-in-time recovery, which a deleted snapshot falls back to.
func (k *Keeper) mayRewind(project string, s app.ReleaseSnapshot) bool {
	left, _ := k.replaceLost(k.releases.SnapshotsToRestore(project, s))
	return len(s.Databases) > 0 || len(app.DatabasesIn(left)) > 0
}

// checkMoments returns an app.ErrInvalid if a database can't be restored to its moment. remedy is as for app.ChooseRestorePart.
func (k *Keeper) checkMoments(part app.RestorePart, remedy func(part string) app.Remedy) error {
	moments := app.DatabasesIn(part.Snapshots)
	for _, name := range slices.Sorted(maps.Keys(moments)) {
		refusal := k.databases.CheckMoment(name, moments[name])
		if refusal == nil {
			continue
		}

		err := fmt.Errorf("nothing was rolled back, because %w", refusal)
		others := slices.DeleteFunc(slices.Clone(part.GoesBack), func(volume string) bool { return strings.HasPrefix(volume, name+"/") })
		if len(others) == 0 {
			return err
		}
		return app.WithRemedies(app.Invalid("%v", err), remedy(strings.Join(others, ",")))
	}
	return nil
}
