package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/manifest"
	"lattice/cli/cmdutil"
)

// fileFlags select the files that describe apps.
type fileFlags struct {
	paths           []string
	set             string
	skipUnsupported bool

	project []string // Compose files of one project, in place of paths
}

func (f *fileFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&f.paths, "file", "f", nil, "read apps from `FILE`, a folder, or a Compose file; - is standard input; may be repeated")
	cmd.Flags().BoolVar(&f.skipUnsupported, "skip-unsupported", false, "ignore parts of a Compose file that aren't supported")
}

// registerSet adds the flag that names the set.
func (f *fileFlags) registerSet(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.set, "set", "", "`NAME` of the set that the apps belong to [the Compose project, else the name of the file or folder]")
}

// check chooses the Compose file of the current folder if no file was given, and fails if there is none.
func (f *fileFlags) check(cmd *cobra.Command) error {
	if len(f.paths) > 0 {
		return nil
	}
	if !slices.ContainsFunc(composeNames, isFile) {
		return cmdutil.UsageError(cmd, "%s needs -f FILE, or a compose.yaml in this folder", cmd.Name())
	}
	var c composeCmd
	err := c.prepare()
	f.project = c.files
	return err
}

// manifests are apps as files describe them.
type manifests struct {
	st          *cmdutil.Streams
	set         string // name of the set that the apps belong to; empty: unnamed
	specs       []manifest.Spec
	secrets     []compose.Secret // with unique names
	logDrains   []app.LogDrain   // the same
	notes       []string
	warnings    []string
	unsupported []string
	routerPorts []int // of the brain; known after dropReservedPorts
	files       cmdutil.Uploads
}

// load reads the files, and prints notes about what works differently here.
func (f *fileFlags) load(ctx context.Context, st *cmdutil.Streams) (manifests, error) {
	d := manifests{st: st, files: cmdutil.Uploads{St: st}}
	if len(f.project) > 0 {
		if err := d.addComposeFiles(ctx, f.project); err != nil {
			return d, err
		}
	}
	for _, path := range f.paths {
		if err := d.add(ctx, path); err != nil {
			return d, err
		}
	}
	if f.set != "" {
		d.set = f.set
	}
	for _, w := range d.warnings {
		st.Warn("%s", w)
	}
	for _, n := range d.notes {
		st.Info("note: %s", n)
	}
	if len(d.unsupported) > 0 && !f.skipUnsupported {
		return d, &cmdutil.Failure{
			Code: cmdutil.ExitSyntax, Err: errors.New("some parts are not supported"), Details: d.unsupported,
			Hint: "remove them from the file, or ignore them with --skip-unsupported",
		}
	}
	for _, u := range d.unsupported {
		st.Warn("ignored: %s", u)
	}
	return d, d.validate()
}

// dropReservedPorts removes the TCP and UDP routes of Compose services at ports that the brain
// uses itself, apart from those of the router.
func (d *manifests) dropReservedPorts(ctx context.Context, brain *client.Client) error {
	published := func(s manifest.Spec) bool { return len(s.App.PortRoutes) > 0 }
	if !slices.ContainsFunc(d.specs, published) {
		return nil
	}
	info, err := brain.Info(ctx)
	if err != nil {
		return fmt.Errorf("ask for the brain's ports: %w", err)
	}
	d.routerPorts = info.RouterPorts
	for i := range d.specs {
		a := &d.specs[i].App
		if a.AppliedFrom == "" {
			continue
		}
		a.PortRoutes = slices.DeleteFunc(a.PortRoutes, func(r app.PortRoute) bool {
			who := info.ReservedPorts[r.ExternalPort]
			if who != "" {
				d.st.Info("note: %s: port %d is not opened, because %s uses it: use another port", a.Name, r.ExternalPort, who)
			}
			return who != ""
		})
	}
	return nil
}

// validate checks each app by itself, and that names are unique.
func (d manifests) validate() error {
	var problems []string
	seen := map[string]bool{}
	for _, s := range d.specs {
		if err := s.App.Validate(); err != nil {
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
	return cmdutil.Fail(cmdutil.ExitSyntax, errors.New(strings.Join(problems, "\n")))
}

// add reads path: a file, all files in a folder, or standard input.
func (d *manifests) add(ctx context.Context, path string) error {
	if path == "-" {
		data, err := io.ReadAll(io.LimitReader(d.st.In, manifest.MaxBytes+1))
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read standard input: %w", err))
		}
		return d.parse(ctx, ".", compose.File{Name: "standard input", Content: data})
	}
	info, err := os.Stat(path)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	if !info.IsDir() {
		d.setDefaultName(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))
		file, err := readFile(path)
		if err != nil {
			return err
		}
		return d.parse(ctx, filepath.Dir(path), file)
	}
	return d.addFolder(ctx, path)
}

func (d *manifests) addFolder(ctx context.Context, path string) error {
	full, err := filepath.Abs(path)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	d.setDefaultName(filepath.Base(full))
	entries, err := os.ReadDir(path)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	var project []compose.File // Compose files of a folder are merged into one project
	found := false
	for _, e := range entries {
		if e.IsDir() || !slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(e.Name())) {
			continue
		}
		found = true
		file, err := readFile(filepath.Join(path, e.Name()))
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
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("%s contains no .yaml, .yml or .json file", path))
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
	return slices.Contains([]string{"compose", "docker-compose", "compose.override", "docker-compose.override"}, base) && filepath.Ext(name) != ".json"
}

