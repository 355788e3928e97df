package forks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/fork"
)

// Only the data of a removed fork is kept. To bring that back, MakePlaces creates the fork again with stopped apps, the caller puts the
// data in, and Reopen starts the apps. They have the parent's values, where the fork may have had harmless ones, so they get no outgoing
// connections.

// A revival is in the record of a fork from MakePlaces until Reopen.
type revival struct {
	Volumes   []app.VolumeKey `json:"volumes"` // the names that the kept data gets back
	DeletedAt time.Time       `json:"deleted_at"`
	Apps      []string        `json:"apps,omitempty"` // to start
}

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

		back := revival{DeletedAt: v.Replaced.At}
		for _, other := range deleted {
			if app.ProjectOf(other.Owner()) == name {
				back.Volumes = append(back.Volumes, other.Replaced.Volume)
			}
		}
		if err := m.createAgain(ctx, p, v.Deleted, back); err != nil {
			return fmt.Errorf("the data is still kept, because the fork %s can't be created again: %w", name, err)
		}
	}
	return nil
}

// createAgain creates a fork in place of p, which is what the removal has left.
func (m *Manager) createAgain(ctx context.Context, p app.Project, d *app.Deletion, back revival) error {
	who := app.PrincipalFromContext(ctx)
	if err := who.CheckEdit(d.ForkOf); err != nil {
		return err
	}

	// As long as the name is reserved for the parent's forks, its editors take it from nobody.
	if given, _ := fork.Name(who, d.ForkOf, p.Name); given != p.Name && p.Fork == nil {
		return app.Forbidden("its name has been freed, and %s can't give it to a fork", who.Name)
	}

	_, hasDevFork := fork.DevFork(who, d.ForkOf, m.cfg.Scheduler.Forks())
	r := app.ForkRequest{Name: p.Name, Source: app.ForkSource{NoData: true}}
	r.Allow = &[]app.EgressRule{}
	r.Dev = d.DeveloperID != "" && d.DeveloperID == who.ID && !hasDevFork
	if hadNoSecrets := p.Fork != nil && p.Fork.Source.Empty; hadNoSecrets || len(m.appsIn(d.ForkOf)) == 0 {
		r.Source = app.ForkSource{Empty: true}
	}
	if _, err := m.addAs(ctx, d.ForkOf, r, &back); err != nil {
		return err
	}

	s, err := m.Await(ctx, p.Name, func(string) {})
	if err == nil && s.State != app.ForkReady {
		return errProblem(p.Name)
	}
	return err
}

// leaveStopped ends the creation of a fork that waits for its data. What it has got in place of that data would only take the quota.
func (m *Manager) leaveStopped(ctx context.Context, name string, back revival, apps []app.App) error {
	for _, v := range m.volumesIn(name) {
		if v.Removing || !slices.ContainsFunc(back.Volumes, v.Is) {
			continue
		}
		if err := m.cfg.Scheduler.Volumes().RemoveVolume(ctx, v.ID); err != nil {
			return err
		}
	}

	if _, err := m.edit(name, func(p *app.Project) { p.Fork.Notes = slices.Concat(p.Fork.Notes, []string{waitsForData}) }); err != nil {
		return err
	}
	back.Apps = runningNames(apps)
	return m.editRecord(name, func(rec *record) {
		rec.Complete = true
		rec.Revival = &back
	})
}

const waitsForData = "its apps are stopped until its data is back: 'ltc volume kept' shows the command for that"

// Reopen starts the forks that MakePlaces has created for some volumes, which are back. differences tells the user what to expect of them.
func (m *Manager) Reopen(ctx context.Context, keys []app.VolumeKey) (differences string, err error) {
	var notes []string
	for _, key := range keys {
		name := app.ProjectOf(key.Owner())
		rec, _ := m.records.Get(name)
		if rec.Revival == nil {
			continue
		}

		note, err := m.reopen(ctx, name, *rec.Revival)
		if err != nil {
			return "", err
		}
		notes = append(notes, note)
	}
	return strings.Join(notes, "\n"), nil
}

func (m *Manager) reopen(ctx context.Context, name string, back revival) (note string, err error) {
	_, err = m.edit(name, func(p *app.Project) {
		note = revivalNote(*p)
		isOutdated := func(text string) bool { return text == waitsForData || text == note }
		p.Fork.Notes = append(slices.DeleteFunc(slices.Clone(p.Fork.Notes), isOutdated), note)
		p.Fork.DataAt = back.DeletedAt
		p.Fork.Source.NoData = false
	})
	if err != nil {
		return "", err
	}

	if err = m.start(ctx, name, back.Apps); err != nil {
		err = fmt.Errorf("the data is back, but the apps of %s didn't start: %w\nNote that %s", name, err, note)
	}
	if ctx.Err() != nil { // the next leader goes on
		return note, err
	}
	return note, errors.Join(err, m.editRecord(name, func(rec *record) { rec.Revival = nil }))
}

// revivalNote says how the fork p, which has come back, differs from the one that was removed.
func revivalNote(p app.Project) string {
	has := fmt.Sprintf("has the apps, variables and secrets of a new fork of %s instead of its own", p.Fork.Parent)
	if p.Fork.Source.Empty {
		has = "needs its apps, variables and secrets again"
	}
	return fmt.Sprintf("only the data of %s was kept: the fork %s, so it came back without outgoing connections. It got a new password, "+
		"and expires after 7 days without use. Check 'ltc env list --project %[1]s' before you change that with 'ltc fork update %[1]s'",
		p.Name, has)
}
