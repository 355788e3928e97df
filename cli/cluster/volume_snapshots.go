package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

// snapshotVolumes returns the volumes that names refer to. Without names, they are all that 'volumes' lists.
func snapshotVolumes(st *cmdutil.Streams, cmd *cobra.Command, names []string) (*client.Client, []app.VolumeStatus, error) {
	c, err := cmdutil.Client()
	if err != nil {
		return nil, nil, err
	}

	all, err := currentVolumes(cmd.Context(), c)
	if err != nil {
		return nil, nil, err
	}
	if len(names) == 0 {
		inProject := st.ListFilter()
		return c, slices.DeleteFunc(all, func(v app.VolumeStatus) bool { return !inProject(v.Owner()) }), nil
	}

	chosen, err := findVolumes(st, all, names...)
	return c, chosen, err
}

// printSet prints the result of a command: text for people, or the set as JSON or YAML.
func printSet(st *cmdutil.Streams, out cmdutil.Format, set app.SnapshotSet, format string) error {
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, set)
	}
	st.Success(set.Name, format, strings.Join(set.Volumes, ", "), set.Name)
	return nil
}

func newVolumesSnapshot(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot [VOLUME…]",
		Short: "Take a snapshot of volumes, all at one moment",
		Long: `Take a snapshot of volumes, all at one moment, even if they are on several cells. With --project and no
VOLUME, it includes all volumes of that project. Volumes that an instance uses together are always included.

If there are several, their instances are paused for a moment. A snapshot stays until you delete it.
The volumes must have snapshots turned on; see 'volume set'.` + volumeArgumentHelp,
		Example: st.Program + " volume snapshot db\n" + st.Program + " volume snapshot --project shop",
		Args:    cobra.ArbitraryArgs,
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if len(names) == 0 {
			st.Project = cmp.Or(st.Project, st.TakeDirectoryProject())
		}
		if len(names) == 0 && st.Project == "" {
			return cmdutil.UsageError(cmd, "snapshot needs a VOLUME, or --project")
		}

		c, chosen, err := snapshotVolumes(st, cmd, names)
		if err != nil {
			return err
		}
		if len(chosen) == 0 {
			return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("project %s has no volumes", st.Project))
		}

		set, err := c.TakeSnapshots(cmd.Context(), volumeIDs(chosen)...)
		if err != nil {
			return fmt.Errorf("take a snapshot: %w", err)
		}
		for _, text := range set.Warnings {
			st.Warn("%s", text)
		}
		return printSet(st, *out, set, "Took a snapshot of %s: %s")
	}
	return cmd
}

// A listedSnapshot is a row of 'volume snapshots'.
type listedSnapshot struct {
	app.Snapshot
	Volume string `json:"volume"`
	Cell   string `json:"cell"`
	id     string
}

// snapshotsOf returns the snapshots of volumes, each volume's oldest first.
func snapshotsOf(volumes []app.VolumeStatus) []listedSnapshot {
	all := []listedSnapshot{}
	for _, v := range volumes {
		var its []listedSnapshot
		for _, s := range v.Stranded {
			its = append(its, listedSnapshot{s.Snapshot, v.VolumeKey.String(), s.Cell, v.ID})
		}

		if v.Image != nil {
			for _, s := range v.Image.Snapshots {
				if !slices.ContainsFunc(its, func(o listedSnapshot) bool { return o.Name == s.Name && o.Cell == v.Cell }) {
					its = append(its, listedSnapshot{s, v.VolumeKey.String(), v.Cell, v.ID})
				}
			}
		}

		slices.SortStableFunc(its, func(a, b listedSnapshot) int { return a.At.Compare(b.At) })
		all = append(all, its...)
	}

	return all
}

func snapshotsTable(all []listedSnapshot) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Volume", "Snapshot", "Kind", "Taken", "Cell")
	for _, s := range all {
		kind := cmdutil.Styled(string(s.Kind), cmdutil.Plain)
		switch {
		case s.Kind == app.SnapshotUpdate && s.App == "":
			kind.Text += " (before a release)"
		case s.Kind == app.SnapshotUpdate:
			kind.Text += fmt.Sprintf(" (%s, before the change to revision %d)", s.App, s.Revision)
		case s.Kind == app.SnapshotStranded:
			kind.Style = cmdutil.Yellow
		}
		t.Row(s.Volume, cmdutil.Styled(s.Name, cmdutil.Bold), kind, s.At.Local().Format(time.DateTime), s.Cell)
	}

	return &t
}

