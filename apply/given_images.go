package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/app/imagetag"
	"lattice/apply/manifest"
)

// GivenImages are images that were built elsewhere, such as in CI. The keys are the names of services, or of apps without their project.
type GivenImages map[string]string

// of returns the image for an app, or "".
func (g GivenImages) of(a app.App) string {
	short, _ := app.SplitName(a.Name)
	if image, exists := g[short]; exists {
		return image
	}
	return g[a.ServiceName()]
}

// check returns a Failure if an image is for none of the apps.
func (g GivenImages) check(apps []app.App) error {
	var names []string
	for _, a := range apps {
		short, _ := app.SplitName(a.Name)
		names = append(names, short, a.ServiceName())
	}

	for _, name := range slices.Sorted(maps.Keys(g)) {
		if !slices.Contains(names, name) {
			return &Failure{
				Kind: BadInput,
				Err:  fmt.Errorf("there is no app %.100q to get an image", name),
				Hint: "name one of these: " + strings.Join(sortedSet(names), ", "),
			}
		}
	}
	return nil
}

// PinImages returns the images with the digests that their tags have now, so that a tag which was pushed again is deployed again.
func (e *Engine) PinImages(ctx context.Context, project string, images GivenImages) (GivenImages, error) {
	pinned := GivenImages{}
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

// UseImages gives apps other images than the files name or build. Services that share the image of a build still do.
func (f *Files) UseImages(images GivenImages) error {
	var apps []app.App
	built := map[api.TagName]string{}
	for _, s := range f.specs {
		apps = append(apps, s.App)
		if image := images.of(s.App); image != "" && s.Build != nil {
			built[tagOf(s)] = image
		}
	}

	for i := range f.specs {
		s := &f.specs[i]
		if image := cmp.Or(images.of(s.App), built[tagOf(*s)]); image != "" {
			s.App.Image = image
			s.App.Origin.Image = ""
			s.Build = nil
			s.Pull = manifest.Pull{Named: true}
		}
	}
	return images.check(apps)
}

// PrepareSourceImage is PrepareSource for a directory whose image is given.
func (e *Engine) PrepareSourceImage(ctx context.Context, name string, images GivenImages, env map[string]string) (*Deployment, error) {
	a, err := e.appOrDefault(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := images.check([]app.App{a}); err != nil {
		return nil, err
	}
	source := app.ReleaseSource{App: name, Variables: []string{"*"}}
	source.Apps = map[string]app.AppInputs{name: {Build: digestOf(buildArgs(source, env))}}
	return e.planImage(ctx, source, a, app.Spec{Image: images.of(a), Env: env}, false)
}

// PrepareGivenImages is like Prepare for the apps that a project has, of which some get other images. The release keeps the source of
// the previous one.
func (e *Engine) PrepareGivenImages(ctx context.Context, project string, images GivenImages) (*Deployment, error) {
	files := &Files{keepsSource: true}
	state, err := e.readState(ctx, files)
	if err != nil {
		return nil, err
	}

	var apps []app.App
	for _, s := range state.Apps {
		if a := s.App; app.ProjectOf(a.Name) == project && a.Image != "" && !a.IsService() && !a.Origin.OneOff {
			apps = append(apps, a)
		}
	}
	if err := images.check(apps); err != nil {
		return nil, err
	}

	for _, a := range apps {
		s := manifest.Spec{App: a, ImageOnly: true}
		s.App.Image = cmp.Or(images.of(a), a.Image)
		s.App.Env = maps.Clone(a.Env)
		maps.DeleteFunc(s.App.Env, func(name, _ string) bool { return !slices.Contains(a.LastDeclared().Variables, name) })
		for _, d := range a.Origin.DependsOn {
			if i := slices.IndexFunc(apps, func(other app.App) bool { return other.ServiceName() == d.Service }); i >= 0 {
				s.DependsOn = append(s.DependsOn, deployedDependency(&a, &apps[i]))
			}
		}
		files.specs = append(files.specs, s)
	}
	return e.plan(ctx, files, state, Options{}, nil)
}
