// Package state looks after a cluster's store as a whole: it keeps the cluster's settings in the store,
// and keeps a copy of a few rows on each brain, for use without a leader.
//
// Begin with Prepare, which comes first in every term.
package state

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/salvage"
	"lattice/internal/table"
)

// Prepare repairs the store from the Copy in a brain's directory. It fails if the key of the cluster's CA is lost.
func Prepare(store table.Store, dir string) error {
	if err := repair(store, dir); err != nil {
		return fmt.Errorf("repair the store: %w", err)
	}

	public := filepath.Join(dir, caFile)
	if _, err := os.Stat(public); err == nil {
		if _, err := auth.ReadCA(store); errors.Is(err, app.ErrNotFound) {
			return fmt.Errorf("the key of the CA in %s is lost: restore a backup with `lattice brain restore --force FILE`, "+
				"or run %s to get a new CA, and give all cells and clients new tokens", public, salvage.MoveCommand(public))
		}
	}
	return nil
}

// IsReplacement reports whether a store is new although the brain in dir has had one. It must be called before Prepare.
func IsReplacement(store table.Store, dir string) bool {
	trust, err := store.Rows(auth.KindTrust)
	if err != nil || len(trust) > 0 {
		return false
	}

	_, err = ReadCopy(dir)
	return err == nil
}

// repair takes the rows that are damaged in the store from the Copy, and all rows if the store is new, so that cells and
// clients still trust a brain that has lost its store.
func repair(store table.Store, dir string) error {
	saved, err := ReadCopy(dir)
	if err != nil {
		return nil // there is nothing to repair with, and the next Save replaces it
	}

	trust, err := store.Rows(auth.KindTrust)
	if err != nil {
		return err
	}

	b := table.Batch{}
	for kind, rows := range saved {
		if kind == auth.KindCells && len(trust) > 0 { // a damaged row may have said that its cell is revoked
			continue
		}

		have, err := store.Rows(kind)
		if err != nil {
			return err
		}

		for name, value := range rows {
			if now, exists := have[name]; now == nil && (exists || len(trust) == 0) {
				b[kind+"/"+name] = value
			}
		}
	}

	return table.WriteInParts(store, b) // the rows of KindTrust sort last
}
