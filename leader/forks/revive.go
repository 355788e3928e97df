package forks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/fork"
)

// To bring a removed fork back, MakePlaces creates it from its keptFork with stopped apps, the caller puts the data in, and Reopen starts
// the apps. Nothing comes from the parent, whose values must not meet the fork's outgoing connections.

// A revival is in the record of a fork from MakePlaces until Reopen.
type revival struct {
	Apps        []string `json:"apps,omitempty"`        // to start
	Differences []string `json:"differences,omitempty"` // from the fork that was removed, as sentences

	// Instances has the numbers for the Compose services, which have none meanwhile. Their stopped containers would get empty volumes.
	Instances map[string]int `json:"instances,omitempty"`
}

// reopened returns a fork's apps as Reopen would leave them. back may be nil. It doesn't modify apps.
func (back *revival) reopened(apps []app.App) []app.App {
	if back == nil {
		return apps
	}

	apps = slices.Clone(apps)
	for i, a := range apps {
		apps[i].Stopped = a.Stopped && !slices.Contains(back.Apps, a.Name)
		apps[i].Instances = cmp.Or(a.Instances, back.Instances[a.Name])
	}
	return apps
}

const waitsForData = "its apps are stopped until its data is back: 'ltc volume kept' shows the command for that"

// MakePlaces returns an error unless the projects of deleted volumes are what they were: ordinary projects, or forks of the same parents.
// Forks that are gone are created again.
func (m *Manager) MakePlaces(ctx context.Context, deleted []app.StoredVolume) error {
	for _, v := range deleted {
		name, parent := app.ProjectOf(v.Owner()), v.Deleted.ForkOf
		p := m.cfg.Scheduler.Project(name)
		switch f := p.Fork; {
		case f == nil && parent == "":
			continue
		case f != nil && f.Parent != parent:
			return app.Conflict("%s is now a fork of %s, whose users must not get this data: remove that fork, and free its name",
				name, f.Parent)
		case f != nil && !f.IsRemoved() && !m.isReplaceable(p):
			continue
		}

		if err := m.createAgain(ctx, p, v); err != nil {
			return fmt.Errorf("the data is still kept, because the fork %s can't be created again: %w", name, err)
		}
	}
	return nil
}

// createAgain creates the fork of a deleted volume in place of left, which is what the removal has left.
func (m *Manager) createAgain(ctx context.Context, left app.Project, v app.StoredVolume) error {
	who, name := app.PrincipalFromContext(ctx), left.Name
	parent := m.cfg.Scheduler.Project(v.Deleted.ForkOf)
	if err := who.CheckEdit(parent.Name); err != nil {
		return err
	}
	if parent.Fork != nil {
		return app.Conflict("its parent's name now belongs to a fork of %s: remove the fork %s, and free its name", parent.Fork.Parent,
			parent.Name)
	}

	// As long as the name is reserved for the parent's forks, its editors take it from nobody.
	if given, _ := fork.Name(who, parent.Name, name); given != name && left.Fork == nil {
		return app.Forbidden("its name has been freed, and %s can't give it to a fork", who.Name)
	}
	if err := m.makeWay(ctx, parent.Name, name); err != nil {
		return err
	}
	if err := m.beginRevival(ctx, parent, name, v.ID); err != nil {
		return err
	}

	s, err := m.Await(ctx, name, func(string) {})
	if err == nil && s.State != app.ForkReady {
		return errProblem(name)
	}
	return err
}

// beginRevival stores the fork that a deleted volume was in, and fills it in the background.
func (m *Manager) beginRevival(ctx context.Context, parent app.Project, name, volumeID string) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.requests.Unlock()

	// Somebody who knew the former password may have left since.
	who, now := app.PrincipalFromContext(ctx), time.Now().UTC()
	rec := m.newRecord()
	k, isKept := m.keptWith(volumeID)
	if !isKept {
		r := app.ForkRequest{Name: name, Source: app.ForkSource{Empty: true}}
		r.Allow = &[]app.EgressRule{}
		k.Project = newProject(parent, who, r, rec.Password, now)
	}

	p, differences := fork.Revived(k.Project, parent, m.cfg.Scheduler.Forks(), now)
	if !isKept {
		differences = append(differences, fmt.Sprintf("only the data of %s was kept, so it needs its apps, variables and secrets again", name))
	}
	if len(p.Fork.BasicAuth) > 0 {
		p.Fork.BasicAuth = basicAuth(rec.Password)
		differences = append(differences, fmt.Sprintf("%s has a new password for visitors: 'ltc fork show %[1]s' prints it", name))
	}
	if err := fork.CheckAccess(who, parent, p.Fork.Data); err != nil {
		return err
	}

	return m.admit(ctx, p, k.Apps, rec, func(ctx context.Context, _ func(string)) error { return m.revive(ctx, p, k, differences) })
}

