package brain

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"lattice/app"
	"lattice/cells/containerd"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
	"lattice/node/run"
	"lattice/registry"
	"lattice/store"
)

// A Recovery is the result of Recover.
type Recovery struct {
	Others        []string  // names of the brains that no longer belong to the cluster
	LastChange    time.Time // the time of the last change to this brain's state; zero for a single brain
	Apps          int
	MissingImages []string // images and files that the state names, but this brain doesn't have
}

// OtherBrains returns this machine's name among several brains, and the last known names of the other brains. Both are
// empty unless this machine is a brain in a cluster with several brains.
func OtherBrains(c config.Common) (self string, others []string) {
	local, err := quorum.Inspect(brainDir(c))
	if err != nil || local.Removed {
		return "", nil
	}

	for _, e := range local.Brains {
		if e.Name != local.Name {
			others = append(others, e.Name)
		}
	}
	return local.Name, others
}

// CheckRecovery returns an error if Recover would do harm or has nothing to do. The brain may still be running.
func CheckRecovery(ctx context.Context, c config.Common, rotateKeys bool) error {
	local, err := quorum.Inspect(brainDir(c))
	switch {
	case err != nil:
		return err
	case local.Removed:
		return app.Invalid("this machine was removed from the brains of its cluster, so it has nothing to recover")
	case !local.Single && local.ID == "":
		return app.Invalid("there is no brain in %s: run this on a machine that is one, or set --data-dir", c.DataDir)
	case rotateKeys:
		return nil
	case local.Single:
		return app.Invalid("this is already a single brain, which needs no others: just start it")
	}

	return quorum.CheckNoLeader(ctx, brainDir(c), "a recovery", "remove brains that are lost with `ltc brain remove NAME`")
}

// Recover makes the brain of this machine, which must not be running, the only brain of the cluster. With rotateKeys,
// Recover also replaces all keys and tokens that other brains have had. The call can be repeated after an interruption.
func Recover(ctx context.Context, c config.Common, rotateKeys bool) (r Recovery, err error) {
	release, err := run.LockDir(c.DataDir)
	if err != nil {
		return r, err
	}
	defer release()

	dir := brainDir(c)
	_, r.Others = OtherBrains(c)
	if quorum.Several(dir) {
		r.LastChange, err = quorum.MakeSingle(ctx, dir, containerd.UnpackEtcd, func(s *store.Store) error {
			stored, err := s.Load()
			if err != nil {
				return err
			}
			r.Apps = len(stored.Apps)
			if r.MissingImages, err = registry.MissingImages(filepath.Join(dir, ImagesDir), s); err != nil {
				return err
			}
			return s.Supersede()
		})
		if err != nil {
			return r, fmt.Errorf("make this a single brain: %w", err)
		}
	}

	if rotateKeys {
		if err := state.RenewCredentials(dir); err != nil {
			return r, fmt.Errorf("replace the cluster's keys: %w; run the same command again", err)
		}
	}
	return r, nil
}
