// Package tier marks the tests that don't belong in 'make test'.
//
// A mark is the first statement of a test, where test/run looks for it. 'go test' skips a marked test unless the flag -run selects
// it, so 'go test ./...' runs the same tests as 'make test'.
package tier

import (
	"flag"
	"testing"
)

// Integration puts a test in 'make test-integration', which CI runs. It's for tests that take many seconds, run real containers,
// or need a program that 'make test' doesn't install.
func Integration(t testing.TB) {
	t.Helper()
	skipUnlessSelected(t, "make test-integration")
}

// Long puts a test in a part of 'make test-long'. part must be a string literal, and one of the parts in test/run/suites.go.
func Long(t testing.TB, part string) {
	t.Helper()
	skipUnlessSelected(t, "make test-long PARTS="+part)
}

// Manual keeps a test out of all tiers. It's for soaks and other tests that are run by their own command.
func Manual(t testing.TB, command string) {
	t.Helper()
	skipUnlessSelected(t, command)
}

func skipUnlessSelected(t testing.TB, command string) {
	t.Helper()
	if flag.Lookup("test.run").Value.String() == "" {
		t.Skipf("'%s' runs this test", command)
	}
}
