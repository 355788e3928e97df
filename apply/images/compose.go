package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/inspect"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// A Selection chooses the services for 'compose build', 'pull' and 'push'.
type Selection struct {
	Services     []string // by their names in the files; empty: all
	Dependencies bool     // also select the services' dependencies
	DryRun       bool     // only report the planned actions
}

// specs returns the chosen services of a project that has files, dependencies first.
func (sel Selection) specs(p source.ComposeProject) []manifest.Spec {
	wanted := map[string]bool{}
	for _, service := range sel.Services {
		wanted[p.AppName(service)] = true
	}

	for _, s := range slices.Backward(p.Files.Specs) {
		for _, before := range s.DependsOn {
			wanted[before.App] = wanted[before.App] || (sel.Dependencies && wanted[s.App.Name])
		}
	}
	return slices.DeleteFunc(slices.Clone(p.Files.Specs), func(s manifest.Spec) bool { return len(sel.Services) > 0 && !wanted[s.App.Name] })
}

// BuildOptions configure BuildServices.
type BuildOptions struct {
	Selection
	Args    map[string]string // in addition to the files' arguments
	NoCache bool
	Pull    bool // ask the registries for base images, ignoring the project's tags
	Push    bool
	Quiet   bool
}

// BuildServices builds the images of the selected services and of any services used as build contexts, and moves the
// project's tags. Running services keep their images until the next deployment. p must have files.
func BuildServices(ctx context.Context, e *apply.Env, p source.ComposeProject, o BuildOptions) error {
	specs := withContexts(o.specs(p), p.Name)
	if err := source.ConfineByCluster(ctx, e, p.Reader()); err != nil {
		return err
	}
	if err := checkBuilds(e, p, specs, o.DryRun); err != nil {
		return err
	}

	if len(specs) == 0 {
		e.Progress.Warn("No services to build")
	}
	secrets := slices.Clone(p.Files.Secrets)
	source.RenameSecrets(secrets, func(name string) string { return app.JoinName(name, p.Name) })
	b := newServiceBuilder(e, p.Reader(), secrets, o.Quiet)
	b.change = func(r *app.Build) {
		args := map[string]string{}
		maps.Copy(args, r.Args)
		maps.Copy(args, o.Args)
		r.Args = args
		r.NoCache = r.NoCache || o.NoCache
		r.ProjectTags = r.ProjectTags && !o.Pull
	}

	for _, s := range specs {
		if o.DryRun {
			e.Progress.Info("Dry run: the image %s would be built.", source.TagOf(s).Name)
		} else {
			b.add(s)
		}
	}

	if err := b.run(ctx); err != nil || !o.Push {
		return err
	}
	return PushServices(ctx, e, p, PushOptions{Selection: o.Selection, Quiet: o.Quiet})
}

// withContexts returns the specs that can be built, and stand-ins for the services whose images they need as contexts.
func withContexts(specs []manifest.Spec, project string) []manifest.Spec {
	specs = slices.DeleteFunc(specs, func(s manifest.Spec) bool { return s.Build == nil })
	for i := 0; i < len(specs); i++ {
		for _, as := range slices.Sorted(maps.Keys(specs[i].Build.Needs)) {
			b := specs[i].Build.Needs[as]
			if !slices.ContainsFunc(specs, func(s manifest.Spec) bool { return s.Build.Tags[0] == b.Tags[0] }) {
				specs = append(specs, manifest.Spec{Build: b, App: app.App{Name: app.JoinName("context", project), Spec: app.Spec{Image: b.Tags[0]}}})
			}
		}
	}
	return specs
}

// checkBuilds refuses build sections that aren't supported, and asks about the files outside of the project that builds take along.
func checkBuilds(e *apply.Env, p source.ComposeProject, specs []manifest.Spec, dryRun bool) error {
	if refused := p.Files.UnsupportedInBuilds; len(refused) > 0 {
		return &apply.Failure{Kind: apply.BadInput, Err: source.ErrUnsupported, Details: refused, Hint: "remove them from the file"}
	}

	local := slices.Clone(p.Files.LocalFiles)
	for _, s := range specs {
		local = append(local, s.Build.LocalFiles(s.App.Name)...)
	}
	return p.ConfirmUploads(e, local, dryRun)
}

// PullOptions configure PullServices.
type PullOptions struct {
	Selection
	Policy          string // replaces pull_policy
	IgnoreBuildable bool   // skip the services that have a build section
	IgnoreFailures  bool
	Quiet           bool
}

// skipReason says why the image of a service isn't pulled, or returns "". have is the project's tag, or zero.
func (o PullOptions) skipReason(s manifest.Spec, have app.ImageTag) string {
	name := s.App.ComposeImage()
	version := name[strings.LastIndexByte(name, '/')+1:]
	latest := strings.HasSuffix(version, ":latest") || !strings.ContainsAny(version, ":@")
	switch policy := cmp.Or(o.Policy, s.Pull.Policy); {
	case !s.Pull.Named:
		return "No image to be pulled"
	case policy == plan.PolicyNever || policy == plan.PolicyBuild:
		return "Its pull policy is " + policy
	case policy != "" && policy != plan.PolicyAlways && policy != plan.PolicyRefresh && have.Image != "" && !latest:
		return "Image is already present locally"
	case s.Build != nil && o.IgnoreBuildable:
		return "Image can be built"
	}

	return ""
}

