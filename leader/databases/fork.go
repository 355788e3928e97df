package databases

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply/database"
)

// HasProject reports whether a project has, or had, a database whose record is kept.
func (m *Manager) HasProject(project string) bool { return m.countRecords(project) > 0 }

// Purge deletes the records of a project's databases, whose data must be gone.
func (m *Manager) Purge(project string) error {
	names := slices.Collect(maps.Keys(m.records.All()))
	return m.records.Delete(slices.DeleteFunc(names, func(name string) bool { return app.ProjectOf(name) != project })...)
}

// Fork gives the new fork p the records of the databases among its apps, which don't exist yet. In an empty fork, the databases get new
// passwords, which the result has. It modifies apps.
func (m *Manager) Fork(ctx context.Context, p app.Project, apps []app.App) ([]app.App, error) {
	for i, a := range apps {
		if !a.IsDatabase() {
			continue
		}
		name, _ := app.SplitName(a.Name)
		parent, err := m.loadSettled(app.JoinName(name, p.Fork.Parent))
		if err != nil {
			return nil, err
		}

		rec := record{Template: parent.Template, Variables: parent.Variables, Versions: parent.Versions[:1], Bindings: map[string]binding{}}
		for client, b := range parent.Bindings {
			rec.Bindings[fork.Rename(p, client)] = b
		}
		if p.Fork.Source.Empty {
			if apps[i], rec.Variables, err = m.withNewPassword(ctx, parent, a); err != nil {
				return nil, err
			}
		}
		if err := m.records.Put(a.Name, rec); err != nil {
			return nil, err
		}
	}
	return apps, nil
}

// WithForkArgs returns the apps of a fork, with the arguments that its databases need there. It doesn't modify apps.
func (m *Manager) WithForkArgs(apps []app.App) []app.App {
	apps = slices.Clone(apps)
	for i, a := range apps {
		rec, exists := m.records.Get(a.Name)
		if !exists || !a.IsDatabase() {
			continue
		}
		if t, err := database.Find(rec.Template); err == nil {
			apps[i].Args = t.ArgsInFork(a.Args, rec.Versions[0].Major)
		}
	}
	return apps
}

func (m *Manager) loadSettled(name string) (service, error) {
	s, err := m.load(name)
	if err == nil && s.Change != nil {
		err = errBusy(name)
	}
	return s, err
}

// withNewPassword stores new credentials for a, and returns its template's app with them and with the image of a.
func (m *Manager) withNewPassword(ctx context.Context, parent service, a app.App) (app.App, map[string]string, error) {
	variables, err := parent.template.Generate(nil)
	if err != nil {
		return a, nil, err
	}
	fresh, appErr := parent.template.App(ctx, a.Name, parent.Versions[0].DatabaseVersion, variables)
	own, serviceErr := parent.template.Service(a.Name, variables)
	content, err := json.Marshal(own.ServiceSpec)
	if err := cmp.Or(appErr, serviceErr, err); err != nil {
		return a, nil, err
	}

	fresh.Spec = fresh.Spec.WithResolved(a.Spec)
	fresh.MemoryMB = a.MemoryMB
	_, err = m.cfg.Secrets.SetSecret(ctx, app.ServiceSecret(a.Name), content, false)
	return fresh, variables, err
}

// CheckRefresh returns an ErrConflict if a database of the fork p couldn't follow its parent's database.
func (m *Manager) CheckRefresh(p app.Project) error {
	all := m.records.All()
	for name, parent := range all {
		own, exists := all[fork.Rename(p, name)]
		if !exists || app.ProjectOf(name) != p.Fork.Parent {
			continue
		}

		current := own.Versions[0]
		isOfParent := func(v version) bool { return v.Volume == current.Volume && v.Major == current.Major }
		switch {
		case own.Change != nil || parent.Change != nil:
			return errBusy(name)
		case own.Template != parent.Template || !slices.ContainsFunc(parent.Versions, isOfParent):
			return app.Conflict("the fork of the database %s has a version that its parent never had, so the data wouldn't fit: "+
				"remove the fork %s, and create it again", name, p.Name)
		}
	}
	return nil
}

// Refresh returns the apps of the fork p, which has just got its parent's data, with the versions that can read that. Its databases keep
// their own passwords. Refresh doesn't modify apps.
func (m *Manager) Refresh(ctx context.Context, p app.Project, apps []app.App) ([]app.App, error) {
	apps = slices.Clone(apps)
	for i, a := range apps {
		name, _ := app.SplitName(a.Name)
		own, hasRecord := m.records.Get(a.Name)
		parent, missing := m.load(app.JoinName(name, p.Fork.Parent))
		if !a.IsDatabase() || !hasRecord || missing != nil {
			continue
		}

		current := parent.Versions[0]
		if !maps.Equal(own.Variables, parent.Variables) {
			fresh, err := parent.template.App(ctx, a.Name, current.DatabaseVersion, own.Variables)
			if err != nil {
				return nil, err
			}
			a = withStartupOf(parent.template, a, fresh)
		}
		if volumeAt(a, parent.template.DataPath) != current.Volume {
			a = serving(parent.template, a, current, &change{Args: a.Args})
			if err := m.save(a.Name, own.withCurrent(current)); err != nil {
				return nil, err
			}
		}
		apps[i] = a
	}
	return apps, nil
}
