package test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A guide shows the commands for the usual case before it explains anything at length.
func TestGuidesBeginWithCommands(t *testing.T) {
	const maxIntroWords = 70
	commandBlock := regexp.MustCompile("(?m)^```(sh|console)$")

	guides, err := filepath.Glob("docs/guides/*.md")
	if err != nil || len(guides) == 0 {
		t.Fatalf("found no guides: %v", err)
	}

	for _, guide := range guides {
		text, err := os.ReadFile(guide)
		if err != nil {
			t.Fatal(err)
		}

		parts := commandBlock.Split(string(text), 2)
		if len(parts) < 2 {
			t.Errorf("%s has no block of commands (sh or console)", guide)
			continue
		}
		if words := len(strings.Fields(parts[0])); words > maxIntroWords {
			t.Errorf("%s has %d words before its first commands, want at most %d", guide, words, maxIntroWords)
		}
	}
}
