package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/diagnose/doctor"
	"lattice/internal/backoff"
)

// A volumesSet is one run of 'volume set'.
type volumesSet struct {
	st     *cmdutil.Streams
	change app.VolumeSettingsChange
	wait   cmdutil.WaitFlags
	out    *cmdutil.Format
}

func newVolumesSet(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set [VOLUME…]",
		Aliases: []string{"settings"},
		Short:   "Give volumes snapshots, copies on other cells or a size limit",
		Long: `Change the settings of volumes, of all volumes in a project (--project without VOLUME), or of all
in the cluster (--cluster). The last two also apply to later volumes.
Without a setting, it prints the current ones.

A volume's own settings come first, then those in its app's file, its project's and the cluster's. The
value inherit clears a setting, so that the next of these applies.

A volume is a plain directory until it gets any of these. It's then converted to a btrfs image while its
app runs, and the app is restarted once. A busy database is two to three times slower there. To undo
this, use --snapshots off, which deletes the snapshots.` + volumeArgumentHelp,
		Example: st.Program + " volume set db --snapshot-every @hourly --keep-snapshots 24\n" +
			st.Program + " volume set db/data/0 --size 10G\n" +
			st.Program + " volume set --project shop --copies 1\n" +
			st.Program + " volume set --cluster --copies 2 --failover auto\n" +
			st.Program + " volume set db --copies inherit",
	}

	s := volumesSet{st: st, out: cmdutil.FormatFlag(cmd)}
	for _, f := range app.VolumeSettingsTable() {
		cmd.Flags().Func(f.Name, f.Help, func(text string) error {
			if text == app.Inherited {
				s.change.Inherit = append(s.change.Inherit, f.Name)
			}
			return f.Set(&s.change.Set, text)
		})
	}

	cmd.Flags().BoolVar(&s.change.Cluster, "cluster", false, "change the settings for all volumes in the cluster")
	cmd.Flags().BoolVarP(&s.change.DeleteSnapshots, "force", "f", false, "don't ask before deleting snapshots")
	s.wait.RegisterFor(cmd, 30*time.Minute)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, names []string) error {
		changes := s.change.Set != app.VolumeSettings{} || len(s.change.Inherit) > 0
		if len(names) == 0 && st.Project != "*" {
			s.change.Project = st.Project
		}

		switch {
		case s.change.Cluster && (len(names) > 0 || s.change.Project != ""):
			return cmdutil.UsageError(cmd, "--cluster is for all volumes: omit VOLUME and --project")
		case changes && len(names) == 0 && s.change.Project == "" && !s.change.Cluster:
			return cmdutil.UsageError(cmd, "name a VOLUME, or choose --project PROJECT or --cluster")
		}

		if err := s.wait.Check(cmd); err != nil {
			return err
		}
		if err := s.choose(ctx, c, names); err != nil {
			return err
		}
		if !changes {
			return s.printSettings(ctx, c)
		}
		return s.run(ctx, c)
	})
	return cmd
}

// choose finds the volumes that names refer to.
func (s *volumesSet) choose(ctx context.Context, c *client.Client, names []string) error {
	all, err := currentVolumes(ctx, c)
	if err != nil {
		return err
	}

	for _, name := range names {
		chosen, err := findVolumes(s.st, all, name)
		if err != nil {
			return s.notAVolume(ctx, c, name, err)
		}
		s.change.Volumes = append(s.change.Volumes, volumeIDs(chosen)...)
	}
	return nil
}

// notAVolume explains that a name isn't a volume, with advice if the name is a mounted directory or an app that mounts
// a directory.
func (s *volumesSet) notAVolume(ctx context.Context, c *client.Client, name string, notFound error) error {
	apps, _ := c.Apps(ctx) // without them there's only the general hint
	dir, _ := filepath.Abs(name)
	for _, st := range apps {
		for _, m := range doctor.WrittenDirectories(st.App) {
			if st.App.Name == s.st.FullName(name) || m.Source == name || m.Source == dir {
				what, remedy := s.directoryAdvice(st.App, m)
				return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: errors.New(what), Hint: remedy}
			}
		}
	}
	return notFound
}

// directoryAdvice says that a mounted directory can't have settings, and what to do.
func (s *volumesSet) directoryAdvice(a app.App, m app.Volume) (what, remedy string) {
	what = fmt.Sprintf("%s mounts the directory %s, which can't have snapshots, copies or a size limit", a.Name, m.Source)
	if !m.IsHostPath() {
		return what, "its NFS server has to protect it"
	}
	if a.Compose {
		return what, "to turn it into a volume, " + app.ConversionAdvice(s.st.Program, app.ProjectOf(a.Name))
	}
	return what, fmt.Sprintf("to turn it into a volume, stop the app, and on that machine run '%s update %s --volume ./DIRECTORY:%s' "+
		"with the relative path to it, and with the app's other volumes", s.st.Program, a.Name, m.Path)
}

