package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// An option counts for its own command. This file refuses the command lines in which one would take effect elsewhere, or not at all.

// checkOptions returns an error if an option of the command line is probably meant for another command. Help and completions run
// nothing.
func (l commandLine) checkOptions() error {
	if len(withoutCommonFlags(l.prefix)) > 0 {
		return nil
	}

	cmd, words := l.root, 0
	for words < len(l.rest) && subcommand(cmd, l.rest[words]) != nil {
		cmd = subcommand(cmd, l.rest[words])
		words++
	}

	args := l.rest[words:]
	if isLocal(cmd) && cmd.Parent() == l.root {
		return checkNoProject(cmd, slices.Concat(l.prefix, args))
	}
	if slices.Contains([]string{"exec", "ssh", "shell"}, cmd.Name()) {
		return checkInnerCommand(cmd, args)
	}
	return nil
}

// checkNoProject refuses --project for a command that stops or deletes all that runs on this machine.
func checkNoProject(cmd *cobra.Command, args []string) error {
	if !slices.ContainsFunc(args, func(arg string) bool { return arg == "--project" || strings.HasPrefix(arg, "--project=") }) {
		return nil
	}
	return &cmdutil.Failure{
		Code: cmdutil.ExitSyntax,
		Err:  fmt.Errorf("%s is for Lattice itself and all of its projects, so it takes no --project", cmd.Name()),
		Hint: "'ltc project stop PROJECT' stops one project, and 'ltc project remove PROJECT' removes it",
	}
}

// checkInnerCommand refuses an option after the first word of a command that runs in a container, unless "--" comes before that word.
// Otherwise 'exec web grep -q x' would run grep without -q.
func checkInnerCommand(cmd *cobra.Command, args []string) error {
	var words []string
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case !strings.HasPrefix(arg, "-") || arg == "-":
			words = append(words, arg)
		case len(words) >= 2:
			return &cmdutil.Failure{
				Code: cmdutil.ExitSyntax,
				Err:  fmt.Errorf("%s could be meant for %s or for %s", strings.SplitN(arg, "=", 2)[0], words[1], cmd.CommandPath()),
				Hint: fmt.Sprintf("put the options for %s first, and '--' before %s", cmd.CommandPath(), words[1]),
			}
		case arg == "--":
			return nil
		case takesNextArgument(cmd, arg):
			i++
		}
	}
	return nil
}

// takesNextArgument reports whether the value of an option is the argument after it.
func takesNextArgument(cmd *cobra.Command, option string) bool {
	if name, isLong := strings.CutPrefix(option, "--"); isLong {
		f := cmd.Flag(name)
		return f != nil && f.NoOptDefVal == ""
	}

	// Of several short options in one argument, the first that has a value takes the rest.
	for i := 1; i < len(option); i++ {
		if f := cmd.Flags().ShorthandLookup(option[i : i+1]); f != nil && f.NoOptDefVal == "" {
			return i == len(option)-1 && option != "-ti"
		}
	}
	return false
}
