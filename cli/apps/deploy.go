package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

func newDeploy(st *cmdutil.Streams) *cobra.Command {
	d := deployCmd{st: st}
	cmd := &cobra.Command{
		Use:   "deploy [DIR]",
		Short: "Build and deploy a directory",
		Long: `Deploy a directory as 'git push' would, without Git or SSH. It may have a Compose file, app files, a
Dockerfile, or source code for buildpacks. Files that Git ignores aren't uploaded. If the deploy fails, the
previous version keeps running. Apps that the files no longer describe are removed, but never their volumes.

The name and the project are the same as at the last deploy, or as in the Git remote called lattice. Otherwise the
directory replaces the project's source, or gives a first one its name. A checkout that lacks the deployed commit
is refused.

--path, -f, --profile and --target stay for all later deploys, also from Git, until you change them. An empty value, as
in --file=, brings back the default. DIR may be part of a Git repository, and use files from anywhere in it.

Passwords don't belong in the directory: set them with 'env set'. To mount local directories or
devices, use 'compose up' instead.`,
		Example: st.Program + " deploy\n" + st.Program + " deploy ./site --name web --project shop\n" +
			st.Program + " deploy -f compose.yaml -f compose.prod.yaml --profile jobs",
		Args: cmdutil.WithHint(cmdutil.RangeArgs(0, 1, "DIR"), "the name is a flag: '"+st.Program+" deploy DIR --name NAME'"),
	}

	fl := cmd.Flags()
	fl.StringVar(&d.name, "name", "", "deploy as the app or Compose project `NAME`, and remember that")
	fl.StringVarP(&d.name, "app", "a", "", "the same as --name")
	fl.Lookup("app").Hidden = true
	selectionFlags(cmd, &d.selection)
	fl.BoolVar(&d.reset, "reset", false, resetHelp)
	rehearseFlag(cmd, &d.rehearse)
	leaveDataFlag(cmd, &d.leaveData)
	fl.BoolVar(&d.noWait, "no-wait", false, "return once the files are uploaded")
	fl.BoolVar(&d.yes, "force", false, "replace newer commits and apps from other directories, and do without the values in ignored env files")
	cmdutil.AdviseOnFlags(cmd, "image i", "'ltc create APP IMAGE' runs an image, and 'ltc update APP --image IMAGE' changes it")
	cmdutil.AdviseOnFlags(cmd, "e env", "'ltc env set NAME=VALUE' sets a project's variables")
	d.out = cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		d.brain = c
		d.dir = cmp.Or(strings.Join(args, ""), ".")
		return d.run(ctx)
	})
	return cmd
}

// A deployCmd is one run of deploy.
type deployCmd struct {
	st    *cmdutil.Streams
	brain *client.Client
	out   *cmdutil.Format

	name, dir          string
	selection          app.SelectionChange
	leaveData          []string
	reset, noWait, yes bool
	rehearse           *bool
}

func (d *deployCmd) run(ctx context.Context) error {
	tree, err := d.open(d.dir)
	if err != nil {
		return err
	}

	upload := api.DeployUpload{Reset: d.reset, Rehearse: d.rehearse, Checkout: source.CheckoutOf(ctx, tree.Dir)}
	to, files, err := d.confirmTarget(ctx, tree, upload.Checkout)
	if err != nil {
		return err
	}

	upload.Name = to.String()
	upload.LeaveData = d.leaveData
	upload.Compose = files.IsCompose
	if !d.yes {
		upload.IgnoredEnv = files.IgnoredEnv()
		if err := files.CheckEnvFiles(ctx); err != nil {
			return err
		}
	}

	release, err := d.upload(ctx, files, upload)
	if err != nil {
		return err
	}
	d.st.Info("Deploying %s to the project %s, as release %d.", release.Name, release.Project, release.Number)
	if d.movesDirectory(ctx, tree) {
		d.remember(tree.Dir, path.Base(upload.Name), release.Project) // in a fork, the release may have another name
	}
	if file := files.UnstoredEnv(); file != "" && !files.IsCompose {
		d.st.Info("note: .gitignore keeps .env out of the upload; '%s env import --project %s %s' stores its variables",
			d.st.Program, release.Project, apply.ShellWord(localpath.FromHere(file)))
	}

	if !d.noWait {
		release, err = d.follow(ctx, release)
	}
	switch {
	case *d.out != cmdutil.AsTable:
		return cmp.Or(d.out.Encode(d.st.Out, release), err)
	case err != nil:
		return err
	case d.noWait:
		d.st.Success(release.ID, "'%s release show %s' follows it.", d.st.Program, release.ID)
	default:
		d.st.Success(release.Name, "%s", strings.Join(append([]string{release.Name + " is deployed."}, release.URLs...), "\n"))
		d.warnOfStopped(ctx, release)
	}
	return nil
}

