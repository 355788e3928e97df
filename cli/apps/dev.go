package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/source"
	"lattice/apply/watch"
	"lattice/cli/cmdutil"
	"lattice/internal/backoff"
)

func newDev(st *cmdutil.Streams) *cobra.Command {
	d := devCmd{st: st}
	cmd := &cobra.Command{
		Use:   "dev [-- COMMAND…]",
		Short: "Edit and see the result, in your own copy of the project",
		Long: `Deploy this directory to your own fork of its project, print the URL, and stream the logs. Each change to a file is
synced or rebuilt, until you press Ctrl-C. The fork begins with a copy of production's data, and is reused the next time. It
sleeps a minute after its last use, and is deleted after 7 days without use. A checkout that production mounts is refused.

With a command, run that on this machine instead, with the fork's variables and with tunnels to its databases. You are asked
before it gets keys and URLs that still have production's values. The exit code is the command's.`,
		Example: st.Program + " dev\n" + st.Program + " dev -- npm test\n" + st.Program + ` dev --app worker -- sh -c 'psql "$DATABASE_URL"'`,
		Args:    cobra.ArbitraryArgs,
	}

	cmd.Flags().SetInterspersed(false)
	cmd.Flags().StringVarP(&d.app, "app", "a", "", "give the command the variables of the app `NAME` (default: the one with your code)")
	cmd.Flags().BoolVarP(&d.yes, "yes", "y", false, "don't ask before the command gets production's keys or another editor's values")
	d.files.registerAllowUpload(cmd.Flags())
	cmd.Flag("allow-upload").Usage = "don't ask before uploading `PATH`, which Git ignores or is outside the project; may be repeated"
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, command []string) error {
		d.brain = c
		d.command = command
		switch {
		case len(command) > 0:
			return d.runLocally(ctx, command)
		case d.app != "":
			return cmdutil.UsageError(cmd, "--app needs a command")
		}
		return d.watch(ctx)
	})
	return cmd
}

// A devCmd is one run of dev.
type devCmd struct {
	st    *cmdutil.Streams
	brain *client.Client
	app   string
	yes   bool
	files fileFlags

	command []string // to run on this machine; empty: the directory is watched

	// Set by locate:
	dir       string // absolute
	name      string // as which the directory is deployed
	parent    string
	isCompose bool
	selection app.Selection   // of the parent
	selected  source.Selected // only if a source is needed

	fork       app.ForkStatus // set by enter
	isWatching bool           // the first deploy has ended
}

// locate finds the directory with the project's files, and the project. needsSource refuses a directory without anything to deploy.
func (d *devCmd) locate(ctx context.Context, needsSource bool) (err error) {
	src := new(fileFlags).source(d.st)
	if src.Dir, err = os.Getwd(); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	saved, _ := cmdutil.CurrentTarget() // the client has reported any error
	here, top := source.FindDirectoryAndTop(src, saved.Deployed)
	d.dir = top
	d.isCompose = source.ComposeFilesIn(top) != nil
	if here.Project == "" && d.st.Project == "" { // a stray script is enough for buildpacks, but this may be somebody's home directory
		return &cmdutil.Failure{
			Code: cmdutil.ExitFile,
			Err:  fmt.Errorf("%s doesn't look like the directory of a project", top),
			Hint: "go to the project's directory, or name the project with --project",
		}
	}

	deploy := deployCmd{st: d.st, brain: d.brain, yes: true}
	tree := &source.WorkTree{Dir: top}
	if needsSource {
		if tree, err = deploy.open(top); err != nil {
			return err
		}
	}
	to, selection, err := deploy.chooseTarget(ctx, tree, d.isCompose)
	if err != nil {
		return err
	}
	d.selection = selection
	if needsSource {
		files, err := tree.Select(source.UploadRequest{Before: selection})
		if err != nil {
			return err
		}
		d.selected = files.Selected
		d.isCompose = files.IsCompose
	}

	apps, appsErr := d.brain.Apps(ctx)
	forks, forksErr := d.brain.Forks(ctx)
	d.name = to.Name
	d.parent = fork.DevParent(to.Name, to.Project, d.isCompose, apps, forks)
	if err := cmp.Or(appsErr, forksErr); err != nil {
		return err
	}
	return d.checkMounts(apps)
}

// checkMounts refuses a directory that production shares. The path decides, because a cell in a virtual machine may have this machine's
// files there.
func (d *devCmd) checkMounts(apps []app.Status) error {
	dir := localpath.WithoutLinks(d.dir)
	mounted := fork.MountsOf(d.parent, apps, filepath.ToSlash(dir))
	if len(mounted.Paths) == 0 {
		return nil
	}
	return &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err: fmt.Errorf("%s mounts %s, so what you change here would reach production at once",
			strings.Join(mounted.Projects, " and "), d.st.Err.Sanitize(strings.Join(mounted.Paths, ", "))),
		Hint: d.checkoutAdvice(dir, mounted),
	}
}

