package images

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/manifest"
	"lattice/cli/cmdutil"
	"lattice/cli/tasks"
)

// buildFlags are the flags that describe a build, before they are validated.
type buildFlags struct {
	memory, disk cmdutil.Megabytes
	cpuWeight    int

	file    string
	args    []string
	env     []string
	target  string
	noCache bool
	secrets []string
	builder string
	packs   []string
	timeout time.Duration
}

func (f *buildFlags) register(cmd *cobra.Command) {
	f.memory, f.disk = app.DefaultBuildMemoryMB, app.DefaultBuildDiskMB
	fl := cmd.Flags()
	fl.StringVarP(&f.file, "file", "f", "", "`PATH` of the Dockerfile inside DIR [Dockerfile]")
	fl.StringArrayVar(&f.args, "build-arg", nil, "set the build argument `NAME=VALUE`; NAME alone copies it from your environment; may be repeated")
	fl.StringVar(&f.target, "target", "", "build up to `STAGE` of the Dockerfile [the last]")
	fl.StringVar(&f.builder, "builder", "", "build with the buildpacks in `IMAGE` instead of a Dockerfile")
	fl.StringArrayVar(&f.packs, "buildpack", nil, "use the buildpack `ID[@VERSION]` of the builder; may be repeated [detected]")
	fl.StringArrayVarP(&f.env, "env", "e", nil, "set the variable `NAME=VALUE` for buildpacks; NAME alone copies it from your environment; may be repeated")
	fl.StringArrayVar(&f.secrets, "secret", nil, "let RUN --mount=type=secret,id=ID use a secret of the project: `NAME[:ID]`; may be repeated")
	fl.BoolVar(&f.noCache, "no-cache", false, "ignore the build cache")
	fl.VarP(&f.memory, "memory-mb", "m", "memory limit of the build, in MiB or like 512M or 2G")
	fl.VarP(&f.disk, "disk-mb", "d", "disk limit of the build, in MiB or like 512M or 10G")
	fl.IntVarP(&f.cpuWeight, "cpu-weight", "c", app.DefaultCPUWeight, "relative `WEIGHT` for CPU time, 1 to 100")
	fl.DurationVar(&f.timeout, "timeout", app.DefaultBuildTimeout, "cancel the build after `DURATION`")
}

// request returns a request to build dir as the flags say, in the project of an app.
func (f *buildFlags) request(cmd *cobra.Command, name, dir, forApp string) (app.BuildRequest, error) {
	if len(f.env) > 0 && f.builder == "" {
		return app.BuildRequest{}, cmdutil.UsageError(cmd, "--env is for buildpacks: use --build-arg with a Dockerfile")
	}
	if len(f.args) > 0 && f.builder != "" {
		return app.BuildRequest{}, cmdutil.UsageError(cmd, "--build-arg is for Dockerfiles: use --env with buildpacks")
	}
	args, err := cmdutil.ParseEnv(append(f.args, f.env...), os.LookupEnv)
	if err != nil {
		return app.BuildRequest{}, cmdutil.AsSyntaxError(err)
	}
	from := dir
	if abs, err := filepath.Abs(dir); err == nil {
		from = filepath.Base(abs)
	}
	r := app.BuildRequest{
		Build: app.Build{
			Image: app.ClusterImagePrefix + strings.TrimPrefix(name, app.ClusterImagePrefix), Source: from,
			Dockerfile: filepath.ToSlash(f.file), Target: f.target, Args: args, NoCache: f.noCache,
			Builder: f.builder, Buildpacks: f.packs,
		},
		Project: buildProject(forApp), MemoryMB: int(f.memory), DiskMB: int(f.disk), CPUWeight: f.cpuWeight, Timeout: app.Duration(f.timeout),
	}
	for _, text := range f.secrets {
		name, id, _ := strings.Cut(text, ":")
		if r.Secrets == nil {
			r.Secrets = map[string]string{}
		}
		r.Secrets[cmp.Or(id, name)] = name
	}
	if err := r.Validate(); err != nil {
		return r, cmdutil.AsSyntaxError(err)
	}
	return r, nil
}

