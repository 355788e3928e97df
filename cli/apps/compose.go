package apps

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/apply"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

// A composeCmd has the options between 'compose' and its command. Each group of commands has a file compose_*.go.
type composeCmd struct {
	st    *cmdutil.Streams
	files fileFlags

	dryRun       bool // only commands with the annotation knowsDryRun need to look at it
	allResources bool
	ansi         string
	progress     string
}

// knowsDryRun is the key of an annotation for commands of 'compose' that change nothing, or look at composeCmd.dryRun.
// With --dry-run, all others only check their files.
const knowsDryRun = "knows-dry-run"

func newCompose(st *cmdutil.Streams) *cobra.Command {
	c := &composeCmd{st: st}
	cmd := &cobra.Command{
		Use:   "compose",
		Short: "Run a Compose project with Docker Compose's commands",
		Long: `Run a Compose project with the commands, options, variables and exit codes of Docker Compose. Each
service is an app in the project, so all other commands work for it, too.

Without --file, the Compose file is looked up in the current directory and its parents. Before the
command, -f means --file, and -p or --project-name means --project.`,
		Example: st.Program + " compose up -d\n" + st.Program + " compose -f prod.yaml -p shop ps\n" + st.Program + " compose logs -f web",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cmdutil.UnknownCommand(cmd, args[0])
			}
			return cmd.Help()
		},
		Args: cobra.ArbitraryArgs,
	}

	fl := cmd.PersistentFlags()
	fl.StringArrayVar(&c.files.ComposeFiles, "file", nil, "Compose `FILE`, or - for standard input; later ones override earlier ones")
	fl.StringArrayVar(&c.files.Profiles, "profile", nil, "also use the services in profile `NAME`; may be repeated")
	fl.StringArrayVar(&c.files.EnvFiles, "env-file", nil, "read the Compose file's variables from `FILE` instead of .env; may be repeated")
	fl.StringVar(&c.files.ProjectDir, "project-directory", "", "start relative paths in `DIR` (default: the first file's directory)")
	fl.StringVar((*string)(&c.files.Directories), "directories", "",
		"`MODE` for what services mount from the project's directory: mount, copy, volume or auto (default: $LATTICE_DIRECTORIES, or auto)")
	fl.BoolVar(&c.files.SkipUnsupported, "skip-unsupported", false, "ignore parts of the files that aren't supported")
	c.files.registerAllowUpload(fl)
	fl.BoolVar(&c.dryRun, "dry-run", false, "change nothing")
	fl.BoolVar(&c.allResources, "all-resources", false, "let 'config' include volumes and networks that no service uses")
	fl.StringVar(&c.ansi, "ansi", "auto", "`WHEN` to print colours: never, always or auto")
	fl.StringVar(&c.progress, "progress", "auto", "`KIND` of progress output: auto, tty, plain or quiet; json is plain, too")
	fl.Int("parallel", -1, "no effect; each cell limits how much it starts at once")
	fl.Bool("compatibility", false, "no effect; deploy's limits and replicas always apply")
	fl.Bool("verbose", false, "no effect")
	fl.String("log-level", "", "no effect")
	fl.Lookup("verbose").Hidden, fl.Lookup("log-level").Hidden = true, true // as in Docker Compose

	cmd.AddCommand(c.up(), c.down(), c.create(), c.scale(), c.wait())

	// starting and stopping
	cmd.AddCommand(c.start(), c.stop(), c.restart(), c.kill(), c.pause(), c.unpause(), c.rm())

	// processes in containers
	cmd.AddCommand(c.run(), c.exec(), c.attachCommand(), c.cp(), c.top())

	// images
	cmd.AddCommand(c.build(), c.pull(), c.push(), c.images())

	// directories
	cmd.AddCommand(c.watch())

	// ports
	cmd.AddCommand(c.port())

	// reading
	cmd.AddCommand(c.ps(), c.ls(), c.logs(), c.events(), c.stats(), c.volumes(), c.config(), c.version())
	cmd.AddCommand(c.unavailable()...)

	for _, sub := range cmd.Commands() {
		c.applyOptions(sub)
	}
	return cmd
}

