package replication

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
)

// groupsOf returns the volumes whose primary a cell is, by group.
func groupsOf(all []app.DesiredVolume, primary string) map[string][]app.DesiredVolume {
	groups := map[string][]app.DesiredVolume{}
	for _, v := range all {
		if v.Primary == primary {
			groups[v.Group] = append(groups[v.Group], v)
		}
	}
	return groups
}

// copiesOf returns the cells that keep a copy of any of the volumes.
func copiesOf(volumes []app.DesiredVolume) (all []string) {
	for _, v := range volumes {
		all = append(all, v.Copies...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func idsOf(volumes []app.DesiredVolume) (ids []string) {
	for _, v := range volumes {
		ids = append(ids, v.ID)
	}
	return ids
}

func namesOf(snapshots []app.Snapshot) (names []string) {
	for _, s := range snapshots {
		names = append(names, s.Name)
	}
	return names
}

func named(snapshots []app.Snapshot, name string) (s app.Snapshot, ok bool) {
	if i := slices.IndexFunc(snapshots, func(s app.Snapshot) bool { return s.Name == name }); i >= 0 {
		return snapshots[i], true
	}
	return s, false
}

// newestHead returns the newest transient snapshot of an epoch; zero: there is none.
func newestHead(snapshots []app.Snapshot, epoch uint64) (head app.Snapshot) {
	for _, s := range snapshots {
		if s.Epoch == epoch && s.Kind == app.SnapshotTransient && s.At.After(head.At) {
			head = s
		}
	}
	return head
}

// travels reports whether copies get a snapshot besides the heads.
func travels(s app.Snapshot) bool {
	return s.Kind != app.SnapshotTransient && s.Kind != app.SnapshotStranded
}

// parentFor returns the snapshot that the stream of s should be relative to, or "" for a full stream. ours are the
// sender's snapshots, held the receiver's, and base is where the current epoch began.
func parentFor(s app.Snapshot, ours []app.Snapshot, held []string, base string) string {
	rank := func(p app.Snapshot) int { // after a rollback, the most recent snapshot isn't the most similar
		switch {
		case p.Epoch == s.Epoch:
			return 0
		case p.Name == base:
			return 1
		}
		return 2
	}

	common := slices.DeleteFunc(slices.Clone(ours), func(p app.Snapshot) bool { return p.Name == s.Name || !slices.Contains(held, p.Name) })
	if len(common) == 0 {
		return ""
	}

	return slices.MinFunc(common, func(a, b app.Snapshot) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.At.Sub(s.At).Abs(), b.At.Sub(s.At).Abs()))
	}).Name
}

// toStrand returns the snapshots of a copy that the primary doesn't list although nobody may have deleted them, so that
// this may be the only copy. These snapshots must be stranded before anything is received or deleted.
func toStrand(held []app.Snapshot, offered offeredVolume) (names []string) {
	head := newestHead(held, offered.Epoch)
	lacks := func(s app.Snapshot) bool { return !slices.Contains(offered.Snapshots, s.Name) }

	// Until a copy has a head of this epoch, what the primary lacks may have been taken just before a failover.
	firstContact := head.Name == ""
	// A primary only deletes a head after taking a newer head, unless the disk has been put back to an earlier state.
	wentBack := !firstContact && lacks(head) && head.At.After(offered.Newest)
	for _, s := range held {
		if (firstContact || wentBack) && lacks(s) && s.Kind.IsPermanent() {
			names = append(names, s.Name)
		}
	}

	if wentBack {
		names = append(names, head.Name) // last, so that the decision is the same after a crash
	}
	return names
}

// bypassed returns the head of the previous epoch that a copy has of all volumes if a failover went on from an older
// head, because this copy was away or a user chose another. Otherwise the result is "". held is in the order of
// offered.
func bypassed(held [][]app.Snapshot, offered []offeredVolume) string {
	if len(offered) == 0 || offered[0].Epoch == 0 {
		return ""
	}

	var name string
	for i, v := range offered { // after a crash, some may be stranded already
		name = max(name, newestHead(held[i], v.Epoch-1).Name)
	}

	for i, v := range offered {
		s, ok := named(held[i], name)
		// A former primary has kept all that it had. After a rollback, the primary still has the head.
		keptLater := func(o app.Snapshot) bool { return o.Kind == app.SnapshotStranded && o.At.After(s.At) }
		if !ok || v.Base == "" || name <= v.Base || slices.Contains(v.Snapshots, name) || // names sort by time
			newestHead(held[i], v.Epoch).Name != "" || slices.ContainsFunc(held[i], keptLater) {
			return ""
		}
	}
	return name
}

// leftovers returns, for each volume of a copy, the heads from rounds that have failed at a later volume, which would
// otherwise pile up. The snapshots that the primary lists are kept, as are the newest whole set and the newest head,
// from which the next stream continues.
func leftovers(held [][]app.Snapshot, offered []offeredVolume) [][]string {
	names := make([][]string, len(offered))
	for i, v := range offered {
		heads := slices.DeleteFunc(slices.Clone(held[i]), func(s app.Snapshot) bool {
			return s.Kind != app.SnapshotTransient || s.Epoch != v.Epoch
		})
		whole := slices.DeleteFunc(slices.Clone(heads), func(s app.Snapshot) bool {
			return slices.ContainsFunc(held, func(other []app.Snapshot) bool { _, ok := named(other, s.Name); return !ok })
		})
		keep := append(slices.Clone(v.Snapshots), newestHead(heads, v.Epoch).Name, newestHead(whole, v.Epoch).Name)
		names[i] = slices.DeleteFunc(namesOf(heads), func(name string) bool { return slices.Contains(keep, name) })
	}

	return names
}

// A confirmation says that the primary had nothing newer than a snapshot at some time, by the copy's clock.
type confirmation struct {
	head string
	at   time.Time
}

// currentAt returns app.VolumeImage.CurrentAt of a copy. Confirmations aren't saved, so after a restart a copy is as
// old as its newest snapshot. Snapshots of earlier epochs don't count, except for the base: a rollback may have undone
// their changes.
func currentAt(a app.VolumeAssignment, held []app.Snapshot, known confirmation) (at time.Time) {
	for _, s := range held {
		switch {
		case s.Kind == app.SnapshotStranded, s.Kind == app.SnapshotFork, s.Epoch != a.Epoch && s.Name != a.Base:
		case s.Name == known.head:
			return known.at
		case s.At.After(at):
			at = s.At
		}
	}
	return at
}
