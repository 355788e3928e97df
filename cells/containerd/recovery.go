package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/errdefs"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/boltcheck"
)

// lockWait is how long we wait for another process that has containerd's databases open.
const lockWait = 2 * time.Second

// metadataFile is containerd's main database, relative to Config.Root.
const metadataFile = "io.containerd.metadata.v1.bolt/meta.db"

// resetIfDamaged deletes all images and containers if any of containerd's databases is damaged. Images and containers
// can be downloaded or created again; volumes are elsewhere. Call this method before containerd starts.
func (r *Runtime) resetIfDamaged(ctx context.Context) error {
	if r.cfg.Address != "" {
		return nil
	}

	damage := r.findDamage()
	if damage == nil {
		return nil
	}

	r.cfg.Log.Error("containerd's records are damaged: all instances on this cell start again, and their images are downloaded again; "+
		"Compose services lose what they wrote outside of volumes and mounted files",
		"err", damage)
	if err := r.removeRecords(ctx); err != nil {
		return fmt.Errorf("%w, and can't be replaced: %w", damage, err)
	}
	return nil
}

// removeRecords deletes all that containerd has stored, and its tasks.
func (r *Runtime) removeRecords(ctx context.Context) error {
	main := filepath.Join(r.cfg.Root, metadataFile)
	if err := atomicfile.WriteFile(main, nil); err != nil { // if we are interrupted, the next start finds it damaged and goes on
		return err
	}
	if err := r.removeUnrecordedTasks(ctx); err != nil {
		return err
	}

	dirs, _ := filepath.Glob(filepath.Join(r.cfg.Root, "io.containerd.*"))
	for _, dir := range dirs {
		if dir == filepath.Dir(main) {
			continue
		}
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	return errors.Join(atomicfile.SyncDir(r.cfg.Root), os.Remove(main))
}

// findDamage returns why containerd's databases can't be used, or nil. It leaves other errors to containerd. A damaged
// database of a snapshotter without snapshots has nothing to lose, and is deleted.
func (r *Runtime) findDamage() error {
	main := filepath.Join(r.cfg.Root, metadataFile)
	if err := boltcheck.File(main, lockWait); errors.Is(err, boltcheck.ErrDamaged) {
		return err
	} else if err != nil {
		return nil
	}

	for _, name := range []string{overlayfs, native} {
		dir := filepath.Join(r.cfg.Root, "io.containerd.snapshotter.v1."+name)
		own := filepath.Join(dir, "metadata.db")
		stored, _ := os.ReadDir(filepath.Join(dir, "snapshots"))
		if err := boltcheck.File(own, lockWait); errors.Is(err, boltcheck.ErrDamaged) && (len(stored) > 0 || os.Remove(own) != nil) {
			return err
		}

		for _, file := range []string{main, own} {
			if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) && len(stored) > 0 {
				return fmt.Errorf("%s is missing", file)
			}
		}
	}

	return nil
}

// removeUnrecordedTasks stops the containers that still run, without containerd. killOrphanShims ends their shims later.
func (r *Runtime) removeUnrecordedTasks(ctx context.Context) error {
	runc := func(args ...string) string { // what fails here is left to deleteWithRunc
		out, _ := exec.CommandContext(ctx, filepath.Join(r.cfg.Bin, runcName), append([]string{"--root", r.runcDir()}, args...)...).Output()
		return string(out)
	}

	bundles, _ := os.ReadDir(r.bundleDir()) // there are none after a reboot
	for _, b := range bundles {
		runc("kill", b.Name(), "TERM")
	}

	grace, cancel := context.WithTimeout(ctx, app.DefaultStopGrace)
	defer cancel()

	for len(bundles) > 0 && strings.Contains(runc("list", "--format", "json"), `"status":"running"`) &&
		backoff.Sleep(grace, 100*time.Millisecond) {
	}
	for _, b := range bundles {
		if err := r.deleteWithRunc(ctx, b.Name()); err != nil {
			return err
		}
	}
	return nil
}

// releaseUnfinished frees the unfinished pulls and reads of an earlier process. That process's leases would keep
// half-unpacked layers for a day, and a directory without a record would fail the next snapshot.
func (r *Runtime) releaseUnfinished(ctx context.Context) error {
	all, err := r.client.LeasesService().List(ctx)
	if err != nil {
		return err
	}

	for _, l := range all {
		if err := r.client.LeasesService().Delete(ctx, l); err != nil {
			return err
		}
	}

	if len(all) > 0 {
		if err := r.collectGarbage(ctx); err != nil {
			return err
		}
	}
	if r.server == nil {
		return nil
	}

	store, _ := r.server.plugins.Get(plugins.SnapshotPlugin, r.snapshotter).Instance()
	if c, ok := store.(snapshots.Cleaner); ok {
		if err := c.Cleanup(ctx); !errdefs.IsNotFound(err) { // it has no snapshots yet
			return err
		}
	}
	return nil
}