// selectFiles returns what a directory uploads to a destination.
func (d *deployCmd) selectFiles(ctx context.Context, tree *source.WorkTree, cluster source.Deployed, to source.Destination,
) (*source.SelectedUpload, error) {
	project := cmp.Or(to.Project, to.Name)
	vars, err := d.brain.VariableValues(ctx, project)
	if err != nil && !errors.Is(err, app.ErrForbidden) { // the upload says who may deploy
		return nil, fmt.Errorf("get the variables of the project %s: %w", project, err)
	}
	return tree.Select(source.UploadRequest{Project: project, Vars: vars, Before: cluster.SelectionAt(to), Change: d.selection})
}

// warnOfStopped says so if a release's apps don't run, because they were stopped before.
func (d *deployCmd) warnOfStopped(ctx context.Context, release app.Release) {
	apps, _ := d.brain.Apps(ctx) // the deploy has succeeded anyway
	for _, s := range apps {
		if s.App.Stopped && s.App.ApplySet == release.Name && app.ProjectOf(s.App.Name) == release.Project {
			d.st.Warn("%s is still stopped: '%s start %[1]s' starts it", s.App.Name, d.st.Program)
		}
	}
}

// open returns a directory, which must exist.
func (d *deployCmd) open(dir string) (*source.WorkTree, error) {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return nil, &cmdutil.Failure{
			Code: cmdutil.ExitFile,
			Err:  fmt.Errorf("there is no directory %s", dir),
			Hint: fmt.Sprintf("'%[1]s deploy --name NAME' deploys this directory under a name, '%[1]s create APP IMAGE' runs an image, "+
				"and '%[1]s deploy -f FILE' deploys a file", d.st.Program),
		}
	}

	return source.OpenWorkTree(dir, writtenDirectories)
}

// knownName returns the name and the project as which a directory was deployed before. Either may be "".
func knownName(tree *source.WorkTree) (name, project string) {
	target, _ := cmdutil.CurrentTarget() // the command has reported any error
	return source.KnownName(tree.Dir, target.Deployed)
}

// defaultName returns the name of a directory that hasn't been deployed.
func defaultName(st *cmdutil.Streams, dir string) string {
	src := new(fileFlags).source(st)
	src.Dir = dir
	return source.DefaultName(src)
}

// FindDirectory is cmdutil.Streams.FindDirectory.
func FindDirectory(st *cmdutil.Streams) source.Directory {
	dir, err := os.Getwd()
	if err != nil {
		return source.Directory{}
	}

	target, _ := cmdutil.CurrentTarget() // the command reports any error
	src := new(fileFlags).source(st)
	src.Dir = dir
	return source.FindDirectory(src, target.Deployed)
}

