package forks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/operations"
)

// saved is what a fork had before a refresh. The scrub runs with the parent's apps and secrets, because an editor of only the fork
// could make it miss the data otherwise.
type saved struct {
	Apps    []app.App          `json:"apps"`
	Secrets []app.StoredSecret `json:"secrets"`
	Volumes []string           `json:"volumes"` // IDs; later volumes may not be scrubbed
}

// Refresh implements server.Forks. Volumes that the parent doesn't have stay as they are.
func (m *Manager) Refresh(ctx context.Context, name string, source app.ForkSource) (app.ForkStatus, error) {
	p, err := m.changeable(ctx, name)
	if err != nil {
		return app.ForkStatus{}, err
	}
	if err := source.Validate(); err != nil {
		return app.ForkStatus{}, err
	}
	if !source.At.IsZero() {
		return app.ForkStatus{}, app.Invalid("only a new fork can have the data of a point in time: use 'ltc fork add %s NAME --at TIME'",
			p.Fork.Parent)
	}
	if p.Fork.Source.Empty || !source.HasData() {
		return app.ForkStatus{}, app.Invalid("only a fork with its parent's secrets can be refreshed, and only with data: "+
			"remove %s, and create it again", name)
	}

	if err := m.checkRefresh(name, p.Fork); err != nil { // before the fork's state can make prepare fail for another reason
		return app.ForkStatus{}, err
	}

	before := p.Fork
	p.Fork = new(*before)
	p.Fork.Source = source
	o, err := m.prepare(ctx, p)
	if err != nil {
		return app.ForkStatus{}, err
	}
	if err := m.lock(ctx); err != nil {
		return app.ForkStatus{}, err
	}
	defer m.requests.Unlock()

	if err := m.checkRefresh(name, before); err != nil {
		return app.ForkStatus{}, err
	}
	if err := m.checkData(o, before); err != nil {
		return app.ForkStatus{}, err
	}
	_, err = m.edit(name, func(p *app.Project) {
		p.Fork.State = app.ForkRefreshing
		p.Fork.Error = ""
	})
	if err != nil {
		return app.ForkStatus{}, err
	}

	m.begin(app.PrincipalFromContext(ctx), name, func(ctx context.Context, progress func(string)) error {
		hasBegun := false
		err := m.operate(ctx, app.OperationRefresh, o, progress, func(ctx context.Context, o order) error {
			if err := m.checkData(o, before); err != nil {
				return err
			}
			hasBegun = true
			return m.refresh(ctx, o, before.IsOpen())
		})
		if hasBegun || ctx.Err() != nil {
			return err
		}

		if !before.IsOpen() {
			return err
		}
		_, notReopened := m.edit(name, func(p *app.Project) { p.Fork.State = app.ForkStarting }) // it's ready once it has the error
		return errors.Join(fmt.Errorf("%w: %w", errNotCopied, err), notReopened)
	})
	return m.Get(ctx, name)
}

func (m *Manager) checkRefresh(name string, seen *app.Fork) error {
	rec, _ := m.records.Get(name)
	isDeploying := slices.ContainsFunc(m.cfg.Deploys.Releases(name), func(d app.Release) bool { return !d.Ended() })
	isReplacingData := m.cfg.Operations.IsClaimed(name, operations.Data)
	switch {
	case !seen.IsSettled() || isDeploying || isReplacingData || m.cfg.Scheduler.Project(name).Fork != seen:
		return app.Conflict("the fork %s is being changed: try again when that has ended", name)
	case !rec.Complete:
		return app.WithRemedies(app.Conflict("the fork %s was never created", name),
			app.NewRemedy("tries again", "fork", "add", seen.Parent, name))
	}
	return nil
}

// checkData returns an error unless the apps of a fork, which was as before says, can run on the data that o gives it.
func (m *Manager) checkData(o order, before *app.Fork) error {
	if err := m.cfg.Databases.CheckRefresh(o.project); err != nil {
		return err
	}
	return fork.CheckRefresh(o.project, before.Data, m.ownApps(o.project.Name), o.apps)
}

// refresh takes the fork's apps away while it has data that isn't scrubbed. isScrubbed describes the data that it has so far.
func (m *Manager) refresh(ctx context.Context, o order, isScrubbed bool) error {
	name := o.project.Name
	own, err := m.save(name)
	if err != nil {
		return err
	}

	o.progress("Stopping the apps")
	if err := m.stop(ctx, name); err != nil {
		return err
	}
	if err := m.removeContainers(ctx, name); err != nil {
		return err
	}
	if err := m.removeUnscrubbed(ctx, name, own); err != nil {
		return err
	}

	o, err = m.copyAndScrub(ctx, o, own.Apps)
	isMissing := slices.ContainsFunc(m.volumesIn(name), func(v app.VolumeStatus) bool { // the apps would wait, and so hide err
		return v.State == app.VolumeLost && slices.ContainsFunc(o.project.Fork.Data, func(d app.ForkedData) bool { return v.Is(d.To) })
	})
	hasFormerData := isScrubbed && !isMissing && errors.Is(err, errNotCopied) && ctx.Err() == nil
	if err != nil && !hasFormerData {
		return err
	}
	if !hasFormerData {
		own = new(*own)
		if own.Apps, err = m.cfg.Databases.Refresh(ctx, o.project, own.Apps); err != nil {
			return err
		}
	}
	if err := m.restore(ctx, name, own); err != nil {
		return err
	}
	return errors.Join(err, m.finish(ctx, o, own.Apps, err == nil))
}

