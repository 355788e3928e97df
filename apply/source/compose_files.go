package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/apply/yaml"
	"lattice/internal/safefs"
)

// composeNames are the files that Compose looks for, in this order.
var composeNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// overrideNames are the files that Compose looks for, in this order, beside the main Compose file.
var overrideNames = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}

// ComposeFilesIn returns the file that Docker Compose would choose in dir, followed by the override file, if any. The
// result is nil if dir has no Compose file.
func ComposeFilesIn(dir string) (files []string) {
	for _, names := range [][]string{composeNames, overrideNames} {
		i := slices.IndexFunc(names, func(name string) bool { return localpath.IsFile(filepath.Join(dir, name)) })
		if i < 0 {
			break
		}
		files = append(files, filepath.Join(dir, names[i]))
	}
	return files
}

// A ComposeProject is the project that a 'compose' command acts on.
type ComposeProject struct {
	Name string // the Lattice project that the apps belong to
	Dir  string // absolute; empty without files

	// Files holds the services described in the files, with names that include the project. If only the project's name
	// was given, Files is nil, and commands act on the project's services in the cluster.
	Files *compose.Project

	reader *safefs.Reader // that has read Files
	target string         // see Source.target

	consent Consent
}

// Has reports whether the files define an app or task in their active profiles. Without files, Has reports whether the
// name is in the project.
func (p ComposeProject) Has(name string) bool {
	if p.Files == nil {
		return app.ProjectOf(name) == p.Name
	}
	return slices.ContainsFunc(p.Files.Specs, func(s manifest.Spec) bool { return s.App.Name == name })
}

// AppName returns the full name of the app for a service.
func (p ComposeProject) AppName(service string) string {
	return app.JoinName(compose.AppName(service), p.Name)
}

// OpenProject returns the Compose project of src, for commands that create no containers. As in Docker Compose, no file
// is read if src has a Project but no ComposeFiles, and COMPOSE_PROJECT_NAME is enough if no file is found.
func OpenProject(ctx context.Context, src Source) (ComposeProject, error) {
	if src.Project != "" && len(src.ComposeFiles) == 0 {
		return ComposeProject{Name: src.Project}, nil
	}
	p, err := src.openFiles(ctx)
	if name := src.Env["COMPOSE_PROJECT_NAME"]; name != "" && errors.Is(err, errNoComposeFile) {
		return ComposeProject{Name: compose.ProjectName(name)}, nil
	}
	if errors.Is(err, errNoComposeFile) {
		err = fmt.Errorf("%w, or the project with -p, as in 'ltc compose -p PROJECT ps'", err)
	}
	return p, err
}

// ProjectIn returns the name of the Compose project in src.Dir, or "" if there is none. Its variables need not be set.
func ProjectIn(src Source) string {
	src.reader = &safefs.Reader{Written: src.Written}
	dir, files, err := src.readComposeFiles()
	if err != nil || ComposeFilesIn(src.Dir) == nil {
		return ""
	}
	return compose.NameOf(src.reader, dir, files, src.composeEnv())
}

// OpenFiles is OpenProject for commands that need the files, even if the project is named.
func OpenFiles(ctx context.Context, src Source) (ComposeProject, error) { return src.openFiles(ctx) }

func (src *Source) openFiles(ctx context.Context) (ComposeProject, error) {
	src.reader = &safefs.Reader{Written: src.Written}
	dir, files, err := src.readComposeFiles()
	if err != nil {
		return ComposeProject{}, err
	}

	o := compose.Options{Services: src.Services, Describe: true}
	p, err := compose.LoadWith(ctx, src.reader, dir, files, src.composeEnv(), o)
	hasBuilds := slices.ContainsFunc(p.Specs, func(s manifest.Spec) bool { return s.Build != nil }) // the loader drops args without a value
	if err != nil || len(p.Variables.Unknown) > 0 || hasBuilds {
		o.Stored = src.storedFor(ctx, dir, files).stored // if the cluster can't be asked, the command says so
	}
	if len(o.Stored.Own)+len(o.Stored.Remembered)+len(o.Stored.Provided) > 0 {
		p, err = compose.LoadWith(ctx, src.reader, dir, files, src.composeEnv(), o)
	}
	if err != nil {
		if err := src.checkLinks(); err != nil {
			return ComposeProject{}, err
		}
		return ComposeProject{}, composeError(files, err)
	}

	name := cmp.Or(src.Project, p.Name)
	renameApps(p.Specs, func(short string) string { return app.JoinName(short, name) })
	if name == app.DefaultProject {
		keepVolumes(p.Specs, p.Name)
	}
	return ComposeProject{Name: name, Dir: dir, Files: &p, reader: src.reader, target: src.target(), consent: src.Consent}, nil
}

