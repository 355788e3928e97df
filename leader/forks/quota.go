package forks

import (
	"context"
	"fmt"

	"lattice/app"
)

// keepWithinQuotas stops a fork of each project that is over its quota because of its forks. Production may take the whole quota,
// whatever its forks have taken before.
func (m *Manager) keepWithinQuotas(ctx context.Context) {
	for _, p := range m.cfg.Scheduler.ForksOverQuota() {
		if err := m.stop(ctx, p.Name); err != nil {
			if ctx.Err() == nil {
				m.cfg.Log.Warn("can't stop a fork that is over its parent's quota", "fork", p.Name, "err", err)
			}
			continue
		}

		m.emit(ctx, app.EventForkStopped, p, fmt.Sprintf("was stopped, because %s needs its quota: "+
			"'ltc project start %s' starts it again once there is room", p.Fork.Parent, p.Name))
	}
}
