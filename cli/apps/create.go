package apps

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/apply/await"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
	"lattice/cli/images"
)

func newCreate(st *cmdutil.Streams) *cobra.Command {
	var f cmdutil.AppFlags
	var w cmdutil.WaitFlags
	var files fileFlags
	var login cmdutil.LoginFlags
	var imageFile, buildDir, builder string

	cmd := &cobra.Command{
		Use:     "create APP IMAGE [-- COMMAND ARGS…]",
		Aliases: []string{"cr"},
		Short:   "Run an image as an app",
		Long: `Run an image as an app, and wait until it is healthy.

IMAGE is an image reference as in Docker, or a bundled image such as lattice/hello. A command after
-- replaces the image's command.

Instead of an IMAGE, you can use --image-file with a file from 'docker save', --build with a
directory, or -f with an app file. See also 'deploy' and 'apply'.`,
		Example: st.Program + " create hello lattice/hello\n" +
			st.Program + " create web nginx -i 3 -m 256M -p 80 -R www.example.com\n" +
			st.Program + " create worker me/worker:v2 --no-check --no-routes -- worker --fast\n" +
			st.Program + " create shop registry.example.com/shop --registry-username me\n" +
			st.Program + " create web --image-file web.tar\n" +
			st.Program + " create web --build ./web\n" +
			st.Program + " create -f web.yaml",
		DisableFlagsInUseLine: true,
		Args:                  createArgs,
	}

	f.Register(cmd)
	w.Register(cmd)
	files.register(cmd)
	login.Register(cmd)
	cmd.Flags().StringVar(&imageFile, "image-file", "", "push the image in `FILE` and run it")
	cmd.Flags().StringVar(&buildDir, "build", "", "build the directory `DIR` and run the resulting image")
	cmd.Flags().StringVar(&builder, "builder", "", "build with the buildpacks in `IMAGE` instead of a Dockerfile")
	cmdutil.AdviseOnFlags(cmd, "name publish detach", "the name comes first, and the app gets a URL by itself: 'ltc create APP IMAGE'")
	dry := dryRunFlag(cmd)
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f.Conflict(cmd); err != nil {
			return err
		}
		if err := w.Check(cmd); err != nil {
			return err
		}
		if err := login.Check(cmd); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "global", "instances"); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "image-file", "registry-username"); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "image-file", "dry-run"); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "build", "image-file"); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "build", "registry-username"); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "build", "dry-run"); err != nil {
			return err
		}
		if builder != "" && buildDir == "" {
			return cmdutil.UsageError(cmd, "--builder needs --build DIR")
		}

		c := createCmd{st: st, wait: w, login: login, dryRun: *dry, out: *out}
		if len(files.Paths) > 0 {
			if err := cmdutil.OnlyWith(cmd, "file", "skip-unsupported", "leave-data", "timeout", "no-wait", "dry-run", "output"); err != nil {
				return err
			}
			return c.createAll(cmd.Context(), files)
		}

		args = f.Follow.TakePattern(cmd, args)
		image := ""
		command := args[1:]
		if imageFile == "" && buildDir == "" {
			image = args[1]
			command = args[2:]
		}

		a, err := f.Build(args[0], image, command)
		if err != nil {
			return cmdutil.AsSyntaxError(err)
		}

		c.files = source.Uploads{Warn: st.Warn}
		if err := c.files.Pack(&a, "."); err != nil {
			return err
		}
		if c.brain, err = cmdutil.Client(); err != nil {
			return err
		}

		if imageFile != "" {
			if a.Image, err = images.PushImage(cmd.Context(), st, imageFile, "", a.Name); err != nil {
				return err
			}
		}
		if buildDir != "" {
			if a.Image, err = images.BuildForApp(st, cmd, a, buildDir, builder); err != nil {
				return err
			}
		}
		return c.run(cmd.Context(), a)
	}
	return cmd
}

// A createCmd is one run of create.
type createCmd struct {
	st     *cmdutil.Streams
	brain  *client.Client
	wait   cmdutil.WaitFlags
	login  cmdutil.LoginFlags
	files  source.Uploads
	dryRun bool
	out    cmdutil.Format
}

// createAll creates the apps described by files, in order of their dependencies.
func (c createCmd) createAll(ctx context.Context, files fileFlags) (err error) {
	d, err := files.load(ctx, c.st)
	if err != nil {
		return err
	}
	if c.brain, err = cmdutil.Client(); err != nil {
		return err
	}

	e := newEngine(c.st, c.brain, c.wait)
	planned, err := prepare.Creation(ctx, e, d, c.dryRun)
	if err != nil {
		return err
	}
	apps, err := execute.ProvideForCreation(ctx, e, planned, c.dryRun)
	for i := 0; i < len(apps) && err == nil; i++ {
		err = c.run(ctx, apps[i])
	}
	return err
}

