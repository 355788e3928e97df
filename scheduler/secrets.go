package scheduler

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// secretVersions are the stored versions of a secret, the newest last.
type secretVersions []app.StoredSecret

// with returns v with another newest version.
func (v secretVersions) with(s app.StoredSecret) secretVersions {
	v = append(v.without(s.Key()), s)
	slices.SortFunc(v, func(a, b app.StoredSecret) int { return a.At.Compare(b.At) })
	return v
}

func (v secretVersions) without(key string) secretVersions {
	return slices.DeleteFunc(slices.Clone(v), func(s app.StoredSecret) bool { return s.Key() == key })
}

// applySecrets applies the secrets of c to the state in memory. The caller holds s.mu.
func (s *Scheduler) applySecrets(c app.StoreChange) {
	for _, key := range c.DeleteSecrets {
		name, _, _ := strings.Cut(key, "/")
		s.secrets[name] = s.secrets[name].without(key)
		if len(s.secrets[name]) == 0 {
			delete(s.secrets, name)
		}
	}

	for _, v := range c.PutSecrets {
		s.secrets[v.Name] = s.secrets[v.Name].with(v)
	}
}

// Secrets returns the secrets of a project, or with "" of all projects, by name.
func (s *Scheduler) Secrets(project string) []app.Secret {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := []app.Secret{}
	for _, name := range namesIn(s.secrets, project) {
		versions := s.secrets[name]
		all = append(all, app.Secret{Name: name, ChangedAt: versions[len(versions)-1].At, UsedBy: s.secretUsers(name)})
	}
	return all
}

// secretUsers returns the apps, schedules and unfinished tasks that use a secret. An app also uses
// the secrets of the revision to which a failed rollout would return. The caller holds s.mu.
func (s *Scheduler) secretUsers(name string) []string {
	users := []string{}
	add := func(a *app.App) {
		if usesSecret(a, name) {
			users = append(users, a.Name)
		}
	}

	for _, a := range s.apps {
		add(&a)
		if before := s.specs[app.RevisionKey{App: a.Name, Number: lastGoodRevision(a)}]; before != nil {
			add(before)
		}
	}

	for task := range s.tasks.active {
		t := s.tasks.byName[task]
		add(&t.App)
	}

	for _, sch := range s.tasks.schedules {
		add(&sch.Task.App)
	}

	slices.Sort(users)
	return slices.Compact(users)
}

func usesSecret(a *app.App, name string) bool {
	return slices.ContainsFunc(a.UsedSecrets(), func(secret string) bool { return a.SecretName(secret) == name })
}

// describeSecret returns the kind and name under which users know a secret, and the commands for adding the secret and
// for removing the secret from an app.
func describeSecret(secret string) (kind, name, add, remove string) {
	if name, ok := app.SecretService(secret); ok {
		return "service", name, "ltc service add " + name, "ltc service unbind APP " + name
	}
	return "secret", secret, "ltc secret set " + secret + " < FILE", "ltc update APP --no-secrets"
}

// NewestSecret returns the version of a secret that is in force, or app.ErrNotFound.
func (s *Scheduler) NewestSecret(name string) (app.StoredSecret, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	versions := s.secrets[name]
	if len(versions) == 0 {
		return app.StoredSecret{}, fmt.Errorf("secret %q %w", name, app.ErrNotFound)
	}
	return versions[len(versions)-1], nil
}

// SetSecret stores a new version of a secret, and replaces the containers of all apps that use the secret. apps lists
// these apps. If the newest version is already the same, changed is false and nothing happens. With dryRun, nothing
// happens in any case.
func (s *Scheduler) SetSecret(ctx context.Context, v app.StoredSecret, dryRun bool) (changed bool, apps []string, err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	versions := s.secrets[v.Name]
	v.At = time.Now().UTC()
	var before []app.App
	secret, _ := app.SplitName(v.Name)

	for _, a := range s.apps {
		if a.Origin.OneOff { // it never gets a new container
			continue
		}
		if usesSecret(&a, v.Name) && a.SecretVersions[secret] != v.Version { // a failed rollout may have left it at this version
			before = append(before, a)
			apps = append(apps, a.Name)
		}
	}
	s.mu.Unlock()

	slices.Sort(apps)
	if n := len(versions); n > 0 {
		newest := versions[n-1]
		if newest.Version == v.Version {
			return false, nil, nil
		}
		if !v.At.After(newest.At) { // the clock was set back
			v.At = newest.At.Add(1)
		}
	}

	if dryRun {
		return true, apps, nil
	}

	kind, shown, _, _ := describeSecret(v.Name)
	c := app.StoreChange{PutSecrets: []app.StoredSecret{v}}
	if len(versions) == 0 { // an upgraded store may still have the drain of a deleted service with this name
		c.DeleteLogDrains = s.serviceDrain(v.Name)
	}

	for _, now := range before {
		a := now
		a.SecretVersions = maps.Clone(now.SecretVersions)
		if a.SecretVersions == nil {
			a.SecretVersions = map[string]string{}
		}
		a.SecretVersions[secret] = v.Version
		if s.needsMorePorts(now, a) {
			_, err := s.withExternalPorts(a, now)
			a.Stopped = err != nil // the app has exited, and another app has taken the port
		}

		a, revision, err := s.newRevision(now, a, app.RolloutOptions{}, kind)
		if err != nil {
			return false, nil, err
		}

		c.PutApps = append(c.PutApps, a)
		c.PutRevisions = append(c.PutRevisions, revision.PutRevisions...)
		c.DeleteRevisions = append(c.DeleteRevisions, revision.DeleteRevisions...)
	}

	if err := s.commit(withCommit(ctx, c)); err != nil {
		return false, nil, err
	}
	for _, a := range c.PutApps {
		s.emitAppEvent(ctx, app.EventAppUpdated, a.Name, "the %s %s has a new value", kind, shown)
		s.emitRolloutStarted(ctx, a)
	}

	s.planRequested.Notify()
	return true, apps, nil
}

