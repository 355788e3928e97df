package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newVolumes(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "volume",
		Short: "Manage persistent volumes, their snapshots and backups",
		Long: `Manage the persistent volumes of apps and tasks. A volume is on the disk of one cell, and the
instances that use it run there. An app's volumes are called APP/NAME/INDEX, and each instance has
its own. A project's volumes, as in Compose files, are called NAME.PROJECT, and are shared by all
apps that mount them. Volumes outlive instances, updates and the app. An ORPHAN's app was removed;
a new app with the same name reuses it.

The list also shows size limits, snapshots, the age of each copy and the last backup, if a volume has any.
'volume set' turns on snapshots, copies and size limits, and 'volume backup' makes backups.`,
		Example: st.Program + " volumes\n" + st.Program + " volumes -o json\n" + st.Program + " volume remove redis/data/0",
	}

	list := cmdutil.List[app.VolumeStatus]{
		Items: "volumes",
		Fetch: (*client.Client).Volumes,
		Table: volumesTable,
		Name:  func(v app.VolumeStatus) string { return v.VolumeKey.String() },
		App:   func(v app.VolumeStatus) string { return v.Owner() },
		None:  "No volumes. Create one with an app: " + st.Program + " create APP IMAGE --volume NAME:/PATH",
	}

	cmd.AddCommand(cmdutil.ListCommand(st, &cobra.Command{Use: "list", Short: "List volumes", Example: st.Program + " volume list"}, list),
		newVolumeKept(st), newVolumeImport(st), newVolumeExport(st), newVolumesSet(st), newVolumesRemove(st), newVolumesForget(st),
		newVolumesSnapshot(st), newVolumesSnapshots(st), newVolumesRollback(st),
		newVolumesBackup(st), newVolumesBackups(st), newVolumesRestore(st), newVolumesMove(st), newVolumesFailover(st))
	return cmd
}

// volumesTable lists volumes, leaving out empty columns.
func volumesTable(all []app.VolumeStatus) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Volume", "State", "Cell", "Size", "Snapshots", "Copies", "Failover", "Backup", "ID", "Note")
	now := time.Now()
	for _, v := range all {
		size := "–"
		cell := v.Cell
		snapshots := ""
		failover := ""
		backup := ""
		if v.Bytes > 0 {
			size = human.Size(v.Bytes)
		}
		if v.Policy.SizeMB > 0 {
			size = human.Size(v.Bytes) + " of " + cmdutil.LimitText(v.Policy.SizeMB)
		}
		if v.CellUnavailable {
			cell += " (offline)"
		}
		if v.Image != nil {
			snapshots = fmt.Sprintf("%d (%s on disk)", v.CountSnapshots(), human.Size(v.Image.ImageBytes))
		}
		if v.Policy.Copies > 0 {
			failover = "manual"
		}
		if v.Policy.AutoFailover {
			failover = "auto"
		}
		if !v.LastBackup.IsZero() {
			backup = human.Age(now.Sub(v.LastBackup)) + " ago"
		}
		t.Row(cmdutil.Styled(v.VolumeKey.String(), cmdutil.Bold), volumeState(v.State), cell, size,
			snapshots, copiesField(v, now), failover, backup, v.ID, volumeNote(v))
	}

	for column := range slices.Backward(t.Rows[0]) {
		if !slices.ContainsFunc(t.Rows[1:], func(row []cmdutil.Field) bool { return row[column].Text != "" }) {
			for i := range t.Rows {
				t.Rows[i] = slices.Delete(t.Rows[i], column, column+1)
			}
		}
	}
	return &t
}

// copiesField shows the cell and the age of each copy.
func copiesField(v app.VolumeStatus, now time.Time) cmdutil.Field {
	var all []string
	style := cmdutil.Plain
	for _, c := range v.CopyStatus {
		age := human.Age(now.Sub(c.CurrentAt)) + " old"
		if c.CurrentAt.IsZero() {
			age = "incomplete"
		}
		all = append(all, c.Cell+" ("+age+")")
		if now.Sub(c.CurrentAt) > app.OldCopy {
			style = cmdutil.Yellow
		}
	}

	return cmdutil.Styled(strings.Join(all, ", "), style)
}

