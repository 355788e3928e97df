package fingerprint_test

import (
	"os/exec"
	"testing"

	"lattice/internal/fingerprint"
)

func TestOf(t *testing.T) {
	for change, noticed := range map[string]bool{
		"cp -a a copy && rm -r a && mv copy a": false,
		"cat a/b/file":                         false,
		"truncate -s 0 a/b/file":               true,
		": >a/b/file && touch -d @1 a/b/file":  true,
		"echo CONTENT >a/b/file":               true,
		"rm a/link":                            true,
		"rm a/link && mkdir a/link":            true,
		"mv a/b/file a":                        true,
		"mkdir new":                            true,
	} {
		dir := t.TempDir()
		after := func(script string) string {
			t.Helper()
			cmd := exec.Command("sh", "-c", script)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", script, err, out)
			}

			sum, err := fingerprint.Of(t.Context(), dir)
			if err != nil {
				t.Fatal(err)
			}
			return sum
		}

		before := after("mkdir -p a/b && echo content >a/b/file && touch -d @1 a/b/file && ln -s /missing a/link")
		if got := after(change) != before; got != noticed {
			t.Errorf("%s: noticed: got %t, want %t", change, got, noticed)
		}
	}
}
