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
	"lattice/app/appdiff"
	"lattice/app/appform"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/images"
	"lattice/apply/inspect"
	"lattice/apply/plan"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

func newUpdate(st *cmdutil.Streams) *cobra.Command {
	u := updateCmd{st: st}
	var promote bool
	cmd := &cobra.Command{
		Use:     "update APP [-- COMMAND ARGS…]",
		Aliases: []string{"upd"},
		Short:   "Update an app",
		Long: `Update an app, and wait until all instances are updated.

Only the settings that you pass are changed. If the change needs new containers, it makes a
new revision, and Lattice replaces a few instances at a time: each old one keeps running until
its replacement is healthy. If the new revision fails to start, Lattice rolls back
automatically.

Options that may be repeated add to what the app has, such as --env, --volume and --secret. An empty
value first clears the list, so --zone '' --zone z2 replaces it. As in the original Lattice, --http-route
and --tcp-route replace all routes, and so does --udp-route.

An instance that writes to a volume, a host path or NFS stops before its replacement starts, unless
the app has --allow-overlap. Instances that are down are replaced first, and no healthy one stops
until they are back, unless you pass --ignore-down.

With --follow, Lattice updates the app by itself whenever its image has a new version. A version
that was rolled back isn't tried again.

With --project and without APP, the --follow options, --sleep-after and --sleep-mode apply to all
apps in that project that have no such settings.`,
		Example: st.Program + " update web --image nginx:1.29\n" +
			st.Program + " update web -m 512M -e LOG=debug --unset-env TRACE\n" +
			st.Program + " update web --add-route shop.example.com --remove-route web/old\n" +
			st.Program + " update web --image me/web:v3 --strategy canary\n" +
			st.Program + " update web --promote\n" +
			st.Program + " update web --follow\n" +
			st.Program + " update db --follow=17.x --follow-window 'Sun 02:00-04:00 Europe/Berlin'\n" +
			st.Program + " update --project shop --follow-notify\n" +
			st.Program + " update --project shop --sleep-after 10m",
		DisableFlagsInUseLine: true,
		Args:                  updateArgs,
	}

	u.register(cmd)
	u.login.Register(cmd)
	u.wait.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.Flags().BoolVar(&promote, "promote", false, "continue a canary rollout with the other instances")
	cmd.Flags().BoolVar(&u.dryRun, "dry-run", false, "show what would change and where instances would run, without doing it")
	u.out = cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := u.conflict(cmd); err != nil {
			return err
		}
		if err := u.wait.Check(cmd); err != nil {
			return err
		}
		if err := u.login.Check(cmd); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		u.brain = b
		if args = u.Follow.TakePattern(cmd, args); updatesProject(cmd, args, sleepFlagNames) {
			return u.changeProjectSleep(cmd)
		} else if updatesProject(cmd, args, cmdutil.FollowFlagNames) {
			return u.followProject(cmd)
		}
		if promote {
			if err := cmdutil.OnlyWith(cmd, "promote", "timeout", "no-wait", "output"); err != nil {
				return err
			}
			return u.promote(cmd.Context(), args[0])
		}

		var command []string
		if cmd.ArgsLenAtDash() >= 0 {
			command = args[1:]
		}
		return u.run(cmd, args[0], command)
	}
	return cmd
}

// updateArgs checks that everything but APP comes after --.
func updateArgs(cmd *cobra.Command, got []string) error {
	before := cmd.ArgsLenAtDash()
	dashed := before >= 0
	if !dashed {
		before = len(got)
	}
	if i := cmdutil.FollowPatternAt(cmd, got); i >= 0 {
		got = slices.Delete(slices.Clone(got), i, i+1)
		before = before - 1
	}

	switch ofProject := slices.Concat(cmdutil.FollowFlagNames, sleepFlagNames); {
	case updatesProject(cmd, got, ofProject):
	case before < 1 && slices.ContainsFunc(ofProject, cmd.Flags().Changed):
		return cmdutil.UsageError(cmd, "%s needs APP, or --project NAME for all apps of a project", cmd.Name())
	case before < 1:
		return cmdutil.UsageError(cmd, "%s needs APP", cmd.Name())
	case before > 1 && cmd.Flags().Changed("follow") && strings.ContainsAny(got[1][:min(1, len(got[1]))], "0123456789^~<>="):
		return cmdutil.UsageError(cmd, "can't follow %q: use a pattern such as 1.x or 1.27.x", got[1])
	case before > 1:
		return cmdutil.UsageError(cmd, "%s takes only APP, but also got %q: use --image to change the image, or put '--' before a start command",
			cmd.Name(), got[1])
	case dashed && len(got) == 1:
		return cmdutil.UsageError(cmd, "there is no command after '--': use --image-command to restore the image's command")
	case dashed && cmd.Flags().Changed("image-command"):
		return cmdutil.UsageError(cmd, "--image-command can't be used with a command after '--'")
	}

	return nil
}

