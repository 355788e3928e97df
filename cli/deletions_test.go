package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

func TestDeletionsNameARemoteCluster(t *testing.T) {
	t.Setenv("LATTICE_CLI_HOME", t.TempDir())
	t.Setenv("LATTICE_TARGET", "https://lattice.invalid:7443")

	for typed, want := range map[string]bool{
		"compose down -v":             true,
		"compose up --remove-orphans": true,
		"remove web":                  true,
		"database remove db":          true,
		"env purge shop":              true,
		"compose down --dry-run":      false,
		"compose up":                  false,
		"target remove old":           false,
		"volume kept":                 false,
	} {
		var out, remarks strings.Builder
		st := cmdutil.NewStreams("ltc", nil, &out, &remarks)
		cmd, args, _ := newRoot(cmdutil.NewStreams("ltc", nil, io.Discard, io.Discard)).Find(strings.Fields(typed))
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}

		var question error
		cmd.RunE = func(*cobra.Command, []string) error {
			question = st.ConfirmDeletion("it")
			return nil
		}
		nameCluster(st, cmd)
		_ = cmd.RunE(cmd, nil)

		const cluster = " in the cluster at lattice.invalid:7443"
		if got := strings.Contains(remarks.String(), cluster); got != want || out.Len() > 0 {
			t.Errorf("%s: it has printed %q and %q", typed, out.String(), remarks.String())
		}
		if want && !strings.Contains(question.Error(), cluster) {
			t.Errorf("%s: it has asked %q", typed, question)
		}
	}
}
