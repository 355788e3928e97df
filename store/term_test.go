package store_test

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"lattice/app"
	"lattice/internal/table"
	"lattice/store"
)

// A failingFile fails all commits. With writes, it applies them first.
type failingFile struct {
	*store.File
	err    error
	writes bool
}

func (f failingFile) Commit(b table.Batch) error {
	if f.writes {
		return errors.Join(f.File.Commit(b), f.err)
	}
	return f.err
}

// inTerm calls fn with the store at path. If failing has an error, its commits fail.
func inTerm(t *testing.T, path string, failing failingFile, fn func(*store.Store)) {
	t.Helper()
	f, err := store.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}

	var backend store.Backend = f
	failing.File = f
	if failing.err != nil {
		backend = failing
	}

	s, err := store.New(backend, f.Key(), filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	fn(s)
}

func beginTerm(t *testing.T, path string, failing failingFile) (term app.Term) {
	t.Helper()
	inTerm(t, path, failing, func(s *store.Store) {
		var err error
		if term, err = s.BeginTerm(); err != nil || term.Store != s.ID() {
			t.Fatalf("got %+v, %v, want a term of store %s", term, err, s.ID())
		}
	})
	return term
}

func TestTermsAreNumbered(t *testing.T) {
	path := filepath.Join(t.TempDir(), "brain.db")
	var last uint64
	for _, failing := range []failingFile{{}, {}, {}, {err: app.ErrDiskFull}} {
		term := beginTerm(t, path, failing)
		if term.Number <= last {
			t.Errorf("with %v: got term %d after %d", failing.err, term.Number, last)
		}
		last = term.Number
	}
}

func TestSupersededStoresAreRemembered(t *testing.T) {
	path := filepath.Join(t.TempDir(), "brain.db")
	var old []string
	for range 2 {
		old = append(old, beginTerm(t, path, failingFile{}).Store)
		inTerm(t, path, failingFile{}, func(s *store.Store) {
			if err := s.Supersede(); err != nil {
				t.Fatal(err)
			}
		})
	}

	if term := beginTerm(t, path, failingFile{}); !slices.Equal(term.Supersedes, old) || slices.Contains(old, term.Store) {
		t.Errorf("got %+v, want a new store that supersedes %v", term, old)
	}
}

func TestUnknownResultEndsTheTerm(t *testing.T) {
	path := filepath.Join(t.TempDir(), "brain.db")
	beginTerm(t, path, failingFile{})
	inTerm(t, path, failingFile{err: errors.New("timeout"), writes: true}, func(s *store.Store) {
		if err := s.Write(table.Batch{"k/first": {1}}); !errors.Is(err, app.ErrUnavailable) || errors.Is(err, app.ErrNoLeader) {
			t.Errorf("got %v, want an error that doesn't invite a retry", err)
		}
		if s.Term().Err() == nil {
			t.Error("the term goes on")
		}

		for _, err := range []error{s.Write(table.Batch{"k/second": {1}}), s.Confirm(t.Context())} {
			if !errors.Is(err, app.ErrNoLeader) {
				t.Errorf("after the term: got %v, want ErrNoLeader", err)
			}
		}
	})

	inTerm(t, path, failingFile{}, func(s *store.Store) {
		if rows, err := s.Rows("k"); err != nil || len(rows) != 1 || rows["first"] == nil {
			t.Errorf("got rows %v, %v, want only the first", rows, err)
		}
	})
}