// buildProject returns the project in which the image of an app is built.
func buildProject(forApp string) string {
	if _, project := app.SplitName(forApp); project != app.DefaultProject {
		return project
	}
	return ""
}

func newBuild(st *cmdutil.Streams) *cobra.Command {
	var f buildFlags
	cmd := &cobra.Command{
		Use:     "build NAME[:TAG] [DIR]",
		GroupID: cmdutil.GroupImages,
		Short:   "Build an image from a folder on a cell",
		Long: `Build an image from a folder on a cell and store it in the cluster's registry as
cluster/NAME. The folder needs a Dockerfile; --builder uses Cloud Native
Buildpacks instead. Files listed in .dockerignore are not uploaded; for buildpacks
that is .cfignore, or .gitignore if there is none. Base images are pulled through
the cluster's registry.

A build is a task that runs unprivileged in its own container: 'tasks --builds' lists it and
'logs' shows its output. Ctrl-C cancels it.`,
		Example: st.Program + " build web && " + st.Program + " create web cluster/web\n" +
			st.Program + " build shop:v2 ./shop -f deploy/Dockerfile --build-arg VERSION=2\n" +
			st.Program + " build site --builder paketobuildpacks/builder-jammy-base",
		Args: cmdutil.RangeArgs(1, 2, "NAME and DIR"),
	}
	f.register(cmd)
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		dir := "."
		if len(args) > 1 {
			dir = args[1]
		}
		r, err := f.request(cmd, args[0], dir, st.FullName("any"))
		if err != nil {
			return err
		}
		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		made, err := buildImage(cmd.Context(), st, b, r, dir)
		if err != nil {
			return err
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, made)
		}
		fmt.Fprintln(st.Out, made.Image)
		st.Info("Next: %s create APP %s", st.Program, made.Image)
		return nil
	}
	return cmd
}

// BuildForApp builds the image of an app from a folder, with the defaults of the
// build command, and returns its name.
func BuildForApp(st *cmdutil.Streams, cmd *cobra.Command, name, dir, builder string) (string, error) {
	var f buildFlags
	f.register(&cobra.Command{})
	f.builder = builder
	r, err := f.request(cmd, name, dir, name)
	if err != nil {
		return "", err
	}
	b, err := cmdutil.Client()
	if err != nil {
		return "", err
	}
	made, err := buildImage(cmd.Context(), st, b, r, dir)
	return made.Image, err
}

// BuildAll builds the images of apps in files. It refers to them by digest, so that
// a new image counts as a change. What several apps need is built once.
func BuildAll(ctx context.Context, st *cmdutil.Streams, specs []manifest.Spec) error {
	built := map[string]string{} // by name in the files
	for i, s := range specs {
		same := func(o manifest.Spec) bool { return reflect.DeepEqual(o.Build, s.Build) }
		if s.Build == nil || slices.ContainsFunc(specs[:i], same) {
			continue
		}
		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if err := s.Build.Validate(); err != nil {
			return cmdutil.AsSyntaxError(fmt.Errorf("%s: %w", s.App.Name, err))
		}
		made, err := buildImage(ctx, st, b, app.BuildRequest{Build: s.Build.Build, Project: buildProject(s.App.Name)}, s.Build.Dir)
		if err != nil {
			return err
		}
		built[s.Build.Image] = untagged(made.Image) + "@" + made.Digest
	}
	for i, s := range specs {
		specs[i].App.Image = cmp.Or(built[s.App.Image], s.App.Image)
	}
	return nil
}

// UseLastBuild refers to the images that were built last, for commands that only
// compare.
func UseLastBuild(specs []manifest.Spec, apps []app.Status) {
	for i, s := range specs {
		for _, live := range apps {
			if live.App.Name == s.App.Name && isBuildOf(live.App, untagged(s.App.Image)) {
				specs[i].App.Image = live.App.Image
			}
		}
	}
}

