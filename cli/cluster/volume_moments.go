package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

// whenHelp is the help's description of what cmdutil.ParseUntil takes.
const whenHelp = `

WHEN is "latest", a local time such as 14:30, 2026-12-24 or "2026-12-24 14:30", or how long ago, such
as 2h or 3d. It stands for the newest moment up to then that the volumes have in common.
--at TIME does the same, but stops at the start of the minute or day, as in 'database restore'.` + cmdutil.AtHelp

// backupsAt returns the names of the backups that take volumes or apps back to a time, and prints the choice. Without names, it
// covers the project.
func backupsAt(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, names []string, until time.Time, volumes []app.VolumeStatus,
	backups []app.VolumeBackup,
) (chosen []string, err error) {
	for _, b := range backups {
		if b.Problem != "" {
			st.Warn("%s can't be used: %s", b.Name, b.Problem)
		}
	}

	volumes, candidates, err := restoreSubjects(st, names, volumes, backups)
	if err != nil {
		return nil, err
	}

	suggestExactRestore(ctx, st, c, volumes, until)
	point, backups, err := app.ChooseBackups(volumes, candidates, until)
	if err != nil {
		return nil, &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  fmt.Errorf("restore %s: %w", cmp.Or(strings.Join(names, ", "), "the project "+st.Project), err),
			Hint: "'" + st.Program + " volume backups' lists the backups",
		}
	}

	if len(point.Without) > 0 {
		return nil, errPartialRestore(st, point, backups)
	}

	printSavedMoment(st, "backup", point)
	for _, volume := range stillDeleted(volumes, candidates, backups) {
		st.Warn("the deleted volume %s only has backups from other moments, so it isn't restored: name it alone to get it back", volume)
	}
	for _, b := range backups {
		if b.Directory == "" {
			chosen = append(chosen, b.Name)
		} else {
			st.Warn("the mounted directory %s stays as it is: restore its backup %s with --as, or with restic", b.Directory, b.Name)
		}
	}
	return chosen, nil
}

// errPartialRestore returns the error for a moment at which only some of the volumes have the given backups.
func errPartialRestore(st *cmdutil.Streams, point app.SavedMoment, backups []app.VolumeBackup) error {
	var volumes, names []string
	for _, b := range backups {
		if b.Directory == "" {
			volumes = append(volumes, b.Volume.String())
			names = append(names, b.Name)
		}
	}

	return &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err: fmt.Errorf("nothing was restored, because only a part of the data has a backup from then: %s would go back, but not %s",
			strings.Join(volumes, ", "), strings.Join(point.Without, ", ")),
		Hint: fmt.Sprintf("'%s volume restore %s' restores that part", st.Program, strings.Join(names, " ")),
	}
}

// stillDeleted returns the sorted names of the volumes that have backups among candidates, but neither exist nor have a chosen backup.
func stillDeleted(volumes []app.VolumeStatus, candidates, chosen []app.VolumeBackup) (names []string) {
	seen := map[app.VolumeKey]bool{}
	for _, v := range volumes {
		seen[v.VolumeKey] = true
	}
	for _, b := range chosen {
		seen[b.Volume] = true
	}

	for _, b := range candidates {
		if b.Volume.IsValid() && !seen[b.Volume] && b.Database.Template == "" { // a database has one version at a time
			seen[b.Volume] = true
			names = append(names, b.Volume.String())
		}
	}
	slices.Sort(names)
	return names
}

// restoreSubjects returns the volumes that names or the project refer to, and their backups. These include the backups of volumes that were
// deleted, and of the project's mounted directories.
func restoreSubjects(
	st *cmdutil.Streams, names []string, all []app.VolumeStatus, backups []app.VolumeBackup,
) (volumes []app.VolumeStatus, theirs []app.VolumeBackup, err error) {
	backups = app.BackupsOfUsedData(all, backups)
	all = slices.DeleteFunc(slices.Clone(all), func(v app.VolumeStatus) bool { return !v.IsCurrent() || v.Removing })
	if len(names) == 0 {
		volumes = slices.DeleteFunc(all, func(v app.VolumeStatus) bool { return app.ProjectOf(v.Owner()) != st.Project })
		theirs = slices.DeleteFunc(slices.Clone(backups), func(b app.VolumeBackup) bool { return app.ProjectOf(b.Owner()) != st.Project })
		return volumes, theirs, nil
	}

	existing := map[app.VolumeKey]bool{}
	for _, v := range all {
		existing[v.VolumeKey] = true
	}

	wanted := map[app.VolumeKey]bool{}
	projects := map[string]bool{}
	for _, name := range names {
		found, err := findVolumes(st, all, name)
		for _, b := range backups {
			isDeleted := b.Volume.IsValid() && !existing[b.Volume]
			if isDeleted && strings.HasPrefix(b.Volume.String()+"/", st.FullName(name)+"/") {
				wanted[b.Volume] = true
				err = nil
			}
		}
		if err != nil {
			return nil, nil, err
		}

		for _, v := range found {
			wanted[v.VolumeKey] = true
			projects[app.ProjectOf(v.Owner())] = true
		}
		volumes = append(volumes, found...)
	}

	for _, b := range backups {
		if wanted[b.Volume] || (b.Directory != "" && projects[b.Project]) {
			theirs = append(theirs, b)
		}
	}
	return volumes, theirs, nil
}

// snapshotAt returns the name of the snapshot that takes volumes back to a time, and prints the choice. On a terminal, it asks before
// it passes over newer snapshots.
func snapshotAt(st *cmdutil.Streams, volumes []app.VolumeStatus, until time.Time) (string, error) {
	point, err := app.ChooseSnapshot(volumes, until)
	if err != nil {
		return "", &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "'" + st.Program + " volume snapshots' lists the snapshots"}
	}

	printSavedMoment(st, "snapshot", point)
	if len(point.Newer) > 0 && st.CanPrompt() {
		err = st.ConfirmEffect("roll back to the snapshot "+point.Name, "")
	}
	return point.Name, err
}

// suggestExactRestore names the databases among the owners of volumes that can be restored to the very second.
func suggestExactRestore(ctx context.Context, st *cmdutil.Streams, c *client.Client, volumes []app.VolumeStatus, until time.Time) {
	if until.IsZero() {
		return
	}

	at := until.Truncate(time.Second)
	if now := time.Now().Truncate(time.Second); at.After(now) { // the end of this minute or day
		at = now
	}
	services, _ := c.Services(ctx) // it's only advice
	for _, s := range services {
		isChosen := slices.ContainsFunc(volumes, func(v app.VolumeStatus) bool { return v.App == s.Name })
		if isChosen && s.Server != nil && s.Server.Recovery != nil && s.Server.Recovery.Windows.Contains(at) {
			st.Warn("%s has point-in-time recovery: '%s database restore %[1]s --at %[3]s' restores it to that very second",
				s.Name, st.Program, at.Format(app.MomentLayout))
		}
	}
}

func printSavedMoment(st *cmdutil.Streams, noun string, p app.SavedMoment) {
	st.Info("Using the %s from %s.", noun, p.At.Local().Format(time.DateTime))
	if len(p.Newer) > 0 {
		st.Warn("there are newer %ss of %s, but not of all volumes at one moment: name fewer volumes to use them",
			noun, strings.Join(p.Newer, ", "))
	}
}
