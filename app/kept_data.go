package app

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A VolumeRole says what the data in a volume is for. Backups, restores, snapshots and commands that take an app's name only mean
// the current volumes.
type VolumeRole string

// Roles of volumes.
const (
	VolumeRoleCurrent VolumeRole = "current" // its app has this data, or gets it when it's started or created again
	VolumeRoleFilling VolumeRole = "filling" // an upgrade is writing to it, so the data is incomplete
	VolumeRoleKept    VolumeRole = "kept"    // other data has taken its place
)

// RoleOf returns the role of v. inDatabase is the role that the record of a managed database gives it, or empty.
func RoleOf(v VolumeStatus, inDatabase VolumeRole) VolumeRole {
	if v.State == VolumeSpare || v.IsSetAside() {
		return VolumeRoleKept
	}
	return cmp.Or(inDatabase, VolumeRoleCurrent)
}

// IsCurrent reports whether v has VolumeRoleCurrent.
func (v VolumeStatus) IsCurrent() bool { return RoleOf(v, v.Role) == VolumeRoleCurrent }

// CheckNotReplaced returns an ErrConflict if a volume that was current, or was being filled, has since been deleted or become kept data.
// The name by which a user has chosen it then means another volume. now must have the volumes of before that still exist.
func CheckNotReplaced(before, now []VolumeStatus) error {
	for _, was := range before {
		i := slices.IndexFunc(now, func(v VolumeStatus) bool { return v.ID == was.ID && v.State != VolumeSpare && !v.Removing })
		wasInUse := RoleOf(was, was.Role) != VolumeRoleKept && !was.Removing
		if wasInUse && (i < 0 || !now[i].IsCurrent() || now[i].VolumeKey != was.VolumeKey) {
			return Conflict("another operation has replaced the volume %s in the meantime, so this one has left it alone: try again",
				was.VolumeKey)
		}
	}
	return nil
}

// A KeptOrigin says what has replaced KeptData.
type KeptOrigin string

// Origins of kept data.
const (
	KeptByRestore  KeptOrigin = "restore"        // of a backup, or the import of an archive
	KeptBySwitch   KeptOrigin = "version_change" // of a database, in an upgrade, a rollback or a restore
	KeptByImport   KeptOrigin = "import"         // of a dump
	KeptByRollback KeptOrigin = "rollback"       // to a snapshot
	KeptByFailover KeptOrigin = "failover"       // or the restore of a lost volume that has turned up again
	KeptByRemoval  KeptOrigin = "removal"        // of its app
	KeptByDeletion KeptOrigin = "deletion"       // of the volume, or of its database, project or fork
)

// KeptData is data that no app uses any more. It stays until a user deletes it for good, or until ExpiresAt.
type KeptData struct {
	Name   string     `json:"name"`            // of the volume, the snapshot, or the database in its server
	Owner  string     `json:"owner"`           // a unique name in the project that it belongs to
	From   string     `json:"from"`            // the volume or the database whose data it was
	Origin KeptOrigin `json:"origin"`          // what has replaced it
	At     time.Time  `json:"at,omitzero"`     // when it was replaced; zero if that is unknown
	Bytes  int64      `json:"bytes,omitempty"` // 0 if unknown, as for a snapshot, which shares its blocks
	Image  string     `json:"image,omitempty"` // of the database's version that has written it, after KeptBySwitch or KeptByDeletion

	// These are only set after KeptByDeletion.
	ExpiresAt time.Time `json:"expires_at,omitzero"`  // it goes earlier if its project's quota or the disk needs the room
	VolumeIDs []string  `json:"volume_ids,omitempty"` // of the volumes that WayBack brings back, beginning with this one
	ForkOf    string    `json:"fork_of,omitempty"`    // the parent, if the data was in a fork; that project lists it, too

	WayBack Remedy `json:"way_back"` // it has no command if there is none, and its effect is then a sentence of advice
	Delete  Remedy `json:"delete"`   // the command that deletes it for good
}

// OwnerIn returns the name by which the list of a project finds k. The deleted data of a fork is also listed in its parent, because
// nothing else is left of a removed fork.
func (k KeptData) OwnerIn(project string) string {
	if k.ForkOf != "" && k.ForkOf == project {
		return JoinName(ProjectOf(k.Owner), project)
	}
	return k.Owner
}

