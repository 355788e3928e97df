package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newVolumesRestore(st *cmdutil.Streams) *cobra.Command {
	var r api.VolumeRestoreRequest
	var force, undo bool
	var at time.Time
	cmd := &cobra.Command{
		Use:   "restore [VOLUME… WHEN | BACKUP…]",
		Short: "Restore volumes from backups",
		Long: `Restore single volumes, or all volumes of an app or a project (--project without VOLUME) as they were
at a time. You can also name backups that 'volume backups' lists.` + volumeArgumentHelp + whenHelp + `

Each backup replaces the volume that was backed up, or the one given by --as, and the instances that use
it restart. All are replaced at once. If they don't fit or the restore is interrupted, nothing is changed.

A replaced volume is kept under another name, with its snapshots, until you delete it with 'volumes
remove'. To put it back, use --undo with that name in place of a BACKUP. That keeps the restored one.
--undo also brings back deleted volumes, with their database or fork. 'volume kept' has their names.

If a volume has no backup from that time, nothing is restored until you name the others. A database's
backup also brings back its version, and creates the database if it doesn't exist.

With --lost, restore the newest backup of each volume that is LOST or whose cell is offline, on the
remaining cells. If such a volume turns up again, it's kept as a SPARE.`,
		Example: st.Program + " volume restore db latest\n" +
			st.Program + " volume restore --project shop '2026-12-24 14:30'\n" +
			st.Program + " volume restore db --at 14:01\n" +
			st.Program + " volume restore db.data.0.20261224t033000000z\n" +
			st.Program + " volume restore db.data.0.20261224t033000000z --as copy/data/0 --cell cell-2\n" +
			st.Program + " volume restore --lost\n" +
			st.Program + " volume restore --undo db-3f9a1c20/data/0",
	}

	cmd.Flags().StringVar(&r.Volume, "as", "", "restore to `VOLUME`: APP/NAME/INDEX or NAME.PROJECT")
	cmdutil.AtFlag(cmd, &at, "restore the newest backups up to `TIME`, in place of WHEN")
	cmd.Flags().StringVar(&r.Cell, "cell", "", "put it on this `CELL` (default: the volume's current or last cell)")
	cmd.Flags().BoolVar(&r.OnlyLost, "lost", false, "restore all volumes that are lost")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "don't ask before replacing a volume")
	cmd.Flags().BoolVar(&undo, "undo", false, "put back the named volumes, which were deleted or replaced")
	cmd.Flags().BoolVar(&r.DeleteCurrent, "delete-current", false, "delete the replaced volumes and their snapshots instead of keeping them")

	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		var until time.Time
		byTime := false
		if len(names) > 0 {
			until, byTime = cmdutil.ParseUntil(names[len(names)-1], time.Now())
		}
		if !at.IsZero() && (byTime || undo || r.OnlyLost) {
			return cmdutil.UsageError(cmd, "--at can't be combined with another time, --undo or --lost")
		}

		subjects := names
		if byTime {
			subjects = names[:len(names)-1]
		} else if !at.IsZero() {
			until, byTime = at, true
		}

		switch {
		case undo && (len(names) == 0 || r.Volume != "" || r.Cell != "" || r.OnlyLost || r.DeleteCurrent):
			return cmdutil.UsageError(cmd, "--undo needs the names of the replaced volumes, and no other options")
		case undo:
			return undoRestore(cmd.Context(), st, names)
		case r.OnlyLost == (len(names) > 0 || byTime):
			return cmdutil.UsageError(cmd, "restore needs either a VOLUME and a time such as latest, or a BACKUP, or --lost")
		case byTime && len(subjects) == 0 && st.Project == "":
			return cmdutil.UsageError(cmd, "name a VOLUME or an app before the time, or use --project")
		}

		ctx := cmd.Context()
		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		backups, err := c.VolumeBackups(ctx)
		if err != nil {
			return fmt.Errorf("list the backups: %w", err)
		}

		volumes, err := c.Volumes(ctx)
		if err != nil {
			return fmt.Errorf("list the volumes: %w", err)
		}
		if r.OnlyLost {
			return restoreLost(ctx, st, c, volumes, backups, r.Cell, force)
		}

		if byTime {
			if names, err = backupsAt(ctx, st, c, subjects, until, volumes, backups); err != nil {
				return err
			}
		}
		if r.Volume != "" && len(names) != 1 {
			return cmdutil.UsageError(cmd, "--as is for one BACKUP or a single volume")
		}

		r.Volume = st.FullName(r.Volume)
		r.With = names[1:]
		replaced, err := replacedBy(st, names, r.Volume, volumes, backups)
		if err != nil {
			return err
		}
		return restoreBackups(ctx, st, c, names, r, replaced, force)
	}
	return cmd
}