// updatesProject reports whether an update has no APP and sets any of the given flags for all apps of a project.
func updatesProject(cmd *cobra.Command, args, flags []string) bool {
	return len(args) == 0 && cmd.Flags().Changed("project") && slices.ContainsFunc(flags, cmd.Flags().Changed)
}

// An updateCmd is one run of update.
type updateCmd struct {
	updateFlags
	login  cmdutil.LoginFlags
	wait   cmdutil.WaitFlags
	dryRun bool
	out    *cmdutil.Format
	st     *cmdutil.Streams
	brain  *client.Client
}

func (u *updateCmd) run(cmd *cobra.Command, name string, command []string) error {
	ctx := cmd.Context()
	editing, endEdit, err := u.reserve(ctx, name)
	if err != nil {
		return fmt.Errorf("update %s: %w", name, err)
	}
	defer endEdit()

	before, err := u.brain.App(ctx, name)
	if errors.Is(err, app.ErrNotFound) && u.Follow.Given() && !strings.Contains(name, ".") {
		return fmt.Errorf("update %s: %w; for all apps of a project, leave out APP and use --project %[1]s", name, err)
	} else if err != nil {
		return fmt.Errorf("update %s: %w", name, err)
	}

	domain := ""
	if len(u.addRoutes)+len(u.removeRoutes)+len(u.RouteOptions) > 0 {
		info, err := u.brain.Info(ctx)
		if err != nil {
			return fmt.Errorf("update %s: %w", name, err)
		}
		domain = info.Domain
	}

	after, err := u.apply(cmd.Flags().Changed, before, domain, command)
	if err != nil {
		return cmdutil.AsSyntaxError(err)
	}

	files := source.Uploads{Warn: u.st.Warn}
	if err := files.Pack(&after, "."); err != nil {
		return err
	}
	if err := u.checkData(ctx, before, after); err != nil {
		return err
	}
	if cmd.Flags().Changed("image") {
		if after, err = images.FollowTag(ctx, u.st.Engine(u.brain), after); err != nil {
			return fmt.Errorf("update %s: %w", name, err)
		}
	}
	if cmd.Flags().Changed("sleep-after") {
		u.warnOfProjectSleep(ctx, after)
	}

	list := appdiff.Diff(before.App.WithDefaults(), after.Inherit(before.App))
	_, waits := before.WaitsForPeer()
	resumes := u.ignoreDown && (waits || rollingOut(before.App) || before.App.Rollout.FailedWhileDown())
	switches := resumes || before.App.Rollout.SwitchesToRecreate(u.options())
	switch {
	case len(list) == 0 && !u.pull && !u.login.Given() && !switches && !(u.Follow.Given() && after.Follow.IsOn()): // that checks again now
		return u.printChanges(before, list)
	case u.dryRun:
		return u.printDryRun(ctx, before, after, list)
	}

	if len(list) > 0 || (!switches && !u.Follow.Given()) {
		u.st.Info("Updating %s:", name)
		changesTable(list).Write(u.st.InfoOutput())
	}

	warnOfUnknownApps(ctx, u.st, u.brain, after)
	as, err := u.login.WithLogin(editing, u.st)
	if err != nil {
		return err
	}
	if err := source.Upload(ctx, u.st.Engine(u.brain), &files, after); err != nil {
		return fmt.Errorf("update %s: %w", name, err)
	}

	a, err := u.brain.UpdateApp(as, after, u.options(), u.pull)
	endEdit()
	if err != nil {
		return fmt.Errorf("update %s: %w", name, err)
	}

	for _, warning := range append(appform.Warnings(before.App, a), u.hidingWarnings(ctx, before.App, after)...) {
		u.st.Warn("%s", warning)
	}

	if !slices.Equal(a.PortRoutes, before.App.PortRoutes) {
		inspect.ReportPorts(ctx, u.st.Engine(u.brain), a)
	}
	if u.Follow.Given() {
		warnIfNotFollowed(u.st, a, a.Follow)
		u.warnIfAlone(ctx, a)
		warnIfNoTagMatches(ctx, u.st, u.brain, a.Follow, a)
	}
	if resumes && !waits && a.Rollout != nil && a.Rollout.State == app.RolloutFailed {
		if a, err = u.brain.Rollback(ctx, name, a.Rollout.To); err != nil {
			return fmt.Errorf("try the update of %s again: %w", name, err)
		}
	}
	if resumes && a.Rollout != nil && a.Rollout.Ended() { // it is going back after a failure
		before.App = a
		return resultPrinter(u.st, *u.out)(before, fmt.Sprintf("The other instances of %s are being updated to revision %d.", name, a.Revision))
	}
	if a.Revision == before.App.Revision && !switches {
		if u.Follow.Given() && a.Follow.IsOn() { // its first update may begin at once, and isn't waited for
			before.App = a
			format := "%s follows %s."
			if !a.HasTag() {
				format = "Once %s has an image with a tag, it follows %s."
			}
			return resultPrinter(u.st, *u.out)(before, fmt.Sprintf(format, a.Name, a.Follow))
		}
		return u.awaitReady(ctx, a)
	}

	return u.awaitRollout(ctx, a)
}