func newVolumesSnapshots(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshots [VOLUME…]",
		Short: "List the snapshots of volumes",
		Long: `List the snapshots of all volumes, or of some.

Scheduled snapshots and those from before an update are deleted when there are newer ones. The others stay until you
delete them: manual ones, those that a rollback has replaced, and stranded ones, which hold the writes
that hadn't reached a copy before a failover.` + volumeArgumentHelp,
		Example: st.Program + " volume snapshots\n" + st.Program + " volume snapshots db -o json",
		Args:    cobra.ArbitraryArgs,
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		_, chosen, err := snapshotVolumes(st, cmd, names)
		if err != nil {
			return err
		}
		if len(names) == 0 {
			st.ListedProject()
		}

		for _, v := range chosen {
			if v.CellUnavailable && v.Policy.Snapshots {
				st.Warn("cell %s is offline, so the snapshots of %s there aren't listed", v.Cell, v.VolumeKey)
			}
		}

		return cmdutil.PrintList(st, *out, snapshotsOf(chosen), func(s listedSnapshot) string { return s.Name }, snapshotsTable,
			"No snapshots. Take one with: "+st.Program+" volume snapshot VOLUME")
	}
	cmd.AddCommand(newVolumesSnapshotsRemove(st))
	return cmd
}

// splitSnapshotArgs looks up the snapshot named by the last argument in each volume named by the other arguments. Unless at is zero, all
// arguments are volumes, and it's their newest snapshot up to then.
func splitSnapshotArgs(
	st *cmdutil.Streams, cmd *cobra.Command, args []string, at time.Time,
) (c *client.Client, found []listedSnapshot, err error) {
	names, name := args, ""
	if at.IsZero() && len(args) > 0 {
		names, name = args[:len(args)-1], args[len(args)-1]
	}
	if at.IsZero() && name == "" {
		return nil, nil, cmdutil.UsageError(cmd, "missing a VOLUME and a SNAPSHOT")
	}
	if len(names) == 0 && st.Project == "" {
		return nil, nil, cmdutil.UsageError(cmd, "%s needs a VOLUME, or --project, and a SNAPSHOT", cmd.Name())
	}

	c, chosen, err := snapshotVolumes(st, cmd, names)
	if err != nil {
		return nil, nil, err
	}

	isRollback := cmd.Name() == "rollback"
	if isRollback && len(names) == 0 {
		chosen = slices.DeleteFunc(chosen, func(v app.VolumeStatus) bool { return !v.IsCurrent() })
	}
	if until, byTime := cmdutil.ParseUntil(name, time.Now()); isRollback && (byTime || !at.IsZero()) {
		until = cmp.Or(at, until)
		suggestExactRestore(cmd.Context(), st, c, chosen, until)
		if name, err = snapshotAt(st, chosen, until); err != nil {
			return nil, nil, err
		}
	}

	var without []string
	for _, v := range chosen {
		its := snapshotsOf([]app.VolumeStatus{v})
		if i := slices.IndexFunc(its, func(s listedSnapshot) bool { return s.Name == name }); i >= 0 {
			found = append(found, its[i])
		} else if v.CellUnavailable {
			found = append(found, listedSnapshot{app.Snapshot{Name: name}, v.VolumeKey.String(), v.Cell, v.ID}) // a copy may have it
		} else {
			without = append(without, v.VolumeKey.String())
		}
	}

	hint := "'" + st.Program + " volume snapshots' lists the snapshots"
	if len(found) == 0 {
		err = fmt.Errorf("snapshot %q %w", name, app.ErrNotFound)
	} else if len(without) > 0 && isRollback {
		err = fmt.Errorf("%s has no snapshot %s, so nothing was rolled back: name only the volumes that have it",
			strings.Join(without, ", "), name)
	}
	if err != nil {
		return nil, nil, &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: hint}
	}
	return c, found, nil
}