// checkoutAdvice says how to run the command in another checkout. That must not have production's data, which would be deployed over the
// fork's.
func (d *devCmd) checkoutAdvice(dir string, mounted fork.HostMounts) string {
	again := d.st.Program + " dev --project " + d.parent
	if len(d.command) > 0 {
		again += " --"
	}
	for _, word := range d.command {
		again += " " + apply.ShellWord(word)
	}

	other := apply.ShellWord(mounted.Beside(filepath.ToSlash(dir)))
	switch {
	case !localpath.IsMissing(filepath.Join(dir, ".git")):
		return fmt.Sprintf("work in another checkout: git worktree add %s && cd %[1]s && %s", other, again)
	case len(mounted.Written) == 0:
		return fmt.Sprintf("work in another checkout: cp -a %s %s && cd %[2]s && %s", apply.ShellWord(dir), other, again)
	}
	return fmt.Sprintf("copy the project to %s, without any data that is in %s, and then run this there: %s",
		other, d.st.Err.Sanitize(strings.Join(mounted.Written, ", ")), again)
}

// enter creates or reuses the user's fork, and waits until it's ready.
func (d *devCmd) enter(ctx context.Context) error {
	f, err := d.brain.CreateFork(ctx, d.parent, app.ForkRequest{Dev: true})
	if err != nil {
		return fmt.Errorf("get your fork of %s: %w", d.parent, err)
	}
	if f.State == app.ForkCreating {
		d.st.Info("Creating %s, your own fork of %s.", f.Name, f.Parent)
	}
	isNew := !f.IsSettled()

	if d.fork, err = d.brain.AwaitFork(ctx, f.Name, func(text string) { d.st.Info("%s…", text) }); err != nil {
		return err
	}
	if d.fork.State == app.ForkFailed {
		return cmdutil.Fail(cmdutil.ExitCommand, errors.New(d.fork.Error))
	}
	if isNew {
		d.introduce()
	} else {
		d.st.Info("Using %s, your own fork of %s.", f.Name, f.Parent)
	}

	if d.fork.Stopped {
		return d.brain.StartProject(ctx, f.Name)
	}
	return nil
}

// introduce says how a new fork differs from its parent.
func (d *devCmd) introduce() {
	if d.fork.Error != "" { // the user's next edit may fix it
		d.st.Warn("%s", d.fork.Error)
	}
	if len(d.fork.LeftOut) > 0 {
		d.st.Info("note: the fork doesn't get %s", strings.Join(d.fork.LeftOut, ", "))
	}
	for _, note := range d.fork.Notes {
		d.st.Info("note: %s", note)
	}
}

// appsOf returns the apps of a project.
func (d *devCmd) appsOf(ctx context.Context, project string) ([]app.Status, error) {
	apps, err := d.brain.Apps(ctx)
	return slices.DeleteFunc(apps, func(s app.Status) bool { return app.ProjectOf(s.App.Name) != project }), err
}

// watch is dev without a command.
func (d *devCmd) watch(ctx context.Context) error {
	if err := d.locate(ctx, true); err != nil {
		return err
	}
	if err := d.enter(ctx); err != nil {
		return err
	}
	if apps, err := d.appsOf(ctx, d.parent); err == nil && len(apps) == 0 {
		d.st.Info("%s isn't deployed yet, so only your fork runs. '%s deploy' deploys it for real.", d.parent, d.st.Program)
	}

	ctx, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() { d.keepAwake(ctx) })
	background.Go(func() { d.streamLogs(ctx) })

	dev := d.development(d.st)
	var shown []string
	dev.Done = func(err error) {
		d.isWatching = true
		if err != nil {
			d.st.PrintError(err)
			d.st.Info("Waiting for the next change.")
			return
		}
		shown = d.showAddresses(ctx, shown)
	}
	if err := dev.Run(ctx); err != nil {
		return err
	}

	d.st.Info("\n%s goes to sleep, and keeps its data.", d.fork.Name)
	return nil
}

// development returns what deploys the directory to the fork. It prints to st.
func (d *devCmd) development(st *cmdutil.Streams) watch.Development {
	e := newEngine(st, d.brain, cmdutil.WaitFlags{Timeout: cmdutil.DefaultRolloutTimeout})
	e.Progress = reporter{cmdutil.Progress{Streams: st}, d.brain, true}
	e.Rehearse = new(false)

	dev := watch.Development{Env: e, Dir: d.dir, Written: writtenDirectories}
	dev.Log = func(line string) { st.Info("%s", st.Err.Sanitize(line)) }
	if d.isCompose {
		dev.Load = func(ctx context.Context) (*source.Files, error) { return d.load(ctx, st) }
	} else {
		dev.Upload = func(ctx context.Context) error { return d.upload(ctx, st) }
	}
	return dev
}

// load reads the Compose project as 'compose -p FORK' does.
func (d *devCmd) load(ctx context.Context, st *cmdutil.Streams) (*source.Files, error) {
	apps, err := d.appsOf(ctx, d.fork.Name)
	if err != nil {
		return nil, err
	}

	files := fileFlags{Source: d.selected.Into(source.Source{AsCompose: true, Consent: d.files.Consent}), brain: d.brain}
	if slices.ContainsFunc(apps, func(s app.Status) bool { return s.App.ApplySet == d.name }) { // it shares the project with others
		files.Set = d.name
	}
	inFork := *st
	inFork.Project = d.fork.Name
	if d.isWatching { // a question about an upload would take for its answer what was typed at any time before
		inFork.In = strings.NewReader("")
	}
	return files.load(ctx, &inFork)
}

