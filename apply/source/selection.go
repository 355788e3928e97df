package source

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/apply/yaml"
	"lattice/internal/safefs"
)

// This file decides what an app.Selection means in a checkout. ltc and the brain both ask it, so that they agree.

// Selected is what a Selection stands for in a checkout. Without Compose files and app files, the directory itself is built.
type Selected struct {
	Selection app.Selection // with a Path that is a directory
	Top, Dir  string        // of the checkout, and the directory at that Path; absolute

	IsCompose bool
	appFiles  []string
	options   map[string]string
}

// ComposeOptions returns the project's variables that configure Compose itself, such as COMPOSE_FILE.
func ComposeOptions(vars app.ProjectVariables) map[string]string {
	options := vars.Env()
	maps.DeleteFunc(options, func(name, _ string) bool { return !compose.IsOption(name) })
	return options
}

// Select returns what s stands for in the checkout at top, or a Failure if it doesn't fit. options are from ComposeOptions.
func Select(top string, s app.Selection, options map[string]string) (Selected, error) {
	if err := s.Validate(); err != nil {
		return Selected{}, apply.Fail(apply.BadInput, err)
	}

	chosen := filepath.Join(top, filepath.FromSlash(s.Path))
	if err := checkFetched(chosen); err != nil {
		return Selected{}, err
	}
	info, err := safefs.Inspect(chosen)
	if err != nil {
		return Selected{}, misfit(app.SelectPath, "the repository has no file or directory %q", s.Path)
	}
	isFile := !info.IsDir()
	if isFile && len(s.Files) > 0 {
		return Selected{}, misfit(app.SelectPath, "the path %q is a file, so other files can't be chosen in it", s.Path)
	}
	if isFile {
		s = s.With(app.SelectionChange{Path: new(path.Dir(s.Path)), Files: []string{path.Base(s.Path)}})
	}

	found := Selected{Selection: s, Top: top, Dir: filepath.Join(top, filepath.FromSlash(s.Path)), options: options}
	switch {
	case len(s.Files) > 0:
		err = found.classify(isFile)
	case HasComposeProject(found.Dir, options):
		found.IsCompose = true
	default:
		found.appFiles = AppFilesIn(found.Dir)
	}
	if err != nil {
		return Selected{}, err
	}
	return found, found.checkDetails()
}

// ErrMisfit is the cause of an error about a Selection that doesn't fit the checkout.
var ErrMisfit = errors.New("the selection doesn't fit")

// misfit returns the Failure for an option of a Selection that doesn't fit the checkout. It may be left from an earlier deploy.
func misfit(option, format string, args ...any) error {
	return &apply.Failure{
		Kind: apply.BadInput,
		Err:  app.WithCause(fmt.Errorf(format, args...), ErrMisfit),
		Hint: fmt.Sprintf("what an earlier deploy has chosen stays: choose again with --%s, or in a push with -o %[1]s=…; "+
			"--%[1]s= and -o %[1]s= bring back the default", option),
	}
}

// HasComposeProject reports whether a directory has a Compose file of a standard name, or one that COMPOSE_FILE names in env or in .env.
func HasComposeProject(dir string, env map[string]string) bool {
	return ComposeFilesIn(dir) != nil || hasComposeFileVariable(dir, env)
}

// hasComposeFileVariable only counts files that exist, because the variable may be meant for another of the project's sources.
func hasComposeFileVariable(dir string, env map[string]string) bool {
	if all, err := compose.WithDotEnv(nil, dir, env); err == nil { // the file may need the project's other variables
		env = all
	}
	return slices.ContainsFunc(composeFilesOf(env), func(name string) bool { return localpath.IsFile(localpath.Abs(name, dir)) })
}

// files returns the absolute paths of the files that the Selection names.
func (s Selected) files() (paths []string) {
	for _, name := range s.Selection.Files {
		paths = append(paths, filepath.Join(s.Dir, filepath.FromSlash(name)))
	}
	return paths
}