// LoadConfig reads the Compose project of src for 'compose config'.
func LoadConfig(ctx context.Context, src Source, o compose.ConfigOptions) (*compose.Config, error) {
	src.reader = &safefs.Reader{Written: src.Written}
	dir, files, err := src.readComposeFiles()
	if err != nil {
		return nil, err
	}

	asking, cancel := context.WithTimeout(ctx, 3*time.Second) // this works without a cluster, too
	defer cancel()

	o.Stored = src.storedFor(asking, dir, files).stored
	c, err := compose.LoadConfig(ctx, src.reader, dir, files, src.composeEnv(), o)
	if refusal := src.checkLinks(); refusal != nil {
		return nil, refusal
	}
	if err != nil {
		return nil, composeError(files, err)
	}
	return c, nil
}

// composeError adds the name of the first file to an error of the loader, unless the error begins with a file's name.
func composeError(files []compose.File, err error) error {
	message := strings.TrimPrefix(err.Error(), "validating ")
	message = strings.TrimPrefix(message, "failed to parse ")
	if slices.ContainsFunc(files, func(f compose.File) bool { return strings.HasPrefix(message, f.Name+": ") }) {
		return apply.Fail(apply.BadInput, api.Errorf(err, "%s", message))
	}
	if missing := (*compose.NoServiceError)(nil); !errors.As(err, &missing) {
		err = fmt.Errorf("%s: %w", files[0].Name, err)
	}
	return apply.Fail(apply.BadInput, err)
}

// composeEnv returns the variables for the loader. In the default project, a Compose project keeps its own name.
func (src *Source) composeEnv() map[string]string {
	env := map[string]string{}
	maps.Copy(env, src.Env)
	if src.Project != "" && src.Project != app.DefaultProject && src.stored == nil {
		env["COMPOSE_PROJECT_NAME"] = src.Project
	}
	return env
}

// fileNames returns the absolute paths of files.
func fileNames(files []compose.File) (paths []string) {
	for _, f := range sourceFiles(files...) {
		paths = append(paths, f.Path)
	}
	return paths
}

// addComposeFiles adds the source's Compose project.
func (d *Files) addComposeFiles(ctx context.Context) error {
	dir, files, err := d.Source.readComposeFiles()
	if err != nil {
		return err
	}

	mayBeCompose := func(f compose.File) bool {
		_, broken := yaml.Documents(f.Content) // addProject says where
		return broken != nil || manifest.IsCompose(f.Content)
	}
	if !slices.ContainsFunc(files, mayBeCompose) {
		return apply.Fail(apply.BadInput, fmt.Errorf("%s is not a Compose file: use 'ltc apply -f %[1]s'", files[0].Name))
	}
	return d.addProject(ctx, dir, files)
}