// volumeNote describes a volume's problem, or else the operation in progress.
func volumeNote(v app.VolumeStatus) cmdutil.Field {
	problem := v.Problem
	for _, c := range v.CopyStatus {
		if problem == "" && c.Problem != "" {
			problem = "the copy on " + c.Cell + ": " + c.Problem
		}
	}

	if len(v.Stranded) > 0 { // a passing problem must not hide it
		var cells []string
		for _, s := range v.Stranded {
			cells = append(cells, s.Cell)
		}
		slices.Sort(cells)
		if problem != "" {
			problem += "; "
		}
		problem += fmt.Sprintf("stranded data on %s: see 'ltc volume snapshots %s'", strings.Join(slices.Compact(cells), ", "), v.VolumeKey)
	}
	if problem == "" {
		problem = v.ConflictText()
	}
	if problem != "" {
		return cmdutil.Styled(problem, cmdutil.Yellow)
	}
	if v.IsSetAside() {
		return cmdutil.Styled(fmt.Sprintf("was %s until replaced at %s", v.Replaced.Volume, cmdutil.LocalTime(v.Replaced.At)), cmdutil.Plain)
	}
	if v.Role == app.VolumeRoleFilling {
		return cmdutil.Styled("being filled by an upgrade or a restore", cmdutil.Plain)
	}
	if v.Role == app.VolumeRoleKept && v.State != app.VolumeSpare {
		return cmdutil.Styled("kept from another version of its database", cmdutil.Plain)
	}
	return cmdutil.Styled(strings.TrimPrefix(v.Pending(), "is "), cmdutil.Plain)
}

func volumeState(s app.VolumeState) cmdutil.Field {
	switch s {
	case app.VolumeInUse:
		return cmdutil.Styled(string(s), cmdutil.Green)
	case app.VolumeLost:
		return cmdutil.Styled(string(s), cmdutil.Red)
	case app.VolumeKept:
		return cmdutil.Styled(string(s), cmdutil.Plain)
	}
	return cmdutil.Styled(string(s), cmdutil.Yellow)
}

func newVolumesRemove(st *cmdutil.Streams) *cobra.Command {
	var force, purge bool
	cell := ""
	cmd := &cobra.Command{
		Use:   "remove VOLUME…",
		Short: "Delete volumes and all data in them",
		Long: `Delete volumes and all data in them. VOLUME is a name or an ID from 'volumes', APP/NAME
for that volume of every instance, or APP for all of an app's volumes. A volume that is in use can't be
deleted: stop the app or scale it down first.

The data is kept for up to seven days, and 'volume kept' shows the way back to it. --purge deletes it for
good, also if the volume is already deleted. A cell that is offline does that when it returns.`,
		Example: st.Program + " volume remove redis/data/0\n" + st.Program + " volume remove redis --force\n" +
			st.Program + " volume remove redis/data/0 --cell cell-2",
		Args: cmdutil.RangeArgs(1, -1, "at least one VOLUME"),
	}

	cmd.Flags().BoolVarP(&force, "force", "f", false, "don't ask for confirmation")
	cmd.Flags().BoolVar(&purge, "purge", false, "delete the data for good, instead of keeping it for seven days")
	cmd.Flags().StringVar(&cell, "cell", "", "only delete volumes on `CELL`")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		list := c.Volumes
		if purge {
			list = c.VolumesWithDeleted
		}
		all, err := list(cmd.Context())
		if err != nil {
			return fmt.Errorf("list the volumes: %w", err)
		}

		chosen, err := selectVolumes(st, all, names, cell)
		if errors.Is(err, app.ErrNotFound) {
			return noSuchVolume(st, err)
		}
		if err != nil {
			return err
		}
		if err := confirmRemoveVolumes(st, chosen, force, purge); err != nil {
			return err
		}
		return removeVolumes(cmd.Context(), st, c, chosen, purge)
	}
	return cmd
}

