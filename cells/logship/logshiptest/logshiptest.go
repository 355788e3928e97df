// Package logshiptest has helpers for tests that write the logs of containers.
package logshiptest

import (
	"testing"

	"lattice/app"
	"lattice/cells/logship"
)

// ReadAll returns the lines of the log in dir whose Seq is greater than after.
func ReadAll(t testing.TB, dir string, after uint64) []app.LogLine {
	t.Helper()
	r, err := logship.OpenReader(dir, after)
	if err != nil {
		t.Fatal(err)
	}

	var all []app.LogLine
	for {
		n := len(all)
		if all, err = r.Read(all, 64<<10); err != nil {
			t.Fatal(err)
		}
		if len(all) == n {
			return all
		}
	}
}