// restoreBackups asks, restores and prints the result. replaced is the result of replacedBy.
func restoreBackups(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, names []string, r api.VolumeRestoreRequest, replaced string, force bool,
) error {
	if !force && replaced != "" {
		effect := "replace " + replaced
		if r.DeleteCurrent {
			effect += ", and delete the current data and all snapshots for good"
		}
		if err := st.ConfirmEffect(effect, "confirm it with --force, or restore it as another one with --as"); err != nil {
			return err
		}
	}

	what := strings.Join(names, ", ")
	result, err := c.RestoreVolume(ctx, names[0], r, showVolumeProgress(st, what))
	noRoomToKeep := errors.Is(err, app.ErrQuota) && replaced != "" && !r.DeleteCurrent
	switch {
	case noRoomToKeep && st.CanPrompt() && !force:
		st.Warn("%v", err)
		r.DeleteCurrent = true
		return restoreBackups(ctx, st, c, names, r, replaced, false)
	case noRoomToKeep:
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "--delete-current deletes that data and its snapshots instead"}
	case err != nil:
		return fmt.Errorf("restore %s: %w", what, err)
	case len(names) == 1:
		st.Success(what, "%s restored on %s.", what, result.Cell)
	default:
		st.Success(strings.Join(names, "\n"), "%s restored.", what)
	}

	printUndo(st, result)
	return nil
}

// undoRestore puts back the volumes with these names or IDs. Nothing is deleted, so no confirmation is needed.
func undoRestore(ctx context.Context, st *cmdutil.Streams, names []string) error {
	c, err := cmdutil.Client()
	if err != nil {
		return err
	}
	all, err := c.VolumesWithDeleted(ctx)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}

	var ids []string
	for _, name := range names {
		i := slices.IndexFunc(all, func(v app.VolumeStatus) bool {
			key := v.VolumeKey.String()
			return v.FormerPlace() != nil && len(v.Apps) == 0 && !v.Removing && (v.ID == name || key == name || key == st.FullName(name))
		})
		if i < 0 {
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  fmt.Errorf("volume %q %w among those that were deleted or replaced, and that no app mounts", name, app.ErrNotFound),
				Hint: "'" + st.Program + " volume kept' lists them",
			}
		}
		ids = append(ids, all[i].ID)
	}

	result, err := c.UndoRestore(ctx, ids[0], api.VolumeUndoRequest{With: ids[1:]})
	if err != nil {
		return fmt.Errorf("bring back %s: %w", strings.Join(names, ", "), err)
	}
	st.Success(strings.Join(names, "\n"), "The data of %s is back in its place.", strings.Join(names, ", "))
	if result.Warning != "" {
		st.Warn("%s", result.Warning)
	}
	printUndo(st, result)
	return nil
}

// printUndo says how to get back the volumes that were just replaced.
func printUndo(st *cmdutil.Streams, result app.VolumeProgress) {
	var commands []string
	if len(result.Kept) > 0 {
		st.Info("The replaced data is kept as %s, with any snapshots, until you remove it.", strings.Join(result.Kept, ", "))
		commands = append(commands, st.Program+" volume restore --undo "+strings.Join(result.Kept, " "))
	}
	for _, former := range result.Switched {
		commands = append(commands, st.Program+" database rollback "+former.App+" --to "+former.Name)
	}
	if len(commands) > 0 {
		st.Info("To undo this, run: %s", strings.Join(commands, " && "))
	}
}

