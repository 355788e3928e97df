package serve

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

func TestDownInAProjectDoesNotMeanLattice(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("compose.yaml", []byte("services: {}"), 0o600); err != nil {
		t.Fatal(err)
	}

	for line, isRefused := range map[string]bool{
		"ltc":                         true,
		"ltc --delete-data":           true,
		"ltc --data-dir /srv/lattice": false,
		"lattice --delete-data":       false,
	} {
		words := strings.Fields(line)
		st := &cmdutil.Streams{Program: words[0]}
		down := newDown(st)
		(&cobra.Command{Use: words[0]}).AddCommand(down)
		if err := down.ParseFlags(words[1:]); err != nil {
			t.Fatal(err)
		}

		if err := checkNotForProject(down, st); (err != nil) != isRefused {
			t.Errorf("%s: got %v", line, err)
		}
	}
}