// classify finds out which kind of files the Selection names. areYAML says that they are no Dockerfile, whatever they are called.
func (s *Selected) classify(areYAML bool) error {
	var dockerfiles, ofProcesses []string
	for i, name := range s.files() {
		if !localpath.IsFile(name) {
			return misfit(app.SelectFile, "the repository has no file %q", path.Join(s.Selection.Path, s.Selection.Files[i]))
		}

		if isProcessFile(s.Selection.Files[i]) {
			ofProcesses = append(ofProcesses, s.Selection.Files[i])
			continue
		}

		// A Dockerfile need not be valid text.
		isYAML := areYAML || slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
		file, err := ReadText(nil, name)
		if err != nil && isYAML {
			return err
		}

		_, broken := yaml.Documents(file.Content)
		switch {
		case manifest.IsCompose(file.Content), isYAML && broken != nil && !looksLikeAppFile(name):
			s.IsCompose = true
		case !isYAML:
			dockerfiles = append(dockerfiles, s.Selection.Files[i])
		}
	}

	ofDirectory := slices.Concat(dockerfiles, ofProcesses)
	isMixed := len(ofDirectory) > 0 && len(ofDirectory) < len(s.Selection.Files)
	switch {
	case !isMixed && len(dockerfiles) > 1:
		return misfit(app.SelectFile, "%q and %q would both be Dockerfiles: choose at most one Dockerfile", dockerfiles[0], dockerfiles[1])
	case isMixed:
		return misfit(app.SelectFile, "%q is no Compose file or app file, so it can't be combined with these files: "+
			"choose at most one Dockerfile and the Procfile", ofDirectory[0])
	case len(ofDirectory) == 0 && !s.IsCompose:
		s.appFiles = s.files()
	}
	return nil
}

// checkDetails refuses profiles without Compose files, and a stage without a Dockerfile.
func (s Selected) checkDetails() error {
	if profiles := s.Selection.Profiles; len(profiles) > 0 && !s.IsCompose {
		return misfit(app.SelectProfile, "the profile %s is chosen, but no Compose file is deployed", profiles[0])
	}

	hasDockerfile := chosenDockerfile(s.Selection) != "" || RecipeOf(s.Dir) == FromDockerfile
	switch target := s.Selection.Target; {
	case target == "":
	case s.HasFiles():
		return misfit(app.SelectTarget, "the stage %s is chosen, but the deploy has Compose files or app files instead of a Dockerfile", target)
	case !hasDockerfile:
		return misfit(app.SelectTarget, "the stage %s is chosen, but there is no Dockerfile", target)
	}
	return nil
}

// HasFiles reports whether Compose files or app files describe the apps.
func (s Selected) HasFiles() bool { return s.IsCompose || s.appFiles != nil }

// Into returns src with the directory, the files and the profiles of s.
func (s Selected) Into(src Source) Source {
	src.Dir = s.Dir
	src.Paths = s.appFiles
	src.Profiles = s.Selection.Profiles
	if s.IsCompose {
		src.ComposeFiles = s.files()
	}

	env := map[string]string{}
	maps.Copy(env, s.options)
	maps.Copy(env, src.Env)
	src.Env = env
	return src
}

// Buildable describes the directory of a Selected that has no files. If its Dockerfile can't be read, the build says why.
func (s Selected) Buildable() (Buildable, error) {
	b := Buildable{Dir: s.Dir, Recipe: RecipeOf(s.Dir), Selection: s.Selection}
	if chosenDockerfile(s.Selection) != "" {
		b.Recipe = FromDockerfile
	}
	if b.Recipe != FromDockerfile {
		return b, nil
	}

	var err error
	file, _ := ReadFile(nil, filepath.Join(b.Dir, filepath.FromSlash(b.dockerfileName())))
	b.Dockerfile, err = ParseDockerfile(file.Content, s.Selection.Target)
	if missing, ok := errors.AsType[*noStageError](err); ok {
		return b, misfit(app.SelectTarget, "%s has no stage %s; %s",
			path.Join(s.Selection.Path, b.dockerfileName()), s.Selection.Target, available("named stages", missing.stages))
	}
	return b, nil
}

