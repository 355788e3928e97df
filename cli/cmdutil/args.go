package cmdutil

import (
	"strings"

	"github.com/spf13/cobra"
)

// RangeArgs returns a check that there are min to max arguments; max < 0 means any number. The parameter what names the
// arguments as in the usage line.
func RangeArgs(min, max int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, got []string) error {
		switch {
		case len(got) < min:
			return UsageError(cmd, "%s needs %s", commandName(cmd), what)
		case max == 0 && len(got) > 0:
			return UsageError(cmd, "%s takes no arguments, but got %q", commandName(cmd), got[0])
		case max >= 0 && len(got) > max:
			return UsageError(cmd, "%s takes only %s, but also got %q", commandName(cmd), what, got[max])
		}
		return nil
	}
}

// WithHint returns check with a hint for the wrong number of arguments, instead of the usage line.
func WithHint(check cobra.PositionalArgs, hint string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, got []string) error {
		if err := check(cmd, got); err != nil {
			return &Failure{Code: ExitSyntax, Err: err, Hint: hint}
		}
		return nil
	}
}

// OnlySubcommands rejects arguments of a command that only has subcommands.
func OnlySubcommands(cmd *cobra.Command, got []string) error {
	if len(got) == 0 {
		return nil
	}

	var names []string
	listTakesName := false
	for _, c := range cmd.Commands() {
		names = append(names, c.Name())
		listTakesName = listTakesName || strings.HasPrefix(c.Use, "list [")
	}

	f := UsageError(cmd, "%s has no command %q", commandName(cmd), got[0]).(*Failure)
	if near := closestMatch(got[0], names); near != "" {
		f.Hint = "did you mean '" + cmd.CommandPath() + " " + near + "'?"
	} else if listTakesName {
		f.Hint = "did you mean '" + cmd.CommandPath() + " list " + got[0] + "'?"
	}
	return f
}

// ImageArgs checks that there are n arguments, and that any further arguments come after --. The parameter what names
// the n arguments in errors.
func ImageArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, got []string) error {
		before := cmd.ArgsLenAtDash()
		if before < 0 {
			before = len(got)
		}

		switch {
		case before < n:
			return UsageError(cmd, "%s needs %s", commandName(cmd), what)
		case before > n:
			return UsageError(cmd, "%s takes only %s, but also got %q: put '--' before the start command", commandName(cmd), what, got[n])
		}
		return nil
	}
}

// EveryInstance stands in for the index of an instance.
const EveryInstance = -1

// commandName returns a command's words without the program, such as "volume remove", or else the program's name.
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}
