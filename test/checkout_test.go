package test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// notOnWindows matches the paths that Windows refuses or changes.
var notOnWindows = regexp.MustCompile(`(?i)[<>:"|?*\\]|[. ](/|$)|(^|/)(con|prn|aux|nul|com\d|lpt\d)(\.|/|$)|.{150}`)

// Vagrant's users check the repository out on Windows and macOS.
func TestCheckoutWorksEverywhere(t *testing.T) {
	files, err := exec.Command("git", "ls-files", "--stage", "--eol").Output()
	if err != nil {
		t.Skipf("this isn't a clone: %v", err)
	}

	seen := map[string]bool{}
	for line := range strings.Lines(string(files)) {
		path := strings.TrimSpace(line[strings.LastIndex(line, "\t"):])
		keepsLineEnds := strings.Contains(line, "eol=lf") || strings.Contains(line, "attr/-text")
		for problem, found := range map[string]bool{
			"is a symlink":                          strings.HasPrefix(line, "120000"),
			"can't be a path on Windows":            notOnWindows.MatchString(path),
			"only differs from another one in case": seen[strings.ToLower(path)],
			"may get CRLF: see .gitattributes":      !keepsLineEnds,
		} {
			if found {
				t.Errorf("%s %s", path, problem)
			}
		}
		seen[strings.ToLower(path)] = true
	}
}
