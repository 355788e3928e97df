// Package state looks after a cluster's store as a whole: it moves the files of version 0.1.0 into it, keeps the
// cluster's settings in it, and keeps a copy of a few rows on each brain, for use without a leader.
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
	"lattice/exec/sshd"
	"lattice/internal/salvage"
	"lattice/internal/table"
	"lattice/registry"
)

// Prepare moves the old files in a brain's directory into the store, and repairs the store from the brain's Copy.
// leftOut says what couldn't be read; the rest can be used all the same.
func Prepare(store table.Store, dir string) (leftOut, err error) {
	files, err := oldFiles(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		damaged, err := table.Import(store, f)
		if err != nil {
			return nil, err
		}
		leftOut = errors.Join(leftOut, damaged)
	}
	if err := repair(store, dir); err != nil {
		return nil, fmt.Errorf("repair the store: %w", err)
	}
	public := filepath.Join(dir, caFile)
	if _, err := os.Stat(public); err == nil {
		if _, err := auth.ReadCA(store); errors.Is(err, app.ErrNotFound) {
			return nil, fmt.Errorf("the key of the CA in %s is lost: restore a backup with `lattice restore --force FILE`, "+
				"or run %s to get a new CA, and give all cells and clients new tokens", public, salvage.MoveCommand(public))
		}
	}
	return leftOut, nil
}

func oldFiles(dir string) ([]table.OldFile, error) {
	trust, err1 := auth.OldFiles(dir)
	ssh, err2 := sshd.OldFiles(dir)
	upstreams, err3 := registry.OldUpstreams(dir)
	return append(append(trust, ssh...), upstreams), errors.Join(err1, err2, err3)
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
