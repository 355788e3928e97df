package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"lattice/api"
	"lattice/app"
	"lattice/app/fork"
	"lattice/app/imagetag"
	"lattice/apply"
	"lattice/apply/inspect"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// Provide pulls and builds the images of the apps that steps deploy, as far as o says so, and sets state.Images.
func Provide(ctx context.Context, e *apply.Env, f *source.Files, steps []plan.Step, state *apply.State, o plan.Options) (err error) {
	if err := o.Images.Validate(); err != nil {
		return err
	}

	specs := slices.DeleteFunc(slices.Clone(f.Specs), func(s manifest.Spec) bool {
		return f.KeepsCurrentImage(s.App) || !slices.ContainsFunc(steps, func(step plan.Step) bool { return step.App == s.App.Name })
	})
	specs = withHookImages(withParentsNames(specs, *state))
	if state.Images, err = inspect.KnownTags(ctx, e, specs); err != nil || o.Preview {
		return err
	}

	live := apply.LiveApps(state.Apps)
	if err := tagBuildsOfPlainApps(ctx, e, specs, live, state.Images); err != nil {
		return err
	}
	if err := pullDue(ctx, e, specs, live, state.Images, o.Images); err != nil {
		return err
	}

	b := newServiceBuilder(e, f.Reader(), f.Secrets, o.Images.QuietBuild)
	b.folds = true
	b.rehearsed = !o.DepsOnly && e.Rehearses(f.Compose.Name, *state)
	for _, s := range specs {
		if o.Images.MustBuild(s, state.Images[source.TagOf(s)]) {
			b.add(s)
		}
	}

	if len(b.due) > 0 {
		if err := b.run(ctx); err != nil {
			return err
		}
		if state.Images, err = inspect.KnownTags(ctx, e, specs); err != nil {
			return err
		}
		if state.Apps, err = e.Brain.Apps(ctx); err != nil { // a build's secret may have given some a new revision
			return fmt.Errorf("list the apps: %w", err)
		}
	}

	for _, s := range specs {
		if t := source.TagOf(s); s.App.Compose && state.Images[t].Image == "" && !keepsImage(s, live[s.App.Name]) {
			return &apply.Failure{
				Kind: apply.BadImage,
				Err:  fmt.Errorf("no such image: %s", t.Name),
				Hint: fmt.Sprintf("get it with '%s compose pull --policy always' or '%[1]s compose build'", e.ProgramName()),
			}
		}
	}
	return nil
}

// withParentsNames lets an image that is named after a fork also have the name that it has in the parent, by which other services of the
// same files refer to it. It modifies specs, but not their builds.
func withParentsNames(specs []manifest.Spec, state apply.State) []manifest.Spec {
	for i, s := range specs {
		p := state.Project(app.ProjectOf(s.App.Name))
		if p.Fork != nil && s.Build != nil && slices.Contains(s.Build.Tags, fork.BuiltImage(p.Name, s.App)) {
			specs[i].Build = new(*s.Build)
			specs[i].Build.Tags = append(slices.Clip(s.Build.Tags), fork.BuiltImage(p.Fork.Parent, s.App))
		}
	}
	return specs
}

// tagBuildsOfPlainApps gives the project tags for the built images of the plain apps that its services take over, and updates tags.
// Otherwise they would count as missing, and a new build could bring a newer base image to old data.
func tagBuildsOfPlainApps(
	ctx context.Context, e *apply.Env, specs []manifest.Spec, live map[string]app.App, tags map[api.TagName]app.ImageTag,
) error {
	for _, s := range specs {
		have := live[s.App.Name]
		t := source.TagOf(s)
		if s.Build == nil || have.Compose || tags[t].Image != "" || apply.IsClusterImage(t.Name) ||
			!apply.IsBuildOf(have, apply.Untagged(s.App.Image)) {
			continue
		}
		if err := e.Brain.TagImage(ctx, api.TagRequest{TagName: t, Image: have.Image}); err == nil {
			tags[t] = app.ImageTag{Name: t.Name, Image: have.Image, Digest: have.Digest, Built: true}
		} else if !errors.Is(err, app.ErrNotFound) { // then it is missing
			return fmt.Errorf("tag %s: %w", t.Name, err)
		}
	}

	return nil
}

// withHookImages adds stand-ins for the pre_start hooks that have their own images. They follow their service's pull policy,
// but can't be built.
func withHookImages(specs []manifest.Spec) []manifest.Spec {
	for _, s := range specs {
		for _, h := range s.App.PreStart {
			hook := manifest.Spec{App: app.App{Name: s.App.Name, Spec: app.Spec{Image: h.Image, Compose: true}}, Pull: s.Pull}
			hook.Pull.Named = true
			if hook.Pull.Policy == plan.PolicyBuild {
				hook.Pull.Policy = ""
			}
			if h.Image != "" {
				specs = append(specs, hook)
			}
		}
	}

	return specs
}

