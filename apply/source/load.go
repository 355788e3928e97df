// Package source reads app files and Compose projects, and packs and uploads the local files that they name. Start at [Load], which
// needs no brain. The package runs where the files are: in ltc, or in the sandbox of a deploy on the brain.
package source

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/app/fork"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// A Source says which files to load, and stands in for the working directory and environment of a process. Files may
// name any others, which are read with the rights of this process, but not through links that a service may have made.
type Source struct {
	Dir string            // where relative paths start; empty: the process's working directory
	Env map[string]string // for variables in the files

	// Paths are app files, Compose files and directories of such files; "-" is Stdin. If Paths is empty, the source is
	// a Compose project.
	Paths []string
	Stdin io.Reader

	// ComposeFiles are the files of the Compose project. Later files override earlier files, and "-" is Stdin. The
	// default is the variable COMPOSE_FILE, or else the standard file names in ProjectDir or Dir, or in the nearest
	// parent directory.
	ComposeFiles []string
	ProjectDir   string   // the base of relative paths in the files; empty: the directory of the first file
	Profiles     []string // replace COMPOSE_PROFILES
	Services     []string // the services named in a command, which must exist; their profiles are turned on
	EnvFiles     []string // supply variables that Env lacks; later files win; empty: COMPOSE_ENV_FILES, or else .env

	Project        string // for Compose services; empty: the Compose project's name
	CurrentProject string // for names without a project in app files; empty: app.DefaultProject
	Set            string // see app.App.ApplySet; empty: the name of the Compose project, file or directory
	Host           string // the machine that has the files, for app.App.AppliedFrom

	// Directories says how to provide the files and directories that Compose services mount. If empty, the files are
	// copied without asking a cell, which would grant access based on the rights of this process.
	Directories DirectoryMode

	// KeepMounted names mounts, such as ./media or /srv/media, that are neither turned into volumes nor copied for a failover.
	KeepMounted []string

	// LeaveData names the directories and volumes whose data the services may go on without. Plan's error has their names.
	LeaveData []string

	// Repository, if set, is the directory of a checkout, and makes Load report references to files outside that
	// directory. This check is not a security boundary: the process must be unable to read anything else.
	Repository string

	DeployCommand string // for a Repository: what deploys it in the same way from the top of a checkout

	// Generated names what Lattice has made ComposeFiles from, for messages. It's empty for the user's own files.
	Generated string

	Override *compose.Override // changes a service for execute.Executor.RunOneOff; may be nil

	SkipUnsupported bool // ignore the parts of Compose files that aren't supported

	// AsCompose is set for the 'compose' commands, which people run all day. prepare.Files then reports Files.Notes
	// along with the deployment's notes, but only if a service is created or changed, and asks less about other
	// directories.
	AsCompose bool

	// Written returns the result of WrittenDirectories, or nil if the cluster can't be asked. The function is
	// only called for files with links or named pipes, and may be nil, because an Env checks the links again before
	// using the files.
	Written func() []string

	// Variables returns the values that the cluster has for a project; nil stands for none. Load goes on after an error,
	// which prepare.Files then returns.
	Variables func(ctx context.Context, project string) (app.ProjectVariables, error)

	Consent Consent // to uploading files from outside the project
	Blanks  Blanks  // only for a Repository

	reader *safefs.Reader // opens all files; see confine
	stored *storedLoad    // set by LoadStored
}

// Files holds the apps, secrets and log drains described in a set of files.
type Files struct {
	Warnings []string
	Notes    []string // notes on features that work differently in Lattice

	Compose ComposeProject // the last Compose project in the files, if any

	Source      Source
	Set         string // that the apps belong to; empty: unnamed
	Specs       []manifest.Spec
	Secrets     []compose.Secret   // with unique names
	LogDrains   []app.LogDrain     // with unique names
	Databases   []compose.Database // with unique names
	External    []externalMount
	unsupported []string
	localPaths  []string // of all files and directories that the apps need
	outside     []outsideFiles
	withValues  []outsideFiles // the files that were read for settings and secrets, and not to be copied or built
	Uploads     Uploads
	Deferred    map[string]app.App // by name: the apps with binds as they were described, until directories.Place has run
	paths       []string           // the absolute paths of the app files and Compose files, in order
	LeftOut     []string           // what a fork doesn't get, besides the settings of its apps

	Stored       app.ReleaseSource  // see plan.Deployment.Source
	KeepsSource  bool               // there are no files, and the release keeps the previous source
	Edition      string             // the app.Declared.Edition of the apps that these files change
	variables    []loadedVariables  // one for each Compose project
	variablesErr error              // of Source.Variables
	Reservation  *apply.Reservation // from prepare.Reserve; may be nil

	forkURLs map[string]fork.Replacements // by project; set by EnterForks
}

