package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
)

func newDatabaseRestore(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "restore DATABASE --at TIME",
		Aliases: []string{"rewind"},
		Short:   "Get a database back as it was at a point in time",
		Long: `Get PostgreSQL back as it was at any second that 'database show' lists. With --as, the result is a
second database, and the first one isn't touched. Otherwise the database itself goes back, after
asking. Its apps can't connect meanwhile, and its current data is kept for 'database rollback'.

A database without point-in-time recovery goes back to its newest snapshot or backup up to then.` + cmdutil.AtHelp,
		Example: st.Program + " database restore db --at 14:01 --as rescue\n" + st.Program + ` database restore db --at "10m ago"`,
		Args:    cmdutil.RangeArgs(1, 1, "DATABASE"),
	}

	var r api.DatabaseRestore
	cmdutil.AtFlag(cmd, &r.At, "restore the data as of `TIME`")
	cmd.Flags().StringVar(&r.As, "as", "", "create the database `NAME` with that data, in the same project")
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		name := args[0]
		if r.At.IsZero() {
			return cmdutil.UsageError(cmd, "say when with --at TIME, or load a dump with '%s database import %s FILE'", st.Program, name)
		}
		s, err := databaseNoun.lookUpService(ctx, c, name)
		if err != nil {
			return databaseNoun.explain(st, err)
		}

		if short, project := app.SplitName(r.As); project == app.ProjectOf(name) {
			r.As = short
		}
		if s.Server != nil && s.Server.Recovery == nil {
			return restoreSavedData(ctx, st, c, s, r, *yes, *out)
		}
		if recovery := cmp.Or(s.Server, &app.Database{}).Recovery; recovery != nil && r.As == "" && !*yes {
			if err := recovery.CheckMoment(name, r.At); err != nil {
				return err
			}
			effect := fmt.Sprintf("take %s back to %s, and set aside all that was written since", name, r.At.Format(app.MomentLayout))
			if err := st.ConfirmEffect(effect, "confirm it with --yes, or restore it beside "+name+" with --as NAME"); err != nil {
				return err
			}
		}
		return restoreDatabase(ctx, st, c, name, r, *out)
	})
	return cmd
}

// restoreSavedData restores a database that has no point-in-time recovery.
func restoreSavedData(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, s app.Service, r api.DatabaseRestore, yes bool, out cmdutil.Format,
) error {
	if r.As != "" {
		return &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  fmt.Errorf("--as needs point-in-time recovery, which %s doesn't have", s.Name),
			Hint: fmt.Sprintf("'%s fork add %s %s --at %s' opens the newest snapshot or backup up to then in a copy of the project",
				st.Program, app.ProjectOf(s.Name), r.As, r.At.Format(app.MomentLayout)),
		}
	}
	if out == cmdutil.AsTable {
		return cluster.RestoreSavedDatabase(ctx, st, c, s, r.At, yes)
	}

	aside := *st
	aside.Out = st.InfoOutput()
	if err := cluster.RestoreSavedDatabase(ctx, &aside, c, s, r.At, yes); err != nil {
		return err
	}
	s, err := databaseNoun.lookUpService(ctx, c, s.Name)
	if err != nil {
		return err
	}
	return out.Encode(st.Out, s.Server)
}

func restoreDatabase(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, name string, r api.DatabaseRestore, out cmdutil.Format,
) error {
	moment := r.At.Format(app.MomentLayout)
	st.Info("Restoring %s as of %s…", name, moment)
	server, err := c.RestoreDatabase(ctx, name, r, func(step string) { st.Info("%s…", step) })
	if errors.Is(err, app.ErrConflict) {
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: noHint}
	}
	if err != nil {
		return err
	}
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, server)
	}

	if r.As == "" {
		st.Success(name, "%s has its data as of %s.", name, moment)
		st.Info("What it had is kept: '%s database rollback %s' returns to that.", st.Program, name)
		return nil
	}

	restored := app.JoinName(r.As, app.ProjectOf(name))
	st.Success(restored, "%s has the data of %s as of %s.", restored, name, moment)
	st.Info("\nWhat next:")
	var t cmdutil.Table
	t.Row("", fmt.Sprintf("%s database shell %s", st.Program, restored), "look at it")
	t.Row("", fmt.Sprintf("%s database remove %s --delete-data", st.Program, restored), "delete it when you're done")
	t.Write(st.InfoOutput())
	return nil
}

