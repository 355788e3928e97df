package store_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"lattice/internal/table"
	"lattice/store"
	"lattice/store/storetest"
)

func TestReplaceKey(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "brain.db")
	keyPath := filepath.Join(dir, store.KeyFile)

	check := func(when, want string) (key []byte) {
		t.Helper()
		s, err := store.Open(path)
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		defer s.Close()

		rows, err := s.Rows("x")
		if damaged, kept := rows["damaged"]; err != nil || string(rows["a"]) != want || !kept || damaged != nil {
			t.Errorf("%s: got %q, %v, want %s and a damaged row", when, rows, err, want)
		}
		return s.Key().Bytes()
	}

	s, err := store.Open(path)
	if err == nil {
		err = errors.Join(s.Write(table.Batch{"x/a": []byte("old"), "x/damaged": {1}}), s.Close())
	}
	if err != nil {
		t.Fatal(err)
	}

	storetest.Damage(t, path, "x/damaged")
	first := check("at first", "old")
	change := func(s *store.Store) error { return s.Write(table.Batch{"x/a": []byte("new")}) }

	err = store.ReplaceKey(path, func(s *store.Store) error { return errors.Join(change(s), os.ErrInvalid) })
	if err == nil || !bytes.Equal(check("after an error", "old"), first) {
		t.Errorf("the key was replaced: %v", err)
	}
	if err := os.WriteFile(keyPath+".new", bytes.Repeat([]byte{1}, 32), 0o600); err != nil {
		t.Fatal(err)
	}

	check("after a crash before the store was replaced", "old")
	if err := store.ReplaceKey(path, change); err != nil || bytes.Equal(check("afterwards", "new"), first) {
		t.Errorf("the key is the same: %v", err)
	}
	if err := errors.Join(os.Rename(keyPath, keyPath+".new"), os.WriteFile(keyPath, first, 0o600)); err != nil {
		t.Fatal(err)
	}

	key := check("after a crash before the key was replaced", "new")
	if now, err := os.ReadFile(keyPath); !bytes.Equal(now, key) {
		t.Errorf("the old key is still in its file: %v", err)
	}
}
