package apply

import (
	"cmp"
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
	"lattice/apply/manifest"
)

// ImageOptions say when a deployment pulls and builds images. The zero value behaves like Docker Compose: each
// service's pull_policy applies, and by default only missing images are pulled or built.
type ImageOptions struct {
	Pull    string // replaces pull_policy: always, missing, never or build
	Build   bool   // build all images that have a build section
	NoBuild bool   // build no images

	QuietPull, QuietBuild bool
}

// Values of manifest.Pull.Policy. All others mean that the image is pulled if it's missing.
const (
	policyAlways  = "always"
	policyNever   = "never"
	policyBuild   = "build"
	policyRefresh = "refresh"
)

// validate returns a Failure if the options are wrong.
func (o ImageOptions) validate() error {
	if o.Build && o.NoBuild {
		return fail(BadInput, errors.New("--build and --no-build are incompatible"))
	}
	return checkPolicy("--pull", o.Pull)
}

// checkPolicy returns a Failure unless the value of an option is a pull policy, or empty.
func checkPolicy(option, value string) error {
	if !slices.Contains([]string{"", policyAlways, "missing", "if_not_present", policyNever, policyBuild}, value) {
		return fail(BadInput, fmt.Errorf("invalid %s option %q: use always, missing or never", option, value))
	}
	return nil
}

// policy returns the pull policy for a service.
func (o ImageOptions) policy(s manifest.Spec) string {
	if o.Build && s.Build != nil {
		return policyBuild
	}
	return cmp.Or(o.Pull, s.Pull.Policy)
}

// mustPull reports whether the image of a service is pulled before it's deployed. have is the project's tag, or zero.
func (o ImageOptions) mustPull(s manifest.Spec, have app.ImageTag, now time.Time) bool {
	switch policy := o.policy(s); {
	case !s.Pull.Named || policy == policyNever || policy == policyBuild:
		return false
	case have.Image == "":
		return true
	case policy == policyRefresh:
		return now.Sub(have.At) > s.Pull.After
	default:
		return policy == policyAlways
	}
}

// mustBuild reports whether the image of a service is built. have is the project's tag after pulling, or zero.
func (o ImageOptions) mustBuild(s manifest.Spec, have app.ImageTag) bool {
	return s.Build != nil && !o.NoBuild && (have.Image == "" || o.policy(s) == policyBuild)
}

// tagOf returns the name of the tag that an app of the files uses.
func tagOf(s manifest.Spec) api.TagName {
	return api.TagName{Project: app.ProjectOf(s.App.Name), Name: s.App.ComposeImage()}
}

func isClusterImage(name string) bool { return strings.HasPrefix(name, app.ClusterImagePrefix) }

// knownTags returns the projects' tags for the images of specs. Apps other than Compose services only follow the tags
// of the cluster's registry. A service that can be built doesn't get an image that another project has built.
func (e *Engine) knownTags(ctx context.Context, specs []manifest.Spec) (map[api.TagName]app.ImageTag, error) {
	names := map[string][]string{}
	builds := map[api.TagName]bool{}
	tags := map[api.TagName]app.ImageTag{}

	for _, s := range specs {
		if t := tagOf(s); s.App.Compose || isClusterImage(t.Name) {
			names[t.Project] = append(names[t.Project], t.Name)
			builds[t] = builds[t] || s.Build != nil
		}
	}

	for project, names := range names {
		found, err := e.Brain.ImageTags(ctx, project, slices.Compact(slices.Sorted(slices.Values(names)))...)
		if err != nil {
			return nil, fmt.Errorf("look up the images: %w", err)
		}
		for _, t := range found {
			if key := (api.TagName{Project: project, Name: t.Name}); !t.IsOfOtherProject() || !builds[key] {
				tags[key] = t
			}
		}
	}

	return tags, nil
}

