package auth

import (
	"context"
	"errors"
	"log/slog"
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

// A KeyRotator takes the gossip keys through a rotation, advancing as the cells confirm each step. A KeyRotator is safe
// for concurrent use.
type KeyRotator struct {
	Secrets *Secrets
	SetKeys func(primaryFirst [][]byte) error    // applies the keys to this node
	Cells   func() ([]app.Cell, <-chan struct{}) // returns the cells, and a channel that is closed at the next change
	Local   string                               // ID of the cell in this process, which needn't confirm anything
	Log     *slog.Logger

	confirmed notify.Broadcast
	revisions sync.Map // of the keys that each cell uses, as uint64 by cell ID
}

// Confirm records that a cell uses this revision of the keys.
func (k *KeyRotator) Confirm(cell string, revision uint64) {
	k.revisions.Store(cell, revision)
	k.confirmed.Notify()
}

// Run applies the current gossip keys and carries out rotations until ctx is done. If a restart has interrupted a
// rotation, Run first gives the cells time to reconnect, because only known cells can be waited for.
func (k *KeyRotator) Run(ctx context.Context) error {
	if ring := k.Secrets.Keyring(); !ring.Settled() && !backoff.Sleep(ctx, keyStepTimeout) {
		return nil
	}

	for {
		changed := k.Secrets.Changed()
		ring := k.Secrets.Keyring()
		if err := k.SetKeys(ring.PrimaryFirst()); err != nil {
			return err
		}

		if !ring.Settled() {
			err := k.finishKeyStep(ctx, ring.Revision, changed)
			switch {
			case ctx.Err() != nil:
				return nil
			case err != nil:
				k.Log.Error("can't rotate the gossip key, retrying", "err", err)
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
func (k *KeyRotator) finishKeyStep(ctx context.Context, revision uint64, changed <-chan struct{}) error {
	limit := time.NewTimer(keyStepTimeout)
	defer limit.Stop()

	for {
		confirmed := k.confirmed.Changed()
		_, missing, moved := k.progress(revision)
		if len(missing) == 0 {
			return k.advanceKeys(revision)
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			return nil
		case <-limit.C:
			k.Log.Warn("cells have not confirmed the new gossip keys in time, they will get them when they reconnect", "cells", missing)
			return k.advanceKeys(revision)
		case <-confirmed:
		case <-moved:
		}
	}
}

// advanceKeys takes the next step. It is no error if the rotation has already
// moved on.
func (k *KeyRotator) advanceKeys(revision uint64) error {
	if err := k.Secrets.Advance(revision); err != nil && !errors.Is(err, app.ErrConflict) {
		return err
	}
	return nil
}

// progress returns which cells use this revision of the keys and which don't, and a channel that is closed when the cells change.
func (k *KeyRotator) progress(revision uint64) (done, missing []string, changed <-chan struct{}) {
	cells, changed := k.Cells()
	done, missing = []string{}, []string{}
	for _, c := range cells {
		if have, ok := k.revisions.Load(c.ID); c.ID == k.Local || (ok && have.(uint64) >= revision) {
			done = append(done, c.ID)
		} else {
			missing = append(missing, c.ID)
		}
	}
	return done, missing, changed
}

// RotateGossipKey rotates the gossip key, and returns when the brain uses only the new key. If ctx is done before that,
// the rotation continues in the background.
func (k *KeyRotator) RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error) {
	began := time.Now()
	if _, err := k.Secrets.Rotate(); err != nil {
		return api.GossipKeyRotation{}, err
	}

	k.Log.Info("rotating the gossip key")
	for {
		changed := k.Secrets.Changed()
		if ring := k.Secrets.Keyring(); ring.Settled() {
			done, missing, _ := k.progress(ring.Revision - 1) // cells need not have removed the old key yet
			return api.GossipKeyRotation{Cells: done, Missing: missing, Took: app.Duration(time.Since(began).Round(time.Millisecond))}, nil
		}

		select {
		case <-ctx.Done():
			return api.GossipKeyRotation{}, ctx.Err()
		case <-changed:
		}
	}
}
