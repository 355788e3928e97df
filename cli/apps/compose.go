package apps

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/cli/cmdutil"
)

// A composeCmd has the options between 'compose' and its command.
type composeCmd struct {
	st    *cmdutil.Streams
	files fileFlags
}

func newCompose(st *cmdutil.Streams) *cobra.Command {
	c := &composeCmd{st: st}
	cmd := &cobra.Command{
		Use:   "compose",
		Short: "Run a Compose project with Docker Compose's commands",
		Long: `Run a Compose project with the commands that you know from Docker Compose. They do the same as
'apply', 'list', 'logs', 'exec' and 'remove' for the apps of one project.

Without --file, the Compose file is looked up in the current directory and its parents. Before the
command, -f means --file and -p means --project.`,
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
	fl.StringArrayVar(&c.files.ComposeFiles, "file", nil, "Compose `FILE`; later ones override earlier ones; may be repeated")
	fl.StringArrayVar(&c.files.Profiles, "profile", nil, "also use the services in profile `NAME`; may be repeated")
	fl.StringVar(&c.files.EnvFile, "env-file", "", "read the Compose file's variables from `FILE`")
	cmd.AddCommand(c.up(), c.ps(), c.logs(), c.exec(), c.down())
	return cmd
}

// ComposeArgs returns a command line in which the short options before a command of 'compose' are
// written out, because -f means something else after it.
func ComposeArgs(args []string) []string {
	at := slices.Index(args, "compose")
	if at < 0 || slices.ContainsFunc(args[:at], func(a string) bool { return !strings.HasPrefix(a, "-") }) {
		return args
	}
	args = slices.Clone(args)
	for i := at + 1; i < len(args) && strings.HasPrefix(args[i], "-"); i++ {
		name, _, joined := strings.Cut(args[i], "=")
		switch name {
		case "-f":
			args[i] = "--file" + args[i][2:]
		case "-p", "--project-name":
			args[i] = "--project" + args[i][len(name):]
		case "--file", "--project", "--profile", "--env-file":
		default:
			continue
		}
		if !joined {
			i++ // its value
		}
	}
	return args
}

func (c *composeCmd) up() *cobra.Command {
	var detach, orphans, force bool
	var scale []string
	cmd := &cobra.Command{
		Use:   "up [SERVICE…]",
		Short: "Create, update and start the services",
		Long: `Create or update the services and those they depend on, as 'apply' does, and start stopped ones.
Then show their output until you press Ctrl-C, which stops them, unless --detach is given. Images are
always built.`,
		Example: c.st.Program + " compose up -d\n" + c.st.Program + " compose up web --scale web=3",
		Args:    cobra.ArbitraryArgs,
	}
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "run in the background, without showing their output")
	cmd.Flags().BoolVar(&orphans, "remove-orphans", false, "remove services that are no longer in the files")
	cmd.Flags().BoolVar(&force, "force", false,
		"don't ask before removing services, changing a project that was applied from another directory, or uploading more than 100 MB of files")
	cmd.Flags().StringArrayVar(&scale, "scale", nil, "run N instances of a service: `SERVICE=N`; may be repeated")
	cmd.Flags().Bool("build", false, "no effect; images are always built")
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		o := apply.Options{Prune: orphans, Services: services, Scale: map[string]int{}}
		for _, text := range scale {
			service, number, _ := strings.Cut(text, "=")
			n, err := strconv.Atoi(number)
			if o.Scale[service] = n; err != nil || n < 0 {
				return cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("--scale %s: write SERVICE=N", text))
			}
		}
		a := applyCmd{st: c.st, files: c.files, force: force, out: new(cmdutil.AsTable)}
		d, err := a.prepare(cmd.Context(), o)
		if err != nil {
			return err
		}
		err = a.engine.Up(cmd.Context(), d)
		if explainProject(c.st, d.Steps); err != nil || detach {
			return err
		}
		return c.attach(cmd.Context(), a.engine, d)
	}
	return cmd
}

// attach prints the output of the services until Ctrl-C, and then stops them.
func (c *composeCmd) attach(ctx context.Context, e *apply.Engine, d *apply.Deployment) error {
	var names []string
	for _, s := range d.Steps {
		if s.Action != apply.Remove {
			names = append(names, s.App)
		}
	}
	if err := c.tail(ctx, e.Brain, names, 0, true, true); ctx.Err() == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	return e.Stop(ctx, d)
}

// connect returns the project's name and an engine.
func (c *composeCmd) connect(ctx context.Context) (string, *apply.Engine, error) {
	project, err := apply.ProjectName(ctx, c.files.source(c.st))
	if err != nil {
		return "", nil, err
	}
	b, err := cmdutil.Client()
	return project, newEngine(c.st, b, cmdutil.WaitFlags{Timeout: cmdutil.DefaultTimeout}), err
}

