package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newFeature(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "feature",
		Short: "Enable or disable cluster features",
		Long: `Enable or disable features for all users. Only admins can do this.

While docker-images is disabled, images from external registries can't run: new apps
and tasks are rejected, and running instances stop until the feature is enabled again.
Tasks that were already submitted still run. Bundled images and images pushed to the
cluster or built in it are not affected.`,
		Example: st.Program + " cluster feature disable docker-images\n" + st.Program + " cluster feature list",
	}

	cmd.AddCommand(newFeatureSet(st, "enable", "Enable a feature", true),
		newFeatureSet(st, "disable", "Disable a feature", false), newFeatureList(st))
	return cmd
}

func newFeatureSet(st *cmdutil.Streams, verb, short string, enabled bool) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " NAME",
		Short:   short,
		Example: st.Program + " feature " + verb + " docker-images",
		Args:    cmdutil.RangeArgs(1, 1, "NAME"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			f, err := c.SetFeature(ctx, args[0], enabled)
			if err != nil {
				return fmt.Errorf("%s the feature: %w; '%s cluster feature list' lists them", verb, err, st.Program)
			}
			st.Success(f.Name, "%s is %sd.", f.Name, verb)
			st.Info("'%s list' shows the effect on apps.", st.Program)
			return nil
		}),
	}
}

func newFeatureList(st *cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(st, &cobra.Command{
		Use:     "list",
		Short:   "List the features",
		Example: st.Program + " cluster feature list --output json",
	}, cmdutil.List[app.Feature]{
		Items: "features",
		Fetch: (*client.Client).Features,
		Table: featureTable,
		Name:  func(f app.Feature) string { return f.Name },
	})
}

func featureTable(all []app.Feature) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Feature", "State", "Changed", "By", "What it allows")
	for _, f := range all {
		state := cmdutil.Styled("enabled", cmdutil.Green)
		changed := "-"
		if !f.Enabled {
			state = cmdutil.Styled("disabled", cmdutil.Yellow)
		}
		if !f.ChangedAt.IsZero() {
			changed = human.Age(time.Since(f.ChangedAt)) + " ago"
		}
		t.Row(cmdutil.Styled(f.Name, cmdutil.Bold), state, changed, cmdutil.OrDash(f.ChangedBy), f.Description)
	}

	return &t
}
