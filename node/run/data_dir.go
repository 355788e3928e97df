package run

import (
	"path/filepath"

	"lattice/store"
	"lattice/store/migrations"
)

// CheckDataDir returns an app.ErrConflict if a newer version has used the data directory. It changes nothing, and needs no lock.
func CheckDataDir(dir string) error {
	if err := migrations.CellDirectory.Check(filepath.Join(dir, "cell")); err != nil {
		return err
	}
	if err := migrations.BrainDirectory.Check(filepath.Join(dir, "brain")); err != nil {
		return err
	}

	// A running brain has the store to itself.
	if LockOwner(dir) != 0 {
		return nil
	}
	return store.CheckSchema(filepath.Join(dir, "brain", store.FileName))
}
