package forks

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
	"lattice/apply/database"
	"lattice/apply/template"
)

// This file gives a fork its own credentials in place of those that Lattice has made for its parent, and makes its data accept them.

// withLogins returns o with the logins of the fork's managed databases. A job calls it, so that the parent's can't change meanwhile.
func (m *Manager) withLogins(ctx context.Context, o order) (_ order, err error) {
	o.logins, err = m.cfg.Databases.LoginsFor(ctx, o.project)
	o.replacements = o.replacements.WithCredentials(o.logins.Own)
	return o, err
}

// withRenewedSecrets returns o with new values for the secrets that templates have generated. vars are the parent's. A fork that is being
// refreshed has its own already.
func (o order) withRenewedSecrets(vars app.ProjectVariables) (order, error) {
	if o.project.Fork.State != app.ForkCreating {
		return o, nil
	}

	own, renewed, err := fork.Renewal{
		Parent:    o.parent,
		Variables: vars.Env(),
		Generated: vars.Generated,
		Apps:      o.apps,
		Values:    o.variables,
		HasData:   o.project.Fork.Source.HasData() && len(fork.PlanData(o.project, o.apps, o.parent.Forks.Skip)) > 0,
		Generate:  func(s app.GeneratedSecret) (string, error) { return template.Regenerate(s, o.project.Name) },
	}.Credentials()
	o.replacements = o.replacements.WithCredentials(own)
	o.renewed = renewed
	return o, err
}

// withOwnValues returns apps with the fork's replacements, and with other values for some variables. It doesn't modify apps.
func (o order) withOwnValues(apps []app.App, values map[string]string) []app.App {
	apps = slices.Clone(apps)
	for i, a := range apps {
		if !a.IsDatabase() { // it only has its login
			apps[i] = fork.WithVariables(o.replacements.InApp(a), values)
		}
	}
	return apps
}

// checkLogins returns an error unless the managed databases among apps, which have started on the parent's data, accept their own logins.
func (m *Manager) checkLogins(ctx context.Context, o order, apps []app.App) error {
	ctx = context.WithValue(ctx, ownWorkKey{}, o.project.Name)
	for _, a := range apps {
		if !a.IsDatabase() || a.DesiredInstances() == 0 || !o.project.Fork.Source.HasData() {
			continue
		}
		if err := m.cfg.Databases.CheckLogin(ctx, a.Name); err != nil {
			return fmt.Errorf("%s doesn't accept the fork's own password: %w", a.Name, err)
		}
	}
	return nil
}

// passwordChanges returns what the servers among the parent's apps need for the passwords that they have in own, by app.
func (o order) passwordChanges(parents, own []app.App) map[string]database.PasswordChange {
	changes := map[string]database.PasswordChange{}
	for _, before := range parents {
		i := slices.IndexFunc(own, func(a app.App) bool { return a.Name == before.Name })
		if i < 0 || !o.project.Fork.Source.HasData() {
			continue
		}
		if c, isNeeded := database.PasswordChangeFor(before, own[i]); isNeeded {
			changes[before.Name] = c
		}
	}
	return changes
}

// changePasswords makes the passwordChanges. The servers run as for a scrub, because they need the parent's passwords once more.
func (m *Manager) changePasswords(ctx context.Context, o order, parents, own []app.App) error {
	name := o.project.Name
	changes := o.passwordChanges(parents, own)
	var servers []app.AppCommand
	for server := range changes {
		short, _ := app.SplitName(server)
		servers = append(servers, app.AppCommand{App: short})
	}
	needed, err := fork.ForScrub(o.project, parents, servers)
	if err != nil || len(needed) == 0 {
		return err
	}

	o.progress("Changing the passwords in the data")
	if err := m.install(ctx, name, needed); err != nil {
		return err
	}
	if err := m.start(ctx, name, runningNames(needed)); err != nil {
		return fmt.Errorf("start the databases to change their passwords: %w", err)
	}

	for _, a := range needed {
		c, isNeeded := changes[a.Name]
		if !isNeeded {
			continue
		}
		err := m.inEachServer(ctx, a, func(ctx context.Context, s *database.Server) error { return s.ChangePasswords(ctx, c) })
		if err != nil {
			return fmt.Errorf("can't give %s the fork's own password: %w\nTo let forks keep a generated password, run "+
				"'ltc fork settings %s --share VARIABLE'", a.Name, err, o.parent.Name)
		}
	}
	return m.stop(ctx, name)
}

// inEachServer calls use for each instance of a fork's running app, until that fails.
func (m *Manager) inEachServer(ctx context.Context, a app.App, use func(context.Context, *database.Server) error) error {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, ownWorkKey{}, app.ProjectOf(a.Name)), commandTimeout)
	defer cancel()

	for index := range max(a.Instances, 1) {
		open := func(ctx context.Context, r sessions.Request) (sessions.Conn, error) {
			return m.openSession(ctx, a.Name, index, r)
		}
		if err := use(ctx, &database.Server{App: a, Open: open}); err != nil {
			return err
		}
	}
	return nil
}