// Reader returns the reader that has opened the files, and must open all others; see Confine.
func (d *Files) Reader() *safefs.Reader { return d.Source.reader }

// Paths returns the absolute paths of the app files and Compose files, without those that they include.
func (d *Files) Paths() []string { return slices.Clone(d.paths) }

// IsStored reports whether the files come from LoadStored.
func (d *Files) IsStored() bool { return d.Source.stored != nil }

// Load reads and validates the files of src. Even with an error, the result has the warnings and notes so far.
func Load(ctx context.Context, src Source) (*Files, error) {
	src.reader = &safefs.Reader{Written: src.Written}
	files, err := loadFiles(ctx, src)
	if refusal := src.checkLinks(); refusal != nil {
		return &Files{}, refusal
	}
	return files, err
}

func newFiles(src Source) *Files {
	d := &Files{Source: src, Uploads: Uploads{reader: src.reader}, Deferred: map[string]app.App{}}
	d.Edition = rand.Text()
	d.Uploads.Warn = func(format string, args ...any) { d.Warnings = append(d.Warnings, fmt.Sprintf(format, args...)) }
	return d
}

func loadFiles(ctx context.Context, src Source) (*Files, error) {
	d := newFiles(src)
	if err := checkDirectoryMode(src.Directories); err != nil {
		return d, err
	}

	project, paths := src.splitOverrides()
	if len(src.Paths) == 0 || project != nil {
		d.Source.ComposeFiles = slices.Concat(src.ComposeFiles, project)
		if err := d.addComposeFiles(ctx); err != nil {
			return d, err
		}
	}
	if len(paths) > 0 {
		d.Source.Env = src.Env // the other files have their own .env
	}

	for _, path := range paths {
		if err := d.add(ctx, path); err != nil {
			return d, err
		}
	}

	d.noteUnusedFiles()
	return d, d.finish()
}

// ErrUnsupported is returned if Compose files ask for something that Lattice lacks.
var ErrUnsupported = errors.New("some parts are not supported")

// finish completes and checks d after the last file.
func (d *Files) finish() error {
	d.Set = cmp.Or(d.Source.Set, d.Set)
	if len(d.unsupported) > 0 && !d.Source.SkipUnsupported {
		return &apply.Failure{
			Kind:    apply.BadInput,
			Err:     ErrUnsupported,
			Details: d.unsupported,
			Hint:    "remove them from the file, or ignore them with --skip-unsupported",
		}
	}

	for _, u := range d.unsupported {
		d.Warnings = append(d.Warnings, "ignored: "+u)
	}
	return d.Validate()
}

// Validate checks each app by itself, and that names are unique.
func (d *Files) Validate() error {
	var problems []string
	seen := map[string]bool{}
	for _, s := range d.Specs {
		if err := WithRouteOptions(s.App, app.App{}, s.RouteOptions).Validate(); err != nil {
			problems = append(problems, s.App.Name+": "+strings.ReplaceAll(err.Error(), "\n", "\n"+s.App.Name+": "))
		}
		if seen[s.App.Name] {
			problems = append(problems, s.App.Name+" is described twice")
		}
		seen[s.App.Name] = true
	}
	if len(problems) == 0 {
		return nil
	}
	return apply.Fail(apply.BadInput, errors.New(strings.Join(problems, "\n")))
}

const stdinName = "standard input"

// add reads path: a file, all files in a directory, or standard input.
func (d *Files) add(ctx context.Context, path string) error {
	if path == "-" && d.Source.Stdin != nil {
		file, err := d.Source.readFile(path)
		if err != nil {
			return err
		}
		return d.parse(ctx, localpath.Abs(".", d.Source.Dir), file)
	}

	path = localpath.Abs(path, d.Source.Dir)
	info, err := safefs.Inspect(path)
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	if !info.IsDir() {
		d.setDefaultName(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))
		file, err := ReadText(d.Source.reader, path)
		if err != nil {
			return err
		}
		return d.parse(ctx, filepath.Dir(path), file)
	}
	return d.addDir(ctx, path)
}