// KeptInVolumes returns the kept data among volumes and in their snapshots. database returns nil unless an app is a managed database.
func KeptInVolumes(volumes []VolumeStatus, database func(name string) *Database) (all []KeptData) {
	for _, v := range volumes {
		if v.Removing {
			continue
		}
		if v.Deleted != nil {
			all = append(all, keptDeleted(v, volumes))
			continue
		}
		if v.Role == VolumeRoleKept || v.State == VolumeOrphan {
			all = append(all, keptVolume(v, database(v.App)))
		}
		all = append(all, keptSnapshots(v)...)
	}
	return all
}

func keptVolume(v VolumeStatus, db *Database) KeptData {
	name := v.VolumeKey.String()
	k := KeptData{Name: name, Owner: v.Owner(), From: name, Bytes: v.Bytes}
	k.Delete = NewRemedy("deletes it", "volume", "remove", name, "--purge")

	switch {
	case v.State == VolumeSpare:
		k.Origin = KeptByFailover
		k.WayBack.Effect = fmt.Sprintf("copy its files from %s in the data directory of cell %s", v.Dir, v.Cell)
		k.Delete = NewRemedy("deletes it", "volume", "remove", v.ID, "--cell", v.Cell)
	case v.Replaced != nil:
		k.Origin = KeptByRestore
		k.From = v.Replaced.Volume.String()
		k.At = v.Replaced.At
		k.WayBack = NewRemedy("puts it back", "volume", "restore", "--undo", name)
	case v.Role == VolumeRoleKept && db != nil:
		k.Origin = KeptBySwitch
		k.From = v.App
		if i := slices.IndexFunc(db.Kept, func(kept DatabaseVersion) bool { return kept.Volume == v.Name }); i >= 0 {
			k.Image = db.Kept[i].Image
		}
		k.WayBack = NewRemedy("returns to it", "database", "rollback", v.App)
		if len(db.Kept) > 0 && db.Kept[0].Volume != v.Name {
			k.WayBack = NewRemedy("returns to it", "database", "rollback", v.App, "--to", v.Name)
		}
	case v.FormerPlace() != nil:
		k.Origin = KeptByRemoval
		k.WayBack = NewRemedy("puts it back", "volume", "restore", "--undo", name)
	case v.IsDetached():
		k.Origin = KeptByRemoval
		k.WayBack = NewRemedy("makes a backup, which can be restored as any volume", "volume", "backup", name)
	default:
		k.Origin = KeptByRemoval
		k.WayBack.Effect = "create or deploy an app that mounts it, or create its database again"
	}
	return k
}

func keptSnapshots(v VolumeStatus) (all []KeptData) {
	name := v.VolumeKey.String()
	add := func(s Snapshot, origin KeptOrigin, wayBack Remedy) {
		k := KeptData{Name: "snapshot " + s.Name, Owner: v.Owner(), From: name, Origin: origin, At: s.At, WayBack: wayBack}
		k.Delete = NewRemedy("deletes it", "volume", "snapshots", "remove", name, s.Name)
		if !slices.ContainsFunc(all, func(other KeptData) bool { return other.Name == k.Name }) {
			all = append(all, k)
		}
	}

	for _, s := range v.Stranded {
		as := JoinName("stranded-"+DeriveGUID(v.ID, s.Name)[:8], ProjectOf(v.Owner())) + "/data/0"
		add(s.Snapshot, KeptByFailover, NewRemedy("opens it as a new volume", "volume", "rollback", name, s.Name, "--as", as))
	}
	for _, s := range cmp.Or(v.Image, &VolumeImage{}).Snapshots {
		if s.Kind == SnapshotReplaced {
			add(s, KeptByRollback, NewRemedy("puts it back", "volume", "rollback", name, s.Name))
		}
	}
	return all
}

// KeptByImports returns the data that imports have replaced in a database's server. bytes has the sizes by name, and each name ends
// with its time, as in app_before_import_20261224_033000.
func KeptByImports(database string, bytes map[string]int64) (all []KeptData) {
	const layout = "20060102_150405"

	for name, size := range bytes {
		k := KeptData{Name: name, Owner: database, From: database, Origin: KeptByImport, Bytes: size}
		k.At, _ = time.Parse(layout, name[max(0, len(name)-len(layout)):]) // otherwise it's unknown
		k.WayBack = NewRemedy("saves it as a dump", "database", "dump", database, name+".dump", "--database", name)
		k.Delete = NewRemedy("deletes all that imports have replaced", "database", "prune", database)
		all = append(all, k)
	}

	slices.SortFunc(all, func(a, b KeptData) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Name, b.Name)) })
	return all
}
