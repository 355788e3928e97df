package databases

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/apply/database"
	"lattice/internal/backoff"
	"lattice/operations"
)

// A backup of a database says which version has written it. If the database runs another one, or doesn't exist, the backup gets a
// volume of its own, and the database is switched to that as after an upgrade.

// Describe returns what a backup of a volume has to say, or the zero value unless it's the current volume of a managed database.
func (m *Manager) Describe(key app.VolumeKey) app.DatabaseBackup {
	s, err := m.load(key.App)
	if err != nil || s.Change != nil || s.Versions[0].Key(key.App) != key {
		return app.DatabaseBackup{}
	}

	v := s.Versions[0]
	command := s.status.App.Command
	if usual, err := s.template.App(context.Background(), key.App, v.DatabaseVersion, s.Variables); err == nil &&
		slices.Equal(usual.Command, command) {
		command = nil
	}

	return app.DatabaseBackup{
		Command:  strings.Join(command, "\x00"),
		Template: s.Template,
		Image:    v.Image,
		Digest:   v.Digest,
		Major:    v.Major,
		Variant:  v.Variant,
		Args:     strings.Join(s.status.App.Args, "\x00"),
		MemoryMB: s.status.App.MemoryMB,
	}
}

// canRead reports whether the image of v can use the data in a backup.
func (v version) canRead(b app.VolumeBackup) bool {
	hasMajor := database.MayBeMajor(v.Major, b.Database.Major)
	if v.Volume == b.Volume.Name && hasMajor {
		return !database.SortsDifferently(v.Variant, b.Database.Variant)
	}
	return v.Major != "" && hasMajor && v.Variant == b.Database.Variant
}

// volumeFor returns the name of a new volume for a backup, which is the one that it had if that is free.
func (r record) volumeFor(b app.VolumeBackup, volumes map[string]app.VolumeStatus) string {
	isOfOtherVersion := func(v version) bool { return v.Volume == b.Volume.Name && !v.canRead(b) }
	if volumes[b.Volume.Name].ID == "" && !slices.ContainsFunc(r.Versions, isOfOtherVersion) {
		return b.Volume.Name
	}
	return r.freeVolume("data", volumes)
}

// Restore calls restore with the volumes that the backups of managed databases go to, by the names of those backups. Afterwards, each
// database exists, and runs a version that can read its backup.
func (m *Manager) Restore(
	ctx context.Context, backups []app.VolumeBackup, check server.AppCheck, restore func(targets map[string]app.VolumeKey) error,
) error {
	targets := map[string]app.VolumeKey{}
	var switches []func() error
	for _, b := range backups {
		name := b.Volume.App
		now, _ := m.cfg.Scheduler.Status(name) // there may be none
		if b.Database.Template == "" || (now.App.Image != "" && !now.App.IsDatabase()) {
			continue
		}

		unlock, err := m.lock(ctx, name)
		if err != nil {
			return err
		}
		defer unlock()

		to, isCurrent, err := m.prepareRestore(ctx, b, check)
		if err != nil {
			return err
		}
		m.catchUpBriefly(ctx, name)
		targets[b.Name] = to.Key(name)
		if !isCurrent {
			switches = append(switches, func() error { return m.switchTo(operations.ForUndo(ctx), b, to, check) })
		}
	}

	if err := restore(targets); err != nil {
		return err
	}
	for _, finish := range switches {
		if err := finish(); err != nil {
			return err
		}
	}
	return nil
}

// catchUpBriefly keeps the last minute of a database restorable, if there is one. It may be getting a backup because its server hangs.
func (m *Manager) catchUpBriefly(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, roundInterval)
	defer cancel()

	if s, err := m.load(name); err == nil {
		m.catchUp(ctx, s)
	}
}

// prepareRestore returns the version that gets the data of a backup, and whether the database runs that one. If not, it's recorded as
// a kept one.
func (m *Manager) prepareRestore(ctx context.Context, b app.VolumeBackup, check server.AppCheck) (to version, isCurrent bool, err error) {
	name := b.Volume.App
	t, err := database.Find(b.Database.Template)
	if err != nil {
		return to, false, err
	}

	s, missing := m.load(name)
	switch {
	case missing != nil:
		if s.record, err = m.recordFor(name, t); err != nil {
			return to, false, err
		}
	case s.Change != nil:
		return to, false, errBusy(name)
	case s.Template != t.Name:
		return to, false, app.Conflict("%s is a %s database, but the backup is of a %s one: restore it as another volume with --as",
			name, s.Template, t.Name)
	case s.Versions[0].canRead(b):
		return s.Versions[0], true, nil
	}

	volumes := m.volumesOf(name)
	if missing != nil { // the names of versions without data are free
		s.Versions = slices.DeleteFunc(slices.Clone(s.Versions), func(v version) bool { return volumes[v.Volume].ID == "" })
	}
	if to, err = m.versionFor(ctx, t, s, b, check); err != nil {
		return to, false, err
	}

	to.Volume = s.volumeFor(b, volumes)
	next := s.withCurrent(to)
	if len(s.Versions) > 0 && s.Versions[0].Volume != to.Volume {
		next = next.withCurrent(s.Versions[0])
	}
	return to, false, m.save(name, next)
}

