package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newVolumeKept(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kept",
		Short: "List the data that was replaced or deleted, and how to get it back or delete it",
		Long: `List the data that restores, rollbacks, upgrades, imports, failovers and removals have left behind. It's
kept until you delete it, and most of it is in no backup.

A deleted volume is kept for seven days, also if it went with its database, project or fork. It goes earlier
when the project's quota or the disk needs the room. Only admins, and users who could edit it, see it.

What an import has replaced is inside its database, so it's only listed while that is running.`,
		Example: st.Program + " volume kept\n" + st.Program + " volume kept --project shop",
	}

	var parents map[string]string
	// The order of the parameters is that of a client's method.
	fetch := func(c *client.Client, ctx context.Context) (all []app.KeptData, err error) {
		if parents, err = parentsOfDeleted(ctx, c); err != nil {
			return nil, err
		}
		return c.KeptData(ctx)
	}

	// The data of a fork is also listed in its parent, because nothing else is left of a removed fork.
	listedAs := func(k app.KeptData) string {
		if parent := parents[k.Name]; parent != "" && parent == st.CurrentProject() {
			return app.JoinName(app.ProjectOf(k.Owner), parent)
		}
		return k.Owner
	}

	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.KeptData]{
		Items: "kept data",
		Fetch: fetch,
		Table: func(all []app.KeptData) *cmdutil.Table { return keptTable(st.Program, all) },
		Name:  func(k app.KeptData) string { return k.Name },
		App:   listedAs,
		None:  "No data is kept.",
	})
}

// parentsOfDeleted returns the parents of the forks that deleted volumes were in, by the names of the volumes.
func parentsOfDeleted(ctx context.Context, c *client.Client) (map[string]string, error) {
	all, err := c.VolumesWithDeleted(ctx)
	parents := map[string]string{}
	for _, v := range all {
		if v.IsDeleted() {
			parents[v.VolumeKey.String()] = v.Deleted.ForkOf
		}
	}
	return parents, err
}

// keptTable has a few rows for each element, because its commands are too long for columns.
func keptTable(program string, all []app.KeptData) *cmdutil.Table {
	command := func(r app.Remedy) string {
		if len(r.Command) == 0 {
			return r.Effect
		}
		return program + " " + human.Command(r.Command)
	}

	var t cmdutil.Table
	for i, k := range all {
		if i > 0 {
			t.Row("", "")
		}

		origin := "the " + strings.ReplaceAll(string(k.Origin), "_", " ") + " of " + k.From
		if !k.At.IsZero() {
			origin += ", at " + cmdutil.LocalTime(k.At)
		}
		t.Row("Data", cmdutil.Styled(k.Name, cmdutil.Bold))
		t.Row("Left by", origin)
		if k.Image != "" {
			t.Row("Image", k.Image)
		}
		if k.Bytes > 0 {
			t.Row("Size", human.Size(k.Bytes))
		}
		if !k.ExpiresAt.IsZero() {
			t.Row("Kept until", cmdutil.LocalTime(k.ExpiresAt))
		}
		t.Row("Way back", command(k.WayBack))
		t.Row("Delete", command(k.Delete))
	}
	return &t
}
