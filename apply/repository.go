package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/buildpacks"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// HasComposeFile reports whether Compose would find a file in a directory that has files with these names.
func HasComposeFile(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(composeNames, name) })
}

// AppFilesIn returns the app files in a repository's directory: lattice.yaml, or else all YAML files in the first
// conventional directory where any file looks like an app file. All files are returned so that a malformed file causes
// an error, rather than an app being pruned.
func AppFilesIn(dir string) []string {
	for _, name := range []string{"lattice.yaml", "lattice.yml"} {
		if path := filepath.Join(dir, name); isFile(path) {
			return []string{path}
		}
	}

	for _, sub := range []string{".", ".lattice", "lattice", "apps", "deploy"} {
		var files []string
		entries, _ := safefs.List(filepath.Join(dir, sub)) // most don't exist
		for _, e := range entries {
			if ext := filepath.Ext(e.Name()); !e.IsDir() && (ext == ".yaml" || ext == ".yml") && !strings.HasPrefix(e.Name(), ".") {
				files = append(files, filepath.Join(dir, sub, e.Name()))
			}
		}
		if slices.ContainsFunc(files, looksLikeAppFile) {
			return files
		}
	}

	return nil
}

// looksLikeAppFile doesn't parse the file, because files with syntax errors must be recognized too.
func looksLikeAppFile(path string) bool {
	file, err := readFile(nil, path)
	has := func(key string) bool { return regexp.MustCompile(`(?m)^` + key + `:`).Match(file.Content) }
	return err == nil && ((has("name") && has("image")) || (has("apps") && has(`[ -]+image`)))
}

// checkInRepository returns a Failure if files need something that the checkout at root doesn't have. The check only
// serves to explain: a missing directory would otherwise count as empty. Confining the process to the repository is the
// kernel's job.
func checkInRepository(root, dir string, files []manifest.LocalFile) error {
	for _, f := range files {
		if g, isGit := manifest.ParseGitURL(f.Path); isGit {
			return &Failure{
				Kind: BadInput,
				Err:  fmt.Errorf("%s is another repository, which the brain doesn't fetch", g),
				Hint: "build it with 'ltc image build NAME DIR', and name the image in the file",
			}
		}

		path := absPath(f.Path, dir)
		_, missing := safefs.Inspect(path)
		_, missingLink := safefs.InspectLink(path)
		rel, err := filepath.Rel(root, path)
		inside := err == nil && filepath.IsLocal(rel) && (missing == nil || missingLink != nil)
		if !inside && path != "/etc/localtime" && path != "/etc/timezone" {
			return &Failure{
				Kind: BadInput,
				Err:  fmt.Errorf("%q is not in the repository, so it can't be %s", f.Path, f.Use),
				Hint: "commit the file itself instead of a link or a path to it, or use a secret or a volume",
			}
		}
	}

	return nil
}

// PrepareSource is like Prepare for a directory with a Dockerfile or with source for buildpacks. The directory is
// built, and the plan gives the image and the variables in env to the app with the given full name. An existing app
// loses the variables that only an earlier call gave it, and keeps all other settings.
func (e *Engine) PrepareSource(ctx context.Context, name, dir string, env map[string]string, preview bool) (*Deployment, error) {
	short, project := app.SplitName(name)
	a, err := e.appOrDefault(ctx, name)
	if err != nil {
		return nil, err
	}

	source := app.ReleaseSource{App: name, Variables: []string{"*"}, BuildArgs: buildArgsIn(dir)}
	args := buildArgs(source, env)
	source.Apps = map[string]app.AppInputs{name: {Build: digestOf(args)}}

	image := app.ClusterImagePrefix + project + "/" + short
	if !preview {
		r := app.BuildRequest{Build: app.Build{Image: image, Source: filepath.Base(dir)}, Project: BuildProject(name)}
		if _, err := safefs.InspectLink(filepath.Join(dir, "Dockerfile")); errors.Is(err, fs.ErrNotExist) {
			r.Builder = buildpacks.AutoBuilder
			e.Progress.Info("Using buildpacks, because there is no Compose file, app file or Dockerfile.")
		} else {
			e.Progress.Info("Using Dockerfile.")
		}

		r.Args = args
		made, err := e.Build(ctx, r, dir, BuildTarget{Apps: []app.App{a}})
		if err != nil {
			return nil, err
		}
		if a, err = e.appOrDefault(ctx, name); err != nil { // it may have changed during the build
			return nil, err
		}
		image = untagged(made.Image) + "@" + made.Digest
	}
	return e.planImage(ctx, source, a, app.Spec{Image: image, Env: env}, preview)
}

