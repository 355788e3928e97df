package placement

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// A VolumeGroup is all that is known about volumes that are used together. The methods decide where their copies are,
// who grants their leases, and when the volumes fail over. All methods are pure functions, and modify nothing.
type VolumeGroup struct {
	Volumes []Volume              // not empty, and all on the same cell
	Cells   map[string]VolumeCell // by ID; a missing cell is dead
	Now     time.Time

	Copies       int  // the desired number of copies
	ExtraCopy    bool // see app.VolumePolicy
	AutoFailover bool // automatic failover is wanted, and a lease can stop all instances that use the group

	MoveTo    string // the cell, if any, that needs a copy because the group is being moved there
	Requested bool   // a user is waiting for a failover
	Unplaced  bool   // app.VolumeHandover.Unplaced is set, and still true

	MoveEndedAt     time.Time // when the last attempt to move the group ended; zero if there was none in this term
	HasOtherTenants bool      // the cluster has editors who are limited to other projects

	// CanRun reports whether the rules of all instances that use the group allow a cell. Nil allows every cell.
	CanRun func(app.Cell) bool

	// Fits reports whether a cell has the resources for the group's instances now. Nil means that every cell has room.
	Fits func(cell string) bool
}

// A Volume is a stored volume together with the cells' reports on that volume.
type Volume struct {
	app.StoredVolume
	On map[string]*app.ReportedVolume // by cell
}

// A VolumeCell is a cell with its last report, which is zero until the cell has reported.
type VolumeCell struct {
	app.Cell
	Report     wire.CellReport
	ReportedAt time.Time // also of a dead cell; zero: not in this term
	Gone       bool      // dead, or with a broken disk, for so long that the cell's copies are replaced

	IncomingBytes int64 // the sum of VolumeGroup.MissingBytes for the copies that the cell has been given
	HasOnlyBrain  bool  // its machine runs the cluster's only brain, so volumes can't fail over from it
}

// isUp reports whether the cell is alive, has said which volumes it has, and its disk isn't broken.
func (c VolumeCell) isUp() bool {
	return c.State == app.CellAlive && c.Report.Volumes != nil && !c.DiskFault.IsBroken()
}

// CanKeepCopies reports whether the cell is up, and can have copies and grant leases.
func (c VolumeCell) CanKeepCopies() bool {
	return c.isUp() && c.Report.Snapshots && c.Report.HostStatus != nil && c.Report.HostStatus.LayersPort != 0
}

// isDead reports whether the cell is dead or missing.
func (c VolumeCell) isDead() bool { return c.State != app.CellAlive && c.State != app.CellSuspect }

// BrainTime converts a time by the cell's clock to the brain's. Zero stays zero.
func (c VolumeCell) BrainTime(t time.Time) time.Time {
	if t.IsZero() || c.Report.HostStatus == nil {
		return t
	}
	return t.Add(-time.Duration(c.Report.HostStatus.ClockSkew))
}

// ImageOn returns a cell's reported image of v, or nil.
func (v Volume) ImageOn(cell string) *app.VolumeImage {
	if r := v.On[cell]; r != nil {
		return r.Image
	}
	return nil
}

// IsOnPrimary reports whether the primary reports having the volume, or the snapshot to begin the epoch with.
func (v Volume) IsOnPrimary() bool {
	r := v.On[v.Cell]
	return r != nil && (r.Image == nil || r.Image.Live || findSnapshot(r.Image, v.Base) != nil)
}

// HasBegun reports whether the primary has carried out the volume's epoch.
func (v Volume) HasBegun() bool {
	r := v.On[v.Cell]
	return r != nil && (r.Image == nil || (r.Image.Live && r.Image.Epoch == v.Epoch))
}

// IsRival reports whether a cell other than the primary has writable data that the volume's epoch doesn't replace. That can
// happen after the brain's store was lost or restored.
func (v Volume) IsRival(cell string) bool {
	r := v.On[cell]
	return cell != v.Cell && r != nil && (r.Image == nil || (r.Image.Live && r.Image.Epoch >= v.Epoch))
}

func findSnapshot(image *app.VolumeImage, name string) *app.Snapshot {
	if image != nil {
		for i := range image.Snapshots {
			if image.Snapshots[i].Name == name {
				return &image.Snapshots[i]
			}
		}
	}
	return nil
}

// Primary returns the cell of the group.
func (g VolumeGroup) Primary() string { return g.Volumes[0].Cell }

func (g VolumeGroup) every(holds func(Volume) bool) bool {
	return !slices.ContainsFunc(g.Volumes, func(v Volume) bool { return !holds(v) })
}

// listed returns the cells that are in a list of any of the volumes, in the order of their first appearance.
func (g VolumeGroup) listed(list func(Volume) []string) (cells []string) {
	for _, v := range g.Volumes {
		cells = Union(cells, list(v))
	}
	return cells
}

func copiesOf(v Volume) []string    { return v.Copies }
func witnessesOf(v Volume) []string { return v.Witnesses }

// grantorsOf returns the cells from which the primary may get a lease.
func grantorsOf(v Volume) []string { return Union(v.Witnesses, v.Handover.FormerWitnesses) }

