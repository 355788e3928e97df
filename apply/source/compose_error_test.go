package source

import (
	"errors"
	"testing"

	"lattice/apply/compose"
)

func TestComposeErrorNamesOneFile(t *testing.T) {
	files := []compose.File{{Name: "compose.yaml"}, {Name: "override.yaml"}}
	for _, c := range []struct{ message, want string }{
		{"dependency cycle", "compose.yaml: dependency cycle"},
		{"compose.yaml: too many aliases", "compose.yaml: too many aliases"},
		{"validating compose.yaml: unknown attribute", "compose.yaml: unknown attribute"},
		{"validating override.yaml: unknown attribute", "override.yaml: unknown attribute"},
	} {
		if got := composeError(files, errors.New(c.message)).Error(); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
