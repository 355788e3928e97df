package quorum

import (
	"context"
	"errors"
	"slices"
	"time"

	"lattice/internal/backoff"
	"lattice/store"
	"lattice/store/etcd"
)

// A leader only knows the records of its own schema, so an upgraded brain must migrate the store before it leads. From then on, brains
// of the former version can't lead. The upgraded brains therefore leave the leadership to these for as long as there are any.
const (
	// upgradeWait is how long the upgraded brains wait for older ones that are down, as the last one is while it's upgraded. Without
	// a limit, a lost machine would leave the cluster without a leader, which its removal needs.
	upgradeWait = 30 * time.Second

	upgradeInterval = 100 * time.Millisecond // between two looks at the other brains
	upgradeCampaign = 2 * time.Second        // the longest that a brain is willing to migrate without another look
)

// A turn says what a brain does about a store that needs a migration.
type turn int

const (
	migrate      turn = iota // all brains that could lead can read the result
	leaveToOlder             // an older brain leads, or is ready to
	awaitOlder               // the older brains are down, and may return upgraded
)

// turnAmong returns the turn of a brain that writes schema. A learner never leads, and so is no reason to wait.
func turnAmong(peers []etcd.Peer, self string, schema int) turn {
	older := filter(peers, func(p etcd.Peer) bool { return p.Name != self && !p.Learner && p.Schema < schema })
	switch {
	case len(peers) == 0: // the member doesn't know the others yet
		return leaveToOlder
	case len(older) == 0:
		return migrate
	case slices.ContainsFunc(older, func(p etcd.Peer) bool { return usable(p) && p.Willing }):
		return leaveToOlder
	}
	return awaitOlder
}

// campaignWhenAllowed is m.campaign for a brain that may have another schema than the store. It fails if the store's is newer.
func (q *Quorum) campaignWhenAllowed(ctx context.Context, m *member) (store.Backend, error) {
	waitingSince := time.Now()
	for more := true; more && m.ended.Err() == nil; more = backoff.Sleep(ctx, upgradeInterval) {
		marker, err := m.Load(ctx, store.SchemaKey)
		if err != nil {
			waitingSince = time.Now()
			continue // Brains says why etcd doesn't run
		}

		// This member's copy may be behind. If the store's schema is newer than it seems here, store.New refuses it.
		schema, err := store.SchemaOf(marker)
		if err != nil {
			return nil, err
		}
		if schema == store.Schema {
			return m.campaign(ctx)
		}

		status, _ := m.Status()
		now := time.Now()
		turn := turnAmong(status.Peers, q.cfg.Name, store.Schema)
		if turn == leaveToOlder || status.Leader == "" { // without a majority, nobody knows whether the others are down
			waitingSince = now
			continue
		}

		if turn == awaitOlder && now.Sub(waitingSince) < upgradeWait {
			q.awaitedUpgrade.Store(&now)
			continue
		}

		attempt, cancel := context.WithTimeout(ctx, upgradeCampaign)
		backend, err := m.campaign(attempt)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return backend, err
		}
	}

	return nil, errors.Join(ctx.Err(), context.Cause(m.ended))
}

// AwaitedUpgrade returns when this brain has last waited for an older brain to return upgraded, while nobody leads.
// The result is zero if it never has.
func (q *Quorum) AwaitedUpgrade() time.Time {
	if at := q.awaitedUpgrade.Load(); at != nil {
		return *at
	}
	return time.Time{}
}