// PullServices downloads the images of services and moves the project's tags. Running services keep their images until the
// next deployment. p must have files.
func PullServices(ctx context.Context, e *apply.Env, p source.ComposeProject, o PullOptions) error {
	if err := plan.CheckPolicy("--policy", o.Policy); err != nil {
		return err
	}

	specs := withHookImages(o.specs(p))
	tags, err := inspect.KnownTags(ctx, e, specs)
	if err != nil {
		return err
	}

	var due []api.PullRequest
	for _, s := range specs {
		t := source.TagOf(s)
		why := o.skipReason(s, tags[source.TagOf(s)])
		switch {
		case why == "" && !o.DryRun:
			due = append(due, api.PullRequest{TagName: t, Layers: true})
		case why == "":
			e.Progress.Info("Dry run: the image %s would be pulled.", t.Name)
		case !o.Quiet:
			e.Progress.Info(" Image %s Skipped: %s", t.Name, why)
		}
	}

	var failed []error
	for _, r := range pullAll(ctx, e, due, o.Quiet) {
		if r.err == nil {
			continue
		}
		if i := slices.IndexFunc(specs, func(s manifest.Spec) bool { return s.Build != nil && source.TagOf(s) == r.TagName }); i >= 0 {
			e.Progress.Warn("%s must be built from source: run '%s compose build %s'", r.Name, e.ProgramName(), specs[i].App.ServiceName())
		}
		failed = append(failed, r.err)
	}
	return unlessIgnored(ctx, e, failed, o.IgnoreFailures)
}

// unlessIgnored returns the errors, or only warns about them.
func unlessIgnored(ctx context.Context, e *apply.Env, failed []error, ignore bool) error {
	if !ignore || ctx.Err() != nil {
		return errors.Join(failed...)
	}
	for _, err := range failed {
		e.Progress.Warn("%v", err)
	}
	return nil
}

// PushOptions configure PushServices.
type PushOptions struct {
	Selection
	IgnoreFailures bool
	Quiet          bool
}

// PushServices pushes the images of the services that have both an image name and a build section, to the registries in
// these names. ctx may carry app.PullCredentials for the registry, in which case all images must go to the same
// registry. p must have files.
func PushServices(ctx context.Context, e *apply.Env, p source.ComposeProject, o PushOptions) error {
	info := e.Progress.Info
	if o.Quiet {
		info = apply.Silent{}.Info
	}

	var names []string
	for _, s := range o.specs(p) {
		if s.Build == nil || !s.Pull.Named {
			info(" %s Skipped", s.App.ServiceName())
			continue
		}
		names = append(names, s.Build.Tags...)
	}

	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if hosts := registriesOf(names); len(hosts) > 1 && app.PullCredentialsFromContext(ctx).Username != "" {
		return apply.Fail(apply.BadInput, fmt.Errorf("the login would be sent to %s: name the services for one of them",
			strings.Join(hosts, " and ")))
	}

	var failed []error
	for _, name := range names {
		if o.DryRun {
			e.Progress.Info("Dry run: the image %s would be pushed.", name)
			continue
		}

		info(" Image %s Pushing", name)
		if err := e.Brain.PushImage(ctx, api.TagName{Project: p.Name, Name: name}); err != nil {
			failed = append(failed, fmt.Errorf("push: %w", err))
			continue
		}
		info(" Image %s Pushed", name)
	}

	return unlessIgnored(ctx, e, failed, o.IgnoreFailures)
}

// registriesOf returns the hosts of the other registries that images are in, in order.
func registriesOf(images []string) (hosts []string) {
	for _, image := range images {
		host, _, found := strings.Cut(image, "/")
		if !found || (!strings.ContainsAny(host, ".:") && host != "localhost") {
			host = "docker.io"
		}
		if !apply.IsClusterImage(image) {
			hosts = append(hosts, app.NormalizeRegistryHost(host))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// RemoveOptions configure Remove.
type RemoveOptions struct {
	All     bool // also the images that the project hasn't built
	Orphans bool // also the images that the project has built for other services
}

// Remove removes a project's tags for the named services, or by default for all services in the files. Tags that
// an app needs are kept. Built images are deleted with their last tag.
func Remove(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, o RemoveOptions) error {
	own, err := e.Brain.ImageTags(ctx, p.Name)
	if err != nil {
		return fmt.Errorf("list the images: %w", err)
	}

	var names []string
	for _, t := range own {
		everything := p.Files == nil && len(services) == 0
		named := slices.ContainsFunc(services, func(s string) bool { return t.Name == p.Name+"-"+s+":latest" })
		if (t.Built && ((o.Orphans && len(services) == 0) || (p.Files == nil && named))) ||
			(everything && (t.Built || (o.All && t.Image == t.Name))) {
			names = append(names, t.Name)
		}
	}

	if p.Files != nil {
		tags, err := inspect.KnownTags(ctx, e, Selection{Services: services}.specs(p))
		if err != nil {
			return err
		}
		for _, t := range tags {
			if t.Built || (o.All && t.Image == t.Name) {
				names = append(names, t.Name)
			}
		}
	}

	var failed []error
	for _, name := range slices.Sorted(slices.Values(names)) {
		switch err := e.Brain.UntagImage(ctx, api.TagName{Project: p.Name, Name: name}); {
		case err == nil:
			e.Progress.Info(" Image %s Removed", name)
		case errors.Is(err, app.ErrConflict):
			e.Progress.Info(" Image %s Resource is still in use", name)
		case !errors.Is(err, app.ErrNotFound):
			failed = append(failed, fmt.Errorf("remove the image %s: %w", name, err))
		}
	}

	return errors.Join(failed...)
}
