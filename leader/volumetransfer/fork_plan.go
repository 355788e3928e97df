package volumetransfer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/scheduler/volumes"
)

// A forkPart is a volume that a fork gets. Without a snapshot or a backup, it comes from the current data.
type forkPart struct {
	*volumes.ForkItem
	snapshot string
	backup   app.VolumeBackup
	made     app.StoredVolume // the new volume, on the cell that has it so far
}

// planFork decides where each volume of a fork comes from, and where it goes. Volumes that start empty get no part.
func (b *Backups) planFork(ctx context.Context, p app.Project) (*forkJob, error) {
	j := &forkJob{Backups: b, project: p, items: b.vc.volumes.ForkItems(p)}
	if at := p.Fork.Source.At; !at.IsZero() {
		if err := j.chooseMoment(ctx, at); err != nil {
			return nil, err
		}
	}

	source := j.project.Fork.Source
	backups, err := j.listBackups(ctx)
	if err != nil {
		return nil, err
	}

	if at := p.Fork.Source.At; !at.IsZero() {
		backups = upTo(at, backups)
	}
	if source.Backup == app.LatestBackup {
		backups = j.upToCommonMoment(backups)
	}

	var current []string
	for _, item := range j.items {
		part := &forkPart{ForkItem: item}
		switch {
		case source.Backup != "":
			err = j.useBackup(ctx, part, backups)
		case source.Snapshot != "":
			err = j.useSnapshot(part)
		case !source.HasData() && item.From.Kind == app.DataVolume && !item.Static:
			continue
		}

		switch {
		case err != nil:
			return nil, err
		case part.backup.Name != "" || part.snapshot != "":
		case item.Err != nil:
			return nil, item.Err
		case item.Cell == "":
			j.note("%s doesn't exist, so nothing was copied to %s", item.From, item.To)
			continue
		default:
			current = append(current, item.From.String())
		}
		j.parts = append(j.parts, part)
	}

	if name := source.Backup + source.Snapshot; name != "" && j.at.IsZero() {
		return nil, app.Invalid("none of the data that %s mounts has the snapshot or backup %.200q: fork its current data", p.Fork.Parent, name)
	} else if name != "" && len(current) > 0 {
		j.note("the fork has the current content of %s, which the snapshot or backup doesn't include", strings.Join(current, ", "))
	}
	return j, j.place()
}

// chooseMoment sets aside the databases that have an archive, and makes the job's source the newest snapshot or backup of the other data
// up to a time.
func (j *forkJob) chooseMoment(ctx context.Context, at time.Time) error {
	if at.After(time.Now().Add(time.Minute)) {
		return app.Invalid("%s is in the future: leave out --at to fork the current data", at.Format(app.MomentLayout))
	}

	var others []*volumes.ForkItem
	var ids, sources, names []string // of the data that can have changed
	for _, item := range j.items {
		hasArchive, err := j.cfg.CheckForkAt(item.From.Volume, at)
		if err != nil {
			return err
		}
		if hasArchive {
			item.FromArchive = true
			j.archived = append(j.archived, item.ForkedData)
			continue
		}

		others = append(others, item)
		isNeverBackedUp := j.project.Fork.Purpose == app.ForkDrill && j.backupSource(item) == "" // a drill takes its current content
		if !item.Static && item.Cell != "" && !isNeverBackedUp {
			ids = append(ids, item.Original.ID)
			sources = append(sources, j.backupSource(item))
			names = append(names, item.From.String())
		}
	}

	j.items = others
	j.project.Fork = new(*j.project.Fork)
	f := j.project.Fork
	f.Source = app.ForkSource{}
	if len(names) == 0 {
		return nil
	}

	f.Source.Backup = app.LatestBackup
	backups, err := j.listBackups(ctx)
	if err != nil {
		return err
	}
	taken, kind := fork.CommonMoment(f.Parent, sources, upTo(at, backups)), "backup"

	own := slices.DeleteFunc(j.vc.volumes.List(), func(v app.VolumeStatus) bool { return !slices.Contains(ids, v.ID) })
	if snapshot, isBetter := app.NewerSnapshot(own, taken, at); isBetter && !slices.Contains(ids, "") {
		taken, kind = snapshot.At, "snapshot"
		f.Source = app.ForkSource{Snapshot: snapshot.Name}
	}

	if taken.IsZero() {
		return app.Invalid("there is no snapshot or backup of %s from %s or earlier: choose another time, or leave that data out with "+
			"'ltc fork settings %s --skip NAME'", strings.Join(names, ", "), at.Format(app.MomentLayout), f.Parent)
	}
	j.note("the data in %s is from the %s of %s", strings.Join(names, ", "), kind, taken.In(at.Location()).Format(app.MomentLayout))
	return nil
}

// upTo returns the backups that aren't newer than a time.
func upTo(at time.Time, all []app.VolumeBackup) []app.VolumeBackup {
	return slices.DeleteFunc(slices.Clone(all), func(b app.VolumeBackup) bool { return b.At.After(at) })
}

func (j *forkJob) place() error {
	var items []*volumes.ForkItem
	for _, part := range j.parts {
		items = append(items, part.ForkItem)
	}
	return j.vc.volumes.PlaceFork(j.project, items)
}

