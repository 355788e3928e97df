package await

import (
	"os"
	"strings"
	"testing"
)

// The files have the output of small programs that fail 20 calls deep, as their runtimes print it.
func TestExcerptHasTheCause(t *testing.T) {
	for _, runtime := range []string{"node", "python", "java", "go"} {
		output, err := os.ReadFile("testdata/" + runtime + ".txt")
		if err != nil {
			t.Fatal(err)
		}

		lines := excerpt(strings.Split(string(output), "\n"))
		text := strings.Join(lines, "\n")
		t.Logf("%s:\n%s", runtime, text)
		if !strings.Contains(text, `: column "owner" contains null values`) || len(lines) > shownLogLines+maxCauseLines+1 {
			t.Errorf("%s lacks its error, or is too long", runtime)
		}
	}
}

func TestShortOutputIsShownWhole(t *testing.T) {
	if got := strings.Join(excerpt([]string{"one", "  at two", "three"}), ","); got != "one,  at two,three" {
		t.Errorf("got %q", got)
	}
}
