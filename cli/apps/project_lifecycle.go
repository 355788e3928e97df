package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/inspect"
	"lattice/cli/cmdutil"
)

type projectAction func(context.Context, *apply.Env, inspect.ProjectContents) error

// onProject completes a command whose argument is a project that has something in it.
func onProject(st *cmdutil.Streams, cmd *cobra.Command, do projectAction) *cobra.Command {
	cmd.Args = cmdutil.RangeArgs(1, 1, "PROJECT")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		if err := (app.Project{Name: args[0]}).Validate(); err != nil {
			return cmdutil.AsSyntaxError(err)
		}

		e := newEngine(st, c, cmdutil.WaitFlags{Timeout: cmdutil.DefaultRolloutTimeout})
		p, err := inspect.Project(ctx, e, args[0])
		if err != nil {
			return err
		}
		if p.IsEmpty() && !(cmd.Name() == "remove" && hasFailedRelease(ctx, c, p.Name)) {
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  fmt.Errorf("the project %s has no apps, tasks, schedules or volumes", p.Name),
				Hint: "'" + st.Program + " projects' lists the projects",
			}
		}
		return do(ctx, e, p)
	})
	return cmd
}

func newProjectShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show PROJECT",
		Aliases: []string{"ps", "apps"},
		Short:   "List a project's apps",
		Example: st.Program + " project show shop",
	}

	out := cmdutil.FormatFlag(cmd)
	return onProject(st, cmd, func(_ context.Context, _ *apply.Env, p inspect.ProjectContents) error {
		return cmdutil.PrintList(st, *out, hideAllEnv(p.Apps), func(s app.Status) string { return s.App.Name }, listTable, "No apps.")
	})
}

// hasFailedRelease reports whether a project's newest release has failed, and the project hasn't been removed since.
func hasFailedRelease(ctx context.Context, c *client.Client, project string) bool {
	all, _ := c.Releases(ctx) // otherwise the project counts as empty
	i := slices.IndexFunc(all, func(d app.Release) bool { return d.Project == project })
	return i >= 0 && all[i].Ended() && all[i].State != app.ReleaseSucceeded && !all[i].ProjectRemoved
}

func newProjectStop(st *cmdutil.Streams) *cobra.Command {
	return onProject(st, &cobra.Command{
		Use:     "stop PROJECT",
		Short:   "Stop all apps of a project",
		Long:    "Stop all apps of a project, each before those that it depends on. Nothing is removed, and 'project start' starts them again.",
		Example: st.Program + " project stop shop",
	}, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		if err := e.Brain.StopProject(ctx, p.Name); err != nil {
			return err
		}

		st.Success(p.Name, "The project %s is stopped. '%s project start %[1]s' starts it again.", p.Name, st.Program)
		for _, s := range p.Schedules {
			if s.Task.As == "" {
				st.Warn("the schedule %s stays active, because it has its own image and doesn't belong to an app", s.Name)
			}
		}
		return nil
	})
}

func newProjectStart(st *cmdutil.Streams) *cobra.Command {
	return onProject(st, &cobra.Command{
		Use:     "start PROJECT",
		Short:   "Start all apps of a project",
		Long:    "Start all apps of a project, each after those that it depends on.",
		Example: st.Program + " project start shop",
	}, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		if err := e.Brain.StartProject(ctx, p.Name); err != nil {
			return err
		}
		st.Success(p.Name, "Started the project %s.", p.Name)
		return nil
	})
}

