package store

import (
	"errors"
	"fmt"
	"io"

	"go.etcd.io/bbolt"

	"lattice/app"
)

// Snapshot writes a consistent copy of the store to w, as a file for Open.
// Commits can continue in the meantime, but the file grows until Snapshot
// returns, so w should not be slow. It fails if KeyFile doesn't have the store's key, because
// a backup of both could not be restored.
func (s *Store) Snapshot(w io.Writer) error {
	if check := s.meta(keyCheck); check != "" {
		if _, err := openKey(s.db.Path(), check); err != nil {
			return fmt.Errorf("a copy of the store would be useless: %w", err)
		}
	}
	err := s.db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(w)
		return err
	})
	if err != nil {
		return fmt.Errorf("copy the store: %w", err)
	}
	return nil
}

// Copy is Snapshot for the store at path, which no process may have open. It leaves
// the store of an older version as it is.
func Copy(path string, w io.Writer) error {
	db, err := openFile(path, true)
	if err != nil {
		return err
	}
	return errors.Join((&Store{db: db}).Snapshot(w), db.Close())
}

// RenewID changes the ID of the store, which is necessary after restoring a
// backup: cells then keep instances that are newer than the backup and report
// them as strays, instead of stopping them.
func (s *Store) RenewID() error {
	id := app.NewGUID()
	err := s.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketMeta).Put(keyID, []byte(id)) })
	if err != nil {
		return fmt.Errorf("write store: %w", err)
	}
	s.id = id
	return nil
}