// checkData refuses mounts that would hide the app's data, unless a flag has unmounted that data or leaves it.
func (u *updateCmd) checkData(ctx context.Context, before app.Status, after app.App) error {
	before.App = before.App.WithDefaults()
	if err := u.removeMounts(&before.App); err != nil || slices.Equal(before.App.Volumes, after.Volumes) {
		return err
	}

	volumes, err := u.brain.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("update %s: list the volumes: %w", after.Name, err)
	}
	return plan.CheckEdit(before, after, volumes, u.leaveData)
}

// reserve is Client.ReserveEdit, except for a dry run.
func (u *updateCmd) reserve(ctx context.Context, name string) (editing context.Context, end func(), err error) {
	if u.dryRun {
		return ctx, func() {}, nil
	}
	return u.brain.ReserveEdit(ctx, name)
}

// printDryRun prints what would change and where instances would run.
func (u *updateCmd) printDryRun(ctx context.Context, before app.Status, after app.App, list []app.Change) error {
	r, err := u.brain.DryRunUpdate(ctx, after, u.options())
	if err != nil {
		return fmt.Errorf("update %s: %w", after.Name, err)
	}
	if *u.out == cmdutil.AsTable && !u.st.Quiet {
		if err := u.printChanges(before, list); err != nil {
			return err
		}
	}
	return printDryRun(u.st, *u.out, r, list...)
}

// printChanges prints what would change.
func (u *updateCmd) printChanges(s app.Status, list []app.Change) error {
	if *u.out != cmdutil.AsTable {
		return u.out.Encode(u.st.Out, append([]app.Change{}, list...))
	}
	if len(list) == 0 {
		u.st.Success(s.App.Name, "Nothing to change: %s is up to date.", s.App.Name)
		return nil
	}

	fmt.Fprintf(u.st.Out, "%s would change:\n", s.App.Name)
	changesTable(list).Write(u.st.Out)
	return nil
}

// promote continues a canary rollout.
func (u *updateCmd) promote(ctx context.Context, name string) error {
	a, err := u.brain.Promote(ctx, name)
	if err != nil {
		return fmt.Errorf("promote %s: %w", name, err)
	}
	return u.awaitRollout(ctx, a)
}

// awaitReady waits for a change that needs no new containers.
func (u *updateCmd) awaitReady(ctx context.Context, a app.App) error {
	if u.wait.NoWait {
		return printBegun(ctx, u.brain, a.Name, resultPrinter(u.st, *u.out))
	}
	s, err := await.Ready(ctx, newEngine(u.st, u.brain, u.wait), a.Name, app.Status{})
	if err != nil {
		return err
	}

	// A route may have moved. During a canary, the open release is that of the canary, which waits for the user.
	if a.Rollout == nil || a.Rollout.Ended() {
		if err := awaitEdit(ctx, u.st, u.brain, a.Name); err != nil {
			return err
		}
	}
	return resultPrinter(u.st, *u.out)(s, fmt.Sprintf("%s updated. No new containers were needed.", a.Name))
}

// awaitRollout waits until the app runs its newest revision.
func (u *updateCmd) awaitRollout(ctx context.Context, a app.App) error {
	return awaitRollout(ctx, u.st, u.brain, a, u.wait, resultPrinter(u.st, *u.out))
}