// available lists the names from which the user can choose.
func available(plural string, names []string) string {
	if len(names) == 0 {
		return "there are no " + plural
	}
	return fmt.Sprintf("the %s are %.500s", plural, strings.Join(names, ", "))
}

// dockerfileName returns the slash-separated path of the Dockerfile from b.Dir.
func (b Buildable) dockerfileName() string {
	if name := chosenDockerfile(b.Selection); name != "" {
		return name
	}
	return manifest.DockerfileIn(b.Dir)
}

// chosenDockerfile returns the Dockerfile that s names, or "". s must not name Compose files or app files.
func chosenDockerfile(s app.Selection) string {
	if i := slices.IndexFunc(s.Files, func(name string) bool { return !isProcessFile(name) }); i >= 0 {
		return s.Files[i]
	}
	return ""
}

// WithSelection returns build with the chosen Dockerfile and stage. As in Docker, the Dockerfile may lie outside the context.
func (b Buildable) WithSelection(build app.Build) (app.Build, error) {
	build.Target = b.Selection.Target
	if chosenDockerfile(b.Selection) == "" {
		return build, nil
	}

	name := filepath.FromSlash(b.dockerfileName())
	if filepath.IsLocal(name) {
		build.Dockerfile = b.dockerfileName()
		return build, nil
	}
	file, err := ReadFile(nil, filepath.Join(b.Dir, name))
	build.Inline = string(file.Content)
	return build, err
}

// Means is Recipe.Means with what the user has chosen.
func (b Buildable) Means() string {
	switch {
	case b.Selection.IsZero():
		return b.Recipe.Means()
	case b.Recipe == FromDockerfile:
		return b.DescribeDockerfile()
	}
	return b.Recipe.Means() + " from " + b.Selection.Path
}

// DescribeDockerfile names the Dockerfile as seen from the top of the repository, and its stage.
func (b Buildable) DescribeDockerfile() string {
	return path.Join(b.Selection.Path, b.dockerfileName()) + b.Selection.Details()
}

// ChangeProfiles refuses profiles that no service has. It makes orphans of the services that only the former profiles have enabled.
func (f *Files) ChangeProfiles(former []string) error {
	p := f.Compose.Files
	if p == nil {
		return nil
	}

	known := p.Profiles()
	for _, profile := range f.Source.Profiles {
		if profile != "*" && !slices.Contains(known, profile) {
			return misfit(app.SelectProfile, "no service has the profile %s; %s", profile, available("profiles", known))
		}
	}
	p.Disabled = slices.DeleteFunc(p.Disabled, func(service string) bool { return p.IsInProfiles(service, former) })
	return nil
}

// SelectionFlags returns the flags of 'ltc deploy' that make a change, quoted for a shell.
func SelectionFlags(change app.SelectionChange) (flags []string) {
	for _, option := range change.Options() {
		name, value, _ := strings.Cut(option, "=")
		flags = append(flags, "--"+name+"="+apply.ShellWord(value))
	}
	return flags
}

// DeployCommand returns the command that repeats a deploy on the brain at the top of a checkout. A new choice only stays once a deploy has
// succeeded, so the command has it, too.
func DeployCommand(d app.Release, former app.Selection) string {
	words := []string{fmt.Sprintf("ltc deploy --project %s --name %s", d.Project, d.Name)}
	return strings.Join(append(words, SelectionFlags(d.Selection.ChangeFrom(former))...), " ")
}

// composeFilesOf returns the paths in the variable COMPOSE_FILE.
func composeFilesOf(env map[string]string) []string {
	if env["COMPOSE_FILE"] == "" {
		return nil
	}

	separator := env["COMPOSE_PATH_SEPARATOR"]
	if separator == "" {
		separator = string(os.PathListSeparator)
	}
	return strings.Split(env["COMPOSE_FILE"], separator)
}
