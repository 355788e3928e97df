// Package storetest opens stores for tests, and checks the consistency of each store when the test ends.
package storetest

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"lattice/internal/table"
	"lattice/store"
)

// Damage replaces records of the store at path, which must be closed, by something that can't be read. keys are
// KIND/KEY, where KEY may end with * to match a prefix.
func Damage(t testing.TB, path string, keys ...string) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}

	err = db.Update(func(tx *bbolt.Tx) error {
		for _, key := range keys {
			kind, key, _ := strings.Cut(key, "/")
			prefix, all := strings.CutSuffix(key, "*")
			var found []string
			err := tx.Bucket([]byte(kind)).ForEach(func(k, _ []byte) error {
				if string(k) == key || (all && strings.HasPrefix(string(k), prefix)) {
					found = append(found, string(k))
				}
				return nil
			})
			if err != nil || len(found) == 0 {
				t.Fatalf("%s: there is no such record: %v", key, err)
			}

			for _, k := range found {
				if err := tx.Bucket([]byte(kind)).Put([]byte(k), []byte("{damaged")); err != nil {
					return err
				}
			}
		}

		return nil
	})

	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

// SetSchema changes the schema that the store at path, which must be closed, claims to have. The later migrations then run again.
func SetSchema(t testing.TB, path string, schema int) {
	t.Helper()
	f, err := store.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Commit(table.Batch{store.SchemaKey: []byte(strconv.Itoa(schema))}), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// Open opens a new store in a temporary directory.
func Open(t testing.TB) *store.Store {
	t.Helper()
	return OpenAt(t, filepath.Join(t.TempDir(), "brain.db"))
}

// OpenAt opens the store at path. The store is checked and closed when t ends.
func OpenAt(t testing.TB, path string) *store.Store {
	t.Helper()
	s, err := store.Open(path)
	if err != nil {
		t.Fatalf("open store: %v", err)
	}
	t.Cleanup(func() {
		if err := s.Check(); err != nil {
			t.Errorf("the store is inconsistent after the test: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Errorf("close store: %v", err)
		}
	})
	return s
}
