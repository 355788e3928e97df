package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/images"
	"lattice/apply/inspect"
	"lattice/apply/plan"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

// openFiles is open for commands that need the files, even if the project is named.
func (c *composeCmd) openFiles(ctx context.Context, services []string) (source.ComposeProject, *apply.Env, error) {
	p, err := source.OpenFiles(ctx, c.source(services...))
	if err != nil {
		return p, nil, err
	}
	for _, text := range p.Files.Warnings {
		c.st.Warn("%s", text)
	}
	b, err := cmdutil.Client()
	return p, newEngine(c.st, b, cmdutil.WaitFlags{Timeout: cmdutil.DefaultTimeout}), err
}

func (c *composeCmd) build() *cobra.Command {
	var o images.BuildOptions
	var args []string
	cmd := &cobra.Command{
		Use:   "build [SERVICE…]",
		Short: "Build the images of the services",
		Long: `Build the images of the services that have a build section, on a cell. Running services keep their
images until the next 'up'.`,
		Example:     c.st.Program + " compose build\n" + c.st.Program + " compose build --no-cache --build-arg VERSION=2 web",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	fl := cmd.Flags()
	fl.StringArrayVar(&args, "build-arg", nil, "set a build argument: `NAME=VALUE`, or NAME for the variable's value; may be repeated")
	fl.BoolVar(&o.NoCache, "no-cache", false, "don't use the build cache")
	fl.BoolVar(&o.Pull, "pull", false, "ask the registries for base images, even if the project has them")
	fl.BoolVar(&o.Push, "push", false, "push the images afterwards")
	fl.BoolVar(&o.Dependencies, "with-dependencies", false, "also build the services that they depend on")
	fl.BoolVarP(&o.Quiet, "quiet", "q", false, "don't show the output of the builds")
	checkOthers := otherBuildFlags(c.st, cmd)

	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		if err := checkOthers(); err != nil {
			return err
		}

		p, e, err := c.openFiles(cmd.Context(), services)
		if err != nil {
			return err
		}

		o.Services = services
		o.DryRun = c.dryRun
		o.Quiet = o.Quiet || c.st.Quiet
		o.Args = map[string]string{}

		for _, arg := range args {
			name, value, has := strings.Cut(arg, "=")
			if !has {
				value, has = p.Files.Env[name]
			}
			if has {
				o.Args[name] = value
			}
		}

		e.Progress = cmdutil.Progress{Streams: c.st, TaskStdout: true}
		return images.BuildServices(cmd.Context(), e, p, o)
	}
	return cmd
}

// otherBuildFlags adds the options of 'docker compose build' that mean nothing here. The result says so if they are used.
func otherBuildFlags(st *cmdutil.Streams, cmd *cobra.Command) (check func() error) {
	fl := cmd.Flags()
	fl.String("builder", "", "no effect; a cell builds the images, whatever the `NAME`")
	fl.StringP("memory", "m", "", "no effect; as with BuildKit in Docker, `SIZE` isn't a limit")
	fl.String("provenance", "", "no effect; images get no attestations, whatever the `MODE`")
	fl.String("sbom", "", "no effect; images get no attestations, whatever the `MODE`")
	fl.String("ssh", "", "not supported; builds can't use your SSH `KEY`")
	fl.Bool("check", false, "not supported; a build prints the warnings about its Dockerfile")
	fl.Bool("print", false, "not supported; there is no Bake file, and 'config' prints the build sections")
	for _, name := range []string{"parallel", "compress", "force-rm", "no-rm"} { // of earlier versions
		fl.Bool(name, false, "no effect")
		fl.Lookup(name).Hidden = true
	}

	return func() error {
		harmless := []string{"builder", "memory", "provenance", "sbom"}
		for _, name := range slices.Concat(harmless, []string{"ssh", "check", "print"}) {
			switch f := fl.Lookup(name); {
			case !f.Changed || f.Value.String() == "false":
			case slices.Contains(harmless, name):
				st.Warn("--%s has %s", name, strings.ReplaceAll(f.Usage, "`", ""))
			default:
				return errors.New("--" + name + " is " + strings.ReplaceAll(f.Usage, "`", ""))
			}
		}
		return nil
	}
}

func (c *composeCmd) pull() *cobra.Command {
	var o images.PullOptions
	cmd := &cobra.Command{
		Use:   "pull [SERVICE…]",
		Short: "Pull the images of the services",
		Long: `Download the current images of the services to the cluster. The project stays on these versions until
it pulls again, and running services get them with the next 'up'.`,
		Example:     c.st.Program + " compose pull && " + c.st.Program + " compose up -d",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	fl := cmd.Flags()
	fl.BoolVar(&o.IgnoreBuildable, "ignore-buildable", false, "skip the images that can be built")
	fl.BoolVar(&o.IgnoreFailures, "ignore-pull-failures", false, "succeed even if some images can't be pulled")
	fl.BoolVar(&o.Dependencies, "include-deps", false, "also pull for the services that they depend on")
	fl.StringVar(&o.Policy, "policy", "", "use `POLICY` instead of pull_policy: missing or always")
	fl.BoolVarP(&o.Quiet, "quiet", "q", false, "don't show the progress")
	for _, name := range []string{"parallel", "no-parallel"} { // of earlier versions
		fl.Bool(name, false, "no effect")
		fl.Lookup(name).Hidden = true
	}

	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		p, e, err := c.openFiles(cmd.Context(), services)
		if err != nil {
			return err
		}
		o.Services = services
		o.DryRun = c.dryRun
		return images.PullServices(cmd.Context(), e, p, o)
	}
	return cmd
}