// isBuildOf reports whether an app runs an image with this name that was built for it. Those that users built
// who are limited to projects begin with the project, see repoFor.
func isBuildOf(a app.App, name string) bool {
	if !strings.HasPrefix(name, app.ClusterImagePrefix) {
		return false
	}
	_, project := app.SplitName(a.Name)
	inProject := app.ClusterImagePrefix + repoFor(strings.TrimPrefix(name, app.ClusterImagePrefix), []string{project}, project)
	return strings.HasPrefix(a.Image, name+"@") || strings.HasPrefix(a.Image, inProject+"@")
}

// untagged returns the name of an image in the cluster's registry without its tag.
func untagged(image string) string {
	name, _, _ := strings.Cut(image, ":")
	return name
}

// build builds an image from a folder and prints the output of the build.
func buildImage(ctx context.Context, st *cmdutil.Streams, b *client.Client, r app.BuildRequest, dir string) (made app.BuildResult, err error) {
	src, err := openSource(dir, r.Build)
	if err != nil {
		return made, err
	}
	who, err := b.Session(ctx)
	if err != nil {
		return made, err
	}
	r.Image = app.ClusterImagePrefix + repoFor(strings.TrimPrefix(r.Image, app.ClusterImagePrefix), who.Projects, cmp.Or(r.Project, app.DefaultProject))
	t, err := b.CreateBuild(ctx, r)
	if err != nil {
		return made, fmt.Errorf("build %s: %w", r.Image, err)
	}
	building, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if err := uploadSource(building, st, b, t.Name, src); err != nil {
			stop(err)
		}
	}()
	run := tasks.TaskFollower{St: st, Brain: b, Name: t.Name, Out: cmdutil.AsJSON} // standard output is for the image's name
	t, err = run.Wait(building)
	ended := building.Err() == nil
	stop(nil)
	<-sent
	if !ended {
		cancelBuild(context.WithoutCancel(ctx), st, b, run.Name)
		return made, fmt.Errorf("build %s: %w", r.Image, context.Cause(building))
	}
	if err != nil {
		return made, fmt.Errorf("build %s: %w", r.Image, err)
	}
	return buildResult(st, r, t)
}

// outcome returns the image of a finished build, or why it failed.
func buildResult(st *cmdutil.Streams, r app.BuildRequest, t app.Task) (made app.BuildResult, err error) {
	if t.Result != "" {
		if err := json.Unmarshal([]byte(t.Result), &made); err != nil {
			return made, fmt.Errorf("read the result of the build: %w", err)
		}
	}
	if !t.Failed && made.Digest != "" {
		return made, nil
	}
	why := made.Error
	if why == "" {
		why = t.Reason
	}
	return made, &cmdutil.Failure{Code: cmdutil.ExitImage, Err: fmt.Errorf("%s was not built: %s", r.Image, why), Hint: fmt.Sprintf("'%s logs %s' shows the whole output", st.Program, t.Name)}
}

// upload sends the source once the build has a cell.
func uploadSource(ctx context.Context, st *cmdutil.Streams, b *client.Client, name string, src *source) error {
	total, err := src.size()
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	show, last := st.TransferProgress("uploading the source"), time.Time{}
	body := src.pack(func(done int64) {
		if show != nil && time.Since(last) > 100*time.Millisecond {
			last = time.Now()
			show(min(done, total), total)
		}
	}, func(name, why string) { st.Warn("skipped %s: %s", name, why) })
	defer body.Close()
	err = b.UploadSource(ctx, name, body)
	if show != nil {
		io.WriteString(st.Err, "\r\x1b[K")
	}
	if errors.Is(err, app.ErrConflict) || ctx.Err() != nil { // the build ended, and reports why
		return nil
	}
	return err
}

// cancelBuild cancels an abandoned build and waits until it has stopped.
func cancelBuild(ctx context.Context, st *cmdutil.Streams, b *client.Client, name string) {
	ctx, cancel := context.WithTimeout(ctx, tasks.CleanupTimeout)
	defer cancel()
	_, err := b.CancelTask(ctx, name)
	if err == nil {
		err = tasks.AwaitTaskStopped(ctx, b, name)
	}
	if err != nil && !errors.Is(err, app.ErrConflict) {
		st.Warn("the build could not be cancelled: %v; '%s cancel-task %s' tries again", err, st.Program, name)
		return
	}
	st.Info("Build %s cancelled.", name)
}
