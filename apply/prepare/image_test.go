package prepare

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBuildArgsIn(t *testing.T) {
	for dockerfile, want := range map[string]string{
		"FROM a\n# ARG A\nRUN echo ARG B":      "",
		"ARG B=1\nFROM a\n  arg A\nARG B":      "A B",
		"ARG A \\\r\n  B=x\r\nENV C=1":         "A B",
		`ARG A="no HTTP_PROXY here" B='x y' C`: "A B C",
		"ARG *":                                "",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(buildArgsIn(dir), " "); got != want {
			t.Errorf("%q: got %q, want %q", dockerfile, got, want)
		}
	}
}