func newVolumesSnapshotsRemove(st *cmdutil.Streams) *cobra.Command {
	force := false
	cmd := &cobra.Command{
		Use:     "remove VOLUME… SNAPSHOT",
		Short:   "Delete a snapshot of volumes",
		Long:    "Delete a snapshot of volumes, also from their copies." + volumeArgumentHelp,
		Example: st.Program + " volume snapshots remove db 20261224t033000000z-manual",
		Args:    cmdutil.RangeArgs(1, -1, "a VOLUME and a SNAPSHOT"),
	}

	cmd.Flags().BoolVarP(&force, "force", "f", false, "don't ask before deleting a stranded snapshot")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, found, err := splitSnapshotArgs(st, cmd, args, time.Time{})
		if err != nil {
			return err
		}
		if !force && slices.ContainsFunc(found, func(s listedSnapshot) bool { return s.Kind == app.SnapshotStranded }) {
			if err := st.ConfirmDeletion("the stranded snapshot " + found[0].Name + ", whose newest data exists nowhere else"); err != nil {
				return err
			}
		}

		for _, s := range found {
			if err := c.RemoveSnapshot(cmd.Context(), s.id, s.Name); err != nil {
				return fmt.Errorf("remove the snapshot of %s: %w", s.Volume, err)
			}
			st.Success(s.Name, "The snapshot %s of %s was deleted.", s.Name, s.Volume)
		}
		return nil
	}
	return cmd
}

func newVolumesRollback(st *cmdutil.Streams) *cobra.Command {
	var r api.SnapshotCloneRequest
	var at time.Time
	cmd := &cobra.Command{
		Use:   "rollback [VOLUME…] SNAPSHOT|WHEN",
		Short: "Roll volumes back to a snapshot, or open it as a new volume",
		Long: `Roll volumes back to a snapshot, and restart the instances that use them.
With --project and no VOLUME, roll back all volumes of that project.
Volumes that are used together with them go back, too, if they have the snapshot.
Nothing is lost: their current data is kept as a snapshot of the kind "replaced".

With --as, nothing is rolled back. The snapshot becomes a new volume instead, which an app of that name or
project can mount. That also works for stranded snapshots.` + volumeArgumentHelp + whenHelp,
		Example: st.Program + " volume rollback db latest\n" + st.Program + " volume rollback --project shop 2h\n" +
			st.Program + " volume rollback db --at 14:01\n" +
			st.Program + " volume rollback db 20261224t033000000z-manual\n" +
			st.Program + " volume rollback db/data/0 20261224t033000000z-manual --as copy/data/0",
		Args: cobra.ArbitraryArgs,
	}

	cmdutil.AtFlag(cmd, &at, "use the newest snapshot up to `TIME`, in place of SNAPSHOT or WHEN")
	cmd.Flags().StringVar(&r.Volume, "as", "", "open the snapshot as the new `VOLUME`: APP/NAME/INDEX or NAME.PROJECT")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, found, err := splitSnapshotArgs(st, cmd, args, at)
		if err != nil {
			return err
		}

		if r.Volume != "" {
			if len(found) > 1 {
				return cmdutil.UsageError(cmd, "--as needs a single volume, such as %s", found[0].Volume)
			}
			r.Volume = st.FullName(r.Volume)
			set, err := c.CloneSnapshot(cmd.Context(), found[0].id, found[0].Name, r)
			if err != nil {
				return fmt.Errorf("open the snapshot: %w", err)
			}
			return printSet(st, *out, set, "The new volume %s has the content of the snapshot %s.")
		}

		var ids []string
		for _, s := range found {
			ids = append(ids, s.id)
		}

		set, err := c.RollBackVolumes(cmd.Context(), found[0].Name, ids...)
		if err != nil {
			return fmt.Errorf("roll back: %w", err)
		}
		return printSet(st, *out, set, "Rolled %s back to the snapshot %s. The replaced data is kept as another snapshot.")
	}
	return cmd
}
