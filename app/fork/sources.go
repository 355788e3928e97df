package fork

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A Use says how the parent's apps use data that a fork gets.
type Use struct {
	// Static data is code or configuration: a directory, a file, or a volume that stands in for one, to which no app writes.
	Static bool

	Parts map[string]bool // see sessions.ForkCopy
}

// UseOf returns how the parent's apps use d. skip is app.ForkSettings.Skip.
func UseOf(d app.ForkedData, source app.ForkSource, apps []app.App, skip []string) Use {
	isVolume := d.From.Kind == app.DataVolume
	isWritten, hasFiles := false, !isVolume
	parts := map[string]bool{}
	for _, a := range apps {
		for _, m := range a.Data(d.From.Volume.Index) {
			if !m.Overlaps(d.From) {
				continue
			}

			isWritten = isWritten || m.Writable()
			hasFiles = hasFiles || m.Mount.Files != "" || m.Mount.CopyOf != ""
			if !isVolume && app.IsWithin(m.Path, d.From.Path) {
				part := path.Join("/", strings.TrimPrefix(m.Path, d.From.Path))
				wanted, seen := parts[part]
				parts[part] = (wanted || !seen) && !isSkipped(m, skip) && (source.HasData() || !m.Writable())
			}
		}
	}

	use := Use{Static: hasFiles && !isWritten}
	if slices.Contains(slices.Collect(maps.Values(parts)), false) {
		use.Parts = parts
	}
	return use
}

// ChooseBackup returns the backup of a volume or a directory that a fork of parent gets, or the zero value if there is none. what is
// its app.VolumeBackup.Source, name is app.ForkSource.Backup, and all are the cluster's backups. The error says that the name is unknown,
// or that a damaged backup may be the right one.
func ChooseBackup(parent, what, name string, all []app.VolumeBackup) (chosen app.VolumeBackup, err error) {
	own := slices.DeleteFunc(slices.Clone(all), func(b app.VolumeBackup) bool {
		if _, key, isArchive := app.ParseVolumeDir(b.Name); isArchive && b.Problem != "" {
			return app.ProjectOf(key.Owner()) != parent
		}
		return app.ProjectOf(b.Owner()) != parent || (b.Project != "" && b.Project != parent)
	})

	isLatest := name == app.LatestBackup
	named := slices.IndexFunc(own, func(b app.VolumeBackup) bool { return b.Name == name })
	if len(own) == 0 || (named < 0 && !isLatest) {
		return chosen, app.WithRemedies(app.Invalid("%s has no backup %.200q", parent, name),
			app.NewRemedy("lists them", "volume", "backups", "--project", parent))
	}

	var damaged app.VolumeBackup
	for _, b := range own {
		switch {
		case b.Problem != "":
			damaged = b
		case b.Source() != what:
		case isLatest && b.At.After(chosen.At), !isLatest && b.At.Equal(own[named].At):
			chosen = b
		}
	}
	if damaged.Problem != "" && (isLatest || chosen.Name == "") {
		return app.VolumeBackup{}, app.Conflict("the backup %s is damaged, and may be the one to use for %s: name another backup, "+
			"or delete it with 'ltc volume backups remove %[1]s'", damaged.Name, what)
	}
	return chosen, nil
}

// CommonMoment returns the newest time of which parent has backups of all those sources that have any, or zero if there is none.
func CommonMoment(parent string, sources []string, all []app.VolumeBackup) (newest time.Time) {
	needed := map[string]bool{}
	byMoment := map[time.Time]map[string]bool{}
	for _, b := range all {
		if b.Problem != "" || cmp.Or(b.Project, parent) != parent || !slices.Contains(sources, b.Source()) {
			continue
		}

		at := b.At.UTC()
		if byMoment[at] == nil {
			byMoment[at] = map[string]bool{}
		}
		byMoment[at][b.Source()] = true
		needed[b.Source()] = true
	}

	for at, found := range byMoment {
		if len(found) == len(needed) && at.After(newest) {
			newest = at
		}
	}
	return newest
}
