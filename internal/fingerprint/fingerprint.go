// Package fingerprint tells whether a directory that is used as a cache is still what was written to the disk.
// It reads no content, so it is fast. It notices files that are missing, added, truncated or written to, but not a disk
// that returns wrong data. It is safe for concurrent use.
package fingerprint

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"

	"lattice/internal/safefs"
)

// Of returns the fingerprint of everything below dir. A copy that keeps modification times has the same one.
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
