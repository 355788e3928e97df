package cli

import (
	"io"
	"runtime"
	"strings"
	"testing"

	"lattice/cli/cmdutil"
)

func TestAnOptionCountsForItsOwnCommand(t *testing.T) {
	const refused = "refused"
	cases := map[string]string{
		"exec web grep -q x file":              refused,
		"exec web -i 1 df -h":                  refused,
		"exec web grep -a db file":             refused,
		"exec web git log -- file":             refused,
		"ssh web ls --project=shop":            refused,
		"app exec web mysql -u root":           refused,
		"exec web -u root -e A=b ls":           "exec web -u root -e A=b ls",
		"exec -it web sh":                      "exec -t web sh",
		"exec web -- grep -q x":                "exec web -- grep -q x",
		"exec ls -a web":                       "exec web ls",
		"ssh --project shop web -N -L 80:a:80": "ssh --project shop web -N -L 80:a:80",
		"compose exec web grep -q x":           "compose exec web grep -q x",
		"--project shop compose -f a.yaml rm":  "--project shop compose --file a.yaml rm",
		"--project shop compose -v":            "--project shop compose version",
	}
	if runtime.GOOS == "linux" {
		cases["--project shop down --delete-data"] = refused
		cases["uninstall --project=shop"] = refused
	}

	for typed, want := range cases {
		root := newRoot(cmdutil.NewStreams("ltc", nil, io.Discard, io.Discard))
		args, err := usualArgs(root, strings.Fields(typed))
		got := strings.Join(args, " ")
		if err != nil {
			got = refused
		}
		if got != want {
			t.Errorf("%s: got %q (%v), want %q", typed, got, err, want)
		}
	}
}