func newProjectRemove(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove PROJECT",
		Short: "Remove a project's apps, tasks and schedules",
		Long: `Remove a project's apps, tasks, schedules and previews, and the images that were built for it, and stop
following its repository. Its volumes are kept unless you pass --volumes, and a new deploy gets them back.
Only services from 'compose up' or 'apply -f' get new anonymous volumes, as in Docker.

Variables, secrets, backups, pushed images and users' rights always stay, so that the project can come back
with its data. The command says how to delete them.`,
		Example: st.Program + " project remove shop\n" + st.Program + " project remove shop --volumes --yes",
	}
	volumes := cmd.Flags().Bool("volumes", false, "also delete its volumes, whose data is kept for up to seven days")
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")

	return onProject(st, cmd, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		forks, _ := e.Brain.Forks(ctx) // only for advice
		if slices.ContainsFunc(forks, func(f app.ForkStatus) bool { return f.Name == p.Name }) {
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  errors.New(p.Name + " is a fork"),
				Hint: fmt.Sprintf("'%s fork remove %s' removes it with its data", st.Program, p.Name),
			}
		}

		forks = slices.DeleteFunc(forks, func(f app.ForkStatus) bool { return f.Parent != p.Name || f.State == app.ForkRemoving })
		what := describeRemoval(p, forks, *volumes)
		if what == "" && p.IsEmpty() {
			what = "what its failed release has left"
		}
		if what == "" {
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  errors.New("the project " + p.Name + " only has volumes"),
				Hint: "add --volumes to delete them",
			}
		}
		if !*yes {
			if err := st.ConfirmDeletion(what + " from the project " + p.Name); err != nil {
				return err
			}
		}

		if *volumes {
			noteKept, err := st.WatchDeletions(ctx, e.Brain, p.Name)
			if err != nil {
				return err
			}
			defer noteKept()
		}

		var removal api.ProjectRemoval
		for _, v := range p.Volumes {
			if *volumes { // only those that the user was shown
				removal.Volumes = append(removal.Volumes, v.ID)
			}
		}
		if err := e.Brain.RemoveProject(ctx, p.Name, removal); err != nil {
			return err
		}

		st.Success(p.Name, "Removed the project %s.", p.Name)
		for _, f := range forks {
			if f.Purpose == app.ForkManual {
				st.Info("Its fork %s stays, with its copy of the data. '%s fork remove %[1]s' deletes it.", f.Name, st.Program)
			}
		}
		if !*volumes && len(p.Volumes) > 0 {
			st.Info("Kept %s. '%s project remove %s --volumes' deletes that data.",
				human.Count(len(p.Volumes), "volume"), st.Program, p.Name)
		}
		noteLeftovers(ctx, st, e.Brain, p.Name)
		return nil
	})
}

// noteLeftovers says how to delete what a removed project has kept besides its volumes. What can't be listed is left out.
func noteLeftovers(ctx context.Context, st *cmdutil.Streams, c *client.Client, project string) {
	note := func(n int, noun, command string) {
		if n > 0 {
			st.Info("Kept %s. '%s %s", human.Count(n, noun), st.Program, command)
		}
	}
	isForeign := func(name string) bool { return app.ProjectOf(name) != project }

	variables, _ := c.Variables(ctx)
	variables = slices.DeleteFunc(variables, func(v app.Variable) bool { return v.Project != project })
	note(len(variables), "variable", "env purge "+project+"' deletes its variables and its history.")
	secrets, _ := c.Secrets(ctx)
	secrets = slices.DeleteFunc(secrets, func(s app.Secret) bool { return isForeign(s.Name) })
	note(len(secrets), "secret", "secret list --project "+project+"' lists what 'secret remove' can delete.")
	backups, _ := c.VolumeBackups(ctx)
	backups = slices.DeleteFunc(backups, func(b app.VolumeBackup) bool { return isForeign(b.Owner()) })
	note(len(backups), "backup", "volume backups --project "+project+"' lists what 'volume backups remove' can delete.")
	images, _ := c.Images(ctx)
	images = slices.DeleteFunc(images, func(i app.StoredImage) bool {
		return len(i.Tags) == 0 || !strings.HasPrefix(i.Name, app.ClusterImagePrefix+project+"/")
	})
	note(len(images), "image", "images' lists what 'image remove' can delete.")
}

// describeRemoval names what removing a project deletes, or returns "".
func describeRemoval(p inspect.ProjectContents, forks []app.ForkStatus, withVolumes bool) string {
	var apps, volumes, previews, parts []string
	for _, f := range forks {
		if f.Purpose != app.ForkManual {
			previews = append(previews, f.Name)
		}
	}
	for _, s := range p.Apps {
		apps = append(apps, s.App.Name)
	}
	for _, v := range p.Volumes {
		volumes = append(volumes, v.VolumeKey.String())
	}

	if len(apps) > 0 {
		parts = append(parts, human.Count(len(apps), "app")+" ("+strings.Join(apps, ", ")+")")
	}
	if len(p.Schedules) > 0 {
		parts = append(parts, human.Count(len(p.Schedules), "schedule"))
	}
	if len(p.Tasks) > 0 {
		parts = append(parts, human.Count(len(p.Tasks), "task"))
	}
	if len(previews) > 0 {
		parts = append(parts, human.Count(len(previews), "preview")+" ("+strings.Join(previews, ", ")+")")
	}
	if p.Repository != "" {
		parts = append(parts, "the link to "+p.Repository)
	}
	if withVolumes && len(volumes) > 0 {
		parts = append(parts, "all data in "+human.Count(len(volumes), "volume")+" ("+strings.Join(volumes, ", ")+")")
	}
	if last := len(parts) - 1; last > 0 {
		return strings.Join(parts[:last], ", ") + " and " + parts[last]
	}
	return strings.Join(parts, "")
}