// suggest returns where the options, earlier deploys and the directory's name would send it.
func (d *deployCmd) suggest(ctx context.Context, tree *source.WorkTree, compose bool) (none source.Destination, _ error) {
	name, project := knownName(tree)
	if given, inProject, _ := strings.Cut(d.name, "."); given != "" && (given != name || inProject != "") {
		name, project = given, inProject
	}
	chosen := cmp.Or(d.st.Project, os.Getenv("LATTICE_PROJECT"))
	isAmbiguous := chosen == "" && !strings.Contains(d.name, ".") && project != "" && project != name
	if current := d.st.CurrentProject(); isAmbiguous && current != "" && current != project {
		return none, &cmdutil.Failure{
			Code: cmdutil.ExitSyntax,
			Err:  fmt.Errorf("this directory was deployed to the project %s, but your project is now %s", project, current),
			Hint: fmt.Sprintf("add --project %s or --project %s", project, current),
		}
	}
	project = cmp.Or(chosen, project)

	isGuess := name == ""
	name = cmp.Or(name, defaultName(d.st, tree.Dir))
	if !app.IsProjectName(name) {
		return none, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%q can't be the name of an app or project: choose one with --name", name))
	}

	who, err := d.brain.Session(ctx)
	if err != nil {
		return none, err
	}

	// As with 'apply', a Compose file gets a project of its own, if the user can have that.
	hasOwnProject := compose && (len(who.Projects) == 0 || slices.Contains(who.Projects, name))
	if project == "" && !hasOwnProject {
		project = d.st.CurrentProject()
	}
	if project == "" && len(who.Projects) == 1 {
		project = who.Projects[0]
	}
	return source.Destination{Project: project, Name: name, IsCertain: !isGuess}, nil
}

func (d *deployCmd) candidateOf(ctx context.Context, tree *source.WorkTree, checkout app.Checkout) source.Candidate {
	target, _ := cmdutil.CurrentTarget() // the command has reported any error
	c := source.Candidate{
		Dir:        tree.Dir,
		Checkout:   checkout,
		History:    source.HistoryIn(ctx, tree.Dir),
		Path:       d.selection.Path,
		Remembered: target.Deployed,
		IsFromCI:   !cmdutil.HasSavedTarget(),
	}
	if d.name == "" {
		name, project := knownName(tree)
		c.NamedIn = cmp.Or(project, name)
	}
	return c
}

// chooseTarget is confirmTarget for a directory that only goes to a fork, where a wrong guess does no harm.
func (d *deployCmd) chooseTarget(ctx context.Context, tree *source.WorkTree, compose bool) (source.Destination, app.Selection, error) {
	to, err := d.suggest(ctx, tree, compose)
	if err != nil {
		return to, app.Selection{}, err
	}
	cluster, err := source.ReadDeployed(ctx, d.brain)
	if err != nil {
		return to, app.Selection{}, err
	}

	if known, err := cluster.Choose(d.candidateOf(ctx, tree, source.CheckoutOf(ctx, tree.Dir)), to); err == nil {
		to = known
	}
	return to, cluster.SelectionAt(to), nil
}

// confirmTarget returns where a directory goes, and with which files, unless it would replace something that it may not be meant for.
func (d *deployCmd) confirmTarget(ctx context.Context, tree *source.WorkTree, checkout app.Checkout,
) (to source.Destination, files *source.SelectedUpload, err error) {
	asNew, problem := tree.Select(source.UploadRequest{Change: d.selection}) // the destination's own choice may mend the problem
	if to, err = d.suggest(ctx, tree, problem == nil && asNew.IsCompose); err != nil {
		return to, nil, cmp.Or(problem, err)
	}
	cluster, err := source.ReadDeployed(ctx, d.brain)
	if err != nil {
		return to, nil, cmp.Or(problem, err)
	}

	candidate := d.candidateOf(ctx, tree, checkout)
	if to, err = cluster.Choose(candidate, to); err != nil {
		return to, nil, err
	}
	if files, err = d.selectFiles(ctx, tree, cluster, to); err != nil || d.yes {
		return to, files, err
	}
	if err := cluster.CheckNotBehind(candidate, to); err != nil || to.IsCertain {
		return to, files, err
	}
	return to, files, d.confirmName(cluster.Apps, tree.Dir, to.Name, to.Project)
}

// confirmName asks before a directory replaces apps that merely have its name. project may be "".
func (d *deployCmd) confirmName(apps []app.Status, dir, name, project string) error {
	var replaced []string
	for _, s := range apps {
		short, in := app.SplitName(s.App.Name)
		isTarget := in == project || (project == "" && (in == name || in == app.DefaultProject))
		isAffected := short == name || s.App.ApplySet == name || (in == name && !s.App.IsDatabase())
		if isTarget && isAffected && !strings.HasSuffix(s.App.AppliedFrom, ":"+dir) {
			replaced = append(replaced, s.App.Name)
		}
	}

	problem := "deploying this directory as " + name + " could replace what is already running: " + strings.Join(replaced, ", ")
	if len(replaced) == 0 || (d.st.CanPrompt() && d.st.Confirm("D"+problem[1:]+". Continue?")) {
		return nil
	}

	return &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err:  errors.New(problem),
		Hint: fmt.Sprintf("run '%s deploy %s' to go ahead, or choose another name", d.st.Program, d.argumentsAs(name, project)),
	}
}

