package databases

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply/database"
)

// HasProject reports whether a project has, or had, a database whose record is kept.
func (m *Manager) HasProject(project string) bool { return m.countRecords(project) > 0 }

// Purge deletes the records of a project's databases, whose data must be gone.
func (m *Manager) Purge(project string) error {
	names := slices.Collect(maps.Keys(m.records.All()))
	names = slices.DeleteFunc(names, func(name string) bool { return app.ProjectOf(name) != project })
	for _, name := range names {
		if err := m.deleteHistory(context.Background(), name); err != nil {
			return err
		}
	}
	return m.records.Delete(names...)
}

// IsCopy reports whether a database was created by restoring another one.
func (m *Manager) IsCopy(name string) bool {
	rec, _ := m.records.Get(name)
	return rec.IsCopy
}

// Fork gives the new fork p the records of the databases among its apps, which don't exist yet, and returns the apps with logins. In an
// empty fork, the databases lose the settings that were made by hand.
func (m *Manager) Fork(ctx context.Context, p app.Project, apps []app.App, logins ForkLogins) ([]app.App, error) {
	apps = logins.Apply(apps)
	for i, a := range apps {
		if !a.IsDatabase() {
			continue
		}
		name, _ := app.SplitName(a.Name)
		parent, err := m.loadSettled(app.JoinName(name, p.Fork.Parent))
		if err != nil {
			return nil, err
		}

		variables, hasLogin := logins.variables[a.Name]
		if !hasLogin {
			return nil, errBusy(parent.status.App.Name)
		}

		rec := record{Template: parent.Template, Variables: variables, Versions: parent.Versions[:1], Bindings: map[string]binding{}}
		for client, b := range parent.Bindings {
			rec.Bindings[fork.Rename(p, client)] = b
		}
		if p.Fork.Source.Empty {
			if apps[i], err = m.fromTemplate(ctx, parent, a, variables); err != nil {
				return nil, err
			}
		}
		if err := m.records.Put(a.Name, rec); err != nil {
			return nil, err
		}
		if _, hasSlot := m.archives.Get(parent.status.App.Name); hasSlot {
			if err := m.archives.Put(a.Name, archiveRecord{IsOff: true}); err != nil {
				return nil, err
			}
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

// fromTemplate stores the template's credentials for a, and returns the template's app with the image of a.
func (m *Manager) fromTemplate(ctx context.Context, parent service, a app.App, variables map[string]string) (app.App, error) {
	fresh, appErr := parent.template.App(ctx, a.Name, parent.Versions[0].DatabaseVersion, variables)
	own, serviceErr := parent.template.Service(a.Name, variables)
	content, err := json.Marshal(own.ServiceSpec)
	if err := cmp.Or(appErr, serviceErr, err); err != nil {
		return a, err
	}

	fresh.Spec = fresh.Spec.WithResolved(a.Spec)
	fresh.MemoryMB = a.MemoryMB
	_, err = m.cfg.Secrets.SetSecret(ctx, app.ServiceSecret(a.Name), content, false)
	return fresh, err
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

// CheckForkAt reports whether a volume is the current one of a database with point-in-time recovery. If so, the error is that of
// CheckMoment.
func (m *Manager) CheckForkAt(key app.VolumeKey, at time.Time) (hasArchive bool, err error) {
	s, missing := m.load(key.App)
	if _, isOn := m.archiveOf(key.App); !isOn || missing != nil || s.Versions[0].Key(key.App) != key {
		return false, nil
	}
	return true, m.CheckMoment(key.App, at)
}

// ForkAt restores the moment p.Fork.Source.At to the empty volumes of those databases among apps whose parents have an archive for it.
// run replaces the fork's apps, and starts the new ones. ForkAt modifies and returns apps, which get the versions that wrote that data.
func (m *Manager) ForkAt(
	ctx context.Context, p app.Project, apps []app.App, run func(app.App) error, step func(string),
) ([]app.App, error) {
	at := p.Fork.Source.At
	for i, a := range apps {
		short, _ := app.SplitName(a.Name)
		parent, missing := m.load(app.JoinName(short, p.Fork.Parent))
		if !a.IsDatabase() || missing != nil {
			continue
		}
		original := parent.Versions[0].Key(parent.status.App.Name)
		isPlanned := slices.ContainsFunc(p.Fork.Data, func(d app.ForkedData) bool { return d.From.Volume == original && d.FromArchive })
		if !isPlanned {
			continue
		}

		step("Restoring " + original.App + " as of " + at.Format(app.MomentLayout))
		defer m.archiverOf(original.App).keepFiles()()
		src, err := m.openSource(ctx, parent, at, p.Fork.Purpose == app.ForkDrill)
		if err != nil {
			return nil, err
		}
		if err := src.checkReadable(original.App); err != nil {
			return nil, err
		}

		v := src.Version
		v.Volume = original.Name
		rec, _ := m.records.Get(a.Name)
		if err := m.save(a.Name, rec.withCurrent(v)); err != nil {
			return nil, err
		}
		apps[i] = serving(parent.template, a, v, &change{Args: a.Args})

		idle := recovering(parent.template, a, v, &change{})
		idle.Stopped = false
		idle.Instances = 1
		if err := run(idle); err != nil {
			return nil, err
		}
		s, err := m.load(a.Name)
		if err != nil {
			return nil, err
		}
		if err := m.recoverIn(ctx, s, src, at, step); err != nil {
			return nil, fmt.Errorf("restore %s: %w", original.App, err)
		}
	}
	return apps, nil
}