// keepsImage reports whether a service for which the user has no tag can keep the current image: an image built before
// projects had tags, or a cluster image chosen by a user with more rights.
func keepsImage(s manifest.Spec, have app.App) bool {
	return apply.IsClusterImage(s.App.Image) && (have.Image == s.App.Image || apply.IsBuildOf(have, apply.Untagged(s.App.Image)))
}

// pullDue pulls the images that must be pulled, and updates tags. A failed pull is not an error if the image can be
// built.
func pullDue(
	ctx context.Context, e *apply.Env, specs []manifest.Spec, live map[string]app.App, tags map[api.TagName]app.ImageTag, o plan.ImageOptions,
) error {
	buildable := map[api.TagName]bool{}
	kept := map[api.TagName]bool{}
	for _, s := range specs {
		t := source.TagOf(s)
		buildable[t] = buildable[t] || s.Build != nil
		if s.Build != nil && len(s.Build.Tags) > 1 {
			for _, name := range s.Build.Tags[1:] {
				buildable[api.TagName{Project: t.Project, Name: name}] = true
			}
		}
		kept[t] = kept[t] || (tags[t].Image == "" && keepsImage(s, live[s.App.Name]))
	}

	var due []api.PullRequest
	for _, s := range specs {
		t := source.TagOf(s)
		if (apply.IsClusterImage(t.Name) && (buildable[t] || tags[t].Image != "")) || kept[t] || !o.MustPull(s, tags[t], time.Now()) {
			continue
		}
		due = append(due, api.PullRequest{TagName: t, OrCached: tags[t].Image == "" && !buildable[t] && o.Policy(s) != plan.PolicyAlways})
	}

	var failed []error
	for _, p := range pullAll(ctx, e, due, o.QuietPull) {
		switch {
		case p.err == nil:
			tags[p.TagName] = p.tag
		case !buildable[p.TagName]:
			failed = append(failed, p.err)
		case !o.QuietPull:
			e.Progress.Info(" Image %s can be built, and was not pulled: %v", p.Name, p.err)
		}
	}

	return errors.Join(failed...)
}

// A pulled is the outcome of a pull.
type pulled struct {
	api.PullRequest
	tag app.ImageTag
	err error
}

// maxPulls is how many images are pulled at a time.
const maxPulls = 4

// pullAll pulls images, each once.
func pullAll(ctx context.Context, e *apply.Env, requests []api.PullRequest, quiet bool) (all []pulled) {
	for _, r := range requests {
		if !slices.ContainsFunc(all, func(p pulled) bool { return p.TagName == r.TagName }) {
			all = append(all, pulled{PullRequest: r})
		}
	}

	var g errgroup.Group
	g.SetLimit(maxPulls)
	for i := range all {
		p := &all[i]
		if !quiet {
			e.Progress.Info(" Image %s Pulling", p.Name)
		}
		g.Go(func() error {
			p.tag, p.err = e.Brain.PullImage(ctx, p.PullRequest)
			return nil
		})
	}

	_ = g.Wait() // each has its own error
	for _, p := range all {
		if p.err == nil && !quiet {
			e.Progress.Info(" Image %s Pulled", p.Name)
		}
	}
	return all
}

// FollowTag returns a with the current digest of the image's tag in the cluster's registry, so that an update deploys
// that digest. Images in other registries are left alone.
func FollowTag(ctx context.Context, e *apply.Env, a app.App) (app.App, error) {
	if !apply.IsClusterImage(a.Image) {
		return a, nil
	}

	tags, err := e.Brain.ImageTags(ctx, app.ProjectOf(a.Name), a.Image)
	if err != nil {
		return a, fmt.Errorf("look up the image: %w", err)
	}
	if len(tags) == 1 && tags[0].Image == a.Image {
		a.Digest = tags[0].Digest
	}
	return a, nil
}

// Resolve returns the current digest of an image's tag, for an app in the given project. The digest is empty for
// bundled images.
func Resolve(ctx context.Context, e *apply.Env, project, image string) (digest string, err error) {
	name := app.JoinName("image-"+app.NewGUID()[:8], project)
	probe := app.App{Name: name, Spec: app.Spec{Image: image}, Routing: app.Routing{NoRoutes: true}}
	found, err := e.Brain.DryRunCreate(ctx, probe.WithDefaults())
	return found.App.Digest, err
}

// Pin returns the images with the digests that their tags have now, so that a tag which was pushed again is deployed again.
func Pin(ctx context.Context, e *apply.Env, project string, images source.GivenImages) (source.GivenImages, error) {
	pinned := source.GivenImages{}
	for name, image := range images {
		t, err := e.Brain.PullImage(ctx, api.PullRequest{TagName: api.TagName{Project: project, Name: image}})
		if err != nil {
			return nil, err
		}

		pinned[name] = image
		if t.Digest != "" && !strings.Contains(image, "@") {
			repository, _ := imagetag.Split(image)
			pinned[name] = repository + "@" + t.Digest
		}
	}
	return pinned, nil
}
