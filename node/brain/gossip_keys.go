package brain

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

// keyStepTimeout is how long each step of a key rotation waits for the cells. A
// cell that misses a step gets the keys later from the API, which doesn't
// depend on gossip.
const keyStepTimeout = 10 * time.Second

// keyRetryPause is the pause after a step that couldn't be written to disk.
const keyRetryPause = 5 * time.Second

// A keyAckTable records which revision of the gossip keys each cell uses.
type keyAckTable struct {
	changed   notify.Broadcast
	mu        sync.Mutex        // guards by
	revisions map[string]uint64 // by cell ID
}

func (c *keyAckTable) record(cell string, revision uint64) {
	c.mu.Lock()
	if c.revisions == nil {
		c.revisions = map[string]uint64{}
	}
	c.revisions[cell] = revision
	c.mu.Unlock()
	c.changed.Notify()
}

func (c *keyAckTable) revision(cell string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.revisions[cell]
}

// rotateKeys applies the current gossip keys and takes the steps of a rotation,
// until ctx is done. If a rotation was interrupted by a restart, it first gives
// the cells time to reconnect: only cells that are known can be waited for.
func (b *brain) rotateKeys(ctx context.Context) error {
	if ring := b.secrets.Keyring(); !ring.Settled() && !backoff.Sleep(ctx, keyStepTimeout) {
		return nil
	}
	for {
		changed := b.secrets.Changed()
		ring := b.secrets.Keyring()
		if err := b.members.SetKeys(ring.PrimaryFirst()); err != nil {
			return err
		}
		if !ring.Settled() {
			err := b.finishKeyStep(ctx, ring.Revision, changed)
			switch {
			case ctx.Err() != nil:
				return nil
			case err != nil:
				b.log.Error("can't rotate the gossip key, retrying", "err", err)
				backoff.Sleep(ctx, keyRetryPause)
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// finishKeyStep takes the next step of a rotation once all cells have
// acknowledged the current one, or after keyStepTimeout. It returns early if
// the secrets change.
func (b *brain) finishKeyStep(ctx context.Context, revision uint64, changed <-chan struct{}) error {
	limit := time.NewTimer(keyStepTimeout)
	defer limit.Stop()
	for {
		confirmed, moved := b.keyAcks.changed.Changed(), b.cellsChanged.Changed()
		missing := b.cellsWithoutKeys(revision)
		if len(missing) == 0 {
			return b.advanceKeys(revision)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			return nil
		case <-limit.C:
			b.log.Warn("cells have not confirmed the new gossip keys in time, they will get them when they reconnect", "cells", missing)
			return b.advanceKeys(revision)
		case <-confirmed:
		case <-moved:
		}
	}
}

// advanceKeys takes the next step. It is no error if the rotation has already
// moved on.
func (b *brain) advanceKeys(revision uint64) error {
	if err := b.secrets.Advance(revision); err != nil && !errors.Is(err, app.ErrConflict) {
		return err
	}
	return nil
}

// cellsWithoutKeys returns the cells that don't use this revision of the keys
// yet.
func (b *brain) cellsWithoutKeys(revision uint64) []string {
	cells, _ := b.cells()
	var missing []string
	for _, c := range cells {
		if !b.ingress.IsLocal(c.ID) && b.keyAcks.revision(c.ID) < revision {
			missing = append(missing, c.ID)
		}
	}
	return missing
}

// RotateGossip rotates the gossip key, and returns when the brain uses only the
// new one. If ctx is done before that, the rotation continues in the
// background.
func (t trustAPI) RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error) {
	began := time.Now()
	if _, err := t.b.secrets.Rotate(); err != nil {
		return api.GossipKeyRotation{}, err
	}
	t.b.log.Info("rotating the gossip key")
	for {
		changed := t.b.secrets.Changed()
		if ring := t.b.secrets.Keyring(); ring.Settled() {
			return t.b.rotationResult(ring.Revision-1, time.Since(began)), nil // cells need not have removed the old key yet
		}
		select {
		case <-ctx.Done():
			return api.GossipKeyRotation{}, ctx.Err()
		case <-changed:
		}
	}
}

// rotationResult returns which cells use this revision of the keys and which
// don't.
func (b *brain) rotationResult(revision uint64, took time.Duration) api.GossipKeyRotation {
	r := api.GossipKeyRotation{Cells: []string{}, Missing: append([]string{}, b.cellsWithoutKeys(revision)...), Took: app.Duration(took.Round(time.Millisecond))}
	cells, _ := b.cells()
	for _, c := range cells {
		if !slices.Contains(r.Missing, c.ID) {
			r.Cells = append(r.Cells, c.ID)
		}
	}
	return r
}
