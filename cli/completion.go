package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/cli/cmdutil"

	"github.com/spf13/cobra"
)

// completionTimeout limits how long a shell waits for names from the brain.
var completionTimeout = 700 * time.Millisecond

func newCompletion(st *cmdutil.Streams) *cobra.Command {
	name := cmdutil.ProgramName(st.Program)
	return &cobra.Command{
		Use:   "completion SHELL",
		Short: "Generate shell completion scripts",
		Long: `Generate a completion script for commands, flags, and the names of apps, tasks and
cells of the current target. SHELL is bash, zsh, fish or powershell.`,
		Example: "source <(" + st.Program + " completion bash)\n" +
			st.Program + " completion bash > /etc/bash_completion.d/" + name + "\n" +
			st.Program + " completion zsh > \"${fpath[1]}/_" + name + "\"\n" +
			st.Program + " completion fish > ~/.config/fish/completions/" + name + ".fish\n" +
			st.Program + " completion powershell | Out-String | Invoke-Expression",
		Args:      cmdutil.RangeArgs(1, 1, "bash, zsh, fish or powershell"),
		ValidArgs: []string{"bash", "zsh", "fish", "powershell"},
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			switch args[0] {
			case "bash":
				return root.GenBashCompletionV2(st.Out, true)
			case "zsh":
				return root.GenZshCompletion(st.Out)
			case "fish":
				return root.GenFishCompletion(st.Out, true)
			case "powershell":
				return root.GenPowerShellCompletionWithDesc(st.Out)
			}

			return cmdutil.UsageError(cmd, "no completion for %q: choose bash, zsh, fish or powershell", args[0])
		},
	}
}

// completeNames adds completion to all commands below root whose usage line has
// arguments called APP, TASK, SCHEDULE, SECRET, SERVICE, DATABASE, DRAIN, CELL or NAME.
func completeNames(st *cmdutil.Streams, root *cobra.Command) {
	for _, cmd := range root.Commands() {
		completeNames(st, cmd)
		if cmd.ValidArgsFunction != nil || len(cmd.ValidArgs) > 0 || cmd.HasSubCommands() {
			continue
		}

		cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			kinds := cmdutil.ArgKinds(cmd, len(args))
			if slices.Contains(kinds, "FILE") {
				return nil, cobra.ShellCompDirectiveDefault
			}

			ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
			defer cancel()

			cmd.SetContext(ctx)
			st.EnterDirectory(cmd)

			var names []string
			for _, kind := range kinds {
				names = append(names, namesOf(ctx, st, cmd, kind)...)
			}

			names = slices.DeleteFunc(names, func(name string) bool {
				return !strings.HasPrefix(name, typed) || slices.Contains(args, name)
			})
			slices.Sort(names)
			return names, cobra.ShellCompDirectiveNoFileComp
		}
	}
}

// namesOf returns all names of a kind from the current target. It ignores errors,
// which would garble the command line being completed.
func namesOf(ctx context.Context, st *cmdutil.Streams, cmd *cobra.Command, kind string) (names []string) {
	if kind == "NAME" {
		if ts, err := cmdutil.LoadTargets(); err == nil && cmd.Parent().Name() == "target" && cmd.Name() != "add" {
			names = slices.Collect(maps.Keys(ts.Targets))
		}
		return names
	}

	c, err := cmdutil.Client()
	if err != nil {
		return nil
	}

	switch kind {
	case "APP":
		apps, _ := c.Apps(ctx)
		for _, a := range apps {
			names = append(names, st.TypedName(a.App.Name))
		}
	case "TASK":
		tasks, _ := c.Tasks(ctx)
		for _, t := range tasks {
			names = append(names, st.TypedName(t.Name))
		}
	case "SCHEDULE":
		schedules, _ := c.Schedules(ctx)
		for _, s := range schedules {
			names = append(names, st.TypedName(s.Name))
		}
	case "SECRET":
		secrets, _ := c.Secrets(ctx)
		for _, s := range secrets {
			names = append(names, st.TypedName(s.Name))
		}
	case "SERVICE", "DATABASE":
		services, _ := c.Services(ctx)
		for _, s := range services {
			if kind == "SERVICE" || s.IsDatabase() {
				names = append(names, st.TypedName(s.Name))
			}
		}
	case "DRAIN":
		drains, _ := c.LogDrains(ctx)
		for _, d := range drains {
			names = append(names, st.TypedName(d.Name))
		}
	case "CELL":
		cells, _ := c.Cells(ctx)
		for _, c := range cells {
			names = append(names, c.ID)
		}
	}

	return names
}