// versionFor returns a version, without a volume, that can read a backup. It prefers the image that the backup's tag has now.
func (m *Manager) versionFor(
	ctx context.Context, t *database.Template, s service, b app.VolumeBackup, check server.AppCheck,
) (version, error) {
	images := []string{b.Database.Image}
	if b.Database.Digest != "" && !strings.Contains(b.Database.Image, "@") {
		images = append(images, b.Database.Image+"@"+b.Database.Digest)
	}

	var failure error
	for _, image := range images {
		a, err := t.App(ctx, b.Volume.App, app.DatabaseVersion{Volume: b.Volume.Name, Image: image}, s.Variables)
		if err != nil {
			return version{}, err
		}
		if err := check(app.App{}, a); err != nil {
			return version{}, err
		}

		v, err := m.resolve(ctx, t, a)
		v.Volume = b.Volume.Name
		if err == nil && v.canRead(b) {
			return v, nil
		}
		failure = cmp.Or(failure, err)
	}

	reason := "is another version now"
	if failure != nil {
		reason = fmt.Sprintf("isn't available (%v)", failure)
	}
	return version{}, app.Conflict("nothing was restored, because %s needs %s %s, and the image %s %s: push or allow that image",
		b.Name, t.Name, b.Database.Major, b.Database.Image, reason)
}

// switchTo makes a locked database run the version that has got the data of a backup, and creates the database if necessary.
func (m *Manager) switchTo(ctx context.Context, b app.VolumeBackup, to version, check server.AppCheck) error {
	name := b.Volume.App
	op := operations.FromContext(ctx)
	s, missing := m.load(name)
	if missing != nil {
		return m.createFrom(ctx, b, to, check)
	}

	from := s.Versions[0]
	s.Change = &change{From: from.Volume, Args: s.status.App.Args}
	if err := m.save(name, s.withCurrent(to)); err != nil {
		return err
	}
	if err := m.settle(ctx, name, op.SetStep); err != nil {
		m.adoptChange(name)
		return app.Conflict("the backup is restored as %s, but %s doesn't run on it: %v", to.Key(name), name, err)
	}

	op.Printf("%s now runs %s, which has written this data. The data of %s is kept, and 'ltc database rollback %[1]s' returns to it.",
		name, to.Image, from.Image)
	return nil
}

func (m *Manager) createFrom(ctx context.Context, b app.VolumeBackup, to version, check server.AppCheck) error {
	name := b.Volume.App
	rec, _ := m.records.Get(name)
	if err := m.save(name, rec.withCurrent(to)); err != nil {
		return err
	}

	r := request{DatabaseRequest: api.DatabaseRequest{Template: rec.Template, MemoryMB: b.Database.MemoryMB}}
	if b.Database.Command != "" {
		r.command = strings.Split(b.Database.Command, "\x00")
	}
	if b.Database.Args != "" {
		r.args = strings.Split(b.Database.Args, "\x00")
	}
	if err := m.create(ctx, name, r, check); err != nil {
		return app.WithRemedies(app.Conflict("the backup is restored as %s, but the database can't be created: %v", to.Key(name), err),
			app.NewRemedy("tries again", "database", "create", name, rec.Template))
	}

	op := operations.FromContext(ctx)
	op.Printf("The database %s was created again, with %s.", name, to.Image)
	if db := m.Server(name); db != nil && len(db.Kept) > 0 {
		op.Printf("The data that it had before its removal is kept, and 'ltc database rollback %s' returns to it.", name)
	}
	return nil
}

// UseVolumes calls RollBack for each of the volumes that is a kept one of a database, and the only one of that database among them.
func (m *Manager) UseVolumes(ctx context.Context, keys []app.VolumeKey) error {
	for _, key := range keys {
		if err := m.useVolume(operations.ForUndo(ctx), key, keys); err != nil {
			return err
		}
	}
	return nil
}

// useVolume switches a database to one of the restored volumes, if that is kept data, and the only one of that database.
func (m *Manager) useVolume(ctx context.Context, key app.VolumeKey, restored []app.VolumeKey) error {
	isOfSameDatabase := func(other app.VolumeKey) bool { return other.App == key.App && other != key }
	if m.VolumeRole(key) != app.VolumeRoleKept || m.Server(key.App) == nil || slices.ContainsFunc(restored, isOfSameDatabase) {
		return nil
	}

	op := operations.FromContext(ctx)
	if err := m.RollBack(ctx, key.App, key.Name, op.SetStep); err != nil {
		return err
	}
	op.Printf("%s now runs the version that has written this data. Its former data is kept, and 'ltc database rollback %[1]s' returns to it.",
		key.App)
	return nil
}

// ResumeRestore is UseVolumes for a restore that was interrupted. That has lost the settings with which it would have created a
// database, so the error is an ErrConflict if one is missing.
func (m *Manager) ResumeRestore(ctx context.Context, keys []app.VolumeKey) error {
	for _, key := range keys {
		if err := m.awaitChange(ctx, key.App); err != nil {
			return err
		}

		rec, _ := m.records.Get(key.App)
		isOfDatabase := slices.ContainsFunc(rec.Versions, func(v version) bool { return v.Volume == key.Name })
		if isOfDatabase && m.Server(key.App) == nil {
			return app.Conflict("the backup is restored as %s, but its database wasn't created: run the command again", key)
		}

		ctx := app.WithPrincipal(ctx, app.ProjectPrincipal(app.ProjectOf(key.App))) // the user's rights were checked at the start
		if err := m.useVolume(ctx, key, keys); err != nil {
			return err
		}
	}
	return nil
}

// awaitChange waits until a database has finished a change of its version. If an interrupted restore has begun that, it goes on as an
// operation of its own.
func (m *Manager) awaitChange(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeoutCause(operations.ForUndo(ctx), startLimit, errBusy(name))
	defer cancel()

	for m.hasChange(name) || m.cfg.Operations.IsLocked(resourceOf(name)) {
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}