func removeVolumes(ctx context.Context, st *cmdutil.Streams, c *client.Client, chosen []app.VolumeStatus, purge bool) error {
	remove := c.PurgeVolume
	if !purge {
		remove = c.RemoveVolume
		var projects []string
		for _, v := range chosen {
			projects = append(projects, app.ProjectOf(v.Owner()))
		}
		noteKept, err := st.WatchDeletions(ctx, c, projects...)
		if err != nil {
			return err
		}
		defer noteKept()
	}

	b := cmdutil.Batch{St: st, Items: "volumes", Done: "removed"}
	for _, v := range chosen {
		key := v.VolumeKey.String()
		b.Each([]string{key}, func(string) error {
			switch err := remove(ctx, v.ID); {
			case err != nil:
				return fmt.Errorf("remove %s: %w", key, err)
			case !purge && isKept(ctx, c, v.ID):
				st.Success(key, "%s removed.", key)
			case v.CellUnavailable:
				st.Success(key, "%s removed: cell %s is offline and deletes it when it returns.", key, v.Cell)
			default:
				st.Success(key, "%s removed: cell %s deletes it now.", key, v.Cell)
			}
			return nil
		})
	}

	return b.Outcome(len(chosen))
}

// isKept reports whether a deleted volume's data is kept, which that of a spare or a preview isn't. If in doubt, it claims no deletion.
func isKept(ctx context.Context, c *client.Client, id string) bool {
	all, err := c.VolumesWithDeleted(ctx)
	return err != nil || slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return v.ID == id && v.IsDeleted() })
}

// selectVolumes returns the volumes that names refer to.
func selectVolumes(st *cmdutil.Streams, all []app.VolumeStatus, names []string, cell string) ([]app.VolumeStatus, error) {
	var chosen []app.VolumeStatus
	for _, name := range names {
		full := st.FullName(name)
		exact := slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return v.VolumeKey.String() == full })
		matches := func(v app.VolumeStatus) bool {
			key := v.VolumeKey.String()
			return (cell == "" || v.Cell == cell) &&
				(v.ID == name || key == full || (!exact && strings.HasPrefix(key, strings.TrimSuffix(full, "/")+"/")))
		}

		var found []app.VolumeStatus
		for _, v := range all {
			if matches(v) && !slices.ContainsFunc(chosen, func(o app.VolumeStatus) bool { return o.ID == v.ID && o.Cell == v.Cell }) {
				found = append(found, v)
			}
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("volume %q %w", name, app.ErrNotFound)
		}

		i := slices.IndexFunc(found, func(v app.VolumeStatus) bool { return v.State == app.VolumeSpare })
		hasTwin := func(v app.VolumeStatus) bool {
			return v.ID != found[i].ID && v.Cell == found[i].Cell && v.VolumeKey == found[i].VolumeKey
		}
		if i >= 0 && slices.ContainsFunc(found, hasTwin) {
			return nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%s exists twice on %s: choose one by its ID; the spare's is %s",
				found[i].VolumeKey, found[i].Cell, found[i].ID))
		}
		if i >= 0 && len(found) > 1 && cell == "" {
			return nil, cmdutil.Fail(cmdutil.ExitSyntax,
				fmt.Errorf("%s exists on %s and on another cell: choose one with --cell or by its ID", found[i].VolumeKey, found[i].Cell))
		}
		chosen = append(chosen, found...)
	}

	return chosen, nil
}

// confirmRemoveVolumes returns an error unless the user agrees to delete the volumes.
func confirmRemoveVolumes(st *cmdutil.Streams, chosen []app.VolumeStatus, force, purge bool) error {
	if force {
		return nil
	}

	var texts []string
	for _, v := range chosen {
		texts = append(texts, fmt.Sprintf("%s on %s (%s)", v.VolumeKey, v.Cell, human.Size(v.Bytes)))
	}

	what := human.Count(len(chosen), "volume") + " and all data in them: " + strings.Join(texts, ", ")
	if len(chosen) == 1 {
		what = "the volume " + texts[0] + " and all data in it"
	}
	if purge {
		what += " for good"
	}
	return st.ConfirmDeletion(what)
}
