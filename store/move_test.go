package store_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"strconv"
	"testing"

	"lattice/internal/table"
	"lattice/store"
)

func twoFiles(t *testing.T) (s *store.Store, to *store.File, paths [2]string) {
	t.Helper()
	dir := t.TempDir() // so they have the same key
	paths = [2]string{filepath.Join(dir, "from.db"), filepath.Join(dir, "to.db")}
	s, err1 := store.Open(paths[0])
	to, err2 := store.OpenFile(paths[1])
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s, to, paths
}

func countRows(t *testing.T, path string) int {
	t.Helper()
	s, err := store.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	rows, err := s.Rows("test")
	if err != nil {
		t.Fatal(err)
	}
	return len(rows)
}

func TestMoveLosesNoWrite(t *testing.T) {
	s, to, paths := twoFiles(t)
	const large, small = 8, 50
	for i := range large { // more than one commit takes
		if err := s.Write(table.Batch{"test/large" + strconv.Itoa(i): bytes.Repeat([]byte{1}, 2<<20)}); err != nil {
			t.Fatal(err)
		}
	}

	moved := make(chan error, 1)
	for i := range small {
		if i == small/2 {
			go func() { moved <- s.Move(to, func() error { return nil }) }()
		}
		if err := s.Write(table.Batch{"test/" + strconv.Itoa(i): []byte("x")}); err != nil {
			t.Error(err)
		}
	}

	if err := errors.Join(<-moved, s.Term().Err(), s.Close()); err != nil {
		t.Fatal(err)
	}
	if got := countRows(t, paths[1]); got != large+small {
		t.Errorf("got %d rows, want %d", got, large+small)
	}
}

func TestFailedMove(t *testing.T) {
	for failure, goesOn := range map[error]bool{errors.New("no space"): true, store.ErrMoveUncertain: false} {
		s, to, paths := twoFiles(t)
		if err := s.Move(to, func() error { return failure }); !errors.Is(err, failure) {
			t.Errorf("got %v, want %v", err, failure)
		}
		err := s.Write(table.Batch{"test/after": []byte("x")})
		s.Close()
		if (err == nil) != goesOn || (countRows(t, paths[0]) == 1) != goesOn || countRows(t, paths[1]) != 0 {
			t.Errorf("after %q: a write returns %v; want it in the old file: %v", failure, err, goesOn)
		}
	}
}
