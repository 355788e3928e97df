// Package cli is the command line: the root command, help, completion, the commands for targets, and the generated
// reference. The other commands are in subpackages, with a file for each command. All commands outside cli/serve only
// talk to the API, and build on every system.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/apply"
	"lattice/cli/apps"
	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
	"lattice/cli/images"
	"lattice/cli/serve"
	"lattice/cli/tasks"
)

// Main runs the command line args, of which args[0] is the program, and returns the exit code. Canceling ctx interrupts
// the command; an unfinished command exits with 160, or 130 for 'compose'.
func Main(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	program := "lattice"
	if len(args) > 0 {
		program = cmdutil.TypedAs(args[0], cmdutil.ProgramName(args[0]))
		args = args[1:]
	}

	st := cmdutil.NewStreams(program, stdin, stdout, stderr)
	st.FindDirectory = apps.FindDirectory
	root := newRoot(st)
	root.InitDefaultHelpCmd()
	acceptHelpAll(root, args)
	args, err := usualArgs(root, args)
	if err != nil {
		st.PrintError(err)
		return cmdutil.ExitCode(err)
	}

	running, end := context.WithCancel(client.WithOutput(ctx, func(line string) { apply.Relay(cmdutil.Progress{Streams: st}, line) }))
	defer end()

	root.SetArgs(append([]string{}, args...)) // with nil, cobra would read os.Args
	cmd, err := root.ExecuteContextC(running)
	if err == nil && st.Out.WriteErr != nil {
		err = cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("write to standard output: %w", st.Out.WriteErr))
	}
	if err == nil {
		return cmdutil.ExitOK
	}
	if code := apps.RemoteExitCode(0); errors.As(err, &code) {
		return int(code)
	}

	interrupted, failed := cmdutil.ExitSignal, cmdutil.ExitCode(err)
	if apps.IsCompose(cmd) {
		interrupted = 128 + int(syscall.SIGINT)
		failed = cmdutil.ExitFailed
	}
	if ctx.Err() != nil {
		return interrupted
	}

	st.PrintErrorOf(cmd, err)
	return failed
}

// usualArgs returns args in their usual spelling, or an error if they name no command.
func usualArgs(root *cobra.Command, args []string) ([]string, error) {
	line := splitCommandLine(root, args)
	args, err := respell(root, slices.Concat(line.prefix, apps.ComposeArgs(line.rest)))
	if err != nil {
		return nil, err
	}
	return args, checkSubcommand(root, args)
}

func newRoot(st *cmdutil.Streams) *cobra.Command {
	root := &cobra.Command{
		Use:                   cmdutil.ProgramName(st.Program) + " COMMAND",
		Annotations:           map[string]string{cobra.CommandDisplayNameAnnotation: st.Program},
		Long:                  "Run containerized apps on one machine or a few.",
		Example:               st.Program + " deploy\n" + st.Program + " create hello lattice/hello",
		Version:               cmdutil.CurrentVersion(),
		Args:                  cobra.ArbitraryArgs,
		SilenceErrors:         true,
		SilenceUsage:          true,
		DisableFlagsInUseLine: true,
		CompletionOptions:     cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cmdutil.UnknownCommand(cmd, args[0])
			}
			return cmd.Help()
		},
	}

	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(st.In)
	root.SetOut(st.Out)
	root.SetErr(st.Err)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { writeHelp(st, cmd, cmd.Flags().Changed("all")) })
	root.SetFlagErrorFunc(cmdutil.FlagError)
	root.PersistentFlags().BoolVarP(&st.Quiet, "quiet", "q", false, "print only names and errors")
	root.PersistentFlags().StringVar(&st.Project, "project", "", "use `PROJECT` (default: the target's or this directory's project)")
	root.AddCommand(serve.Commands(st)...)
	root.AddCommand(apps.Commands(st)...)
	root.AddCommand(tasks.Commands(st)...)
	root.AddCommand(images.Commands(st)...)
	root.AddCommand(cluster.Commands(st)...)
	root.AddCommand(newTarget(st), newLogin(st), newDashboard(st))
	root.AddCommand(newSync(st), newVersion(st), newCompletion(st), newDocs(st))
	subcommand(root, "project").AddCommand(newProjectUse(st))
	subcommand(root, "user").AddCommand(newWhoami(st), newLogout(st))
	subcommand(root, "app").AddCommand(cluster.NewTop(st))
	subcommand(root, "domain").AddCommand(cluster.DomainCommands(st)...)
	subcommand(root, "cluster").AddCommand(apps.NewAdopt(st))
	root.SetHelpCommand(newHelp(st))

	completeNouns(root)
	completeFlags(root)
	completeNames(st, root)
	cmdutil.ResolveNames(st, root)
	nameCluster(st, root)
	return root
}
