package source

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"lattice/api"
	"lattice/app"
	"lattice/app/fork"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// A storedLoad is the loading of an app.ReleaseSource. What the source doesn't have is taken from the apps as they are.
type storedLoad struct {
	source app.ReleaseSource
	live   map[string]app.App

	newImage map[string]bool // the apps for which the variables choose another image than before
}

// LoadStored is like Load for the source of an earlier release, whose Files must be at their paths. The result only has
// the apps that exist, with their current builds, mounts and copies of files, so deploying it moves no data.
func LoadStored(
	ctx context.Context, project string, source app.ReleaseSource, vars app.ProjectVariables, apps []app.Status,
) (*Files, error) {
	source.Apps = maps.Clone(source.Apps)
	d := newFiles(Source{
		Project:         project,
		CurrentProject:  project,
		Set:             source.Set,
		SkipUnsupported: source.SkipUnsupported,
		Variables:       FixedVariables(vars),
		reader:          &safefs.Reader{},
		stored:          &storedLoad{source, apply.LiveApps(apps), map[string]bool{}},
	})

	for _, part := range source.Parts {
		var files []compose.File
		for _, f := range part.Files {
			files = append(files, compose.File{Name: f.Path, Content: []byte(f.Content)})
		}

		var err error
		d.Source.Env = part.Compose
		switch {
		case len(files) == 0:
		case len(part.Compose) == 0:
			err = d.parse(ctx, part.Dir, files[0])
		default:
			err = d.addProject(ctx, part.Dir, files)
		}
		if err != nil {
			return d, err
		}
	}

	for _, s := range d.Secrets {
		isMounted := slices.ContainsFunc(d.Specs, func(spec manifest.Spec) bool { return MountsSecret(spec.App, s.Name) })
		if isMounted && s.File() != "" && localpath.IsMissing(s.File()) {
			return d, needsFiles("the file of the secret " + s.Name)
		}
	}
	d.Secrets = slices.DeleteFunc(d.Secrets, func(s compose.Secret) bool { return s.File() != "" })
	d.Databases = nil // like the apps, they are only created from real files
	d.paths = nil     // no files were chosen, so there are none to report
	return d, d.finish()
}

// FixedVariables returns a Source.Variables for a deploy that is limited to one project.
func FixedVariables(vars app.ProjectVariables) func(context.Context, string) (app.ProjectVariables, error) {
	return func(context.Context, string) (app.ProjectVariables, error) { return vars, nil }
}

func needsFiles(what string) error {
	return &apply.Failure{
		Kind: apply.BadInput,
		Err:  fmt.Errorf("this would change %s, which requires the project's files", what),
		Hint: "add --no-deploy, and then deploy the project as usual",
	}
}

// addStoredSpecs is addSpecs for LoadStored.
func (d *Files) addStoredSpecs(specs []manifest.Spec, dir string) error {
	stored := d.Source.stored
	for _, s := range specs {
		have, exists := stored.live[s.App.Name]
		if !exists || app.ProjectOf(have.Name) != d.Source.Project {
			continue
		}

		before := stored.source.Apps[have.Name]
		now := inputsOf(s, dir)
		if now.Mounts != before.Mounts || !takeMounts(&s.App, have) {
			return needsFiles("what " + have.Name + " mounts")
		}
		if now.Build != before.Build {
			d.Warnings = append(d.Warnings, NotRebuilt(have.Name, stored.source.Author.Trigger))
		}
		if now.Image != before.Image {
			stored.newImage[have.Name] = true
			before.Image = now.Image
			stored.source.Apps[have.Name] = before
		}

		if s.ImpliedRestart && have.LastDeclared().Restart == app.RestartNever { // set by an 'up' in the foreground
			s.App.Restart = app.RestartNever
		}
		if s.App.Instances == have.LastDeclared().Instances { // no variable has changed it, so a scaled app keeps its number
			s.HasInstances = false
		}

		s.Binds = nil
		s.Watch = nil
		s.Pull.Policy = ""
		s.App.AppliedFrom = have.AppliedFrom
		s.App.Origin.Files = have.Origin.Files
		if have.LastDeclared().PlacementRules.Cell != "" { // after a rollback, the source may be older than a conversion
			s.App.PlacementRules.Cell = cmp.Or(s.App.PlacementRules.Cell, before.Cell)
		}
		s.DependsOn = slices.DeleteFunc(s.DependsOn, func(o manifest.Dependency) bool { return stored.live[o.App].Name == "" })
		if err := d.Uploads.Pack(&s.App, dir); err != nil { // configs whose text is in the file
			return fmt.Errorf("%s: %w", have.Name, err)
		}
		d.Specs = append(d.Specs, s)
	}
	return nil
}