// services returns the apps and tasks of the project, or only those with the given names.
func (c *composeCmd) services(ctx context.Context, only []string) (*client.Client, []app.Status, []app.Task, error) {
	project, e, err := c.connect(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	apps, tasks, err := e.Services(ctx, project, only)
	return e.Brain, apps, tasks, err
}

func (c *composeCmd) ps() *cobra.Command {
	var names bool
	cmd := &cobra.Command{
		Use:     "ps [SERVICE…]",
		Short:   "List the services",
		Long:    "List the services of the project with their state, image and addresses. Tasks are listed, too.",
		Example: c.st.Program + " compose ps\n" + c.st.Program + " compose ps --services",
		Args:    cobra.ArbitraryArgs,
	}
	cmd.Flags().BoolVar(&names, "services", false, "print only their names")
	cmd.Flags().BoolP("all", "a", false, "no effect; stopped services are always listed")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, only []string) error {
		_, apps, tasks, err := c.services(cmd.Context(), only)
		if err != nil {
			return err
		}
		if *out != cmdutil.AsTable {
			return out.Encode(c.st.Out, map[string]any{"apps": hideAllEnv(apps), "tasks": append([]app.Task{}, tasks...)})
		}
		var t cmdutil.Table
		t.Header("Service", "State", "Image", "Addresses")
		row := func(full string, state cmdutil.Field, image string, at []string) {
			name, _ := app.SplitName(full)
			if names || c.st.Quiet {
				fmt.Fprintln(c.st.Out, name)
				return
			}
			t.Row(cmdutil.Styled(name, cmdutil.Bold), state, image, strings.Join(at, ", "))
		}
		for _, s := range apps {
			at := s.URLs
			for _, r := range s.PortAddresses {
				at = append(at, r.Address)
			}
			row(s.App.Name, instancesField(s, ""), s.App.Image, at)
		}
		for _, task := range tasks {
			state := cmdutil.Styled(strings.ToLower(string(task.State)), cmdutil.Green)
			if task.Failed {
				state = cmdutil.Styled("failed", cmdutil.Red)
			}
			row(task.Name, state, task.App.Image, nil)
		}
		if !names && !c.st.Quiet {
			t.Write(c.st.Out)
		}
		return nil
	}
	return cmd
}

func (c *composeCmd) exec() *cobra.Command {
	var tty ttyFlags
	r := app.SessionRequest{Kind: app.SessionExec}
	cmd := &cobra.Command{
		Use:   "exec SERVICE COMMAND ARGS…",
		Short: "Run a command in a service",
		Long: "Run a command in a service's first running instance, or in the one given by --index, and exit with the " +
			"command's exit code.",
		Example: c.st.Program + " compose exec web sh\n" + c.st.Program +
			" compose exec -u root -w /var/www web ls -l\n" + c.st.Program + " compose exec -T db pg_dump app > dump.sql",
		Args:                  cmdutil.RangeArgs(2, -1, "SERVICE and a command"),
		DisableFlagsInUseLine: true,
	}
	tty.register(cmd)
	execFlags(cmd, &r)
	cmd.Flags().BoolP("interactive", "i", true, "no effect; standard input is always kept open")
	index := cmd.Flags().Int("index", 1, "use instance `N`; the first is 1")
	cmd.Flags().SetInterspersed(false) // all that follows SERVICE belongs to the command
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		project, err := apply.ProjectName(cmd.Context(), c.files.source(c.st))
		if err != nil {
			return err
		}
		r.Command = args[1:]
		if r.TTY, err = tty.wanted(cmd, c.st); err != nil {
			return err
		}
		if err := r.Validate(); err != nil {
			return cmdutil.UsageError(cmd, "%w", err)
		}
		in, err := findExecTarget(cmd, app.JoinName(compose.AppName(args[0]), project), *index-1)
		if err != nil {
			return err
		}
		return attach(cmd.Context(), c.st, in, r)
	}
	return cmd
}

func (c *composeCmd) down() *cobra.Command {
	var volumes bool
	cmd := &cobra.Command{
		Use:     "down",
		Short:   "Remove the services",
		Long:    "Remove all services of the project. Their volumes are kept, unless --volumes is given.",
		Example: c.st.Program + " compose down\n" + c.st.Program + " compose down -v",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}
	cmd.Flags().BoolVarP(&volumes, "volumes", "v", false, "also delete their volumes and all data in them")
	cmd.Flags().Bool("remove-orphans", false, "no effect; services that are no longer in the files are always removed")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		project, e, err := c.connect(cmd.Context())
		if err != nil {
			return err
		}
		return e.Down(cmd.Context(), project, volumes)
	}
	return cmd
}
