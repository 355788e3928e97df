package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/cli/images"
)

func newApply(st *cmdutil.Streams) *cobra.Command {
	a := applyCmd{st: st}
	var dry bool
	cmd := &cobra.Command{
		Use:     "apply [-f FILE]",
		GroupID: cmdutil.GroupApps,
		Short:   "Create, update and optionally delete apps to match files",
		Long: `Create and update apps to match files, and wait until they run. Without -f, the
Compose file in the current folder is used.

A file has one app per document, with the fields that 'export' prints, or it is a
Compose file, whose services become apps. New apps are created, changed ones are
updated without downtime, and the rest is left alone. If a file doesn't set the
number of instances, the current number is kept. A variable without a value keeps
its current value, or is copied from your environment.

The apps of a Compose file are in a project of its own, which is called like the Compose project:
the file's name, else the folder's. --project chooses another one.

Apps created by apply belong to a set. --prune removes the apps that an earlier
apply of the same set created and that are no longer in any file.`,
		Example: st.Program + " apply -f web.yaml\n" +
			st.Program + " apply -f apps/ --prune\n" +
			st.Program + " apply -f compose.yaml --dry-run\n" +
			st.Program + " export web | sed s/1.28/1.29/ | " + st.Program + " apply -f -",
		Args: cmdutil.RangeArgs(0, 0, ""),
	}
	a.files.register(cmd)
	a.files.registerSet(cmd)
	a.wait.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.Flags().BoolVar(&a.pruneFlag, "prune", false, "remove apps of the set that are no longer in any file")
	cmd.Flags().BoolVar(&a.force, "force", false, "don't ask before removing apps, changing a project that was applied from another folder, or uploading more than 100 MB of files")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "show what would change and where instances would run, without doing it")
	a.out = cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if err := cmp.Or(a.files.check(cmd), a.wait.Check(cmd)); err != nil {
			return err
		}
		a.build = !dry
		steps, err := a.plan(cmd.Context())
		switch {
		case err != nil:
			return err
		case dry:
			return a.dryRun(cmd.Context(), steps)
		}
		if err := a.checkPorts(cmd.Context(), steps); err != nil {
			return err
		}
		return a.run(cmd.Context(), steps)
	}
	return cmd
}

// An applyCmd is one run of apply or diff.
type applyCmd struct {
	st        *cmdutil.Streams
	files     fileFlags
	wait      cmdutil.WaitFlags
	pruneFlag bool
	force     bool
	out       *cmdutil.Format

	build   bool // build images from source; else the last build is used
	brain   *client.Client
	read    manifests // of files
	secrets []newSecretContent
	uploads cmdutil.Uploads
	results map[string]error // by app: how waiting for it ended; nil is healthy
	started map[string]bool  // apps whose start was shown already
}

// plan reads the files and compares them with the existing apps.
func (a *applyCmd) plan(ctx context.Context) ([]applyStep, error) {
	d, err := a.files.load(ctx, a.st)
	if err != nil {
		return nil, err
	}
	a.read, a.uploads = d, d.files
	a.uploads.Ask = !a.force
	if a.pruneFlag && d.set == "" {
		return nil, cmdutil.Fail(cmdutil.ExitSyntax, errors.New("--prune with standard input needs --set NAME, which says whose apps to remove"))
	}
	if a.brain, err = cmdutil.Client(); err != nil {
		return nil, err
	}
	apps, err := a.brain.Apps(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	d.keepInDefault(liveApps(apps))
	if err := d.dropReservedPorts(ctx, a.brain); err != nil {
		return nil, err
	}
	if a.build {
		if err := a.confirmFolder(d, liveApps(apps)); err != nil {
			return nil, err
		}
		if apps, err = a.setBuildSecrets(ctx, d, apps); err != nil {
			return nil, err
		}
		err = images.BuildAll(ctx, a.st, d.specs)
	} else {
		images.UseLastBuild(d.specs, apps)
	}
	if err == nil {
		err = d.useDefaultLimits(ctx, a.brain)
	}
	if err != nil {
		return nil, err
	}
	steps, err := planApply(d, apps, a.pruneFlag, environment())
	if err == nil {
		err = a.planSecrets(ctx, d, steps)
	}
	return steps, err
}

// confirmFolder asks the user before the files change a project that was applied from another
// folder. Who names the project with --project means it.
func (a *applyCmd) confirmFolder(d manifests, live map[string]app.App) error {
	project, folder := d.otherFolder(live)
	if folder == "" || a.force || a.st.Project != "" {
		return nil
	}
	if !a.st.CanPrompt() {
		return &cmdutil.Failure{
			Code: cmdutil.ExitSyntax, Err: fmt.Errorf("the project %s was applied from another folder, %s", project, folder),
			Hint: "change it with --force, or make another project with --project NAME",
		}
	}
	if !a.st.Confirm(fmt.Sprintf("The project %s was applied from another folder, %s. Change it?", project, folder)) {
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: errors.New("nothing was changed"), Hint: "--project NAME makes another project"}
	}
	return nil
}