// listBackups returns all backups if the fork comes from one. Unlike List, it fails if the parent's repository can't be read.
func (j *forkJob) listBackups(ctx context.Context) ([]app.VolumeBackup, error) {
	f := j.project.Fork
	if f.Source.Backup == "" {
		return nil, nil
	}

	all, err := j.List(ctx)
	for _, r := range j.repos.Repositories() {
		if r.Project == f.Parent && !r.MissingSince.IsZero() {
			return nil, app.WithRemedies(app.Conflict("the backups of %s are missing from their location", f.Parent),
				app.NewRemedy("says what to do", "doctor"))
		}
	}

	mayBeItsRepository := func(b app.VolumeBackup) bool { return b.Problem != "" && b.Project == "" }
	if err == nil && j.repos.HasPassphrase() && slices.ContainsFunc(all, mayBeItsRepository) {
		var own []app.VolumeBackup
		own, err = j.repos.ListProject(ctx, f.Parent)
		all = append(all, own...)
	}
	if err != nil {
		return nil, fmt.Errorf("read the backups of %s: %w", f.Parent, err)
	}
	return all, nil
}

// useBackup sets part.backup, unless the parent's backups need not have that data.
func (j *forkJob) useBackup(ctx context.Context, part *forkPart, all []app.VolumeBackup) (err error) {
	f := j.project.Fork
	what := j.backupSource(part.ForkItem)
	if what == "" {
		return nil
	}

	switch part.backup, err = fork.ChooseBackup(f.Parent, what, f.Source.Backup, all); {
	case err != nil:
		return err
	case part.backup.Name == "" && (part.Static || part.Cell == ""):
		return nil
	case part.backup.Name == "":
		return app.WithRemedies(app.Invalid("the backup %.200q doesn't include %s", f.Source.Backup, part.From),
			app.NewRemedy("makes one of all its data", "volume", "backup", "--project", f.Parent))
	}

	part.Cell = ""
	part.Copies = nil
	part.Bytes = part.backup.Bytes
	j.includeMoment(part.backup.At)
	return app.Mounts{Project: j.vc.sched.Project(f.Parent)}.CheckBackup(app.PrincipalFromContext(ctx), part.backup)
}

// backupSource returns the app.VolumeBackup.Source of an item, or "" if the parent's backups never have it.
func (j *forkJob) backupSource(item *volumes.ForkItem) string {
	parent := j.project.Fork.Parent
	switch from := item.From; {
	case from.Mount.IsGranted():
		return app.DirectoryName(parent, item.Cell, from.Mount.Source)
	case from.Kind == app.DataVolume && app.ProjectOf(from.Volume.Owner()) == parent:
		return from.Volume.String()
	}
	return ""
}

// upToCommonMoment drops the backups that are newer than the last one of all the data, as a restore of the project does.
func (j *forkJob) upToCommonMoment(all []app.VolumeBackup) []app.VolumeBackup {
	var sources []string
	for _, item := range j.items {
		if !item.Static {
			sources = append(sources, j.backupSource(item))
		}
	}

	at := fork.CommonMoment(j.project.Fork.Parent, sources, all)
	if at.IsZero() {
		j.note("the backups are from different moments: 'ltc volume backup --project %s' makes them together", j.project.Fork.Parent)
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(b app.VolumeBackup) bool {
		isNewer := b.Problem == "" && b.At.After(at) && slices.Contains(sources, b.Source())
		if isNewer {
			j.note("%s has a newer backup, which the other data lacks", b.Source())
		}
		return isNewer
	})
}

// useSnapshot sets part.snapshot, unless that data can do without.
func (j *forkJob) useSnapshot(part *forkPart) error {
	f := j.project.Fork
	found := j.vc.volumes.ReportedSnapshot(part.Original.ID, f.Source.Snapshot)
	switch {
	case len(found) > 0:
	case part.Static || part.Cell == "" || part.Err != nil:
		return nil
	case part.IsImage:
		return app.Invalid("%s has no snapshot %.80q: choose one that all volumes have in 'ltc volume snapshots --project %s'",
			part.From, f.Source.Snapshot, f.Parent)
	default:
		return app.Invalid("%s has no snapshots, so its data would be from another moment: fork the current data or a backup, "+
			"or leave it out with 'ltc fork settings %s --skip NAME'", part.From, f.Parent)
	}

	part.snapshot = f.Source.Snapshot
	part.Copies = nil
	for cell, s := range found {
		j.includeMoment(s.At)
		if cell != part.Cell {
			part.Copies = append(part.Copies, cell)
		}
	}
	if _, ok := found[part.Cell]; !ok {
		part.Cell = slices.Min(part.Copies)
	}
	return nil
}

// includeMoment makes j.at the moment of the oldest data.
func (j *forkJob) includeMoment(at time.Time) {
	if j.at.IsZero() || at.Before(j.at) {
		j.at = at
	}
}

// refuseInFork returns an app.ErrForbidden if a request for backups names a fork, or anything in one.
func (b *Backups) refuseInFork(project string, apps []string, volumeIDs ...string) error {
	projects := []string{project}
	for _, name := range apps {
		projects = append(projects, app.ProjectOf(name))
	}
	for _, id := range volumeIDs {
		if v, err := b.vc.volumes.Find(id, app.VolumeKey{}); err == nil {
			projects = append(projects, app.ProjectOf(v.Owner()))
		}
	}

	for _, name := range projects {
		if p := b.vc.sched.Project(name); p.Fork != nil {
			return fork.Refusal(p, "backups")
		}
	}
	return nil
}