// argumentsAs returns the arguments that repeat this deploy under a name. project may be "".
func (d *deployCmd) argumentsAs(name, project string) string {
	var words []string
	if strings.HasPrefix(d.dir, "-") {
		words = append(words, apply.ShellWord("./"+d.dir))
	} else if d.dir != "." {
		words = append(words, apply.ShellWord(d.dir))
	}
	words = append(words, source.SelectionFlags(d.selection)...)
	for _, name := range d.leaveData {
		words = append(words, "--leave-data", apply.ShellWord(name))
	}
	if d.reset {
		words = append(words, "--reset")
	}
	if d.rehearse != nil {
		words = append(words, fmt.Sprintf("--rehearse=%t", *d.rehearse))
	}
	if d.noWait {
		words = append(words, "--no-wait")
	}

	// Without its project, the command could go to production instead of a fork.
	words = append(words, "--name", name)
	if project != "" {
		words = append(words, "--project", project)
	}
	return strings.Join(words, " ")
}

func (d *deployCmd) upload(ctx context.Context, files *source.SelectedUpload, r api.DeployUpload) (app.Release, error) {
	r.Select = files.Change
	projects, err := d.brain.Projects(ctx)
	withheld, refusal := files.WithholdParentsData(projects)
	if err := cmp.Or(err, refusal); err != nil {
		return app.Release{}, err
	}
	for _, name := range withheld {
		d.st.Info("note: ./%s isn't uploaded, because it has the data of the fork's parent", name)
	}

	var progress func(int64)
	if d.st.Err.TTY && !d.st.Quiet {
		progress = func(done int64) { fmt.Fprintf(d.st.Err, "\rUploading %s\x1b[K", human.Size(done)) }
		defer fmt.Fprint(d.st.Err, "\r\x1b[K")
	}

	defer d.st.ReportWaits(ctx, d.brain, app.OperationDeploy)()
	release, err := d.brain.UploadDeploy(ctx, r, func(w io.Writer) error { return files.Write(ctx, w, progress, skipWarner(d.st)) })
	if err != nil {
		return release, fmt.Errorf("deploy %s: %w", r.Name, err)
	}
	return release, nil
}

// movesDirectory reports whether later commands in a directory should go where this deploy has gone.
func (d *deployCmd) movesDirectory(ctx context.Context, tree *source.WorkTree) bool {
	chosen := cmp.Or(d.st.Project, os.Getenv("LATTICE_PROJECT"))
	if chosen == "" {
		return true
	}

	name, project := knownName(tree)
	projects, err := d.brain.Projects(ctx)
	return err == nil && source.MovesDirectory(chosen, cmp.Or(project, name, defaultName(d.st, tree.Dir)), projects)
}

// remember saves a directory's name and project for the next deploy.
func (d *deployCmd) remember(dir, name, project string) {
	err := cmdutil.ChangeSavedTarget(func(t *cmdutil.Target) {
		if t.Deployed == nil {
			t.Deployed = map[string]string{}
		}
		t.Deployed[dir] = name + "." + project
	})
	if err != nil {
		d.st.Warn("can't remember the name for the next deploy: %v", err)
	}
}

// follow prints the output of a release, and fails if the release does. As with 'git push', Ctrl-C cancels it.
func (d *deployCmd) follow(ctx context.Context, begun app.Release) (app.Release, error) {
	progress := d.st.Engine(d.brain).Progress
	release, err := d.brain.FollowRelease(ctx, begun.ID, func(text string) { apply.Relay(progress, text) })
	cancelIfInterrupted(ctx, d.st, d.brain, begun)

	switch {
	case err != nil:
		return begun, err
	case release.State != app.ReleaseSucceeded:
		return release, cmdutil.Fail(cmdutil.ExitCommand, errors.New(release.Error))
	}
	return release, nil
}
