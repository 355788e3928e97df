// Package fingerprint detects whether a cache directory has changed since being written to the disk. Fingerprints are
// fast because no content is read. They reveal files that are missing, added, truncated or written to, but not a disk
// that returns wrong data. The functions are safe for concurrent use.
package fingerprint

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"

	"lattice/internal/safefs"
)

// Of returns the fingerprint of everything below dir. A copy that keeps modification times has the same fingerprint.
// All directories that are nested deeper than safefs.MaxDepth have the same fingerprint.
func Of(ctx context.Context, dir string) (string, error) {
	var files, sum uint64
	err := safefs.In(dir, func(d *safefs.Dir) error {
		return d.Walk(func(e safefs.Entry) error {
			h := fnv.New64a()
			fmt.Fprintln(h, e.Path, e.Mode().Type())
			if e.Mode().IsRegular() {
				fmt.Fprintln(h, e.Size(), e.ModTime().Unix())
			}
			files, sum = files+1, sum+h.Sum64() // in any order
			return ctx.Err()
		})
	})
	if errors.Is(err, safefs.ErrTooDeep) {
		return "deep", nil
	}
	return fmt.Sprintf("%d-%016x", files, sum), err
}

// AfterSync is Of, but first waits until the file system of dir is on the disk.
func AfterSync(ctx context.Context, dir string) (string, error) {
	if err := safefs.SyncFS(dir); err != nil {
		return "", fmt.Errorf("sync %s: %w", dir, err)
	}
	return Of(ctx, dir)
}
