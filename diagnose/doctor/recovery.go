package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/human"
)

// maxRecoveries is how many databases get a finding with their times.
const maxRecoveries = 5

// checkRecovery says from when to when databases can be restored. It never warns: the failures of an archive are among the Problems.
func (in ClusterInput) checkRecovery() (fs []app.Finding) {
	const check = "point-in-time recovery"
	var on, off []string
	for _, name := range slices.Sorted(maps.Keys(in.Databases)) {
		switch db := in.Databases[name]; {
		case db.Recovery != nil:
			on = append(on, name)
		case db.CanRecover:
			off = append(off, name)
		}
	}

	// If there are too many to list, those with the least history matter most.
	slices.SortStableFunc(on, func(a, b string) int {
		return cmp.Compare(in.restorableSeconds(a), in.restorableSeconds(b))
	})
	listed := on[:min(len(on), maxRecoveries)]
	for _, name := range listed {
		windows := in.Databases[name].Recovery.Windows
		reachesNow := len(windows) > 0 && windows[len(windows)-1].Until.IsZero()
		fs = append(fs, okIf(reachesNow, ok(check, "%s can be restored %s", name, in.describeWindows(windows))))
	}
	if rest := on[len(listed):]; len(rest) > 0 {
		f := ok(check, "at least as much history is kept of %s", JoinSome(rest))
		f.Fix = fmt.Sprintf("%s database show %s", in.Program, rest[0])
		fs = append(fs, f)
	}

	if len(off) > 0 {
		fs = append(fs, note(check, fmt.Sprintf("%s database recovery %s on", in.Program, off[0]), "it's off for %s", JoinSome(off)))
	}
	return fs
}

func (in ClusterInput) restorableSeconds(database string) (total float64) {
	for _, w := range in.Databases[database].Recovery.Windows {
		total += cmp.Or(w.Until, in.Now).Sub(w.From).Seconds()
	}
	return total
}

func (in ClusterInput) describeWindows(windows app.TimeRanges) string {
	if len(windows) == 0 {
		return "once its first base backup is complete"
	}

	gaps := len(windows) - 1
	text := "from " + app.TimeRange{From: windows[0].From, Until: windows[gaps].Until}.In(in.Now.Location())
	if gaps > 0 {
		text += ", except in " + human.Count(gaps, "gap")
	}
	return text
}

// canRewind reports whether v is the current volume of a database that can be restored to some point in time.
func (in ClusterInput) canRewind(v app.VolumeStatus) bool {
	db := in.Databases[v.App]
	return db.Recovery != nil && len(db.Recovery.Windows) > 0 && db.Key(v.App) == v.VolumeKey
}