// revive gives the new fork p all that k has. Its apps stay stopped.
func (m *Manager) revive(ctx context.Context, p app.Project, k keptFork, differences []string) error {
	for _, s := range k.Secrets {
		if err := m.cfg.Scheduler.RestoreSecret(s); err != nil {
			return err
		}
	}
	apps, err := m.cfg.Databases.Revive(k.Databases, k.Apps)
	if err != nil {
		return err
	}

	back := revival{Differences: differences, Instances: map[string]int{}}
	waiting := slices.Clone(apps)
	for i, a := range apps {
		if a.Compose {
			back.Instances[a.Name] = a.Instances
			waiting[i].Instances = 0
		}
	}
	if err := m.install(ctx, p.Name, waiting); err != nil {
		return err
	}
	if err := m.cfg.Deploys.Revive(ctx, p, k.Variables, k.Releases); err != nil {
		return err
	}

	// The parent's image is no substitute, because it may have production's settings built in.
	for _, a := range apps {
		switch err := m.cfg.Images.CheckKept(ctx, a); {
		case errors.Is(err, app.ErrInvalid):
			back.Differences = append(back.Differences, a.Name+" is stopped, because its image or its files are gone: deploy it again")
		case err != nil:
			return err
		case a.DesiredInstances() > 0:
			back.Apps = append(back.Apps, a.Name)
		}
	}

	_, err = m.edit(p.Name, func(p *app.Project) {
		p.Fork.State = app.ForkStarting
		p.Fork.Notes = append(withoutWaitNote(p.Fork.Notes), waitsForData)
	})
	if err != nil {
		return err
	}
	return m.editRecord(p.Name, func(rec *record) {
		rec.Complete = true
		rec.Revival = &back
	})
}

func withoutWaitNote(notes []string) []string {
	return slices.DeleteFunc(slices.Clone(notes), func(text string) bool { return text == waitsForData })
}

// Reopen starts the forks that MakePlaces has created for some volumes, which are back. differences tells the user what to expect of them.
func (m *Manager) Reopen(ctx context.Context, keys []app.VolumeKey) (differences string, err error) {
	var all []string
	for _, key := range keys {
		name := app.ProjectOf(key.Owner())
		rec, _ := m.records.Get(name)
		if rec.Revival == nil {
			continue
		}

		if err := m.reopen(ctx, name, *rec.Revival); err != nil {
			return "", err
		}
		all = append(all, rec.Revival.Differences...)
	}
	return strings.Join(all, "; "), nil
}

func (m *Manager) reopen(ctx context.Context, name string, back revival) error {
	_, err := m.edit(name, func(p *app.Project) { p.Fork.Notes = withoutWaitNote(p.Fork.Notes) })
	if err != nil {
		return err
	}

	for _, a := range m.appsIn(name) {
		if a.Instances > 0 || back.Instances[a.Name] == 0 {
			continue
		}
		if _, err := m.cfg.Scheduler.Scale(ctx, a.Name, back.Instances[a.Name]); err != nil {
			return fmt.Errorf("the data is back, but %s can't get its instances: %w", a.Name, err)
		}
	}

	if err = m.start(ctx, name, back.Apps); err != nil {
		err = fmt.Errorf("the data is back, but the apps of %s didn't start: %w", name, err)
		for _, text := range back.Differences {
			err = fmt.Errorf("%w\nNote that %s", err, text)
		}
	}
	if ctx.Err() != nil { // the next leader goes on
		return err
	}
	return errors.Join(err, m.editRecord(name, func(rec *record) { rec.Revival = nil }))
}