// awaitRollout waits until a runs its newest revision, and calls done with a message about
// the result.
func awaitRollout(ctx context.Context, st *cmdutil.Streams, b *client.Client, a app.App, wait cmdutil.WaitFlags, done func(
	app.Status, string,
) error) error {
	r := a.Rollout
	if r == nil {
		return fmt.Errorf("the brain started no rollout of %s", a.Name)
	}

	st.Info("Changing %s from revision %d to %d: %s", a.Name, r.From, r.To, strategyText(a))
	if wait.NoWait {
		return printBegun(ctx, b, a.Name, done)
	}

	s, err := await.Rollout(ctx, newEngine(st, b, wait), a.Name, r.To)
	if err != nil {
		return err
	}

	if s.App.Rollout.State == app.RolloutPaused {
		err := done(s, fmt.Sprintf("The canary of revision %d of %s is running next to revision %d.", r.To, a.Name, r.From))
		st.Info("\nWhat next:")
		var t cmdutil.Table
		t.Row("", fmt.Sprintf("%s update %s --promote", st.Program, a.Name), "update the other instances")
		t.Row("", fmt.Sprintf("%s rollback %s %d", st.Program, a.Name, r.From), "revert the change")
		t.Write(st.InfoOutput())
		return err
	}

	if err := awaitEdit(ctx, st, b, a.Name); err != nil {
		return err
	}

	text := fmt.Sprintf("%s now runs revision %d with %s.", a.Name, r.To, human.Instances(s.App.DesiredInstances()))
	if running := s.RunningRevision(r.To); r.IgnoreDown && running < s.App.DesiredInstances() {
		text = fmt.Sprintf("%s now runs revision %d with %d of %s.", a.Name, r.To, running, human.Instances(s.App.DesiredInstances()))
	}
	if s.App.Stopped {
		text = fmt.Sprintf("%s is now at revision %d, and stopped.", a.Name, r.To)
	}
	return done(s, text)
}

// awaitEdit waits for the release of an app's change, which only succeeds once the brain has checked the app's pages.
func awaitEdit(ctx context.Context, st *cmdutil.Streams, b *client.Client, name string) error {
	all, err := b.Releases(ctx)
	if err != nil {
		return fmt.Errorf("%s runs its new version, but the result of checking that is unknown: %w", name, err)
	}
	i := slices.IndexFunc(all, func(d app.Release) bool {
		return d.Trigger == app.TriggerEdit && !d.Ended() && slices.Contains(d.Apps, name)
	})
	if i < 0 {
		return nil
	}

	// The first line only names the revision.
	isFirst := true
	d, err := b.FollowRelease(ctx, all[i].ID, func(text string) {
		if isFirst {
			_, text, _ = strings.Cut(text, "\n")
			isFirst = false
		}
		apply.Relay(cmdutil.Progress{Streams: st}, text)
	})

	switch {
	case err != nil:
		return fmt.Errorf("%s runs its new version, which is still being checked: %w\n'%s release show %s' says whether it stays",
			name, err, st.Program, all[i].ID)
	case d.State == app.ReleaseFailed, d.State == app.ReleaseCancelled:
		return cmdutil.Fail(cmdutil.ExitFailed, fmt.Errorf("%s is back at its former version: %s", name, d.Error))
	case d.State != app.ReleaseSucceeded:
		return cmdutil.Fail(cmdutil.ExitFailed, fmt.Errorf("the check of %s was interrupted: %s\n'%s release show %s' says whether it stays",
			name, d.Error, st.Program, d.ID))
	}
	return nil
}

// strategyText describes how the rollout of a replaces instances.
func strategyText(a app.App) string {
	o := a.Rollout.RolloutOptions
	text := string(cmp.Or(o.Strategy, app.Rolling))
	if o.MaxInFlight > 0 && o.Strategy != app.Recreate {
		text += fmt.Sprintf(", at most %d at a time", o.MaxInFlight)
	}
	return text + o.Strategy.Caveat(&a)
}

// hidingWarnings asks the brain whether new variables of an app replace the URLs of its databases.
func (u *updateCmd) hidingWarnings(ctx context.Context, before, after app.App) []string {
	var form appform.UpdateForm
	for name := range after.Env {
		if _, had := before.Env[name]; !had {
			form.NewVariables = append(form.NewVariables, name)
		}
	}
	if len(form.NewVariables) == 0 || len(after.Services) == 0 {
		return nil
	}

	draft, _ := u.brain.DraftAppUpdate(ctx, after.Name, form) // the update has been made anyway
	return draft.Warnings
}