func (c *composeCmd) push() *cobra.Command {
	var o images.PushOptions
	var login cmdutil.LoginFlags
	cmd := &cobra.Command{
		Use:   "push [SERVICE…]",
		Short: "Push the images of the services",
		Long: `Push the images of the services that have both image and build to the registries in their names. The
brain sends them. For an admin, it uses the login from 'registry login'. Other users bring their own,
and can only push to where the project's containers may connect.`,
		Example:     c.st.Program + " compose push\n" + c.st.Program + " compose push --registry-username ann web",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	fl := cmd.Flags()
	fl.BoolVar(&o.IgnoreFailures, "ignore-push-failures", false, "succeed even if some images can't be pushed")
	fl.BoolVar(&o.Dependencies, "include-deps", false, "also push for the services that they depend on")
	fl.BoolVarP(&o.Quiet, "quiet", "q", false, "don't show the progress")
	login.Register(cmd)
	fl.Lookup("registry-username").Usage = "push as `USER`"

	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		if err := login.Check(cmd); err != nil {
			return err
		}

		p, e, err := c.openFiles(cmd.Context(), services)
		if err != nil {
			return err
		}

		ctx, err := login.WithLogin(cmd.Context(), c.st)
		if err != nil {
			return err
		}

		o.Services = services
		o.DryRun = c.dryRun
		return images.PushServices(ctx, e, p, o)
	}
	return cmd
}

func (c *composeCmd) images() *cobra.Command {
	cmd := &cobra.Command{
		Use:         "images [SERVICE…]",
		Short:       "List the images of the containers",
		Long:        "List the images that the project's containers were created from. IDs are digests, and sizes are compressed.",
		Example:     c.st.Program + " compose images\n" + c.st.Program + " compose images --format json web",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	format := cmd.Flags().String("format", "table", "print as `FORMAT`: table or json")
	quiet := cmd.Flags().BoolP("quiet", "q", false, "print only the IDs")
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		p, e, err := c.open(cmd.Context())
		if err != nil {
			return err
		}

		all, err := inspect.ContainerImages(cmd.Context(), e, p, services)
		switch {
		case err != nil:
			return err
		case *quiet:
			for i, image := range all {
				if image.ID != "" && !slices.ContainsFunc(all[:i], func(o inspect.ContainerImage) bool { return o.ID == image.ID }) {
					fmt.Fprintln(c.st.Out, strings.TrimPrefix(image.ID, "sha256:"))
				}
			}
			return nil
		case *format == "json":
			return json.NewEncoder(c.st.Out).Encode(all)
		case *format != "table" && *format != "pretty" && *format != "":
			return cmdutil.UsageError(cmd, "invalid --format %q: use table or json", *format)
		}

		return writeImages(c.st, all)
	}
	return cmd
}

// writeImages prints the table of 'docker compose images'.
func writeImages(st *cmdutil.Streams, all []inspect.ContainerImage) error {
	w := tabwriter.NewWriter(st.Out, 20, 1, 3, ' ', 0)
	fmt.Fprintln(w, "CONTAINER\tREPOSITORY\tTAG\tPLATFORM\tIMAGE ID\tSIZE\tCREATED")
	for _, i := range all {
		created := "N/A"
		if i.Created != nil {
			created = units.HumanDuration(time.Since(*i.Created)) + " ago"
		}
		fmt.Fprintln(w, strings.Join([]string{i.ContainerName, cmp.Or(i.Repository, "<none>"), cmp.Or(i.Tag, "<none>"), i.Platform,
			human.ShortDigest(i.ID), units.HumanSizeWithPrecision(float64(i.Size), 3), created}, "\t"))
	}
	return w.Flush()
}

// imageFlags adds the options of 'up', 'create' and 'run' that concern images.
func imageFlags(cmd *cobra.Command, o *plan.ImageOptions) {
	fl := cmd.Flags()
	fl.BoolVar(&o.Build, "build", false, "build the images, even if the project has them")
	fl.BoolVar(&o.NoBuild, "no-build", false, "don't build images, even if they are missing")
	fl.StringVar(&o.Pull, "pull", "", "pull images by `POLICY` instead of pull_policy: always, missing or never")
	fl.BoolVar(&o.QuietPull, "quiet-pull", false, "don't show the progress of pulls")
	fl.BoolVar(&o.QuietBuild, "quiet-build", false, "don't show the output of builds")
}