// RestoreSecret makes an earlier version of a secret the newest again. Unlike SetSecret, it leaves the apps to the caller.
func (s *Scheduler) RestoreSecret(v app.StoredSecret) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	v.At = time.Now().UTC()
	if newest, err := s.NewestSecret(v.Name); err == nil && !v.At.After(newest.At) { // the clock was set back
		v.At = newest.At.Add(1)
	}
	return s.commit(app.StoreChange{PutSecrets: []app.StoredSecret{v}})
}

// outdatedSecrets returns the keys of all versions that are neither the newest nor referred to by a
// revision or an unfinished task.
func (s *Scheduler) outdatedSecrets() []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.incomplete { // something that can't be read may use them
		return nil
	}

	var old []string
	for _, versions := range s.secrets {
		for _, v := range versions[:len(versions)-1] {
			old = append(old, v.Key())
		}
	}
	if len(old) == 0 {
		return nil
	}

	used := map[string]bool{}
	add := func(a *app.App) {
		for name, version := range a.SecretVersions {
			used[app.StoredSecret{Name: a.SecretName(name), Version: version}.Key()] = true
		}
	}

	for _, r := range s.revisions {
		add(&r.App)
	}
	for task := range s.tasks.active {
		t := s.tasks.byName[task]
		add(&t.App)
	}
	return slices.DeleteFunc(old, func(key string) bool { return used[key] })
}

// RemoveSecret deletes all versions of a secret. The error is app.ErrNotFound if there is no such secret, and
// app.ErrConflict if the secret is in use.
func (s *Scheduler) RemoveSecret(_ context.Context, name string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	versions, users := s.secrets[name], s.secretUsers(name)
	kind, shown, _, remove := describeSecret(name)
	if server, ok := s.apps[shown]; ok && kind == "service" && server.IsDatabase() {
		kind, remove = "database", "ltc database unbind APP "+shown
	}
	s.mu.Unlock()

	if len(versions) == 0 {
		return fmt.Errorf("%s %q %w", kind, shown, app.ErrNotFound)
	}
	if len(users) > 0 {
		return app.Conflict("the %s %s is in use by %s: remove it there first, for example with '%s'",
			kind, shown, strings.Join(users, ", "), remove)
	}

	c := app.StoreChange{DeleteLogDrains: s.serviceDrain(name)}
	for _, v := range versions {
		c.DeleteSecrets = append(c.DeleteSecrets, v.Key())
	}
	return s.commit(c)
}

// currentSecrets is newestSecrets for callers that don't hold s.mu.
func (s *Scheduler) currentSecrets(a *app.App) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newestSecrets(a)
}

// newestSecrets returns the newest versions of the secrets that a refers to, for Spec.SecretVersions. Secrets that
// don't exist are omitted. The caller holds s.mu.
func (s *Scheduler) newestSecrets(a *app.App) map[string]string {
	var current map[string]string
	for _, secret := range a.UsedSecrets() {
		if versions := s.secrets[a.SecretName(secret)]; len(versions) > 0 {
			if current == nil {
				current = map[string]string{}
			}
			current[secret] = versions[len(versions)-1].Version
		}
	}
	return current
}

// checkSecrets returns an error if a refers to a secret that doesn't exist, or to a version that was
// deleted.
func (s *Scheduler) checkSecrets(a *app.App) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, secret := range a.UsedSecrets() {
		name, version := a.SecretName(secret), a.SecretVersions[secret]
		kind, shown, add, _ := describeSecret(name)
		switch {
		case slices.ContainsFunc(s.secrets[name], func(v app.StoredSecret) bool { return v.Version == version }):
		case len(s.secrets[name]) > 0: // in a rollback
			return app.Invalid("the version of %s %s that this revision used was deleted: update the app instead to use the newest one",
				kind, shown)
		case kind == "service":
			return app.Invalid("there is no database or service %s: add it with 'ltc database create %[1]s postgres' or '%s'", shown, add)
		default:
			return app.Invalid("there is no %s %s: add it with '%s'",
				kind, shown, add)
		}
	}

	return nil
}

// SecretOf returns a version of a secret for a cell. The error is app.ErrNotFound unless something on that cell uses
// that version.
func (s *Scheduler) SecretOf(cell, name, version string) (app.StoredSecret, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	uses := func(a *app.App) bool {
		return slices.ContainsFunc(a.UsedSecrets(), func(secret string) bool {
			return a.SecretName(secret) == name && a.SecretVersions[secret] == version
		})
	}

	needed := false
	for p := range s.placementsOn(cell) {
		spec := s.specs[app.RevisionKey{App: p.App, Number: p.Revision}]
		needed = needed || (spec != nil && uses(spec))
	}

	for task := range s.tasks.active {
		t := s.tasks.byName[task]
		needed = needed || (t.Cell() == cell && uses(&t.App))
	}

	i := slices.IndexFunc(s.secrets[name], func(v app.StoredSecret) bool { return v.Version == version })
	if !needed || i < 0 {
		return app.StoredSecret{}, fmt.Errorf("secret %q for cell %s %w", name, cell, app.ErrNotFound)
	}
	return s.secrets[name][i], nil
}