// applyOptions lets the options of 'compose' take effect before sub runs.
func (c *composeCmd) applyOptions(sub *cobra.Command) {
	run := sub.RunE
	sub.RunE = func(cmd *cobra.Command, args []string) error {
		if err := c.chooseOutput(cmd); err != nil {
			return err
		}
		if _, knows := cmd.Annotations[knowsDryRun]; knows || !c.dryRun {
			return run(cmd, args)
		}

		p, _, err := c.open(cmd.Context())
		if err == nil {
			c.st.Info("Dry run: '%s' would act on the project %s. Nothing was changed.", cmd.Name(), p.Name)
		}
		return err
	}
}

// chooseOutput applies --ansi and --progress, or else COMPOSE_ANSI and COMPOSE_PROGRESS.
func (c *composeCmd) chooseOutput(cmd *cobra.Command) error {
	option := func(name, value string) string {
		if cmd.Flags().Changed(name) {
			return value
		}
		return cmp.Or(os.Getenv("COMPOSE_"+strings.ToUpper(name)), value)
	}

	switch ansi := option("ansi", c.ansi); ansi {
	case "never", "always":
		c.st.Out.SetColor(ansi == "always")
		c.st.Err.SetColor(ansi == "always")
		c.st.Err.TTY = c.st.Err.TTY && ansi == "always"
	case "auto":
	default:
		return cmdutil.UsageError(cmd, "--ansi %s: use never, always or auto", ansi)
	}

	switch progress := option("progress", c.progress); progress {
	case "quiet", "none":
		c.st.NoInfo = true
	case "plain", "json":
		c.st.Err.TTY = false
	case "auto", "tty":
	default:
		return cmdutil.UsageError(cmd, "--progress %s: use auto, tty, plain, json or quiet", progress)
	}
	return nil
}

// IsCompose reports whether cmd is 'compose' or a subcommand. These commands have Docker's exit codes: 1 for any
// failure, and 130 after Ctrl-C.
func IsCompose(cmd *cobra.Command) bool {
	return cmd != nil && (cmd.Name() == "compose" || IsCompose(cmd.Parent()))
}

// ComposeArgs expands the short options before a 'compose' subcommand to their long forms, because -f means something
// else after the subcommand.
func ComposeArgs(args []string) []string {
	at := slices.Index(args, "compose")
	if at < 0 || slices.ContainsFunc(args[:at], func(a string) bool { return !strings.HasPrefix(a, "-") }) {
		return args
	}

	long := map[string]string{"-f": "--file", "-p": "--project", "--project-name": "--project", "--workdir": "--project-directory"}
	args = slices.Clone(args)
	for i := at + 1; i < len(args) && strings.HasPrefix(args[i], "-"); i++ {
		name, value, joined := strings.Cut(args[i], "=")
		if len(name) > 2 && long[name[:2]] != "" { // as in -fprod.yaml
			name = name[:2]
			value = args[i][2:]
			joined = true
		}

		switch name {
		case "-v", "--version":
			args[i] = "version"
			return args
		case "--no-ansi":
			args[i] = "--ansi=never"
			continue
		case "-f", "-p", "--project-name", "--workdir":
			args[i] = long[name]
			if joined {
				args[i] = fmt.Sprintf("%s=%s", long[name], value)
			}
		case "--file", "--project", "--profile", "--env-file", "--project-directory", "--directories", "--ansi", "--progress", "--parallel",
			"--log-level":
		default:
			continue
		}

		if !joined {
			i++ // its value
		}
	}

	return args
}

// source returns where the project's files are. The services, which the command names, must be in them.
func (c *composeCmd) source(services ...string) source.Source {
	src := c.files.source(c.st)
	src.Services = services
	return src
}

// open returns the project and an engine, for commands that create no containers. services are the services named in
// the command.
func (c *composeCmd) open(ctx context.Context, services ...string) (source.ComposeProject, *apply.Env, error) {
	p, err := source.OpenProject(ctx, c.source(services...))
	if err != nil {
		return p, nil, err
	}
	b, err := c.files.client()
	e := newEngine(c.st, b, cmdutil.WaitFlags{Timeout: cmdutil.DefaultTimeout})
	if err != nil {
		return p, e, err
	}
	err = source.CheckComposeTarget(ctx, e, p)
	return p, e, err
}