// run creates an app and waits until the app is healthy. With --dry-run, only the predicted effect is printed.
func (c createCmd) run(ctx context.Context, a app.App) error {
	name := a.Name
	if c.dryRun {
		r, err := c.brain.DryRunCreate(ctx, a)
		if err != nil {
			return fmt.Errorf("create %s: %w", name, err)
		}
		return printDryRun(c.st, c.out, r)
	}

	warnOfUnknownApps(ctx, c.st, c.brain, a)
	as, err := c.login.WithLogin(ctx, c.st)
	if err != nil {
		return err
	}

	e := newEngine(c.st, c.brain, c.wait)
	if err := source.Upload(ctx, e, &c.files, a); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}

	editing, endEdit, err := c.brain.ReserveEdit(as, name)
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	a, err = c.brain.CreateApp(editing, a)
	endEdit()
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}

	memory := ""
	if a.MemoryMB > 0 {
		memory = ", " + cmdutil.LimitText(a.MemoryMB) + " memory each"
	}
	c.st.Info("Creating %s: %s of %s%s", a.Name, human.Instances(a.Instances), a.Image, memory)
	inspect.ReportPorts(ctx, c.st.Engine(c.brain), a)
	noteImageVolumes(c.st, a)
	noteOwnVolumes(c.st, a)
	warnIfNoTagMatches(ctx, c.st, c.brain, a.Follow, a)
	if c.wait.NoWait {
		return printBegun(ctx, c.brain, a.Name, resultPrinter(c.st, c.out))
	}

	s, err := await.Created(ctx, e, a)
	if err != nil {
		return err
	}
	if c.out != cmdutil.AsTable {
		return c.out.Encode(c.st.Out, redact.HideSecrets(s))
	}

	printCreated(c.st, s)
	return nil
}

// warnOfUnknownApps names apps that a is to avoid, but which don't exist.
func warnOfUnknownApps(ctx context.Context, st *cmdutil.Streams, b *client.Client, a app.App) {
	for _, name := range a.PlacementRules.Avoid {
		if _, err := b.App(ctx, name); errors.Is(err, app.ErrNotFound) {
			st.Warn("there is no app %s yet for %s to avoid", name, a.Name)
		}
	}
}

// createArgs checks that everything but APP and IMAGE comes after --.
func createArgs(cmd *cobra.Command, got []string) error {
	before := cmd.ArgsLenAtDash()
	if before < 0 {
		before = len(got)
	}
	if cmdutil.FollowPatternAt(cmd, got) >= 0 {
		before--
	}

	byFile := cmd.Flags().Changed("file")
	archive := cmd.Flags().Changed("image-file") || cmd.Flags().Changed("build")
	switch {
	case byFile && len(got) > 0:
		return cmdutil.UsageError(cmd, "create takes no arguments with -f, but got %q", got[0])
	case byFile:
	case archive && before != 1:
		return cmdutil.UsageError(cmd, "create takes only APP with --image-file or --build; put '--' before the start command")
	case archive:
	case before < 2:
		return cmdutil.UsageError(cmd, "create needs APP and IMAGE, or -f FILE; to build and run this directory, use 'ltc deploy'")
	case before > 2:
		return cmdutil.UsageError(cmd, "create takes only APP and IMAGE, but also got %q: put '--' before the start command", got[2])
	}

	return nil
}

// printCreated prints the URLs of a new app and what to do next.
func printCreated(st *cmdutil.Streams, s app.Status) {
	if st.Quiet {
		fmt.Fprintln(st.Out, s.App.Name)
		return
	}

	done := " is now running."
	if instancesField(s, "").Text == completed {
		done = " has completed."
	}

	fmt.Fprintf(st.Out, "%s\n", st.Out.Paint(cmdutil.Green, s.App.Name+done))
	if len(s.URLs) > 0 {
		io.WriteString(st.Out, "App is reachable at:\n")
	}

	for _, url := range s.URLs {
		fmt.Fprintf(st.Out, "%s\n", st.Out.Paint(cmdutil.Green, url))
	}

	st.Info("\nWhat next:")
	var t cmdutil.Table
	t.Row("", st.Program+" logs "+s.App.Name, "stream its logs")
	t.Row("", st.Program+" status "+s.App.Name, "show its instances")
	if !s.App.Global && len(ownVolumes(s.App)) == 0 { // otherwise each instance would have its own data
		t.Row("", fmt.Sprintf("%s scale %s %d", st.Program, s.App.Name, s.App.Instances+2), "run more instances")
	}
	t.Write(st.InfoOutput())
}