// PrepareStoredApp is PrepareSource for the source of an earlier release. The app keeps its image.
func (e *Engine) PrepareStoredApp(ctx context.Context, source app.ReleaseSource, env map[string]string) (*Deployment, error) {
	s, err := e.Brain.App(ctx, source.App)
	if err != nil {
		return nil, err
	}
	if digestOf(buildArgs(source, env)) != source.Apps[source.App].Build {
		e.Progress.Warn("%s", notRebuilt(source.App, source.Author.Trigger))
	}
	if commit, ok := s.App.Env[app.CommitVariable]; ok { // the app may have been rolled back
		env = maps.Clone(env)
		env[app.CommitVariable] = commit
	}
	return e.planImage(ctx, source, s.App, app.Spec{Image: s.App.Image, Env: env}, false)
}

var (
	argWord        = regexp.MustCompile(`(\w[\w.-]*)(?:=(?:"(?:\\.|[^"])*"|'[^']*'|\S)*)?`) // NAME or NAME=DEFAULT
	argInstruction = regexp.MustCompile(`(?im)^[ \t]*ARG[ \t]((?:.*\\\r?\n)*.*)`)
)

// buildArgsIn returns app.ReleaseSource.BuildArgs for a directory. A Dockerfile only gets the variables that it
// declares, because builds act on some others, such as HTTP_PROXY.
func buildArgsIn(dir string) (names []string) {
	dockerfile, err := readFile(nil, filepath.Join(dir, "Dockerfile"))
	if err != nil {
		return []string{"*"}
	}

	for _, match := range argInstruction.FindAllSubmatch(dockerfile.Content, -1) {
		for _, word := range argWord.FindAllSubmatch(match[1], -1) {
			names = append(names, string(word[1]))
		}
	}
	return sortedSet(names)
}

// buildArgs returns the variables in env that the build of source gets.
func buildArgs(source app.ReleaseSource, env map[string]string) map[string]string {
	args := map[string]string{}
	for name, value := range env {
		if slices.Contains(source.BuildArgs, name) || slices.Equal(source.BuildArgs, []string{"*"}) {
			args[name] = value
		}
	}
	return args
}

// planImage plans to give a, the current or default app, the image and the variables of want.
func (e *Engine) planImage(
	ctx context.Context, source app.ReleaseSource, a app.App, want app.Spec, preview bool,
) (_ *Deployment, err error) {
	var state State
	if a.Image != "" {
		state.Apps = []app.Status{{App: a}}
	}

	if a.Compose { // starting the containers relies on information from Plan
		state, err = e.readState(ctx, &Files{})
	} else {
		state.Projects, err = e.Brain.Projects(ctx)
	}
	if err != nil {
		return nil, err
	}

	spec := manifest.Spec{App: app.App{Name: a.Name, Spec: want}, ImageOnly: true}
	short, _ := app.SplitName(a.Name)
	files := &Files{set: cmp.Or(a.ApplySet, short), specs: []manifest.Spec{spec}, stored: source}
	if err := files.enterForks(ctx, state); err != nil {
		return nil, err
	}
	return e.plan(ctx, files, state, Options{Preview: preview}, nil)
}

// appOrDefault returns the named app, or else a new app without an image.
func (e *Engine) appOrDefault(ctx context.Context, name string) (app.App, error) {
	s, err := e.Brain.App(ctx, name)
	if err = ignoreNotFound(err); err != nil || s.App.Image != "" {
		return s.App, err
	}
	return app.App{Name: name, Scale: app.Scale{Instances: 1}}.WithDefaults(), nil
}