// readComposeFiles returns the project's absolute directory and at least one file. It replaces src.Env by a copy that includes
// Profiles and the variables of files, except for .env in the project's directory.
func (src *Source) readComposeFiles() (dir string, files []compose.File, err error) {
	paths := src.ComposeFiles
	if src.ProjectDir != "" {
		dir = localpath.Abs(src.ProjectDir, src.Dir)
	} else if i := slices.IndexFunc(paths, func(path string) bool { return path != "-" }); i >= 0 {
		dir = filepath.Dir(localpath.Abs(paths[i], src.Dir))
	}

	shell := src.Env
	envDir := cmp.Or(dir, src.Dir)
	if err := src.readEnvFiles(envDir); err != nil { // they may set COMPOSE_FILE
		return "", nil, apply.Fail(apply.BadFile, err)
	}

	if len(paths) == 0 {
		paths = composeFilesOf(src.Env)
	}
	if len(paths) == 0 {
		if paths, err = findComposeFiles(cmp.Or(dir, src.Dir)); err != nil {
			return "", nil, apply.Fail(apply.BadFile, err)
		}
	}

	for _, path := range paths {
		file, err := src.readFile(path)
		if err != nil {
			return "", nil, err
		}
		files = append(files, file)
		if dir == "" && path != "-" {
			dir = filepath.Dir(file.Name)
		}
	}

	if dir, err = filepath.Abs(cmp.Or(dir, src.Dir)); err != nil {
		return "", nil, apply.Fail(apply.BadFile, err)
	}

	if storedPath(envDir) == storedPath(dir) && !compose.IsTrue(src.Env["COMPOSE_DISABLE_ENV_FILE"]) { // the loader reads that .env again
		maps.DeleteFunc(src.Env, func(name, _ string) bool {
			_, inShell := shell[name]
			return !inShell && !compose.IsOption(name)
		})
	}
	return dir, files, nil
}

// readEnvFiles replaces src.Env by a copy with Profiles and the variables of EnvFiles, or else of dir/.env.
func (src *Source) readEnvFiles(dir string) (err error) {
	paths := src.EnvFiles
	if len(paths) == 0 {
		paths = strings.FieldsFunc(src.Env["COMPOSE_ENV_FILES"], func(r rune) bool { return r == ',' })
	}

	env := map[string]string{}
	if len(paths) == 0 {
		found, err := compose.WithDotEnv(src.reader, dir, src.Env)
		if err != nil && !src.IsOnBrain() { // there it may require stored values, and the loader reads it with those
			return err
		}
		maps.Copy(env, found)
	}

	for _, path := range paths {
		more, err := compose.ReadEnvFile(src.reader, localpath.Abs(path, src.Dir), func(name string) (string, bool) {
			if value, ok := src.Env[name]; ok {
				return value, true
			}
			value, ok := env[name]
			return value, ok
		})
		if err != nil {
			return err
		}
		maps.Copy(env, more)
	}

	maps.Copy(env, src.Env)
	if len(paths) > 0 {
		env["COMPOSE_DISABLE_ENV_FILE"] = "true" // the named env files replace .env
	}
	src.Env = withProfiles(env, src.Profiles)
	return nil
}

// withProfiles returns a copy of env in which the profiles, if there are any, replace COMPOSE_PROFILES.
func withProfiles(env map[string]string, profiles []string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, env)
	if len(profiles) > 0 {
		all["COMPOSE_PROFILES"] = strings.Join(profiles, ",")
	}
	return all
}

// readFile reads a file, or Stdin if path is "-".
func (src *Source) readFile(path string) (compose.File, error) {
	if path != "-" || src.Stdin == nil {
		return ReadText(src.reader, localpath.Abs(path, src.Dir))
	}
	data, err := safefs.ReadAll(stdinName, src.Stdin, manifest.MaxBytes)
	if err != nil {
		return compose.File{}, apply.Fail(apply.BadFile, err)
	}
	return decoded(compose.File{Name: stdinName, Content: data})
}

var errNoComposeFile = errors.New("there is no compose.yaml in this directory or above it: name a file with -f")

// findComposeFiles looks in dir and the directories above it.
func findComposeFiles(dir string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	for ; err == nil; dir = filepath.Dir(dir) {
		if files := ComposeFilesIn(dir); files != nil {
			return files, nil
		}
		if dir == filepath.Dir(dir) {
			err = errNoComposeFile
		}
	}
	return nil, err
}

// Reader returns the reader that has opened the files, and must open all others; see Confine.
func (p ComposeProject) Reader() *safefs.Reader { return p.reader }
