package scheduler

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// applyLogDrains applies the log drains of c to the state in memory. The caller holds s.mu.
func (s *Scheduler) applyLogDrains(c app.StoreChange) {
	for _, name := range c.DeleteLogDrains {
		delete(s.logDrains, name)
	}
	for _, d := range c.PutLogDrains {
		s.logDrains[d.Name] = d
	}
}

// LogDrains returns all log drains by name.
func (s *Scheduler) LogDrains() []app.StoredLogDrain {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]app.StoredLogDrain, 0, len(s.logDrains))
	for _, name := range slices.Sorted(maps.Keys(s.logDrains)) {
		all = append(all, s.logDrains[name])
	}
	return all
}

// PutLogDrain adds a log drain, or replaces the drain with the same name.
func (s *Scheduler) PutLogDrain(_ context.Context, d app.StoredLogDrain) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.commit(app.StoreChange{PutLogDrains: []app.StoredLogDrain{d}})
}

// RemoveLogDrain removes a log drain. The error is app.ErrNotFound if no drain has that name.
func (s *Scheduler) RemoveLogDrain(_ context.Context, name string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	_, known := s.logDrains[name]
	s.mu.Unlock()
	if !known {
		return fmt.Errorf("log drain %q %w", name, app.ErrNotFound)
	}
	return s.commit(app.StoreChange{DeleteLogDrains: []string{name}})
}

// withServiceDrains returns c with the resulting changes to the log drains of services. These drains lose the apps that
// are removed or unbound, and so never get the lines of a later app of the same name. See app.Service.DrainName.
func (s *Scheduler) withServiceDrains(c app.StoreChange) app.StoreChange {
	if len(c.PutApps)+len(c.DeleteApps) == 0 {
		return c
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.logDrains) == 0 {
		return c
	}

	for secret := range s.secrets {
		service, ok := app.SecretService(secret)
		if !ok {
			continue
		}

		d := s.logDrains[app.Service{Name: service}.DrainName()]
		left := slices.DeleteFunc(slices.Clone(d.Apps), func(name string) bool {
			before := s.apps[name]
			return slices.Contains(c.DeleteApps, name) || (usesSecret(&before, secret) &&
				slices.ContainsFunc(c.PutApps, func(a app.App) bool { return a.Name == name && !usesSecret(&a, secret) }))
		})
		switch {
		case len(left) == len(d.Apps):
		case len(left) == 0: // a drain without apps would be for all
			c.DeleteLogDrains = append(c.DeleteLogDrains, d.Name)
		default:
			d.Apps = left
			c.PutLogDrains = append(c.PutLogDrains, d)
		}
	}

	return c
}

// serviceDrain returns the name of the log drain of the service that a secret stands for, or nothing if there is none.
func (s *Scheduler) serviceDrain(secret string) []string {
	service, ok := app.SecretService(secret)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d, exists := s.logDrains[app.Service{Name: service}.DrainName()]; ok && exists && !d.AllProjects {
		return []string{d.Name}
	}
	return nil
}