// copyAndScrub gives the fork its parent's current data, scrubs that, and gives it the passwords of the fork's own apps. It returns the
// order with the fork's new record.
func (m *Manager) copyAndScrub(ctx context.Context, o order, own []app.App) (_ order, err error) {
	if o.project, err = m.copyData(ctx, o); err != nil {
		return o, err
	}
	if o, err = m.withLogins(ctx, o); err != nil {
		return o, err
	}

	parents, _ := o.derive()
	parents = o.logins.Apply(parents)
	if len(o.scrubCommands())+len(o.passwordChanges(parents, own)) > 0 {
		if _, err := m.copySecrets(ctx, o); err != nil {
			return o, err
		}
	}
	if err := m.scrub(ctx, o, parents); err != nil {
		return o, err
	}
	return o, m.changePasswords(ctx, o, parents, own)
}

// save stores what a fork has in its record, unless an earlier refresh has left that there, and returns it.
func (m *Manager) save(name string) (*saved, error) {
	if rec, _ := m.records.Get(name); rec.Saved != nil {
		return rec.Saved, nil
	}

	own := &saved{Apps: m.ownApps(name), Secrets: m.secretsIn(name)}
	for _, v := range m.volumesIn(name) {
		own.Volumes = append(own.Volumes, v.ID)
	}
	return own, m.editRecord(name, func(rec *record) { rec.Saved = own })
}

// ownApps returns a fork's apps. After a refresh that didn't finish, only its record has them.
func (m *Manager) ownApps(name string) []app.App {
	rec, _ := m.records.Get(name)
	if rec.Saved != nil {
		return rec.Saved.Apps
	}
	return rec.Revival.reopened(m.appsIn(name))
}

// secretsIn returns the current versions of a project's secrets, including those of its services.
func (m *Manager) secretsIn(project string) (all []app.StoredSecret) {
	for _, s := range m.cfg.Scheduler.Secrets(project) {
		if v, err := m.cfg.Scheduler.NewestSecret(s.Name); err == nil {
			all = append(all, v)
		}
	}
	return all
}

// removeUnscrubbed deletes the copies that a failed refresh has made. The next refresh may not replace all of them.
func (m *Manager) removeUnscrubbed(ctx context.Context, name string, own *saved) error {
	data := m.cfg.Scheduler.Project(name).Fork.Data
	var ids []string
	for _, v := range m.volumesIn(name) {
		isCopy := slices.ContainsFunc(data, func(d app.ForkedData) bool { return v.Is(d.To) })
		if isCopy && !v.Removing && !slices.Contains(own.Volumes, v.ID) {
			ids = append(ids, v.ID)
		}
	}
	return m.cfg.Scheduler.Volumes().RemoveUnmounted(ctx, ids)
}

// restore gives a fork its own secrets and apps back, and names the new volumes that these don't mount.
func (m *Manager) restore(ctx context.Context, name string, own *saved) error {
	if err := m.removeContainers(ctx, name); err != nil {
		return err
	}
	for _, now := range m.secretsIn(name) {
		if slices.ContainsFunc(own.Secrets, func(s app.StoredSecret) bool { return s.Name == now.Name }) {
			continue
		}
		if err := m.cfg.Secrets.RemoveSecret(ctx, now.Name); err != nil {
			return err
		}
	}
	for _, s := range own.Secrets {
		if now, _ := m.cfg.Scheduler.NewestSecret(s.Name); now.Version == s.Version {
			continue
		}
		if err := m.cfg.Scheduler.RestoreSecret(s); err != nil {
			return err
		}
	}
	if err := m.install(ctx, name, own.Apps); err != nil {
		return err
	}

	var notes []string
	for _, v := range m.volumesIn(name) {
		if len(v.Apps) == 0 && !v.Removing && !slices.Contains(own.Volumes, v.ID) {
			notes = append(notes, fmt.Sprintf("no app of the fork mounts volume %s: deploy the parent's files, or fork again", v.VolumeKey))
		}
	}
	_, err := m.edit(name, func(p *app.Project) { p.Fork.Notes = slices.Concat(p.Fork.Notes, notes) })
	return err
}