func newDatabaseRecovery(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "recovery DATABASE [on|off]",
		Aliases: []string{"pitr"},
		Short:   "Show a database's point-in-time recovery, or turn it on or off",
		Long: `Show the times that 'database restore' can take a database to, or turn point-in-time recovery on or off.
A new PostgreSQL database has it. Neither change restarts the database.

It keeps seven days of WAL and base backups in the database's volume, and at the backup location if
that is on another machine. If the archive reaches its bound, or the disk fills, the window shrinks and
you get an alert. Turning it off deletes the archive in the volume.`,
		Example: st.Program + " database recovery db\n" + st.Program + " database recovery db on --max-size 50G",
		Args:    cmdutil.RangeArgs(1, 2, "DATABASE, and optionally on or off"),
	}

	var bound cmdutil.Megabytes
	cmd.Flags().Var(&bound, "max-size", "bound the archive, such as 50G (default: five times the database, but at least 10G)")
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		name, word := args[0], append(args, "")[1]
		r := api.RecoverySettings{On: word == "on"}
		if cmd.Flags().Changed("max-size") {
			r.MaxMB = new(int(bound))
		}
		switch {
		case word != "" && word != "on" && word != "off":
			return cmdutil.UsageError(cmd, "say on or off, not %q", word)
		case r.MaxMB != nil && !r.On:
			return cmdutil.UsageError(cmd, "--max-size needs the argument on")
		}

		s, err := databaseNoun.lookUpService(ctx, c, name)
		if err != nil {
			return databaseNoun.explain(st, err)
		}
		server := *cmp.Or(s.Server, &app.Database{})
		if word == "off" && !*yes && server.Recovery != nil {
			if err := st.ConfirmDeletion("the history of " + name); err != nil {
				return err
			}
		}
		if word != "" {
			if server, err = c.SetDatabaseRecovery(ctx, name, r); err != nil {
				return err
			}
		}

		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, server)
		}
		if word == "" {
			printRecovery(st, name, server)
			return nil
		}

		st.Success(name, "Point-in-time recovery is %s for %s.", word, name)
		if r.On {
			st.Info("'%s database recovery %s' shows from when it can be restored.", st.Program, name)
		}
		return nil
	})
	return cmd
}

func printRecovery(st *cmdutil.Streams, name string, server app.Database) {
	if server.Recovery == nil && !server.CanRecover {
		st.Info("%s can't have point-in-time recovery, which is for managed PostgreSQL databases outside forks.", name)
		return
	}

	var t cmdutil.Table
	addRecoveryRows(&t, name, server)
	t.Write(st.Out)
}

// addRecoveryRows describes the point-in-time recovery of a database that can have it.
func addRecoveryRows(t *cmdutil.Table, name string, server app.Database) {
	r := server.Recovery
	switch {
	case r == nil && server.CanRecover:
		t.Row("Restorable", "no: 'ltc database recovery "+name+" on' turns on point-in-time recovery")
		return
	case r == nil:
		return
	case len(r.Windows) == 0:
		t.Row("Restorable", "once its first base backup is complete")
	}

	addRanges(t, "Restorable", r.Windows)
	addRanges(t, "After a fire", r.Offsite)
	if r.MaxBytes > 0 {
		t.Row("Archive", fmt.Sprintf("%s of at most %s", human.Size(r.Bytes), human.Size(r.MaxBytes)))
	}
	if r.Problem != "" {
		t.Row("Problem", r.Problem)
	}
}

func addRanges(t *cmdutil.Table, label string, ranges app.TimeRanges) {
	for _, r := range ranges {
		t.Row(label, r.In(time.Local))
		label = ""
	}
}
