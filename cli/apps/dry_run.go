package apps

import (
	"fmt"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

// dryRunFlag adds the flag --dry-run to cmd.
func dryRunFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("dry-run", false, "show what would change and where instances would run, without doing it")
}

// A dryRun is the output of --dry-run.
type dryRun struct {
	Changes []app.Change `json:"changes,omitempty"` // of an existing app
	app.DryRun
}

// printDryRun prints the effect of a change. Like the change itself, it fails if there
// is no room for some instances.
func printDryRun(st *cmdutil.Streams, as cmdutil.Format, r app.DryRun, changes ...app.Change) error {
	r.App = redact.HideSecrets(r.App)
	if as != cmdutil.AsTable {
		if err := as.Encode(st.Out, dryRun{changes, r}); err != nil {
			return err
		}
	} else if st.Quiet {
		fmt.Fprintln(st.Out, r.App.Name)
	} else {
		writeDryRun(st.Out, r)
	}
	return await.CheckRoom(r)
}

func writeDryRun(w *cmdutil.Screen, r app.DryRun) {
	var t cmdutil.Table
	instance := func(index int) string { return fmt.Sprintf("%s/%d", r.App.Name, index) }
	for _, p := range r.Start {
		t.Row("", cmdutil.Styled("start", cmdutil.Green), instance(p.Index), "on "+p.Cell, revisionText(p.Revision, r.App))
	}

	for _, p := range r.Stop {
		t.Row("", cmdutil.Styled("stop", cmdutil.Yellow), instance(p.Index), "on "+p.Cell, revisionText(p.Revision, r.App))
	}
	for _, x := range r.Unplaceable {
		t.Row("", cmdutil.Styled("refuse", cmdutil.Red), instance(x.Index), x.Reason)
	}

	if r.Keep > 0 {
		t.Row("", "keep", human.Instances(r.Keep))
	}
	if len(t.Rows) == 0 && r.App.NetworkOf != "" && r.App.DesiredInstances() > 0 { // the other one may not exist yet
		fmt.Fprintf(w, "%s would start on the cells of %s, whose network it uses.\n", r.App.Name, r.App.NetworkOwner())
		return
	}
	if len(t.Rows) == 0 {
		fmt.Fprintf(w, "No instance of %s would start or stop.\n", r.App.Name)
		return
	}

	fmt.Fprintln(w, "Nothing was changed. As things stand, this would:")
	t.Write(w)
	if r.Incomplete {
		fmt.Fprintln(w, "  … and more (the simulation was cut short)")
	}
}

// revisionText returns a revision, unless the app only ever had one.
func revisionText(n uint64, a app.App) string {
	if a.Revision <= 1 {
		return ""
	}
	return fmt.Sprintf("revision %d", n)
}
