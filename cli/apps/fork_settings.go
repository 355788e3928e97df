package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newForkSettings(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "settings PARENT",
		Short: "Show or change how a project is forked",
		Long: `Show or change how a project is forked. The settings apply to its new forks, previews, rehearsals and drills.

A scrub command runs in the shell of an app's container, with the parent's code, before any visitor or new
code sees the data. --scrub, --skip, --share and --allow may be repeated, and replace their lists; none
empties one.`,
		Example: st.Program + " fork settings shop --env STRIPE_KEY=sk_test_123\n" +
			st.Program + " fork settings shop --secret signing-key=test-signing-key\n" +
			st.Program + " fork settings shop --scrub 'web=./manage.py anonymize' --skip uploads\n" +
			st.Program + " fork settings shop --rehearse",
		Args: cmdutil.RangeArgs(1, 1, "a PARENT project"),
	}

	var change app.ForkSettingsChange
	fl := cmd.Flags()
	env := fl.StringArrayP("env", "e", nil, "give a variable another value in forks, as `NAME=VALUE`; NAME alone takes it from your shell")
	envFile := fl.String("env-file", "", "read such variables from `FILE`")
	fl.StringArrayVar(&change.Unset, "unset-env", nil, "let the `VARIABLE` have the parent's value again")
	fl.StringToStringVar(&change.Secrets, "secret", nil,
		"give a secret the content of another one of the project in forks, as `NAME=OTHER`; NAME= undoes that")
	fl.Func("scrub", "scrub the data with `APP=COMMAND`", optionalList(&change.Scrub, cmdutil.ParseAppCommand))
	asText := func(text string) (string, error) { return text, nil }
	fl.Func("skip", "leave `DATA` empty, which is a volume's name or a mounted path", optionalList(&change.Skip, asText))
	fl.Func("share", "give forks and their builds the parent's key in `VARIABLE`", optionalList(&change.Share, asText))
	fl.Func("allow", "allow outgoing connections by a `RULE` as in 'project egress'", optionalList(&change.Allow, app.ParseEgressRule))
	fl.BoolFunc("rehearse", "try each deploy and automatic update on a fork first; --rehearse=false ends that", optionalBool(&change.Rehearse))
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
		if len(*env) > 0 || *envFile != "" {
			if change.Set, err = cmdutil.Variables(*envFile, *env); err != nil {
				return err
			}
		}

		settings, err := forkSettings(ctx, c, args[0])
		if err == nil && !reflect.DeepEqual(change, app.ForkSettingsChange{}) {
			settings, err = c.ChangeForkSettings(ctx, args[0], change)
		}
		if err != nil {
			return err
		}
		return printForkSettings(st, settings, *out)
	})
	return cmd
}

// forkSettings returns the settings of a project, which must exist.
func forkSettings(ctx context.Context, c *client.Client, project string) (app.ForkSettings, error) {
	all, err := c.Projects(ctx)
	if i := slices.IndexFunc(all, func(p app.Project) bool { return p.Name == project }); i >= 0 {
		return all[i].Forks, nil
	}
	if err != nil {
		return app.ForkSettings{}, err
	}
	return app.ForkSettings{}, fmt.Errorf("project %q %w", project, app.ErrNotFound)
}

func printForkSettings(st *cmdutil.Streams, s app.ForkSettings, out cmdutil.Format) error {
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, s)
	}
	if st.Quiet {
		return nil
	}

	var commands []string
	for _, c := range s.Scrub {
		commands = append(commands, c.App+": "+human.Command(c.Command))
	}
	if len(commands) == 0 {
		commands = []string{"nothing"}
	}
	var secrets []string
	for _, name := range slices.Sorted(maps.Keys(s.Secrets)) {
		secrets = append(secrets, s.Secrets[name]+" for "+name)
	}
	rehearsals := "on request"
	if s.Rehearse {
		rehearsals = "before each deploy"
	}

	var t cmdutil.Table
	addRows(&t, "Variables", cmp.Or(strings.Join(s.Variables, ", "), "the parent's"))
	addRows(&t, "Shared", strings.Join(s.Share, ", "))
	addRows(&t, "Secrets", cmp.Or(strings.Join(secrets, ", "), "the parent's"))
	addRows(&t, "Scrub", commands...)
	addRows(&t, "Skip", cmp.Or(strings.Join(s.Skip, ", "), "nothing"))
	addRows(&t, "Outgoing", rulesText(s.Allow))
	addRows(&t, "Previews", cmp.Or(strings.Join(s.Previews.Branches, ", "), "off"))
	addRows(&t, "Rehearsals", rehearsals)
	t.Write(st.Out)
	return nil
}

// optionalBool parses a flag into *to, which stays nil without the flag.
func optionalBool(to **bool) func(string) error {
	return func(text string) error {
		value, err := strconv.ParseBool(text)
		if err != nil {
			return errors.New("use true or false")
		}
		*to = &value
		return nil
	}
}

// optionalList is optionalBool for a flag that may be repeated. The value none adds nothing.
func optionalList[T any](to **[]T, parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		*to = cmp.Or(*to, &[]T{})
		if text == "none" {
			return nil
		}

		value, err := parse(text)
		**to = append(**to, value)
		return err
	}
}