// run changes the settings, and waits until the volumes follow them.
func (s *volumesSet) run(ctx context.Context, c *client.Client) error {
	err := c.ChangeVolumeSettings(ctx, s.change)
	if errors.Is(err, app.ErrConflict) {
		if !s.st.CanPrompt() {
			return &cmdutil.Failure{Code: cmdutil.ExitSyntax, Err: err, Hint: "confirm it with --force"}
		}
		s.st.Warn("%v", err)
		if !s.st.Confirm("Go ahead?") {
			return cmdutil.Fail(cmdutil.ExitCommand, errors.New("nothing was changed"))
		}
		s.change.DeleteSnapshots = true
		err = c.ChangeVolumeSettings(ctx, s.change)
	}
	if err != nil {
		return fmt.Errorf("change the settings: %w", err)
	}

	all, failure := s.await(ctx, c)
	if failure != nil && all == nil {
		return failure
	}

	s.noteFailoverGaps(ctx, c, all)
	s.noteDirectories(ctx, c, all)
	if *s.out != cmdutil.AsTable {
		return cmp.Or(s.out.Encode(s.st.Out, all), failure)
	}

	for _, v := range all {
		s.report(v)
	}

	switch {
	case len(all) == 0 && s.change.Project != "":
		s.st.Info("The project %s has no volumes yet. The settings apply to those that are created later.", s.change.Project)
	case len(s.change.Volumes) == 0:
		s.st.Info("The settings also apply to the volumes that are created later.")
	}
	return failure
}

// report says what has become of a volume.
func (s *volumesSet) report(v app.VolumeStatus) {
	key := v.VolumeKey.String()
	switch pending := v.Pending(); {
	case v.Problem != "" && (pending != "" || s.asksForFailover()):
		s.st.Warn("%s: %s", key, v.Problem)
	case pending != "":
		s.st.Success(key, "%s should have %s, and %s.", key, v.Policy, pending)
	case v.Policy == app.VolumePolicy{}:
		s.st.Success(key, "%s is a plain directory.", key)
	case !v.Policy.Snapshots: // in a fork
		s.st.Success(key, "%s has a limit of %s.", key, human.ExactSize(int64(v.Policy.SizeMB)))
	default:
		s.st.Success(key, "%s has %s.", key, v.Policy)
	}

	if v.Policy == (app.VolumePolicy{Snapshots: true, KeepSnapshots: v.Policy.KeepSnapshots}) && !s.asksForImage() {
		s.st.Info("note: '%s volume set %s --snapshots off' turns it back into a plain directory, which is faster", s.st.Program, key)
	}
}

func (s *volumesSet) asksForFailover() bool {
	return app.ResolveVolumeSettings(s.change.Set).AutoFailover
}

// noteFailoverGaps warns if the cluster lacks the machines for the automatic failover that the change asks for.
func (s *volumesSet) noteFailoverGaps(ctx context.Context, c *client.Client, changed []app.VolumeStatus) {
	if !s.asksForFailover() {
		return
	}

	// The change is made anyway, and not every user may list the machines.
	in := doctor.ClusterInput{Volumes: changed}
	in.Brains, _ = c.Brains(ctx)
	cells, _ := c.Cells(ctx)
	for _, cell := range cells {
		in.Cells = append(in.Cells, cell.Cell)
	}
	for _, gap := range doctor.FailoverGaps(in) {
		s.st.Warn("%s", gap)
	}
}

func (s *volumesSet) asksForImage() bool {
	return app.ResolveVolumeSettings(s.change.Set).Snapshots || s.change.Set.KeepSnapshots != nil
}