func (d *Files) addDir(ctx context.Context, path string) error {
	full, err := filepath.Abs(path)
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	d.setDefaultName(filepath.Base(full))
	entries, err := safefs.List(path)
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	var project []compose.File // Compose files of a directory are merged into one project
	found := false
	for _, e := range entries {
		if e.IsDir() || !slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(e.Name())) {
			continue
		}

		found = true
		file, err := ReadText(d.Source.reader, filepath.Join(path, e.Name()))
		if err != nil {
			return err
		}
		if isComposeName(e.Name()) {
			project = append(project, file)
			continue
		}
		if err := d.parse(ctx, path, file); err != nil {
			return err
		}
	}
	if !found {
		return apply.Fail(apply.BadFile, fmt.Errorf("%s contains no .yaml, .yml or .json file", path))
	}
	if len(project) > 0 {
		slices.SortFunc(project, func(a, b compose.File) int { return cmp.Compare(len(a.Name), len(b.Name)) }) // the override comes last
		return d.addProject(ctx, path, project)
	}
	return nil
}

// isComposeName reports whether Compose loads files with that name by default.
func isComposeName(name string) bool {
	base := strings.TrimSuffix(name, filepath.Ext(name))
	return slices.Contains([]string{"compose", "docker-compose", "compose.override", "docker-compose.override"}, base) &&
		filepath.Ext(name) != ".json"
}

// setDefaultName derives the name of the set from a file or directory, if there is none.
func (d *Files) setDefaultName(text string) {
	clean := strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', '0' <= r && r <= '9', r == '-', r == '_':
			return r
		}
		return '-'
	}, strings.ToLower(text))
	clean = strings.Trim(clean[:min(len(clean), app.MaxNameBytes)], "-_")
	d.Set = cmp.Or(d.Set, clean)
}

// parse adds the apps of a file in either format.
func (d *Files) parse(ctx context.Context, dir string, file compose.File) error {
	if manifest.IsCompose(file.Content) {
		return d.addProject(ctx, dir, []compose.File{file})
	}

	specs, drains, err := manifest.Parse(file.Content)
	if err != nil {
		return apply.Fail(apply.BadInput, fmt.Errorf("%s: %w", file.Name, err))
	}

	inProject := func(typed string) string {
		name, project := app.SplitName(typed)
		if name == typed {
			project = cmp.Or(d.Source.CurrentProject, project)
		}
		return app.JoinName(name, project)
	}

	d.paths = append(d.paths, fileNames([]compose.File{file})...)
	renameApps(specs, inProject)
	renameLogDrains(drains, inProject)
	d.renameForFork(ctx, specs, drains)
	d.fillUnset(ctx, specs)
	d.keepPart(dir, []compose.File{file}, nil)
	d.LogDrains = append(d.LogDrains, drains...)
	return d.addSpecs(specs, dir, sourceFiles(file))
}

// addProject adds the apps of Compose files to Source.Project, or else to a project named after the Compose project.
func (d *Files) addProject(ctx context.Context, dir string, files []compose.File) error {
	full, err := filepath.Abs(dir)
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	d.Source.Env = withProfiles(d.Source.Env, d.Source.Profiles)
	p, err := d.loadProject(ctx, full, files)
	if err != nil {
		return composeError(files, err)
	}

	d.keepProject(full, files, p)
	project := cmp.Or(d.Source.Project, p.Name)
	d.Compose = ComposeProject{Name: project, Dir: full, Files: &p, reader: d.Source.reader, consent: d.Source.Consent}
	if len(d.Specs) == 0 && p.Name != "" {
		d.Set = p.Name
	}

	inProject := func(name string) string { return app.JoinName(name, project) }
	renameApps(p.Specs, inProject)
	RenameSecrets(p.Secrets, inProject)
	renameLogDrains(p.LogDrains, inProject)
	for _, db := range p.Databases {
		db.Name = inProject(db.Name)
		d.Databases = append(d.Databases, db)
	}
	d.External = append(d.External, externalMounts(p)...)
	if project == app.DefaultProject && p.Name != "" {
		keepVolumes(p.Specs, p.Name)
	}

	for i := range p.Specs {
		p.Specs[i].App.AppliedFrom = d.Source.Host + ":" + full
		p.Specs[i].App.Origin.Files = fileNames(files)
	}

	d.paths = append(d.paths, fileNames(files)...)
	d.Secrets = append(d.Secrets, p.Secrets...)
	d.LogDrains = append(d.LogDrains, p.LogDrains...)
	d.Notes = append(d.Notes, p.Notes...)
	d.Warnings = append(d.Warnings, p.Warnings...)
	d.unsupported = append(d.unsupported, p.Unsupported...)
	return d.addSpecs(p.Specs, full, append(sourceFiles(files...), p.LocalFiles...))
}

