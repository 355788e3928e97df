package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/internal/backoff"
)

// removalTimeout is how long 'brain remove' waits for the brain to be gone.
const removalTimeout = time.Minute

func newBrains(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the brains",
		Long: `List the brains of the cluster, with their roles and health.

The leader runs the scheduler and the API. A follower votes, and takes over if the leader fails.
A learner has a copy of the state, but no vote. Lag is the number of changes that a brain hasn't
stored yet. Changes need more than half of the brains that vote, so one of three may fail.`,
		Example: st.Program + " brain list",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		all, err := c.Brains(ctx)
		if err != nil {
			return fmt.Errorf("list the brains: %w", err)
		}
		err = cmdutil.PrintList(st, *out, all, func(b app.Brain) string { return b.Name }, brainTable, "")
		if err == nil && *out == cmdutil.AsTable && len(all) > 1 {
			st.Info("\n%s", toleranceText(all))
		}
		return err
	})
	return cmd
}

func brainTable(all []app.Brain) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Brain", "Role", "API", "Version", "Lag", "Health")
	for _, b := range all {
		health := cmdutil.Styled("healthy", cmdutil.Green)
		if !b.Healthy {
			health = cmdutil.Styled(b.Problem, cmdutil.Red)
		}
		t.Row(cmdutil.Styled(b.Name, cmdutil.Bold), string(b.Role), b.API, versionText(b.Version, b.Protocol), fmt.Sprint(b.Lag), health)
	}
	return &t
}

// toleranceText says how many of several brains may fail.
func toleranceText(all []app.Brain) string {
	spare := app.SpareBrains(all)
	switch {
	case spare > 0:
		return fmt.Sprintf("Any %s may fail.", human.Count(spare, "brain"))
	case len(all) == 2:
		return "Changes stop if the leader fails. The second brain gets its vote when a third one has joined."
	}
	return "One more failure can stop changes."
}

func newBrainsRemove(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "remove BRAIN",
		Short: "Remove a brain from the cluster, even if it is down",
		Long: `Remove a brain from the cluster. It can be up or down, and it can be the leader. No app restarts.

If its machine has a cell, it continues as a cell with a router. To remove that, too, use
'` + st.Program + ` cell drain' and '` + st.Program + ` cell remove'.

The machine keeps a copy of the cluster's state and keys. If it was stolen, removing it isn't
enough: see 'lattice brain recover --help'.`,
		Example: st.Program + " brain remove lab-3",
		Args:    cmdutil.RangeArgs(1, 1, "the name of a BRAIN"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, names []string) error {
			name := names[0]
			err := c.RemoveBrain(ctx, name)
			if errors.Is(err, app.ErrNotFound) {
				return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "'" + st.Program + " brains' lists the brains"}
			}
			if err != nil {
				return fmt.Errorf("remove the brain %s: %w", name, err)
			}

			rest, err := waitUntilRemoved(ctx, c, name)
			if err != nil {
				return &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: err, Hint: "the cluster keeps trying; '" + st.Program + " brains' shows it"}
			}

			st.Success(name, "Brain %s removed.", name)
			if len(rest) > 1 {
				st.Info("%s", toleranceText(rest))
			}
			return nil
		}),
	}
}

// waitUntilRemoved returns the other brains once they have taken their new roles.
func waitUntilRemoved(ctx context.Context, c *client.Client, name string) ([]app.Brain, error) {
	for deadline := time.Now().Add(removalTimeout); time.Now().Before(deadline); {
		all, err := c.Brains(ctx)
		voters := slices.DeleteFunc(slices.Clone(all), func(b app.Brain) bool { return b.Role == app.BrainLearner })
		switch {
		case err != nil && !errors.Is(err, app.ErrUnavailable):
			return nil, err
		case len(voters)%2 == 1 && !slices.ContainsFunc(all, func(b app.Brain) bool { return b.Name == name }):
			return all, nil
		case !backoff.Sleep(ctx, 200*time.Millisecond):
			return nil, ctx.Err()
		}
	}

	return nil, fmt.Errorf("the removal of the brain %s isn't complete after %v", name, removalTimeout)
}