// upload deploys the directory as 'deploy --project FORK' does. But the directory's next deploy still goes to production.
func (d *devCmd) upload(ctx context.Context, st *cmdutil.Streams) error {
	deploy := deployCmd{st: st, brain: d.brain}
	tree, err := deploy.open(d.dir)
	if err != nil {
		return err
	}

	files, err := tree.Select(source.UploadRequest{Project: d.fork.Name, Before: d.selection})
	if err != nil {
		return err
	}
	files.Change = d.selection.With(files.Change).AsChange() // the fork may be older than its parent's choice

	release, err := deploy.upload(ctx, files, api.DeployUpload{Name: d.fork.Name + "/" + d.name, Rehearse: new(false)})
	if err != nil {
		return err
	}
	_, err = deploy.follow(ctx, release)
	return err
}

// showAddresses says that the fork is up to date, and returns its URLs. They come with the login if they aren't those shown before.
func (d *devCmd) showAddresses(ctx context.Context, shown []string) []string {
	f, err := d.brain.Fork(ctx, d.fork.Name)
	if err != nil {
		d.st.Warn("the URLs of %s are unknown: %v", d.fork.Name, err)
		return shown
	}

	if shown == nil || !slices.Equal(f.URLs, shown) {
		var t cmdutil.Table
		addRows(&t, "URLs", f.URLs...)
		if f.Password != "" && len(f.URLs) > 0 {
			addRows(&t, "Login", "user "+app.ForkUser+", password "+f.Password)
		}
		if !f.DataAt.IsZero() {
			addRows(&t, "Data", fmt.Sprintf("%s; '%s fork refresh %s' copies it again", forkData(f), d.st.Program, f.Name))
		}
		addRows(&t, "Outgoing", rulesText(f.Allow))
		t.Write(d.st.Out)
	}
	d.st.Info("%s Watching for changes; Ctrl-C stops.", d.st.Err.Paint(cmdutil.Green, "Up to date."))
	return f.URLs
}

// streamLogs prints the new log lines of the fork's apps until ctx is done.
func (d *devCmd) streamLogs(ctx context.Context) {
	inFork := *d.st
	inFork.Project = d.fork.Name
	show := namedLogPrinter(&inFork, nil)

	isOfDeploy := map[string]bool{} // by container
	t := client.LogTail{Logs: d.brain.LogsOfProject, App: d.fork.Name, Warn: d.st.Warn}
	t.Emit = func(l app.LogLine) error {
		container := l.App + "/" + l.GUID
		if _, isKnown := isOfDeploy[container]; !isKnown {
			isOfDeploy[container] = d.isShownByDeploy(ctx, l.App)
		}
		if isOfDeploy[container] {
			return nil
		}
		return cmdutil.BetweenQuestions(func() error { return show(l) })
	}
	if err := t.Follow(ctx); err != nil && ctx.Err() == nil {
		d.st.Warn("the logs of %s have ended: %v", d.fork.Name, err)
	}
}

// isShownByDeploy reports whether a source of log lines is a build or a migration, whose output a deploy prints itself. It's false if the
// brain can't be asked, so that no line is lost.
func (d *devCmd) isShownByDeploy(ctx context.Context, name string) bool {
	statuses, _ := d.appsOf(ctx, d.fork.Name)
	var apps []app.App
	for _, s := range statuses {
		apps = append(apps, s.App)
	}
	if i := slices.IndexFunc(apps, func(a app.App) bool { return a.Name == name }); i >= 0 {
		return apps[i].IsOneShot(apps)
	}

	_, err := d.brain.Task(ctx, name)
	return err == nil
}

// keepAwake keeps a session open in the fork until ctx is done. Since nothing is stored, the fork also falls asleep if ltc is killed.
func (d *devCmd) keepAwake(ctx context.Context) {
	retry := backoff.Backoff{First: time.Second, Longest: app.DevForkSleep / 4}
	for {
		apps, _ := d.appsOf(ctx, d.fork.Name) // the next round tries again
		for _, s := range apps {
			if s.RunningCount() > 0 && d.idleIn(ctx, s) {
				retry.Reset()
				break
			}
		}
		if !retry.Sleep(ctx) {
			return
		}
	}
}

// idleIn opens a session that does nothing, and reports whether that has worked once the session has ended. A project sleeps as one.
func (d *devCmd) idleIn(ctx context.Context, s app.Status) bool {
	in := execTarget{brain: d.brain, name: s.App.Name, index: firstRunning(s)}
	link, _, err := in.openAndWait(ctx, sessions.Request{Kind: sessions.KindSFTP}) // it needs no program in the image, and no port
	if err != nil {
		return false
	}
	defer link.Abort()
	defer context.AfterFunc(ctx, link.Abort)()

	for {
		if ch, _, err := link.Receive(); err != nil || ch == sessions.ChanEnd {
			return true
		}
	}
}
