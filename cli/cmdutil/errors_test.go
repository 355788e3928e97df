package cmdutil

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/app"
)

func TestRemediesArePrintedAsCommands(t *testing.T) {
	sent := app.WithRemedies(fmt.Errorf("fork x %w", app.ErrNotFound),
		app.NewRemedy("shows the forks", "fork", "list"),
		app.NewAdminRemedy("allows it", "project", "allow", "shop", "ports"))
	err := fmt.Errorf("refresh: %w", api.NewErrorBody(sent).Error.Err())

	const text = "error: refresh: fork x not found\n" +
		"hint: 'lattice fork list' shows the forks\n" +
		"hint: ask an admin to run 'lattice project allow shop ports'\n"
	if got := printedError(t, AsTable, err); got != text {
		t.Errorf("got %q, want %q", got, text)
	}

	last, hasText := strings.CutPrefix(printedError(t, AsJSON, err), text)
	if !hasText || !strings.HasPrefix(last, `{"error":{"code":"not_found"`) || !strings.Contains(last, `"command":["fork","list"]`) {
		t.Errorf("with --output json: got %q", last)
	}
}

func TestOnlyAStaleChangeIsToBeTriedAgain(t *testing.T) {
	for sent, want := range map[error]bool{fmt.Errorf("web was %w", app.ErrChanged): true, app.Conflict("web is stopped"): false} {
		if hint := HintFor(api.NewErrorBody(sent).Error.Err(), "ltc"); strings.Contains(hint, "try again") != want {
			t.Errorf("%v: got the hint %q", sent, hint)
		}
	}
}

func printedError(t *testing.T, format Format, err error) string {
	cmd := &cobra.Command{}
	*FormatFlag(cmd) = format

	var stdout, stderr strings.Builder
	NewStreams("lattice", strings.NewReader(""), &stdout, &stderr).PrintErrorOf(cmd, err)
	if stdout.Len() > 0 {
		t.Errorf("the standard output has %q", stdout.String())
	}
	return stderr.String()
}