// provideImages pulls and builds the images of the apps that steps deploy, as far as o says so, and sets state.Images.
func (e *Engine) provideImages(ctx context.Context, f *Files, steps []Step, state *State, o Options) (err error) {
	if err := o.Images.validate(); err != nil {
		return err
	}

	specs := slices.DeleteFunc(slices.Clone(f.specs), func(s manifest.Spec) bool {
		return f.keepsCurrentImage(s.App) || !slices.ContainsFunc(steps, func(step Step) bool { return step.App == s.App.Name })
	})
	specs = withHookImages(withParentsNames(specs, *state))
	if state.Images, err = e.knownTags(ctx, specs); err != nil || o.Preview {
		return err
	}

	live := liveApps(state.Apps)
	if err := e.tagOldBuilds(ctx, specs, live, state.Images); err != nil {
		return err
	}
	if err := e.pullDue(ctx, specs, live, state.Images, o.Images); err != nil {
		return err
	}

	b := newServiceBuilder(e, f.source.reader, f.secrets, o.Images.QuietBuild)
	b.rehearsed = !o.DepsOnly && e.rehearses(f.Compose.Name, *state)
	for _, s := range specs {
		if o.Images.mustBuild(s, state.Images[tagOf(s)]) {
			b.add(s)
		}
	}

	if len(b.due) > 0 {
		if err := b.run(ctx); err != nil {
			return err
		}
		if state.Images, err = e.knownTags(ctx, specs); err != nil {
			return err
		}
		if state.Apps, err = e.Brain.Apps(ctx); err != nil { // a build's secret may have given some a new revision
			return fmt.Errorf("list the apps: %w", err)
		}
	}

	for _, s := range specs {
		if t := tagOf(s); s.App.Compose && state.Images[t].Image == "" && !keepsImage(s, live[s.App.Name]) {
			return &Failure{
				Kind: BadImage,
				Err:  fmt.Errorf("no such image: %s", t.Name),
				Hint: fmt.Sprintf("get it with '%s compose pull --policy always' or '%[1]s compose build'", e.program()),
			}
		}
	}
	return nil
}

// withParentsNames lets an image that is named after a fork also have the name that it has in the parent, by which other services of the
// same files refer to it. It modifies specs, but not their builds.
func withParentsNames(specs []manifest.Spec, state State) []manifest.Spec {
	for i, s := range specs {
		p := state.project(app.ProjectOf(s.App.Name))
		if p.Fork != nil && s.Build != nil && slices.Contains(s.Build.Tags, fork.BuiltImage(p.Name, s.App)) {
			specs[i].Build = new(*s.Build)
			specs[i].Build.Tags = append(slices.Clip(s.Build.Tags), fork.BuiltImage(p.Fork.Parent, s.App))
		}
	}
	return specs
}

// tagOldBuilds gives the project tags for the images that were built for its services without a tag, and updates tags. Otherwise
// they would count as missing, and a new build could bring a newer base image to old data.
func (e *Engine) tagOldBuilds(
	ctx context.Context, specs []manifest.Spec, live map[string]app.App, tags map[api.TagName]app.ImageTag,
) error {
	for _, s := range specs {
		have := live[s.App.Name]
		t := tagOf(s)
		if s.Build == nil || have.Compose || tags[t].Image != "" || isClusterImage(t.Name) || !isBuildOf(have, untagged(s.App.Image)) {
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
			if hook.Pull.Policy == policyBuild {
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
	return isClusterImage(s.App.Image) && (have.Image == s.App.Image || isBuildOf(have, untagged(s.App.Image)))
}

// pullDue pulls the images that must be pulled, and updates tags. A failed pull is not an error if the image can be
// built.
func (e *Engine) pullDue(
	ctx context.Context, specs []manifest.Spec, live map[string]app.App, tags map[api.TagName]app.ImageTag, o ImageOptions,
) error {
	buildable := map[api.TagName]bool{}
	kept := map[api.TagName]bool{}
	for _, s := range specs {
		t := tagOf(s)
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
		t := tagOf(s)
		if (isClusterImage(t.Name) && (buildable[t] || tags[t].Image != "")) || kept[t] || !o.mustPull(s, tags[t], time.Now()) {
			continue
		}
		due = append(due, api.PullRequest{TagName: t, OrCached: tags[t].Image == "" && !buildable[t] && o.policy(s) != policyAlways})
	}

	var failed []error
	for _, p := range e.pullAll(ctx, due, o.QuietPull) {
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
func (e *Engine) pullAll(ctx context.Context, requests []api.PullRequest, quiet bool) (all []pulled) {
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

// withImage returns an app of the files with the image that its tag stands for. have is the app so far.
func withImage(a, have app.App, tags map[api.TagName]app.ImageTag) app.App {
	name := a.ComposeImage()
	t, known := tags[api.TagName{Project: app.ProjectOf(a.Name), Name: name}]
	if !known {
		if isBuildOf(have, untagged(a.Image)) {
			a.Image = have.Image
		}
		return a
	}

	a.Image = t.Image
	a.Origin.Image = ""
	if t.Image != name {
		a.Origin.Image = name
	}

	// A tag without a time was taken from one of the project's apps, and others may have been running another version.
	if a.Image == have.Image && (isClusterImage(a.Image) || !t.At.IsZero()) {
		a.Digest = t.Digest
	}
	return a
}

// FollowTag returns a with the current digest of the image's tag in the cluster's registry, so that an update deploys
// that digest. Images in other registries are left alone.
func (e *Engine) FollowTag(ctx context.Context, a app.App) (app.App, error) {
	if !isClusterImage(a.Image) {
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
