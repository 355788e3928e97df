package databases

import (
	"cmp"
	"context"
	"slices"

	"lattice/app"
	"lattice/apply/database"
	"lattice/leader/images"
)

// This file finds out which version an image has, and keeps a database on one that can read its data.

// describe returns the version of the engine in v, such as "17 on Alpine".
func describe(v app.DatabaseVersion) string {
	if v.Variant == "" {
		return cmp.Or(v.Major, "unknown")
	}
	return cmp.Or(v.Major, "unknown") + " on " + v.Variant
}

// pin returns a with its image pinned.
func (m *Manager) pin(ctx context.Context, a app.App) (app.App, error) {
	a, _, err := m.cfg.Images.Pin(ctx, images.OwnerApp+a.Name, a) // unused logins are pruned
	if err != nil {
		return a, err
	}
	return m.cfg.Images.WithConfig(ctx, a)
}

// resolve returns the version, without a volume, that the image of a has now.
func (m *Manager) resolve(ctx context.Context, t *database.Template, a app.App) (version, error) {
	a, err := m.pin(ctx, a)
	if err != nil {
		return version{}, err
	}
	v, err := m.identify(ctx, t, a)
	return pinned(v, a), err
}

// identify returns the major version and the variant of the pinned image of a.
func (m *Manager) identify(ctx context.Context, t *database.Template, a app.App) (app.DatabaseVersion, error) {
	config, err := m.cfg.Images.ConfigOf(ctx, a)
	image := database.Image{Name: a.Image, Env: config.Env}
	if other := database.ForImage(image); other != nil && other != t {
		return app.DatabaseVersion{}, app.Invalid("the image %s has %s, but %s is a %s database: choose another image",
			a.Image, other.Name, a.Name, t.Name)
	}
	return app.DatabaseVersion{Major: t.Major(image), Variant: t.Variant(image)}, err
}

// CheckUpdate returns an error if a user's update would separate a managed database from its data. next has its image
// pinned, unless that is unchanged.
func (m *Manager) CheckUpdate(ctx context.Context, now, next app.App) error {
	if !now.IsDatabase() {
		return nil
	}

	isChanged := func(key string) bool { return next.Env[key] != now.Env[key] }
	s, err := m.load(now.Name)
	switch {
	case err != nil:
		return err
	case s.Change != nil && !next.Inherit(now).Spec.Equal(now.Spec) && m.cfg.Operations.IsLocked(resourceOf(now.Name)):
		return errBusy(now.Name)
	case next.Compose || next.ApplySet != "":
		return app.ServiceNameTaken(now.Name)
	case volumeAt(next, s.template.DataPath) != volumeAt(now, s.template.DataPath):
		return app.Invalid("%s is a database, and needs its volume at %s: 'ltc database import %[1]s FILE' replaces its data",
			now.Name, s.template.DataPath)
	case slices.ContainsFunc(keysWith(now.Env, s.Variables[database.PasswordVariable]), isChanged):
		return app.WithRemedies(app.Invalid("that would change the password of %s, but not the URL that its apps have", now.Name),
			app.NewRemedy("changes both", "database", "password", now.Name))
	case next.Image == now.Image && cmp.Or(next.Digest, now.Digest) == now.Digest:
		return nil
	}

	return m.checkImage(ctx, s, next)
}

// checkImage returns an error unless the image of next can take over the files of a service.
func (m *Manager) checkImage(ctx context.Context, s service, next app.App) error {
	found, err := m.identify(ctx, s.template, next)
	if err != nil {
		return err
	}

	was := s.Versions[0].DatabaseVersion
	if was.Variant == "" { // the record may also lack Redis's minor version then, and only the image knows
		running, _ := m.identify(ctx, s.template, s.status.App) // without the image, its tag still tells
		was.Variant = running.Variant
		if database.MayBeMajor(running.Major, was.Major) {
			was.Major = running.Major
		}
	}

	upgrade := app.NewRemedy("converts the data, and keeps the original", "database", "upgrade", next.Name, next.Image)
	switch {
	case found.Major != was.Major:
		return app.WithRemedies(
			app.Invalid("%s isn't the major version that wrote the data of %s (%s)", next.Image, next.Name, cmp.Or(was.Major, "unknown")), upgrade)
	case found.Variant != was.Variant:
		return app.WithRemedies(app.Invalid("%s (%s) may sort text differently than the image of %s (%s), which would corrupt its indexes",
			next.Image, describe(found), next.Name, describe(was)), upgrade)
	}
	return nil
}