// dryRun prints what would happen.
func (a *applyCmd) dryRun(ctx context.Context, steps []applyStep) error {
	type rehearsed struct {
		applyStep
		Rehearsal *app.DryRun `json:"rehearsal,omitempty"`
	}
	all := []rehearsed{}
	if _, err := a.read.putLogDrains(ctx, a.brain, true); err != nil {
		return err
	}
	var refused error
	for _, s := range steps {
		r, err := a.dryRunStep(ctx, s)
		if err != nil {
			return err
		}
		all = append(all, rehearsed{s, r})
		if *a.out == cmdutil.AsTable {
			s.write(a.st)
		}
		if r == nil {
			continue
		}
		if *a.out == cmdutil.AsTable && !a.st.Quiet {
			writeDryRun(a.st.Out, *r)
		}
		if len(r.Unplaceable) > 0 {
			refused = noRoom(*r)
		}
	}
	if *a.out != cmdutil.AsTable {
		return cmp.Or(a.out.Encode(a.st.Out, all), refused)
	}
	return refused
}

// dryRunStep asks the brain for the effect of a step; nil means no change.
func (a *applyCmd) dryRunStep(ctx context.Context, s applyStep) (r *app.DryRun, err error) {
	var found app.DryRun
	if s.secretOnly {
		return nil, nil // the brain would not notice that
	}
	switch s.Action {
	case actCreate:
		found, err = a.brain.DryRunCreate(ctx, s.want)
	case actUpdate:
		found, err = a.brain.DryRunUpdate(ctx, s.want, app.RolloutOptions{})
	default:
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", s.Action, s.App, err)
	}
	found.App = app.HideSecrets(found.App)
	return &found, nil
}

// checkPorts returns an error if the brain would refuse a step because of a port, so that nothing
// starts in vain.
func (a *applyCmd) checkPorts(ctx context.Context, steps []applyStep) error {
	var problems []error
	for _, s := range steps {
		if len(s.want.PortRoutes) == 0 {
			continue
		}
		if _, err := a.dryRunStep(ctx, s); errors.Is(err, app.ErrPortInUse) {
			problems = append(problems, err)
		}
	}
	return errors.Join(problems...)
}

