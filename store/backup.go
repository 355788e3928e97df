package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"lattice/internal/keyfile"
)

// Snapshot writes a consistent copy of the store to w, as a file for Open. Commits can continue in the meantime, but
// the file grows until Snapshot returns, so w should not be slow. Snapshot fails if KeyFile doesn't have the store's
// key, because a backup of both could not be restored.
func (s *Store) Snapshot(w io.Writer) error {
	s.backendMu.RLock()
	f, single := s.backend.(*File)
	s.backendMu.RUnlock()
	if single {
		return f.snapshot(w)
	}

	values, err := s.load("")
	if err != nil {
		return fmt.Errorf("copy the store: %w", err)
	}
	return WriteSnapshot(w, s.key, values)
}

// WriteSnapshot is Snapshot for the values of a Backend, which are encrypted with key. WriteSnapshot uses a temporary
// file.
func WriteSnapshot(w io.Writer, key *keyfile.Key, values map[string][]byte) error {
	if _, err := key.Decrypt(values[kindCluster+"/"+rowID], kindCluster+"/"+rowID); err != nil {
		return fmt.Errorf("a copy of the store would be useless: %w", err)
	}

	dir, err := os.MkdirTemp("", "lattice-store-")
	if err != nil {
		return fmt.Errorf("copy the store: %w", err)
	}
	defer os.RemoveAll(dir)

	f, err := createFile(filepath.Join(dir, "store"), key, values)
	if err != nil {
		return fmt.Errorf("copy the store: %w", err)
	}
	return errors.Join(f.writeTo(w), f.Close())
}

func (f *File) snapshot(w io.Writer) error {
	if check := f.meta(keyCheck); check != "" {
		if _, err := openKey(f.db.Path(), check); err != nil {
			return fmt.Errorf("a copy of the store would be useless: %w", err)
		}
	}
	return f.writeTo(w)
}

func (f *File) writeTo(w io.Writer) error {
	err := f.db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(w)
		return err
	})
	if err != nil {
		return fmt.Errorf("copy the store: %w", err)
	}
	return nil
}

// Copy is Snapshot for the store at path, which no process may have open.
func Copy(path string, w io.Writer) error {
	db, err := openBolt(path, true)
	if err != nil {
		return err
	}
	return errors.Join((&File{db: db}).snapshot(w), db.Close())
}
