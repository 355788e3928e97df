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

// PutLogDrain adds a log drain, or replaces the one with its name.
func (s *Scheduler) PutLogDrain(_ context.Context, d app.StoredLogDrain) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.commit(app.StoreChange{PutLogDrains: []app.StoredLogDrain{d}})
}

// RemoveLogDrain removes a log drain. The error is app.ErrNotFound if there is none with that name.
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