// NotRebuilt says how new values reach the build of an app. trigger is how its source came to the brain. The commands name the
// project, because in the directory of a fork's parent they would deploy production.
func NotRebuilt(name string, trigger app.ReleaseTrigger) string {
	project := app.ProjectOf(name)
	how := "deploy its files to the project " + project + " again"
	switch trigger {
	case app.TriggerGit:
		how = fmt.Sprintf("run 'ltc repository sync %s --force'", project)
	case app.TriggerPush:
		how = fmt.Sprintf("run 'ltc deploy --project %s', or 'git commit --allow-empty -m Rebuild' and push", project)
	case app.TriggerUp:
		how = fmt.Sprintf("run '%s up -d --build' in the project's directory, with your usual options", apply.ComposeCommand(project))
	case app.TriggerApply:
		how = fmt.Sprintf("run 'ltc apply --project %s' in the project's directory, with your usual options", project)
	}
	return name + " keeps its image, which was built with other values: to rebuild it, " + how
}

// takeMounts replaces the local files and directories of a by the mounts and copies that have has in their places. It
// reports whether have has all of them.
func takeMounts(a *app.App, have app.App) bool {
	var places []string
	for _, v := range a.Volumes {
		if v.Folder != "" {
			places = append(places, v.Path)
		}
	}
	for _, f := range a.ConfigFiles {
		if f.Source != "" {
			places = append(places, f.Path)
		}
	}
	if len(places) == 0 {
		return true
	}

	a.Volumes = slices.DeleteFunc(slices.Clone(a.Volumes), func(v app.Volume) bool { return v.Folder != "" })
	for _, v := range have.Volumes {
		isInnerCopy := v.Files != "" && slices.ContainsFunc(places, func(at string) bool { return app.IsWithin(v.Path, at) })
		if apply.VolumeAt(*a, v.Path) < 0 && (isInnerCopy || slices.Contains(places, v.Path)) {
			a.Volumes = append(a.Volumes, v)
		}
	}

	a.ConfigFiles = slices.DeleteFunc(slices.Clone(a.ConfigFiles), func(f app.ConfigFile) bool { return f.Source != "" })
	for _, f := range have.ConfigFiles {
		if slices.Contains(places, f.Path) {
			a.ConfigFiles = append(a.ConfigFiles, f)
		}
	}

	// Another order would be a change.
	slices.SortStableFunc(a.Volumes, func(x, y app.Volume) int { return apply.VolumeAt(have, x.Path) - apply.VolumeAt(have, y.Path) })
	slices.SortStableFunc(a.ConfigFiles, func(x, y app.ConfigFile) int {
		return apply.ConfigFileAt(have, x.Path) - apply.ConfigFileAt(have, y.Path)
	})
	return !slices.ContainsFunc(places, func(at string) bool { return apply.VolumeAt(*a, at) < 0 && apply.ConfigFileAt(*a, at) < 0 })
}

// KeepsCurrentImage reports whether an app of a stored source names the image that it has. It then keeps that image, even
// if a pull or a build has moved the tag since.
func (f *Files) KeepsCurrentImage(a app.App) bool {
	if f.Source.stored == nil {
		return false
	}
	have := f.Source.stored.live[a.Name]
	isNamedAfter := func(project string, a app.App) bool { return a.ComposeImage() == fork.BuiltImage(project, a) }
	isRenamed := f.Compose.Files != nil && isNamedAfter(f.Compose.Files.Name, a) && isNamedAfter(f.Source.Project, have) // in a fork
	return isRenamed || have.ComposeImage() == a.ComposeImage()
}

// ImageTags returns the tags for an app of the files. have is the app so far.
func (f *Files) ImageTags(a, have app.App, state apply.State) map[api.TagName]app.ImageTag {
	if !f.KeepsCurrentImage(a) {
		return state.Images
	}
	name := a.ComposeImage()
	return map[api.TagName]app.ImageTag{{Project: app.ProjectOf(a.Name), Name: name}: {Name: name, Image: have.Image, Digest: have.Digest}}
}

// StoredInputs returns what the source of LoadStored has recorded about an app, and whether the variables now choose another image.
func (f *Files) StoredInputs(name string) (inputs app.AppInputs, hasNewImage bool) {
	return f.Source.stored.source.Apps[name], f.Source.stored.newImage[name]
}

// KeepsLogDrains reports whether the files come from LoadStored, and describe the same log drains as before.
func (f *Files) KeepsLogDrains() bool {
	return f.IsStored() && f.Source.stored.source.LogDrains == DigestOf(f.LogDrains)
}
