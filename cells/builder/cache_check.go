package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"lattice/internal/atomicfile"
	"lattice/internal/fingerprint"
)

// BuildKit syncs its records, but not the files that the records describe. After a power cut, BuildKit would build
// images from empty files. So the cache is only used if the last build ended with a sync, and nothing has changed
// since.

// fingerprintFile is in the cache's directory, except during a build.
const fingerprintFile = "fingerprint"

// checkCache empties the cache in dir if anything has changed since syncCache. The caller must hold the cache's lock.
func checkCache(ctx context.Context, dir string) error {
	file := filepath.Join(dir, fingerprintFile)
	want, _ := os.ReadFile(file) // without it, nothing is trusted
	if err := errors.Join(os.RemoveAll(file), atomicfile.SyncDir(dir)); err != nil {
		return fmt.Errorf("open the build cache: %w", err)
	}
	if got, err := fingerprint.Of(ctx, dir); ctx.Err() != nil || (err == nil && got == string(want)) {
		return ctx.Err()
	}

	entries, err := os.ReadDir(dir)
	emptied := false
	for _, e := range entries {
		if e.Type() == fs.ModeDir { // the lock stays
			emptied = true
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return fmt.Errorf("empty the damaged build cache: %w", err)
	}
	if emptied {
		fmt.Println("starting with an empty build cache: an earlier build was interrupted, or the cache has been changed")
	}
	return nil
}

// syncCache waits until the cache in dir is on the disk, and then records that it is complete.
func syncCache(ctx context.Context, dir string) error {
	sum, err := fingerprint.AfterSync(ctx, dir)
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(dir, fingerprintFile), []byte(sum))
}
