package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newDeploys(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "deploys",
		Short: "List the deploys from Git and from the dashboard",
		Long: `List the last deploys that the brain has run: for 'git push', for a branch that a project
follows, and for the dashboard. It keeps 20 for each project, with the end of their output.

To deploy with 'git push', add your public key with '` + st.Program + ` ssh-key add FILE', which prints the
address of the remote. To deploy each new commit of a branch, use '` + st.Program + ` apply --git URL'.`,
		Example: st.Program + " deploys\n" + st.Program + " deploys show 5f2c81d09a3e",
	}

	cmd.AddCommand(newDeploysShow(st), &cobra.Command{
		Use: "cancel ID", Short: "Cancel a deploy, and revert what it has changed", Example: st.Program + " deploys cancel 5f2c81d09a3e",
		Args: cmdutil.RangeArgs(1, 1, "ID"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.CancelDeploy(ctx, args[0]); err != nil {
				return fmt.Errorf("cancel the deploy: %w", err)
			}
			st.Success(args[0], "The deploy is being cancelled.")
			st.Info("'%s deploys show %s' waits for its end.", st.Program, args[0])
			return nil
		}),
	})

	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.Deploy]{
		Items: "deploys", Fetch: (*client.Client).Deploys, Table: deploysTable, None: "No deploys from Git or from the dashboard.",
		Name: func(d app.Deploy) string { return d.ID }, App: func(d app.Deploy) string { return app.JoinName(d.Name, d.Project) },
	})
}

func deploysTable(all []app.Deploy) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("ID", "Project", "State", "When", "Took", "By", "Commit")
	for _, d := range all {
		state := cmdutil.Styled(string(d.State), cmdutil.Yellow)
		took := "-"
		switch d.State {
		case app.DeploySucceeded:
			state.Style = cmdutil.Green
		case app.DeployFailed:
			state.Style = cmdutil.Red
		}

		if d.Ended() {
			took = human.Age(d.EndedAt.Sub(d.CreatedAt))
		}
		t.Row(d.ID, d.Project, state, d.CreatedAt.Local().Format(time.DateTime), took, fmt.Sprintf("%s (%s)", d.User, d.Trigger),
			cmdutil.OrDash(strings.TrimSpace(app.ShortCommit(d.Commit)+" "+d.Subject)))
	}

	return &t
}

func newDeploysShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [ID]",
		Short: "Print the output of a deploy",
		Long: `Print the output of a deploy, and follow it until it ends. Without an ID, it is the newest deploy.
The command fails if the deploy has.`,
		Example: st.Program + " deploys show\n" + st.Program + " deploys show 5f2c81d09a3e",
		Args:    cmdutil.RangeArgs(0, 1, "ID"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		if len(args) == 0 {
			all, err := c.Deploys(ctx)
			all = cmdutil.InCurrentProject(st, all, func(d app.Deploy) string { return app.JoinName(d.Name, d.Project) })
			if len(all) == 0 {
				return cmp.Or(err, errors.New("there are no deploys from Git or from the dashboard"))
			}
			args = []string{all[0].ID}
		}

		var kept strings.Builder
		to := map[bool]io.Writer{true: st.Out, false: &kept}[*out == cmdutil.AsTable]
		d, err := c.FollowDeploy(ctx, args[0], func(text string) { io.WriteString(to, text) })
		if err == nil && *out != cmdutil.AsTable {
			err = out.Encode(st.Out, struct {
				app.Deploy
				Output string `json:"output"`
			}{d, kept.String()})
		}
		if err == nil && d.State != app.DeploySucceeded {
			err = &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: errors.New(d.Error)}
		}
		return err
	})
	return cmd
}
