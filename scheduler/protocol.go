package scheduler

import (
	"maps"
	"reflect"
	"slices"

	"lattice/app"
)

// RequireProtocol returns an app.ErrConflict unless all machines have the protocol that a feature needs.
func (s *Scheduler) RequireProtocol(need app.PeerProtocol, feature string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requireProtocol(need, feature)
}

// requireProtocol is RequireProtocol for a caller that holds s.mu.
func (s *Scheduler) requireProtocol(need app.PeerProtocol, feature string) error {
	var brains []app.Brain
	if s.cfg.Brains != nil {
		brains = s.cfg.Brains()
	}

	var cells []app.Cell
	for _, id := range slices.Sorted(maps.Keys(s.knownCells)) {
		cells = append(cells, s.knownCells[id])
	}
	return app.RequireProtocol(need, feature, brains, cells)
}

// checkProtocol returns an error if c turns on a feature that some machines don't have yet. The caller holds s.mu.
func (s *Scheduler) checkProtocol(c app.StoreChange) error {
	feature, need := newFeature(c, s.apps, s.projects)
	if feature == "" {
		return nil
	}
	return s.requireProtocol(need, feature)
}

// newFeature returns a feature that c turns on and that app.OldestProtocol lacks, or "". A feature that is already on doesn't count,
// so that an old machine that returns doesn't block other changes.
func newFeature(c app.StoreChange, apps map[string]app.App, projects map[string]app.Project) (string, app.PeerProtocol) {
	ignoresDown := func(r *app.Rollout) bool { return r != nil && r.IgnoreDown }
	for i := range c.PutApps {
		a := &c.PutApps[i]
		if a.AllowOverlap && !apps[a.Name].AllowOverlap {
			return "--allow-overlap", app.Protocol3
		}
		if a.NoImpliedChecks && !apps[a.Name].NoImpliedChecks {
			return "--no-implied-checks", app.Protocol4
		}
		if len(a.PreSnapshot) > 0 && len(apps[a.Name].PreSnapshot) == 0 {
			return "a pre_snapshot hook", app.Protocol5
		}
		if ignoresDown(a.Rollout) && !ignoresDown(apps[a.Name].Rollout) {
			return "--ignore-down", app.Protocol3
		}
	}

	for _, p := range c.PutProjects {
		if p.Quota.ImageMB != nil && projects[p.Name].Quota.ImageMB == nil {
			return "a quota for images", app.Protocol3
		}
		if p.Fork != nil && projects[p.Name].Fork == nil {
			return "forking a project", app.Protocol6
		}
		if !reflect.DeepEqual(p.Forks, app.ForkSettings{}) && reflect.DeepEqual(projects[p.Name].Forks, app.ForkSettings{}) {
			return "a setting for forks", app.Protocol6
		}
		if len(p.Networks) > 0 && len(projects[p.Name].Networks) == 0 {
			return "allowing a shared network", app.Protocol4
		}
	}
	return "", 0
}
