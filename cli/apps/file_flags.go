package apps

import (
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

// fileFlags select the files that describe apps.
type fileFlags struct {
	source.Source
	brain *client.Client // see client
}

// client returns the same client each time, so that loading the files and deploying them share a connection.
func (f *fileFlags) client() (_ *client.Client, err error) {
	if f.brain == nil {
		f.brain, err = cmdutil.Client()
	}
	return f.brain, err
}

func (f *fileFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&f.Paths, "file", "f", nil,
		"read apps from `FILE`, a directory, or a Compose file; - is standard input; may be repeated")
	cmd.Flags().BoolVar(&f.SkipUnsupported, "skip-unsupported", false, "ignore parts of a Compose file that aren't supported")
	leaveDataFlag(cmd, &f.LeaveData)
	f.registerAllowUpload(cmd.Flags())
}

func (f *fileFlags) registerAllowUpload(fl *pflag.FlagSet) {
	fl.StringArrayVar(&f.Consent.Allowed, "allow-upload", nil, "don't ask before uploading `PATH` from outside the project; may be repeated")
}

func leaveDataFlag(cmd *cobra.Command, names *[]string) {
	cmd.Flags().StringArrayVar(names, "leave-data", nil,
		"let apps continue without the data in the directory or volume `NAME`, which isn't deleted; may be repeated")
}

// registerSet adds the flags that name the set, and choose its services.
func (f *fileFlags) registerSet(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.Profiles, "profile", nil, "also use the services in the Compose profile `NAME`; may be repeated")
	cmd.Flags().StringVar(&f.Set, "set", "",
		"put the apps in the set `NAME` (default: the Compose project, or the name of the file or directory)")
}

// check fails if no file was given, and the working directory has no Compose file.
func (f *fileFlags) check(cmd *cobra.Command) error {
	if len(f.Paths) == 0 && !source.HasComposeProject(".", environment()) {
		return cmdutil.UsageError(cmd, "%s needs -f FILE, or a compose.yaml in this directory", cmd.Name())
	}
	return nil
}

// source completes the flags with this process's environment, input and project.
func (f *fileFlags) source(st *cmdutil.Streams) source.Source {
	src := f.Source
	src.Env = environment()
	src.Stdin = st.In
	src.Project = compose.ProjectName(st.Project)
	src.CurrentProject = st.CurrentProject()

	src.Directories = cmp.Or(src.Directories, source.DirectoryMode(src.Env["LATTICE_DIRECTORIES"]), source.AutoDirectories)
	src.Written = writtenDirectories
	src.Variables = f.projectVariables
	src.Consent.Remembered = rememberedUploads
	if st.CanPrompt() {
		src.Consent.Ask = func(dir, question string, paths []string) bool { return askAboutUploads(st, dir, question, paths) }
	}
	return src
}

// environment returns the variables of this process.
func environment() map[string]string {
	env := map[string]string{}
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		env[name] = value
	}
	return env
}

// rememberedUploads is source.Consent.Remembered.
func rememberedUploads(dir string) []string {
	target, _ := cmdutil.CurrentTarget()
	return target.Uploads[dir]
}

// askAboutUploads is source.Consent.Ask.
func askAboutUploads(st *cmdutil.Streams, dir, question string, paths []string) bool {
	if !st.Confirm(question) {
		return false
	}

	err := cmdutil.ChangeSavedTarget(func(t *cmdutil.Target) {
		if t.Uploads == nil {
			t.Uploads = map[string][]string{}
		}
		t.Uploads[dir] = append(t.Uploads[dir], paths...)
	})
	if err != nil {
		st.Warn("can't remember that for the next deploy: %v", err)
	}
	return true
}

// projectVariables is source.Source.Variables.
func (f *fileFlags) projectVariables(ctx context.Context, project string) (app.ProjectVariables, error) {
	c, err := f.client()
	if err != nil {
		return app.ProjectVariables{}, err
	}
	return c.VariableValues(ctx, project)
}

// writtenDirectories is source.Source.Written. It gives up soon, because 'compose config' needs no cluster.
func writtenDirectories() []string {
	c, err := cmdutil.Client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()

	e := apply.Env{Brain: c}
	dirs, _ := source.WrittenDirectories(ctx, &e) // commands that need the cluster report that themselves
	return dirs
}

// load reads the files, and prints notes about what works differently here.
func (f *fileFlags) load(ctx context.Context, st *cmdutil.Streams) (files *source.Files, err error) {
	go compose.CompileSchema() // while the brain is asked for the project's variables

	src := f.source(st)
	if src.Host, err = os.Hostname(); err != nil {
		return nil, cmdutil.Fail(cmdutil.ExitFile, err)
	}

	files, err = source.Load(ctx, src)
	for _, w := range files.Warnings {
		st.Warn("%s", w)
	}

	if !src.AsCompose {
		for _, n := range files.Notes {
			st.Info("note: %s", n)
		}
	}
	return files, err
}
