// Package logstest provides a real logs.Store for tests.
package logstest

import (
	"log/slog"
	"testing"

	"lattice/app"
	"lattice/logs"
)

// Open returns an empty store that is deleted when the test ends.
func Open(t testing.TB) *logs.Store { return OpenDir(t, t.TempDir(), logs.Retention{}) }

// OpenDir opens the store in dir.
func OpenDir(t testing.TB, dir string, keep logs.Retention) *logs.Store {
	t.Helper()
	s, err := logs.Open(dir, keep, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// All returns all lines of an app.
func All(t testing.TB, s *logs.Store, name string) []app.LogLine {
	t.Helper()
	lines, err := s.Tail(t.Context(), name, -1)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

// Of returns the query that follows an app from the first line.
func Of(name string) app.LogQuery {
	return app.LogQuery{Apps: func(a string) bool { return a == name }}
}
