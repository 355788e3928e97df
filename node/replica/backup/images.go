package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"lattice/internal/backoff"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
	"lattice/node/run"
	"lattice/registry"
	"lattice/store"
	"lattice/store/migrations"
)

// imageWait is how long a backup waits for the brain to copy missing images.
const imageWait = time.Minute

// A content is a copy of the store, and the images that go with it.
type content struct {
	store   []byte
	images  []string // files, relative to state.ImagesDir
	missing []string // names of images that the store has, and this brain doesn't
}

// takeContent copies the store and lists the images. A brain may be behind the others, so takeContent waits for the
// images that the copy names.
func takeContent(ctx context.Context, cfg config.BrainConfig, pushed bool, snapshot func() ([]byte, error)) (c content, err error) {
	dir := filepath.Join(cfg.DataDir, "brain")
	for deadline := time.Now().Add(imageWait); ; {
		if c.store, err = snapshot(); err != nil {
			return c, err
		}
		if !quorum.Several(dir) {
			c.images, err = registry.BackupFiles(filepath.Join(dir, state.ImagesDir), pushed)
			for _, path := range migrations.BrainFiles(dir) { // the brain may not have run since its upgrade
				if name, ok := strings.CutPrefix(path, state.ImagesDir+"/"); ok {
					c.images = append(c.images, name)
				}
			}
			return c, err
		}

		c.images, c.missing, err = namedFiles(dir, c.store, pushed)
		if err != nil || len(c.missing) == 0 || run.LockOwner(cfg.DataDir) == 0 || time.Now().After(deadline) {
			return c, err
		}
		if !backoff.Sleep(ctx, time.Second) {
			return c, ctx.Err()
		}
	}
}

// namedFiles is registry.NamedFiles for a copy of the store of the brain in dir.
func namedFiles(dir string, snapshot []byte, pushed bool) (files, missing []string, err error) {
	tmp, err := os.MkdirTemp("", "lattice-backup-")
	if err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(tmp)

	key, err := filepath.Abs(filepath.Join(dir, store.KeyFile))
	if err := errors.Join(err, os.Symlink(key, filepath.Join(tmp, store.KeyFile)),
		os.WriteFile(filepath.Join(tmp, storeFile), snapshot, 0o600)); err != nil {
		return nil, nil, err
	}

	s, err := store.Open(filepath.Join(tmp, storeFile))
	if err != nil {
		return nil, nil, err
	}

	files, missing, err = registry.NamedFiles(filepath.Join(dir, state.ImagesDir), s, pushed)
	return files, missing, errors.Join(err, s.Close())
}
