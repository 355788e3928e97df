package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// lockCache waits until no other build on this cell uses the cache.
func lockCache(ctx context.Context, dir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, app.BuildCacheLock), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the build cache: %w", err)
	}

	printed := false
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errors.Join(fmt.Errorf("lock the build cache: %w", err), f.Close())
		}

		if !printed {
			fmt.Println("waiting for another build on this cell")
			printed = true
		}
		if !backoff.Sleep(ctx, 500*time.Millisecond) {
			return nil, errors.Join(context.Cause(ctx), f.Close())
		}
	}
}

// watchDisk cancels the build when it has added more than most bytes to dir.
func watchDisk(ctx context.Context, dir string, most int64, advice string, end context.CancelCauseFunc) {
	before, _, err := diskUsage(ctx, dir)
	for err == nil {
		var now int64
		var took time.Duration
		if now, took, err = diskUsage(ctx, dir); err == nil && now-before > most {
			end(fmt.Errorf("the build created %d MiB of files and exceeded its disk limit of %d MiB: increase it with %s",
				(now-before)>>20, most>>20, advice))
			return
		}
		if !backoff.Sleep(ctx, max(2*time.Second, 20*took)) { // uses at most a twentieth of one CPU
			return
		}
	}

	if ctx.Err() == nil {
		end(fmt.Errorf("measure the disk usage of the build: %w", err))
	}
}

// diskUsage returns the disk space used by the files in dir, and how long measuring took. Files deleted meanwhile are
// ignored.
func diskUsage(ctx context.Context, dir string) (total int64, took time.Duration, err error) {
	began := time.Now()
	seen := map[uint64]bool{}
	var top *syscall.Stat_t
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}

		info, err := d.Info()
		if err != nil {
			return nil // deleted meanwhile
		}

		st := info.Sys().(*syscall.Stat_t)
		if top == nil {
			top = st
		}
		if d.IsDir() && st.Dev != top.Dev { // the root file system of a step, whose layers are counted already
			return filepath.SkipDir
		}

		if st.Nlink > 1 && !d.IsDir() {
			if seen[st.Ino] {
				return nil
			}
			seen[st.Ino] = true
		}

		total += st.Blocks * 512
		return nil
	})
	return total, time.Since(began), err
}