// run executes the steps. A step that fails doesn't stop the others, except those
// of apps that depend on it; but then nothing is pruned.
func (a *applyCmd) run(ctx context.Context, steps []applyStep) error {
	a.results, a.started = map[string]error{}, map[string]bool{}
	all := cmdutil.Batch{St: a.st, Items: "apps", Done: "applied"}
	var doing, leaving []applyStep
	for _, s := range steps {
		if s.Action == actRemove {
			leaving = append(leaving, s)
		} else {
			doing = append(doing, s)
		}
	}
	var changed []app.App
	for _, s := range doing {
		if s.Action != actNone {
			changed = append(changed, s.want)
		}
	}
	err := a.uploads.Push(ctx, changed...)
	if err == nil {
		err = a.setSecrets(ctx)
	}
	if err == nil {
		_, err = a.read.putLogDrains(ctx, a.brain, false)
	}
	if err != nil {
		return err
	}
	begun := a.applyAll(ctx, &all, doing)
	if !a.wait.NoWait {
		for _, s := range begun {
			if err := a.awaitReady(ctx, s); err != nil && ctx.Err() == nil {
				all.Failed = append(all.Failed, err)
			}
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, s := range begun {
		if a.results[s.App] == nil && *a.out == cmdutil.AsTable {
			a.st.Success(s.App, "%s %s.", s.App, s.done(a.wait.NoWait))
		}
		if s.Action != actNone && s.Action != actRun {
			a.showAddresses(ctx, s.App)
		}
	}
	a.warnOfConflicts(ctx, begun)
	a.explainProject(begun)
	if len(all.Failed) == 0 {
		if err := a.prune(ctx, leaving); err != nil {
			all.Failed = append(all.Failed, err)
		}
	} else if len(leaving) > 0 {
		a.st.Warn("no apps were removed, because some steps failed")
	}
	if *a.out != cmdutil.AsTable {
		if err := a.out.Encode(a.st.Out, append([]applyStep{}, steps...)); err != nil {
			return err
		}
	}
	return all.Outcome(len(steps))
}

// showAddresses prints the URLs of an app if it runs, and the ports that it opens to the network.
func (a *applyCmd) showAddresses(ctx context.Context, name string) {
	s, err := a.brain.App(ctx, name)
	if err != nil {
		a.st.Warn("the addresses of %s are unknown: %v", name, err)
		return
	}
	if a.results[name] == nil {
		for _, url := range s.URLs {
			a.st.Info("%s is at %s", name, url)
		}
	}
	printPorts(a.st, s)
}

// warnOfConflicts names the files in volumes that were kept because the apps have changed them, too.
func (a *applyCmd) warnOfConflicts(ctx context.Context, begun []applyStep) {
	users := map[string]bool{}
	for _, s := range begun {
		if slices.ContainsFunc(s.want.Volumes, func(v app.Volume) bool { return v.Files != "" }) {
			users[s.App] = true
		}
	}
	if len(users) == 0 {
		return
	}
	volumes, err := a.brain.Volumes(ctx)
	if err != nil {
		a.st.Warn("conflicts in volumes are unknown: %v", err)
		return
	}
	for _, v := range volumes {
		if len(v.Conflicts) > 0 && slices.ContainsFunc(v.Apps, func(name string) bool { return users[name] }) {
			a.st.Warn("volume %s: these files have changed here and in the volume, where they stay as they are: %s; '%s cp' copies yours", v.VolumeKey, strings.Join(v.Conflicts, ", "), a.st.Program)
		}
	}
}

// explainProject tells the user how to call new apps by their short names.
func (a *applyCmd) explainProject(begun []applyStep) {
	for _, s := range begun {
		name, project := app.SplitName(s.App)
		if s.Action == actCreate && a.st.FullName(name) != s.App {
			a.st.Info("'%[1]s --project %[2]s' finds %[3]s without .%[2]s, and '%[1]s target --project %[2]s' remembers the project.", a.st.Program, project, name)
			return
		}
	}
}

// applyAll creates and updates apps, and returns the steps that succeeded.
func (a *applyCmd) applyAll(ctx context.Context, all *cmdutil.Batch, steps []applyStep) []applyStep {
	var begun []applyStep
	byName := map[string]*applyStep{}
	for i := range steps {
		byName[steps[i].App] = &steps[i]
	}
	for i := range steps {
		s := &steps[i]
		err := a.awaitDependencies(ctx, s, byName)
		if err == nil {
			err = a.createOrUpdate(ctx, s)
		}
		if ctx.Err() != nil {
			return begun
		}
		if err != nil {
			a.results[s.App] = err
			all.Failed = append(all.Failed, err)
			if s.Action == actRun {
				return begun // what comes later may need what it does
			}
			continue
		}
		begun = append(begun, *s)
	}
	return begun
}

// awaitDependencies waits until the apps that s depends on are healthy.
func (a *applyCmd) awaitDependencies(ctx context.Context, s *applyStep, byName map[string]*applyStep) error {
	for _, d := range s.dependsOn {
		name := d.App
		before := byName[name]
		if before == nil {
			continue
		}
		if err, known := a.results[name]; known && err != nil {
			return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s was skipped because it depends on %s", s.App, name))
		}
		if a.wait.NoWait || s.Action == actNone {
			continue
		}
		if _, known := a.results[name]; d.Started && !known {
			w := waiter{st: a.st, brain: a.brain, app: name, timeout: a.wait.Timeout, createdAt: before.stored.CreatedAt, condition: &startedCondition{}}
			if _, err := w.run(ctx); ctx.Err() != nil {
				return err
			}
			a.started[name] = true
			continue // whether it's healthy in the end is reported later
		}
		if err := a.awaitReady(ctx, *before); err != nil {
			return errors.Join(err, cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s was skipped because it depends on %s", s.App, name)))
		}
	}
	return nil
}

// createOrUpdate sends the app of a step to the brain.
func (a *applyCmd) createOrUpdate(ctx context.Context, s *applyStep) (err error) {
	switch s.Action {
	case actRun:
		a.results[s.App] = nil // it isn't waited for again
		return a.runTask(ctx, s)
	case actCreate:
		a.st.Info("Creating %s: %s of %s", s.App, app.InstancesText(s.want.Instances), s.want.Image)
		if s.stored, err = a.brain.CreateApp(ctx, s.want); err == nil {
			noteOwnVolumes(a.st, s.stored)
		}
	case actUpdate:
		a.st.Info("Updating %s:", s.App)
		changesTable(s.Changes).Write(a.st.InfoOutput())
		if s.newSecret {
			err = a.followSecret(ctx, s)
		}
		if err == nil && !s.secretOnly {
			s.stored, err = a.brain.UpdateApp(ctx, s.want, app.RolloutOptions{}, false)
		}
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", s.Action, s.App, err)
	}
	return nil
}

// awaitReady waits until the app of a finished step runs as requested. It waits
// for each app only once.
func (a *applyCmd) awaitReady(ctx context.Context, s applyStep) error {
	if _, known := a.results[s.App]; known {
		return nil // already reported
	}
	w := waiter{st: a.st, brain: a.brain, app: s.App, timeout: a.wait.Timeout}
	switch {
	case s.Action == actCreate && a.started[s.App]:
		w.condition = &readyCondition{newApp: true}
	case s.Action == actCreate:
		w.createdAt = s.stored.CreatedAt
	case s.Action == actUpdate && (s.newSecret || s.stored.Revision != s.want.Revision) && s.stored.Rollout != nil:
		w.condition = &rolledOutCondition{revision: s.stored.Rollout.To}
	}
	_, err := w.run(ctx)
	a.results[s.App] = err
	return err
}

// prune removes the apps that are in no file any more, if the user agrees.
func (a *applyCmd) prune(ctx context.Context, steps []applyStep) error {
	var names []string
	for _, s := range steps {
		names = append(names, s.App)
	}
	if len(names) == 0 {
		return nil
	}
	if a.st.CanPrompt() && !a.force && !a.st.Confirm(fmt.Sprintf("Remove %s: %s?", app.CountText(len(names), "app"), strings.Join(names, ", "))) {
		return cmdutil.Fail(cmdutil.ExitCommand, errors.New("no apps were removed"))
	}
	r := removeCmd{Batch: cmdutil.Batch{St: a.st, Items: "apps", Done: "removed"}, brain: a.brain, force: true}
	return r.run(ctx, names, a.wait)
}
