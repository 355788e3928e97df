package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/manifest"
	"lattice/cli/cmdutil"
)

// A composeCmd has the options between 'compose' and its command.
type composeCmd struct {
	st       *cmdutil.Streams
	files    []string
	profiles []string
	envFile  string
}

func newCompose(st *cmdutil.Streams) *cobra.Command {
	c := &composeCmd{st: st}
	cmd := &cobra.Command{
		Use:     "compose",
		GroupID: cmdutil.GroupApps,
		Short:   "Run a Compose project with the commands of Docker Compose",
		Long: `Run a Compose project with the commands that you know from Docker Compose. They do the same as
'apply', 'list', 'logs', 'exec' and 'remove' for the apps of one project.

Without --file, the Compose file is the one in this folder or the nearest one above it. Before the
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
	fl.StringArrayVar(&c.files, "file", nil, "Compose `FILE`; later ones override earlier ones; may be repeated")
	fl.StringArrayVar(&c.profiles, "profile", nil, "also use the services of the profile `NAME`; may be repeated")
	fl.StringVar(&c.envFile, "env-file", "", "read variables of the Compose file from `FILE`")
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
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "don't show their output, and let them run")
	cmd.Flags().BoolVar(&orphans, "remove-orphans", false, "remove services that are no longer in the files")
	cmd.Flags().BoolVar(&force, "force", false, "don't ask before removing services, changing a project that was applied from another folder, or uploading more than 100 MB of files")
	cmd.Flags().StringArrayVar(&scale, "scale", nil, "run `SERVICE=N` instances; may be repeated")
	cmd.Flags().Bool("build", false, "build images, which is always done")
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		ctx := cmd.Context()
		if err := c.prepare(); err != nil {
			return err
		}
		out := cmdutil.AsTable
		a := applyCmd{st: c.st, files: fileFlags{project: c.files}, wait: cmdutil.WaitFlags{Timeout: cmdutil.DefaultRolloutTimeout}, pruneFlag: orphans, force: force, out: &out, build: true}
		steps, err := a.plan(ctx)
		if err != nil {
			return err
		}
		if steps, err = withDependencies(steps, services); err != nil {
			return err
		}
		instances, err := parseScales(steps, scale)
		if err != nil {
			return err
		}
		if err := a.checkPorts(ctx, steps); err != nil {
			return err
		}
		if err := a.run(ctx, steps); err != nil {
			return err
		}
		if err := c.start(ctx, a.brain, steps, instances); err != nil || detach {
			return err
		}
		var names []string
		for _, s := range steps {
			if s.Action != actRemove {
				names = append(names, s.App)
			}
		}
		err = c.tail(ctx, a.brain, names, 0, true, true)
		if ctx.Err() == nil {
			return err
		}
		return stopAll(c.st, a.brain, steps)
	}
	return cmd
}

// withDependencies returns the steps of the services, and of all that they need. Without services it
// returns all steps.
func withDependencies(steps []applyStep, services []string) ([]applyStep, error) {
	if len(services) == 0 {
		return steps, nil
	}
	wanted := map[string]bool{}
	for _, s := range services {
		i := slices.IndexFunc(steps, func(step applyStep) bool { name, _ := app.SplitName(step.App); return name == compose.AppName(s) })
		if i < 0 {
			return nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("there is no service %s in the files", s))
		}
		wanted[steps[i].App] = true
	}
	for _, s := range slices.Backward(steps) { // each comes after those it depends on
		for _, d := range s.dependsOn {
			wanted[d.App] = wanted[d.App] || wanted[s.App]
		}
	}
	return slices.DeleteFunc(steps, func(s applyStep) bool { return !wanted[s.App] }), nil
}

// parseScales parses SERVICE=N. The result is by app.
func parseScales(steps []applyStep, texts []string) (map[string]int, error) {
	instances := map[string]int{}
	for _, text := range texts {
		service, number, _ := strings.Cut(text, "=")
		n, err := strconv.Atoi(number)
		if err != nil || n < 0 {
			return nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("--scale %s: write SERVICE=N", text))
		}
		i := slices.IndexFunc(steps, func(s applyStep) bool {
			name, _ := app.SplitName(s.App)
			return name == compose.AppName(service) && s.Action != actRun && s.Action != actRemove
		})
		if i < 0 {
			return nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("--scale %s: there is no such service", text))
		}
		instances[steps[i].App] = n
	}
	return instances, nil
}

// start starts the services that were stopped, and scales those with a number of instances.
func (c *composeCmd) start(ctx context.Context, b *client.Client, steps []applyStep, instances map[string]int) error {
	for _, s := range steps {
		if s.Action == actRun || s.Action == actRemove {
			continue
		}
		if n, given := instances[s.App]; given {
			if _, err := b.Scale(ctx, s.App, n); err != nil {
				return fmt.Errorf("scale %s: %w", s.App, err)
			}
			w := waiter{st: c.st, brain: b, app: s.App, timeout: cmdutil.DefaultTimeout}
			if _, err := w.run(ctx); err != nil {
				return err
			}
		}
		if s.Action == actCreate {
			continue
		}
		st, err := b.App(ctx, s.App)
		if err != nil {
			return fmt.Errorf("start %s: %w", s.App, err)
		}
		if st.App.Stopped {
			run := stopStartCmd{st: c.st, brain: b, wait: cmdutil.WaitFlags{Timeout: cmdutil.DefaultTimeout}, printResult: resultPrinter(c.st, cmdutil.AsTable)}
			if err := run.run(ctx, "start", s.App, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// stopAll stops the apps of steps after Ctrl-C.
func stopAll(st *cmdutil.Streams, b *client.Client, steps []applyStep) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var errs []error
	for _, s := range steps {
		if s.Action == actRun || s.Action == actRemove {
			continue
		}
		st.Info("Stopping %s", s.App)
		if _, err := b.SetStopped(ctx, s.App, true); err != nil {
			errs = append(errs, fmt.Errorf("stop %s: %w", s.App, err))
		}
	}
	return errors.Join(errs...)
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
	cmd.Flags().BoolP("all", "a", false, "also list stopped services, which is always done")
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
		Use:                   "exec SERVICE COMMAND ARGS…",
		Short:                 "Run a command in a service",
		Long:                  "Run a command in the first running instance of a service, or in the one that --index names. The exit code is that of the command.",
		Example:               c.st.Program + " compose exec web sh\n" + c.st.Program + " compose exec -u root -w /var/www web ls -l\n" + c.st.Program + " compose exec -T db pg_dump app > dump.sql",
		Args:                  cmdutil.RangeArgs(2, -1, "SERVICE and a command"),
		DisableFlagsInUseLine: true,
	}
	tty.register(cmd)
	execFlags(cmd, &r)
	cmd.Flags().BoolP("interactive", "i", true, "keep standard input open, which is always done")
	index := cmd.Flags().Int("index", 1, "use instance `N`; the first is 1")
	cmd.Flags().SetInterspersed(false) // all that follows SERVICE belongs to the command
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		project, err := c.project(cmd.Context())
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
	cmd.Flags().Bool("remove-orphans", false, "also remove services that are no longer in the files, which is always done")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx := cmd.Context()
		b, apps, tasks, err := c.services(ctx, nil)
		if err != nil {
			return err
		}
		var errs []error
		for _, t := range tasks {
			if err := b.DeleteTask(ctx, t.Name); err != nil && !errors.Is(err, app.ErrNotFound) {
				errs = append(errs, fmt.Errorf("remove %s: %w", t.Name, err))
				continue
			}
			c.st.Success(t.Name, "%s removed.", t.Name)
		}
		var names []string
		gone := manifests{st: c.st}
		for _, s := range apps {
			names = append(names, s.App.Name)
			gone.set, gone.specs = s.App.ApplySet, append(gone.specs, manifest.Spec{App: s.App})
		}
		r := removeCmd{Batch: cmdutil.Batch{St: c.st, Items: "apps", Done: "removed"}, brain: b, force: true, volumes: volumes}
		errs = append(errs, r.run(ctx, names, cmdutil.WaitFlags{Timeout: cmdutil.DefaultTimeout}))
		_, err = gone.putLogDrains(ctx, b, false) // with none, it removes those of the set
		return errors.Join(append(errs, err)...)
	}
	return cmd
}