// setDefaultName derives the name of the set from a file or folder, if there is none.
func (d *manifests) setDefaultName(text string) {
	clean := strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', '0' <= r && r <= '9', r == '-', r == '_':
			return r
		}
		return '-'
	}, strings.ToLower(text))
	clean = strings.Trim(clean[:min(len(clean), app.MaxNameBytes)], "-_")
	d.set = cmp.Or(d.set, clean)
}

// parse adds the apps of a file in either format.
func (d *manifests) parse(ctx context.Context, dir string, file compose.File) error {
	if manifest.IsCompose(file.Content) {
		return d.addProject(ctx, dir, []compose.File{file})
	}
	specs, drains, err := manifest.Parse(file.Content)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%s: %w", file.Name, err))
	}
	renameApps(specs, d.st.FullName)
	renameLogDrains(drains, d.st.FullName)
	d.logDrains = append(d.logDrains, drains...)
	return d.addSpecs(specs, dir, sourceFiles(file))
}

// addProject adds the apps of Compose files. They are in the project of --project, else in one
// that is called like the Compose project.
func (d *manifests) addProject(ctx context.Context, dir string, files []compose.File) error {
	full, err := filepath.Abs(dir)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	p, err := compose.Load(ctx, full, files, environment())
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%s: %w", files[0].Name, err))
	}
	project := cmp.Or(d.st.Project, p.Name)
	if project != app.DefaultProject {
		renameNetworks(p.Specs, p.Name+"_", project+"_")
		p.Name = project
	}
	if len(d.specs) == 0 && p.Name != "" {
		d.set = p.Name
	}
	host, err := os.Hostname()
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	if err := d.findExternalVolumes(ctx, p, project); err != nil {
		return err
	}
	inProject := func(name string) string { return app.JoinName(name, project) }
	renameApps(p.Specs, inProject)
	renameSecrets(p.Secrets, inProject)
	renameLogDrains(p.LogDrains, inProject)
	if project == app.DefaultProject && p.Name != "" {
		keepVolumes(p.Specs, p.Name)
	}
	for i := range p.Specs {
		p.Specs[i].App.AppliedFrom = host + ":" + full
	}
	d.secrets = append(d.secrets, p.Secrets...)
	d.logDrains = append(d.logDrains, p.LogDrains...)
	d.notes = append(d.notes, p.Notes...)
	d.warnings = append(d.warnings, p.Warnings...)
	d.unsupported = append(d.unsupported, p.Unsupported...)
	return d.addSpecs(p.Specs, full, append(sourceFiles(files...), p.LocalFiles...))
}

// sourceFiles returns where files were read from: they may be links.
func sourceFiles(files ...compose.File) (all []manifest.LocalFile) {
	for _, f := range files {
		if path, err := filepath.Abs(f.Name); err == nil {
			all = append(all, manifest.LocalFile{Path: path, Use: "read for its apps"})
		}
	}
	return all
}

// addSpecs adds apps, whose files are in dir. First it names the files outside of dir that they need, or that are
// among local: who applies somebody else's project must see that it takes ~/.ssh along.
func (d *manifests) addSpecs(specs []manifest.Spec, dir string, local []manifest.LocalFile) error {
	for _, s := range specs {
		local = append(local, s.LocalFiles()...)
	}
	outside, err := manifest.Outside(dir, local)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	for _, f := range outside {
		d.st.Warn("%s", f)
	}
	for i := range specs {
		if err := d.files.Pack(&specs[i].App, dir); err != nil {
			return fmt.Errorf("%s: %w", specs[i].App.Name, err)
		}
	}
	d.specs = append(d.specs, specs...)
	return nil
}

// renameApps changes the names of apps, also where others refer to them.
func renameApps(specs []manifest.Spec, rename func(string) string) {
	for i := range specs {
		s := &specs[i]
		s.App.Name = rename(s.App.Name)
		for i, d := range s.DependsOn {
			s.DependsOn[i].App = rename(d.App)
		}
		for i, name := range s.App.PlacementRules.Avoid {
			s.App.PlacementRules.Avoid[i] = rename(name)
		}
	}
}

// renameNetworks replaces the prefix of shared networks that belong to the project of a file.
func renameNetworks(specs []manifest.Spec, from, to string) {
	for _, s := range specs {
		for i, network := range s.App.Networks {
			if name, own := strings.CutPrefix(network, from); own {
				s.App.Networks[i] = to + name
			}
		}
	}
}

func renameSecrets(secrets []compose.Secret, rename func(string) string) {
	for i := range secrets {
		secrets[i].Name = rename(secrets[i].Name)
	}
}

// keepVolumes leaves the volumes of apps in a Compose project although the apps themselves are in
// the default project, where those of other Compose projects may be, too.
func keepVolumes(specs []manifest.Spec, project string) {
	for _, s := range specs {
		for i, v := range s.App.Volumes {
			if v.Shared && !strings.Contains(v.Source, ".") {
				s.App.Volumes[i].Source += "." + project
			}
		}
	}
}

// environment returns the caller's environment variables.
func environment() map[string]string {
	env := map[string]string{}
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		env[name] = value
	}
	return env
}

func readFile(path string) (compose.File, error) {
	text, err := cmdutil.ReadSmallFile(path)
	if err != nil {
		return compose.File{}, cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read %s: %w", path, err))
	}
	return compose.File{Name: path, Content: []byte(text)}, nil
}