// replacedBy describes the volumes that restoring backups would replace.
func replacedBy(st *cmdutil.Streams, names []string, as string, volumes []app.VolumeStatus, backups []app.VolumeBackup) (string, error) {
	var texts []string
	for _, name := range names {
		i := slices.IndexFunc(backups, func(b app.VolumeBackup) bool { return b.Name == name })
		if i < 0 {
			return "", &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  fmt.Errorf("backup %q %w", name, app.ErrNotFound),
				Hint: "'" +
					st.Program + " volume backups' lists the backups; after a volume or an app, add latest or a past time such as '2026-12-24 14:30'",
			}
		}

		key, _ := app.ParseVolumeKey(cmp.Or(as, backups[i].Volume.String())) // the brain reports an invalid one
		for _, v := range volumes {
			isReplaced := v.VolumeKey == key
			if as == "" && backups[i].Database.Template != "" { // whichever version has written the backup
				isReplaced = v.App == key.App && v.IsCurrent()
			}
			if isReplaced && v.State != app.VolumeSpare && v.State != app.VolumeRemoving {
				texts = append(texts, "the volume "+v.VolumeKey.String())
			}
		}
	}

	return strings.Join(texts, ", "), nil
}

func restoreLost(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, volumes []app.VolumeStatus, backups []app.VolumeBackup,
	cell string, force bool,
) error {
	statuses, err := c.Cells(ctx)
	if err != nil {
		return fmt.Errorf("list the cells: %w", err)
	}

	var cells []app.Cell
	for _, s := range statuses {
		cells = append(cells, s.Cell)
	}

	lost := app.PlanLostVolumes(volumes, backups, cells, cell)
	lost = cmdutil.InCurrentProject(st, lost, func(l app.LostVolume) string { return l.Volume.Owner() })
	return RestoreLostVolumes(ctx, st, c, lost, force)
}

// RestoreLostVolumes carries out a result of app.PlanLostVolumes, and prints the progress. It asks first, unless force is set.
func RestoreLostVolumes(ctx context.Context, st *cmdutil.Streams, c *client.Client, lost []app.LostVolume, force bool) error {
	if len(lost) == 0 {
		st.Info("No volume is lost.")
		return nil
	}
	lost = withoutForks(ctx, st, c, lost)

	var t cmdutil.Table
	t.Header("Volume", "Was on", "Backup from", "Goes to")
	n := 0
	for _, l := range lost {
		if l.Problem == "" {
			n++
			t.Row(l.Volume.VolumeKey.String(), l.Volume.Cell, cmdutil.LocalTime(l.Backup.At), l.Cell)
		}
	}

	if n > 0 {
		t.Write(st.InfoOutput())
	}
	if n > 0 && !force {
		what := "start apps on the backups of " + human.Count(n, "volume") + ", without what was written since"
		if err := st.ConfirmEffect(what, "confirm it with --force"); err != nil {
			return err
		}
	}

	b := cmdutil.Batch{St: st, Items: "volumes", Done: "restored"}
	for _, l := range lost {
		b.Each([]string{l.Volume.VolumeKey.String()}, func(key string) error {
			if l.Problem != "" {
				return fmt.Errorf("restore %s: %s", key, l.Problem)
			}
			r := api.VolumeRestoreRequest{Cell: l.Cell, OnlyLost: true}
			if _, err := c.RestoreVolume(ctx, l.Backup.Name, r, showVolumeProgress(st, key)); err != nil {
				return fmt.Errorf("restore %s: %w", key, err)
			}
			st.Success(key, "%s restored on %s.", key, l.Cell)
			return nil
		})
	}

	return b.Outcome(len(lost))
}

// withoutForks leaves out the lost volumes of forks, with a warning. They have no backups, which mustn't fail the restore of the rest.
func withoutForks(ctx context.Context, st *cmdutil.Streams, c *client.Client, lost []app.LostVolume) (rest []app.LostVolume) {
	var forks []app.ForkStatus
	if slices.ContainsFunc(lost, func(l app.LostVolume) bool { return l.Problem != "" }) {
		forks, _ = c.Forks(ctx) // without the list, their volumes are reported like any without a backup
	}

	for _, l := range lost {
		project := app.ProjectOf(l.Volume.Owner())
		if slices.ContainsFunc(forks, func(f app.ForkStatus) bool { return f.Name == project }) {
			st.Warn("volume %s is lost, and forks have no backups: '%s fork refresh %s' gives it new data", l.Volume.VolumeKey, st.Program, project)
		} else {
			rest = append(rest, l)
		}
	}
	return rest
}
