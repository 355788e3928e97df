package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// The time between two comparisons doubles each time, up to rarestComparison. It's longer if comparing would otherwise read
// more than comparedPerWait in each Config.CompareAfter.
const (
	rarestComparison = 24 * time.Hour
	comparedPerWait  = 64 << 20 // bytes
)

// unreadable stands for the checksum of a snapshot whose disk returns errors.
const unreadable = "unreadable"

// compareRegularly compares the copy with the volumes now and then, until ctx is done: btrfs applies a stream to a parent
// that has been changed without a word, and disks go bad. sent gets the heads that the copy has confirmed.
func (l *link) compareRegularly(ctx context.Context, sent <-chan string) {
	for n, last := 1, time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-sent:
		}

		var bytes int64
		for _, v := range l.g.volumes {
			image, _ := l.r.cfg.Volumes.Image(v.ID)
			bytes += image.ImageBytes
		}

		forSize := l.r.cfg.CompareAfter * time.Duration(bytes/comparedPerWait)
		if time.Since(last) < max(backoff.Delay(n, l.r.cfg.CompareAfter, rarestComparison), forSize) {
			continue
		}
		if err := l.compareGroup(ctx, sent); err == nil {
			n++
		} else if ctx.Err() == nil {
			l.r.cfg.Log.Warn("can't compare a copy with its volume", "volume", l.g.volumes[0].VolumeKey.String(), "cell", l.cell, "err", err)
		}
		last = time.Now()
	}
}

// compareGroup compares the head and another snapshot of each volume, and requests a repair of the volumes that differ.
func (l *link) compareGroup(ctx context.Context, sent <-chan string) error {
	for _, v := range l.g.volumes {
		var head string
		select { // a fresh one, because heads don't last long
		case <-ctx.Done():
			return ctx.Err()
		case head = <-sent:
		}

		image, ok := l.r.cfg.Volumes.Image(v.ID)
		if !ok {
			continue
		}

		same, err := l.compare(ctx, v, head)
		if kept := slices.DeleteFunc(slices.Clone(image.Snapshots), func(s app.Snapshot) bool { return !travels(s) }); same && len(kept) > 0 {
			same, err = l.compare(ctx, v, kept[rand.N(len(kept))].Name)
		}
		if err != nil {
			return err
		}

		if !same {
			l.r.cfg.Log.Warn("a copy differs from its volume, sending all of it again", "volume", v.VolumeKey.String(), "cell", l.cell)
			l.r.mu.Lock()
			l.toRepair[v.ID] = true
			l.r.mu.Unlock()
			l.setProblem("its checksum was wrong, so it's being sent again")
		}
	}

	return nil
}

// compare reports whether a snapshot is the same on both cells. A read failure on this cell is an error, because the
// copy may have the good data.
func (l *link) compare(ctx context.Context, v app.DesiredVolume, name string) (same bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var theirs string
	var asking sync.WaitGroup
	asking.Go(func() {
		if err := l.r.call(ctx, l.cell, checksumPath, snapshotRef{v.ID, v.Epoch, name}, nil, &theirs); err != nil {
			cancel(err)
		}
	})

	ours, err := l.r.checksum(ctx, v.ID, name)
	if err != nil {
		cancel(fmt.Errorf("read volume %s on cell %s: %w", v.VolumeKey, l.r.cfg.Cell, err))
	}
	asking.Wait()
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	return ours == theirs, nil
}

// checksumOfCopy handles a request for a checksum.
func (r *Replicator) checksumOfCopy(ctx context.Context, req request, s snapshotRef) (string, error) {
	if err := r.accepts(req.from, s.ID, s.Epoch); err != nil {
		return "", err
	}
	sum, err := r.checksum(ctx, s.ID, s.Name)
	if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EUCLEAN) || errors.Is(err, fs.ErrNotExist) {
		return unreadable, nil
	}
	return sum, err
}

// checksum returns the checksum of a snapshot. The cell reads one at a time.
func (r *Replicator) checksum(ctx context.Context, id, name string) (string, error) {
	dir, unpin, err := r.cfg.Volumes.Pin(id, name)
	if err != nil {
		return "", err
	}
	defer unpin()

	release, err := r.comparisons.Acquire(ctx, struct{}{})
	if err != nil {
		return "", err
	}
	defer release()
	return treeChecksum(ctx, dir)
}
