package apps

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/cli/cmdutil"
)

func newList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List apps",
		Example: st.Program + " list\n" + st.Program + " list -q\n" + st.Program + " list --strays",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	strays := cmd.Flags().Bool("strays", false, "list running instances that the brain doesn't know")
	cmd.Flags().BoolP("all", "a", false, "no effect, because stopped apps are always listed")
	cmd.Flag("all").Hidden = true
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, _ []string) error {
		if *strays {
			return listStrays(ctx, st, b, *out)
		}

		apps, err := b.Apps(ctx)
		if err != nil {
			return fmt.Errorf("list the apps: %w", err)
		}

		apps = cmdutil.InCurrentProject(st, apps, func(s app.Status) string { return s.App.Name })
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, hideAllEnv(apps))
		}
		if st.Quiet {
			return cmdutil.PrintList(st, *out, apps, func(s app.Status) string { return s.App.Name }, listTable, "")
		}

		if len(apps) == 0 {
			st.Info("No apps. Create one: %s create hello lattice/hello", st.Program)
		} else {
			listTable(apps).Write(st.Out)
		}
		if strays, err := b.Strays(ctx); err == nil && len(strays) > 0 { // errors don't matter: the list is complete without this
			st.Warn("found %s that the brain doesn't know: '%s list --strays' shows details", human.Instances(len(strays)), st.Program)
		}
		return nil
	})
	return cmd
}

func listTable(apps []app.Status) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("App", "Instances", "Memory", "Disk", "Image", "Routes")
	for _, s := range apps {
		t.Row(cmdutil.Styled(s.App.Name, cmdutil.Bold), instancesField(s, ""), cmdutil.LimitText(s.App.MemoryMB), cmdutil.LimitText(s.App.DiskMB),
			imageField(s.App), cmdutil.Styled(strings.Join(s.URLs, ", "), cmdutil.Cyan))
	}
	return &t
}

func listStrays(ctx context.Context, st *cmdutil.Streams, b *client.Client, out cmdutil.Format) error {
	strays, err := b.Strays(ctx)
	if err != nil {
		return fmt.Errorf("list the strays: %w", err)
	}
	err = cmdutil.PrintList(st, out, strays, app.Instance.Name, strayTable, "No strays found.")
	if len(strays) > 0 && out == cmdutil.AsTable {
		st.Info("\n'%[1]s cluster adopt' adopts them, '%[1]s cluster adopt --discard' stops them.", st.Program)
	}
	return err
}

func strayTable(strays []app.Instance) *cmdutil.Table {
	now := time.Now()
	var t cmdutil.Table
	t.Header("Cell", "App", "Instance", "State", "Memory", "Uptime")
	for _, in := range strays {
		known := in
		known.Stray = false // don't show it as the state
		t.Row(in.Cell, cmdutil.Styled(in.App, cmdutil.Bold), in.Index, cmdutil.StateField(known), cmdutil.MemoryText(in), cmdutil.Uptime(in, now))
	}
	return &t
}

// completed is the state of apps whose instances have all ended well.
const completed = "completed"

// instancesField shows running/desired: green if all are ready, red if none runs or one is in a crash loop.
// The text running follows the numbers, except in a crash loop.
func instancesField(s app.Status, running string) cmdutil.Field {
	up := s.RunningCount()
	want := s.App.DesiredInstances()
	now := time.Now()

	all := func(state string) bool {
		return len(s.Instances) > 0 && !slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.StateText() != state })
	}
	switch {
	case all("CREATED"):
		return cmdutil.Styled("created", cmdutil.Gray)
	case s.App.Stopped, all("STOPPED"):
		return cmdutil.Styled("stopped", cmdutil.Gray)
	case all("PAUSED"):
		return cmdutil.Styled("paused", cmdutil.Yellow)
	case all("SLEEPING") && up == want:
		return cmdutil.Styled(fmt.Sprintf("%d/%d sleeping", up, want), cmdutil.Cyan)
	case s.App.DisabledBy != "":
		return cmdutil.Styled("held back", cmdutil.Yellow)
	}

	if slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.IsDesired(s.App) && in.KeepsCrashing(now) }) {
		return cmdutil.Styled(fmt.Sprintf("%d/%d crashing", up, want), cmdutil.Red)
	}

	if m := s.App.Maintenance(); m != "" && up > 0 {
		return cmdutil.Styled(string(m), cmdutil.Yellow)
	}

	ready := s
	ready.Instances = slices.DeleteFunc(slices.Clone(s.Instances), app.Instance.AwaitsReadiness)
	if n := up - ready.RunningCount(); n > 0 {
		return cmdutil.Styled(fmt.Sprintf("%d/%d%s, %d not ready", up, want, running, n), cmdutil.Yellow)
	}

	f := cmdutil.Styled(fmt.Sprintf("%d/%d%s", up, want, running), cmdutil.Yellow)
	if up > 0 && !slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return !in.Succeeded() }) {
		f.Text = completed
	}

	switch {
	case up == want:
		f.Style = cmdutil.Green
	case up == 0:
		f.Style = cmdutil.Red
	}
	return f
}

// hideAllEnv returns apps without the values of their environment variables.
func hideAllEnv(apps []app.Status) []app.Status {
	hidden := make([]app.Status, len(apps)) // never null in JSON
	for i, s := range apps {
		hidden[i] = redact.HideSecrets(s)
	}
	return hidden
}
