package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
)

// WithDatabasesOf returns an earlier version of an app with the managed databases that it's bound to now, and with their current
// passwords. Those aren't part of its code, so a rollback leaves them alone.
func (s *Scheduler) WithDatabasesOf(now, earlier app.App) app.App {
	isManaged := func(b app.ServiceBinding) bool {
		server, _ := s.findApp(app.JoinName(b.Service, app.ProjectOf(now.Name)))
		return b.Variable != "" || server.IsDatabase()
	}
	isOther := func(b app.ServiceBinding) bool { return !isManaged(b) }
	current := slices.DeleteFunc(slices.Clone(now.Services), isOther)
	former := slices.DeleteFunc(slices.Clone(earlier.Services), isOther)
	if len(current)+len(former) == 0 {
		return earlier
	}

	if !slices.Equal(current, former) {
		earlier.Services = slices.Concat(current, slices.DeleteFunc(slices.Clone(earlier.Services), isManaged))
	}

	versions := maps.Collect(maps.All(earlier.SecretVersions))
	for _, b := range former {
		delete(versions, app.ServiceSecret(b.Service))
	}
	newest := s.currentSecrets(&now)
	for _, b := range current {
		versions[app.ServiceSecret(b.Service)] = newest[app.ServiceSecret(b.Service)]
	}

	earlier.SecretVersions = nil
	if len(versions) > 0 {
		earlier.SecretVersions = versions
	}
	return earlier
}

// ForgetRevisions deletes the revisions of an app that nothing uses, so that it can't be rolled back to them.
func (s *Scheduler) ForgetRevisions(name string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	now, exists := s.findApp(name)
	if !exists {
		return nil
	}
	return s.commit(app.StoreChange{DeleteRevisions: s.unneededRevisions(s.revisionsOf(name), 0, now.Revision, lastGoodRevision(now))})
}
