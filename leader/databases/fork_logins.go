package databases

import (
	"context"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply/database"
)

// ForkLogins are the passwords and certificates that the databases of a fork have in place of their parents'. A server takes them from
// its variables at each start, whatever its data says.
type ForkLogins struct {
	Own map[string]string // by the parent's value

	variables map[string]map[string]string // for record.Variables, by the name in the fork
	apps      map[string]app.App           // the templates' apps with those, in the same way
}

// LoginsFor returns the logins for the fork p: those that its databases have, and new ones for its parent's other databases.
func (m *Manager) LoginsFor(ctx context.Context, p app.Project) (ForkLogins, error) {
	l := ForkLogins{Own: map[string]string{}, variables: map[string]map[string]string{}, apps: map[string]app.App{}}
	for name, parent := range m.records.All() {
		if app.ProjectOf(name) != p.Fork.Parent {
			continue
		}
		t, err := database.Find(parent.Template)
		if err != nil {
			return l, err
		}

		inFork := fork.Rename(p, name)
		own, _ := m.records.Get(inFork)
		variables, err := t.Generate(own.Variables)
		if err != nil {
			return l, err
		}
		fresh, err := t.App(ctx, inFork, parent.Versions[0].DatabaseVersion, variables)
		if err != nil {
			return l, err
		}
		l.variables[inFork] = variables
		l.apps[inFork] = fresh

		// A database that was removed has no app, but gets its password back when it's created again.
		server, _ := m.cfg.Scheduler.Status(name)
		for variable, value := range variables {
			l.Own[parent.Variables[variable]] = value
			for _, key := range keysWith(fresh.Env, value) {
				l.Own[server.App.Env[key]] = value
			}
		}
		l.Own[server.App.Env[t.CertificateVariable]] = fresh.Env[t.CertificateVariable]
	}

	maps.DeleteFunc(l.Own, func(parents, own string) bool { return parents == "" || parents == own })
	return l, nil
}

// Apply returns a fork's apps with these logins, also where they had copies of the parent's. It doesn't modify apps.
func (l ForkLogins) Apply(apps []app.App) []app.App {
	replacements := fork.Replacements{}.WithCredentials(l.Own)
	apps = slices.Clone(apps)
	for i, a := range apps {
		apps[i] = replacements.InApp(a)
		fresh, hasLogin := l.apps[a.Name]
		if t, err := database.Find(a.ServiceTemplate); err == nil && hasLogin {
			apps[i] = withStartupOf(t, apps[i], fresh)
		}
	}
	return apps
}