// noteDirectories warns of mounts that the change doesn't protect, or that keep an app from using its copies.
func (s *volumesSet) noteDirectories(ctx context.Context, c *client.Client, changed []app.VolumeStatus) {
	if !s.asksForImage() {
		return
	}

	apps, _ := c.Apps(ctx) // the change is made anyway
	for _, st := range apps {
		uses := func(v app.VolumeStatus) bool { return slices.Contains(v.Apps, st.App.Name) }
		if s.change.Cluster || s.change.Project == app.ProjectOf(st.App.Name) || slices.ContainsFunc(changed, uses) {
			for _, m := range doctor.WrittenDirectories(st.App) {
				what, remedy := s.directoryAdvice(st.App, m)
				s.st.Warn("%s: %s", what, remedy)
			}

			if app.ResolveVolumeSettings(s.change.Set).Copies > 0 && st.App.HasGrants() && len(doctor.WrittenDirectories(st.App)) == 0 {
				s.st.Warn("%s mounts files from cell %s, so it can't move or fail over: to give it copies of those files instead, %s",
					st.App.Name, st.App.PlacementRules.Cell, app.ConversionAdvice(s.st.Program, app.ProjectOf(st.App.Name)))
			}
		}
	}
}

// problemPatience is how long await tolerates a volume's problem, which may date from before the change.
const problemPatience = 8 * time.Second

// await returns the volumes that the change covers, when each is as its policy says or keeps having a problem. Unless all
// have succeeded, it also returns an error.
func (s *volumesSet) await(ctx context.Context, c *client.Client) ([]app.VolumeStatus, error) {
	began := time.Now()
	said := map[string]string{}
	fine := map[string]time.Time{}
	for {
		all, err := currentVolumes(ctx, c)
		if err != nil {
			return nil, err
		}

		all = slices.DeleteFunc(all, func(v app.VolumeStatus) bool { return !s.change.Covers(v.StoredVolume) })
		waiting, failed := 0, 0
		for _, v := range all {
			pending := v.Pending()
			if (v.Problem == "" && !v.CellUnavailable) || fine[v.ID].IsZero() {
				fine[v.ID] = time.Now()
			}

			switch {
			case pending == "" || s.wait.NoWait:
			case time.Since(fine[v.ID]) > problemPatience:
				failed++
			case said[v.ID] != pending:
				said[v.ID] = pending
				s.st.Info("%s %s…", v.VolumeKey, pending)
				fallthrough
			default:
				waiting++
			}
		}

		switch {
		case waiting+failed == 0:
			return all, nil
		case waiting == 0 || time.Since(began) > s.wait.Timeout:
			return all, &cmdutil.Failure{Code: cmdutil.ExitFailed,
				Err:  fmt.Errorf("the settings are saved, but not yet in effect for %s", human.Count(waiting+failed, "volume")),
				Hint: "Lattice keeps trying; '" + s.st.Program + " volumes' shows the state"}
		case !backoff.Sleep(ctx, 250*time.Millisecond):
			return nil, context.Cause(ctx)
		}
	}
}

// A settingsLevel is the settings of the cluster, a project, a volume's apps or a volume.
type settingsLevel struct {
	Level    string             `json:"level"`
	Name     string             `json:"name,omitempty"`
	Settings app.VolumeSettings `json:"settings"`
}

// printSettings prints the settings that apply to what the user has chosen, or all.
func (s *volumesSet) printSettings(ctx context.Context, c *client.Client) error {
	cluster, err1 := c.ClusterVolumeSettings(ctx)
	projects, err2 := c.Projects(ctx)
	volumes, err3 := currentVolumes(ctx, c)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return fmt.Errorf("read the settings: %w", err)
	}

	s.change.Cluster = s.change.Project == "" && len(s.change.Volumes) == 0
	volumes = slices.DeleteFunc(volumes, func(v app.VolumeStatus) bool { return !s.change.Covers(v.StoredVolume) })
	all := []settingsLevel{{"cluster", "", cluster}}
	for _, p := range projects {
		has := func(v app.VolumeStatus) bool { return app.ProjectOf(v.Owner()) == p.Name }
		if s.change.Cluster || s.change.Project == p.Name || slices.ContainsFunc(volumes, has) {
			all = append(all, settingsLevel{"project", p.Name, p.VolumeSettings})
		}
	}

	for _, v := range volumes {
		all = append(all, settingsLevel{"app", v.VolumeKey.String(), v.AppSettings}, settingsLevel{"volume", v.VolumeKey.String(), v.Settings})
	}

	all = slices.DeleteFunc(all, func(l settingsLevel) bool { return l.Settings == app.VolumeSettings{} })
	return cmdutil.PrintList(s.st, *s.out, all, func(l settingsLevel) string { return strings.TrimSpace(l.Level + " " + l.Name) },
		func(all []settingsLevel) *cmdutil.Table {
			var t cmdutil.Table
			t.Header("Set by", "For", "Settings")
			for _, l := range all {
				t.Row(l.Level, cmdutil.Styled(cmp.Or(l.Name, "all"), cmdutil.Bold), l.Settings)
			}
			return &t
		}, "No settings.")
}