// sourceFiles returns where files were read from: they may be links.
func sourceFiles(files ...compose.File) (all []manifest.LocalFile) {
	for _, f := range files {
		if path, err := filepath.Abs(f.Name); err == nil && f.Name != stdinName {
			all = append(all, manifest.LocalFile{Path: path, Use: "read for its apps"})
		}
	}
	return all
}

// addSpecs adds apps whose files are in dir. local lists the files that they need besides their own.
func (d *Files) addSpecs(specs []manifest.Spec, dir string, local []manifest.LocalFile) error {
	if d.Source.stored != nil {
		return d.addStoredSpecs(specs, dir)
	}

	d.noteValues(dir, specs, local)
	for _, s := range specs {
		local = append(local, s.LocalFiles()...)
		d.keepInputs(s, dir)
	}
	d.localPaths = append(d.localPaths, localpath.Abs(".env", dir))
	for _, f := range local {
		d.localPaths = append(d.localPaths, localpath.Abs(f.Path, dir))
	}
	if root := d.Source.Repository; root != "" {
		if err := checkInRepository(root, dir, local); err != nil {
			return err
		}
	}

	if err := d.noteOutside(dir, local); err != nil {
		return err
	}

	for i := range specs {
		if len(specs[i].Binds) > 0 {
			described, err := deferBinds(&specs[i])
			if err != nil {
				return err
			}
			d.Deferred[specs[i].App.Name] = described
		}
		if err := d.Uploads.Pack(&specs[i].App, dir); err != nil {
			return fmt.Errorf("%s: %w", specs[i].App.Name, err)
		}
	}

	d.Specs = append(d.Specs, specs...)
	return nil
}

// keepVolumes leaves the volumes of apps in a Compose project although the apps themselves are in
// the default project, which may also contain apps from other Compose projects.
func keepVolumes(specs []manifest.Spec, project string) {
	for _, s := range specs {
		for i, v := range s.App.Volumes {
			if v.Shared && !strings.Contains(v.Source, ".") {
				s.App.Volumes[i].Source += "." + project
			}
		}
	}
}

// TagOf returns the name of the tag that an app of the files uses.
func TagOf(s manifest.Spec) api.TagName {
	return api.TagName{Project: app.ProjectOf(s.App.Name), Name: s.App.ComposeImage()}
}

// OmitsService reports whether any of the apps is missing from the Compose files. Other files and profiles of the
// project may define that app.
func (d *Files) OmitsService(apps []string) bool {
	isService := func(s manifest.Spec) bool { return s.App.AppliedFrom != "" }
	return slices.ContainsFunc(d.Specs, isService) && slices.ContainsFunc(apps, func(name string) bool {
		return !slices.ContainsFunc(d.Specs, func(s manifest.Spec) bool { return s.App.Name == name })
	})
}

// Owns reports whether an app or log drain of that set is managed by these files.
func (f *Files) Owns(name, set string) bool {
	inProject := func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) == app.ProjectOf(name) }
	return set != "" && set == f.Set && slices.ContainsFunc(f.Specs, inProject)
}

// Describes reports whether an app is in the files.
func (f *Files) Describes(name string) bool {
	return slices.ContainsFunc(f.Specs, func(spec manifest.Spec) bool { return spec.App.Name == name })
}

// IsOrphan reports whether an app belongs to the set of the files, but isn't defined in any file.
func (f *Files) IsOrphan(s app.Status) bool {
	return !f.Describes(s.App.Name) && s.App.Image != "" && f.Owns(s.App.Name, s.App.ApplySet) && f.Compose.WouldOrphan(s)
}
