package cluster

import (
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

	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.KeptData]{
		Items: "kept data",
		Fetch: (*client.Client).KeptData,
		Table: func(all []app.KeptData) *cmdutil.Table { return keptTable(st.Program, all) },
		Name:  func(k app.KeptData) string { return k.Name },
		App:   func(k app.KeptData) string { return k.OwnerIn(st.CurrentProject()) },
		None:  "No data is kept.",
	})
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
		} else if len(k.VolumeIDs) > 0 {
			t.Row("Kept until", "you delete it, because the restored brain can't tell whether it was brought back")
		}
		t.Row("Way back", command(k.WayBack))
		t.Row("Delete", command(k.Delete))
	}
	return &t
}
