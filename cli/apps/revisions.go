package apps

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/cli/cmdutil"
)

func newRevisions(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revisions APP",
		Short: "List an app's revisions",
		Long: `List an app's revisions and what changed in each. Changes that need new containers
make a new revision. 'rollback' returns to an earlier one.`,
		Example: st.Program + " app revisions web",
		Args:    cmdutil.RangeArgs(1, 1, "APP"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		s, err := b.App(ctx, args[0])
		if err != nil {
			return fmt.Errorf("revisions of %s: %w", args[0], err)
		}

		revisions, err := b.Revisions(ctx, args[0])
		if err != nil {
			return fmt.Errorf("revisions of %s: %w", args[0], err)
		}

		return cmdutil.PrintList(st, *out, history(revisions, s.App),
			func(p pastRevision) string { return strconv.FormatUint(p.App.Revision, 10) }, historyTable, "")
	})
	return cmd
}

// A pastRevision is a revision together with the changes since the previous revision.
type pastRevision struct {
	app.Revision
	State   string       `json:"state"` // current, rolling out, canary or failed; empty: an old revision
	Changes []app.Change `json:"changes"`
}

// history compares each of revisions, given newest first, with the previous revision. The values of environment
// variables are hidden.
func history(revisions []app.Revision, now app.App) []pastRevision {
	list := make([]pastRevision, len(revisions)) // never null in JSON
	for i, r := range appdiff.CompareRevisions(revisions) {
		list[i] = pastRevision{redact.HideSecrets(r.Revision), revisionState(r.App.Revision, now), r.Changes}
	}
	return list
}

// revisionState describes the role of revision n of the app now.
func revisionState(n uint64, now app.App) string {
	var states []string
	if n == now.Revision {
		states = append(states, "current")
	}

	if r := now.Rollout; r != nil && r.To == n {
		switch r.State {
		case app.RolloutRunning:
			states = append(states, "rolling out")
		case app.RolloutPaused:
			states = append(states, "canary")
		case app.RolloutFailed:
			states = append(states, "failed")
		}
	}

	return strings.Join(states, ", ")
}

func historyTable(list []pastRevision) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Revision", "State", "When", "Cause", "Image", "Changes")
	for _, p := range list {
		state := cmdutil.Styled(cmdutil.OrDash(p.State), cmdutil.Green)
		if !strings.HasPrefix(p.State, "current") {
			state.Style = cmdutil.Yellow
		}
		if p.State == "" {
			state.Style = cmdutil.Plain
		}
		if p.Commit != "" {
			p.Cause = "commit " + app.ShortCommit(p.Commit)
		}
		image := human.ShortDigests(p.App.Image)
		changes := human.ShortDigests(changesText(p.Changes))
		t.Row(p.App.Revision, state, p.At.Local().Format(time.DateTime), cmdutil.OrDash(p.Cause), image, changes)
	}

	return &t
}
