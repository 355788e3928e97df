package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newBackupsDrill(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drill",
		Short: "Try a project's newest backup in a fork, now or on a schedule",
		Args:  cmdutil.WithHint(cmdutil.RangeArgs(0, 0, ""), "a drill restores a whole project: choose it with --project"),
		Long: `Restore a project's newest backup into a fork without outgoing connections, wait until its apps are healthy,
run your check there, and remove the fork. A failure is an alert, and its fork stays for a day.
If a database has point-in-time recovery, a second fork then restores a random moment, without the check.

--every and --check change the settings instead of running a drill. A good check writes something, and looks
for a recent row. Regular drills need a backup plan for the project or the cluster.`,
		Example: st.Program + " volume backups drill --project shop\n" +
			st.Program + " volume backups drill --project shop --every @weekly --check 'web=./manage.py check_restore'",
	}

	every := cmd.Flags().String("every", "", "run drills regularly: `CRON` as for 'schedule'; off also forgets the check and the results")
	check := cmd.Flags().String("check", "", "let drills run `APP=COMMAND` in the shell of that app, or none")
	out := cmdutil.FormatFlag(cmd)
	cmdutil.AdviseOnFlags(cmd, "cluster", "each project has its own drills, which also try the backups of the cluster's plan: use --project")

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		if err := cmdutil.MutuallyExclusive(cmd, "every", "output"); err != nil {
			return err
		}
		if err := cmdutil.MutuallyExclusive(cmd, "check", "output"); err != nil {
			return err
		}
		project := cmp.Or(st.ProjectHere(), app.DefaultProject)
		if *every != "" || *check != "" {
			return planDrill(ctx, st, c, project, *every, *check)
		}

		d, err := c.RunDrill(ctx, project, func(step string) { st.Info("%s…", step) })
		if err != nil {
			return fmt.Errorf("try the backup of %s: %w", project, err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, d)
		}
		st.Success(project, "The backup of %s from %s has passed its drill, in %s.", project, cmdutil.LocalTime(d.BackupAt),
			human.Age(time.Duration(d.Took)))
		if !d.MomentAt.IsZero() {
			st.Info("It has restored that backup%s.", d.DescribeMoment(time.Local))
		}
		return nil
	})
	return cmd
}

// planDrill changes those settings that aren't empty.
func planDrill(ctx context.Context, st *cmdutil.Streams, c *client.Client, project, every, check string) error {
	status, err := c.BackupStatus(ctx)
	if err != nil {
		return err
	}

	var s app.DrillSettings
	for _, d := range status.Drills {
		if d.Project == project {
			s = d.DrillSettings
		}
	}
	s.Cron = cmp.Or(every, s.Cron)
	if every == "off" {
		s = app.DrillSettings{}
	}

	switch command, err := cmdutil.ParseAppCommand(check); {
	case check == "":
	case check == "none":
		s.Check = nil
	case err != nil:
		return cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("--check: %w", err))
	default:
		s.Check = &command
	}

	if err := c.PlanDrill(ctx, project, s); err != nil {
		return fmt.Errorf("plan the drills of %s: %w", project, err)
	}
	st.Success(project, "Drills of %s: %s. Run one now with '%s volume backups drill --project %[1]s'.", project,
		cmp.Or(s.Cron, "only on request"), st.Program)
	return nil
}

func drillsTable(all []app.Drill) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Drill of", "Schedule", "Last worked", "Next", "Problem")
	for _, d := range all {
		worked, next := "never", "–"
		if !d.PassedAt.IsZero() {
			worked = cmdutil.LocalTime(d.PassedAt)
		}

		switch {
		case d.Running:
			next = "running"
		case d.Paused:
			next = "paused: no backup plan, or no apps"
		case !d.NextAt.IsZero():
			next = cmdutil.LocalTime(d.NextAt)
		}
		t.Row(cmdutil.Styled(d.Project, cmdutil.Bold), cmdutil.OrDash(d.Cron), worked, next, cmdutil.Styled(d.Error, cmdutil.Red))
	}
	return &t
}
