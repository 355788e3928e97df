package forks

import (
	"context"
	"time"

	"lattice/app"
	"lattice/app/fork"
)

// renew modifies the Fork of p, which is being used.
func renew(p *app.Project, now time.Time) {
	if !p.Fork.FixedExpiry {
		p.Fork.ExpiresAt = fork.Renewed(p.Fork, now)
	}
}

// expire postpones the expiry of a fork that has been used, or else removes the fork when it's due. The caller holds m.requests.
func (m *Manager) expire(ctx context.Context, p app.Project) error {
	if p.Fork.ExpiresAt.IsZero() {
		return nil
	}

	now := time.Now()
	usedAt := fork.LastUse(p, m.statusesIn(p.Name), m.cfg.Deploys.History(p.Name), now)
	if fork.NextExpiry(p.Fork, usedAt, now).After(p.Fork.ExpiresAt) {
		_, err := m.edit(p.Name, func(p *app.Project) { renew(p, usedAt) })
		return err
	}

	if !fork.IsExpired(p.Fork, now, time.Since(m.opened)) {
		return nil
	}
	return m.beginRemoval(ctx, p, "because it had expired")
}
