package deploys

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/provided"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
)

// This file is the child's part for a directory that has neither a Compose file nor app files.

// errNothingToDeploy is the error for a directory that can't be built.
var errNothingToDeploy = app.Invalid("there is nothing to deploy: " + source.AdviceOnSource)

// procfileDir is where the Compose file for a Procfile is written. It's beside the checkout, so that it gets into no image, and so that
// a .env which the repository has for development isn't read. No checkout has a name that begins with a dot.
const procfileDir = ".procfile"

// singleApp returns the unique name of the app that a directory without a Procfile becomes.
func (c *child) singleApp() string { return app.JoinName(c.sourceName(), c.Deploy.Project) }

// prepareSingleApp builds a directory, and returns the plan that gives the image to one app.
func (c *child) prepareSingleApp(ctx context.Context, dir string, pinned source.GivenImages) (*plan.Deployment, error) {
	name := c.singleApp()
	env := c.environment(c.Deploy.Commit)
	recipe := source.RecipeOf(dir)
	c.web = &await.PortSearch{App: name, Exposed: source.ReadDockerfile(dir).Ports, IsWeb: recipe != source.FromDockerfile}
	if len(pinned) > 0 {
		return prepare.DirectoryImage(ctx, &c.Env, name, pinned, env)
	}

	if recipe == "" {
		return nil, errNothingToDeploy
	}
	if c.Reset {
		c.Progress.Warn("nothing is reset, because without a Compose file or an app file that would remove all routes and volumes: "+
			"undo single settings, which 'ltc status %s' lists", name)
	}
	whole := source.Input{Paths: []string{dir}}
	if err := c.checkHold(map[string]source.Input{"": whole, name: whole}); err != nil {
		return nil, err
	}
	return prepare.Directory(ctx, &c.Env, name, dir, env, c.Preview)
}

// useProcfile points src at a Compose file for the Procfile in src.Dir. It reports false if the directory is deployed as a single app.
func (c *child) useProcfile(ctx context.Context, src *source.Source) (bool, error) {
	processes, err := source.ReadProcfile(src.Dir)
	if err != nil || len(processes) == 0 {
		return false, err
	}
	existing, err := c.Brain.App(ctx, c.singleApp())
	if apply.IgnoreNotFound(err) != nil {
		return false, err
	}

	p, err := c.describeProcfile(ctx, src.Dir, processes)
	if err != nil {
		return false, err
	}
	if existing.App.Image != "" && !existing.App.Compose {
		return false, c.warnOfProcfile(p)
	}

	content, err := p.ComposeFile()
	if err != nil {
		return false, err
	}
	src.Repository = filepath.Dir(c.checkout)
	src.Dir = filepath.Join(src.Repository, procfileDir, c.sourceName())
	src.ComposeFiles = []string{filepath.Join(src.Dir, "compose.yaml")}
	src.Generated = fmt.Sprintf("the Procfile (%s), built with %s", strings.Join(slices.Sorted(maps.Keys(processes)), ", "), p.Recipe.Means())
	if processes[source.WebProcess] != "" {
		c.web = &await.PortSearch{App: app.JoinName(p.ServiceName(source.WebProcess), c.Deploy.Project), IsWeb: true}
	}

	if err := os.MkdirAll(src.Dir, 0o755); err != nil {
		return false, err
	}
	return true, os.WriteFile(src.ComposeFiles[0], content, 0o644)
}

func (c *child) describeProcfile(ctx context.Context, dir string, processes map[string]string) (p source.ProcfileApp, err error) {
	p = source.ProcfileApp{
		Name:      c.sourceName(),
		Project:   cmp.Or(c.Variables.Provided[provided.ForkOf], c.Deploy.Project),
		Dir:       dir,
		Processes: processes,
		Recipe:    source.RecipeOf(dir),
	}

	var clients []string
	for process := range processes {
		clients = append(clients, app.JoinName(p.ServiceName(process), c.Deploy.Project))
	}
	p.Variables = c.Variables.Bound.Of(clients)

	if p.Recipe == source.FromBuildpacks {
		p.Args = apply.SortedSet(slices.AppendSeq(slices.Clone(p.Variables), maps.Keys(c.Variables.Values)))
		return p, nil
	}

	dockerfile := source.ReadDockerfile(dir)
	p.Args = dockerfile.Args
	if len(dockerfile.Ports) > 0 {
		p.Port = dockerfile.Ports[0]
	}
	p.Secrets, err = prepare.BuildSecrets(ctx, &c.Env, c.Deploy.Project, dockerfile)
	return p, err
}

// warnOfProcfile tells the user what an existing single app doesn't get from a Procfile. Starting other processes unasked could run a
// migration twice, or a second worker.
func (c *child) warnOfProcfile(p source.ProcfileApp) error {
	unused := slices.Sorted(maps.Keys(p.Processes))
	if p.Recipe == source.FromBuildpacks {
		unused = slices.DeleteFunc(unused, func(process string) bool { return process == source.WebProcess })
	}
	if len(unused) == 0 {
		return nil
	}

	p.Dir = "."
	content, err := p.ComposeFile()
	if err != nil {
		return err
	}
	c.Progress.Warn("%s was created as a single app, so these lines of the Procfile aren't used: %s",
		c.singleApp(), strings.Join(unused, ", "))
	c.Progress.Info("To use them, add this as compose.yaml, and deploy with --project %s:\n%s", p.Project, content)
	return nil
}

// createsWeb returns the step that creates the web app of a directory, or nil.
func (c *child) createsWeb(d *plan.Deployment) *plan.Step {
	i := slices.IndexFunc(d.Steps, func(s plan.Step) bool { return c.web != nil && s.App == c.web.App && s.Action == plan.Create })
	if i < 0 {
		return nil
	}
	return &d.Steps[i]
}

// addShortRoute lets a new web app in a project of its own have the project's name as its host, if the brain allows that. The route
// counts as added by hand, so later deploys keep it, and the user can remove it.
func (c *child) addShortRoute(ctx context.Context, web *plan.Step) {
	isOwnProject := c.Deploy.Name == c.Deploy.Project && c.Deploy.Project != app.DefaultProject
	if !isOwnProject || c.Variables.Provided[provided.ForkOf] != "" {
		return
	}

	short := *web
	routes := short.Want.Routes
	if short.Want.HasDefaultRoutes() {
		routes = []app.Route{{Host: short.Want.DefaultHost(0)}}
	}
	short.Want.Routes = append([]app.Route{{Host: c.Deploy.Project}}, routes...)
	if _, refusal := execute.DryRun(ctx, &c.Env, short); refusal == nil {
		*web = short
	}
}

// findPort looks for the port of the new web app while the deploy runs. wait returns once the app listens, or an error if it doesn't.
func (c *child) findPort(ctx context.Context) (wait func() error) {
	searching, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- c.web.Run(searching, &c.Env) }()

	return sync.OnceValue(func() error {
		defer time.AfterFunc(app.DefaultStartTimeout-app.ListenTimeout, stop).Stop() // the deploy has waited for the rest
		defer stop()
		return <-ended
	})
}