// Union returns a new list with the elements of a, followed by the elements that are only in b. An empty result is nil.
func Union[T comparable](a, b []T) (all []T) {
	for _, s := range slices.Concat(a, b) {
		if !slices.Contains(all, s) {
			all = append(all, s)
		}
	}
	return all
}

// without returns a new list with the elements of a that aren't in b. An empty result is nil.
func without(a []string, b ...string) []string {
	return Union(nil, slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) }))
}

// freshID returns a number that is higher than last, and that a brain with an older store won't have used either.
func freshID(last uint64, now time.Time) uint64 { return max(last+1, uint64(max(now.UnixMilli(), 0))) }

// preferring orders true before false.
func preferring(a, b bool) int { return cmp.Compare(toInt(b), toInt(a)) }

// Next returns the next state to store for the group's volumes, in the same order. If the step completes an automatic
// failover, Next also returns that failover. All changes must be stored together.
func (g VolumeGroup) Next() ([]app.StoredVolume, *app.VolumeFailover) {
	if g.Requested { // FailOver decides
		return g.stored(), nil
	}

	if f, err := g.AutomaticFailover(); err == nil {
		next, done := g.FailOver(f, true)
		if done {
			return next, &f
		}
		return next, nil
	}

	next := g.stored()
	for i := range next {
		next[i].Fence = 0
		next[i].Handover.Unplaced = g.Unplaced
	}

	if !g.isSettled() { // every copy may be the last one, and no primary confirms other witnesses
		return next, nil
	}

	copies := g.chooseCopies()
	witnesses := g.chooseWitnesses(copies)
	for i, v := range g.Volumes {
		if g.Copies == 0 && v.ImageOn(v.Cell) == nil { // a move doesn't convert it
			next[i] = g.withWitnesses(g.withCopies(next[i], v, nil), nil)
		} else {
			next[i] = g.withWitnesses(g.withCopies(next[i], v, copies), witnesses)
		}
	}
	return next, nil
}

func (g VolumeGroup) stored() []app.StoredVolume {
	all := make([]app.StoredVolume, len(g.Volumes))
	for i, v := range g.Volumes {
		all[i] = v.StoredVolume
	}
	return all
}

// isSettled reports whether the primary is up, and has begun the epochs of all volumes that exist.
func (g VolumeGroup) isSettled() bool {
	return g.Cells[g.Primary()].isUp() && g.every(func(v Volume) bool { return v.HasBegun() || !v.Provisioned })
}

// WithEpoch returns v in a new epoch, which begins on a cell with a snapshot.
func (v Volume) WithEpoch(cell, base string, keepCopy bool, now time.Time) app.StoredVolume {
	next := v.StoredVolume
	for _, r := range v.On { // the store may be older than the cells
		if r.Image != nil {
			next.Epoch = max(next.Epoch, r.Image.Epoch)
		}
	}

	next.Epoch = next.Epoch + 1
	next.Base = base
	next.Handover.EpochAt = now.UTC()
	next.Handover.Unplaced = false
	next.Fence = 0
	return WithPrimary(next, cell, keepCopy, now)
}

// WithPrimary returns v with a primary that has confirmed nothing yet. The former primary takes the new primary's place
// as a witness, and with keepCopy as a copy.
func WithPrimary(v app.StoredVolume, cell string, keepCopy bool, now time.Time) app.StoredVolume {
	former := without([]string{v.Cell}, cell, app.UnknownCell)
	if slices.Contains(v.Witnesses, cell) {
		v.Witnesses = Union(without(v.Witnesses, cell), former)
	}
	if len(v.Witnesses) > 0 {
		v.WitnessVersion = freshID(v.WitnessVersion, now)
	}
	v.Cell = cell
	v.Copies = without(v.Copies, cell)
	v.Handover.FormerCopies = without(v.Handover.FormerCopies, cell)
	if keepCopy {
		v.Copies = Union(v.Copies, former)
	} else {
		v.Handover.FormerCopies = Union(v.Handover.FormerCopies, former)
	}

	v.Handover.Leased = false
	v.Handover.FormerWitnesses = nil
	return v
}

// CatchUp returns v in the newest epoch that any cell reports, and whether that is a change. The store is behind after
// being lost or restored from a backup. If only copies know that epoch, the primary is app.UnknownCell until the real
// primary reports.
func (v Volume) CatchUp(now time.Time) (next app.StoredVolume, changed bool) {
	epoch := v.Epoch
	primary := v.Cell
	for _, r := range v.On {
		if r.Image != nil && r.Image.Epoch > epoch {
			epoch = r.Image.Epoch
			primary = app.UnknownCell
		}
	}

	for _, cell := range v.holders() {
		if image := v.ImageOn(cell); image.Live && image.Epoch == epoch && primary == app.UnknownCell {
			primary = cell
		}
	}
	if epoch == v.Epoch && primary == v.Cell {
		return v.StoredVolume, false
	}

	next = WithPrimary(v.StoredVolume, primary, len(v.Copies) > 0, now)
	next.Epoch = epoch
	next.Base = ""
	next.Fence = 0
	next.Provisioned = true
	return next, true
}

// holders returns the cells that report an image of v, sorted.
func (v Volume) holders() (cells []string) {
	for cell, r := range v.On {
		if r.Image != nil {
			cells = append(cells, cell)
		}
	}
	slices.Sort(cells)
	return cells
}
