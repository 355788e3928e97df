package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/api/client"
	"lattice/app"
)

// WithClient returns a RunE function that calls run with a client for the current target.
func WithClient(run func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := Client()
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// RunInstead runs another command line in place of cmd. The flags that the user has given are passed on, and must have single values.
func RunInstead(cmd *cobra.Command, line ...string) error {
	other, args, err := cmd.Root().Find(line)
	if err != nil {
		return err
	}

	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			args = append(args, "--"+f.Name+"="+f.Value.String())
		}
	})
	if err := other.ParseFlags(args); err != nil {
		return FlagError(other, err)
	}
	if err := other.ValidateArgs(other.Flags().Args()); err != nil {
		return err
	}

	other.SetContext(cmd.Context())
	return other.RunE(other, other.Flags().Args())
}

// A List describes the items that a command lists.
type List[T any] struct {
	Items string // "users", for errors
	Fetch func(*client.Client, context.Context) ([]T, error)
	Table func([]T) *Table
	Name  func(T) string // for --quiet
	App   func(T) string // the app, task or schedule that an item belongs to; nil: items are in no project
	None  string         // printed if there are no items; empty: print the table
}

// ListCommand adds arguments, --output and RunE to cmd, a command that lists things.
func ListCommand[T any](st *Streams, cmd *cobra.Command, l List[T]) *cobra.Command {
	cmd.Args = RangeArgs(0, 0, "")
	if l.App != nil {
		cmd.Args = WithHint(cmd.Args, "leave it out, or use --project NAME for one project's "+l.Items)
	}
	out := FormatFlag(cmd)
	cmd.RunE = WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		items, err := l.Fetch(c, ctx)
		if err != nil {
			return fmt.Errorf("list the %s: %w", l.Items, err)
		}
		if l.App != nil {
			items = InCurrentProject(st, items, l.App)
		}
		return PrintList(st, *out, items, l.Name, l.Table, l.None)
	})
	return cmd
}

// RemoveEach returns a RunE function that removes the items named in the arguments, in order, stopping at the first
// failure. done is the message for each removed item, with a %s for the name. items is the plural noun used in the hint
// when an item doesn't exist.
func RemoveEach(st *Streams, items string, remove func(
	*client.Client, context.Context, string,
) error, done string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, names []string) error {
		c, err := Client()
		if err != nil {
			return err
		}

		for _, name := range names {
			err := remove(c, cmd.Context(), name)
			if _, hasRemedies := errors.AsType[*app.RemedyError](err); errors.Is(err, app.ErrNotFound) && !hasRemedies {
				list := cmp.Or(listBeside(cmd), cmd.Parent())
				return &Failure{Code: ExitCommand, Err: err, Hint: "'" + list.CommandPath() + "' lists the " + items}
			}

			if err != nil {
				return err
			}
			st.Success(name, done, name)
		}

		return nil
	}
}
