// Package images connects apps, tasks and schedules with the registry: it pins their images, keeps their registry
// logins for as long as needed, and tells the registry which images are in use and which cells have each image.
package images

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/registry"
	"lattice/scheduler"
)

// Images implements server.Images, and is safe for concurrent use.
type Images struct {
	Registry *registry.Registry

	upstreams *registry.Upstreams
	sched     *scheduler.Scheduler
	bundled   map[string]func() (io.ReadCloser, error) // images that cells have without a registry
	log       *slog.Logger
	releases  atomic.Pointer[Releases]
}

// Releases knows the images and the uploaded files that rollbacks could need.
type Releases interface {
	EachImage(exists func(app string) bool, use func(app, image, digest string))
}

// KeepFor makes the images of releases count as used.
func (im *Images) KeepFor(r Releases) { im.releases.Store(&r) }

// CheckKept returns an error if the cluster has deleted the files or the built image of an earlier version of an app.
func (im *Images) CheckKept(ctx context.Context, a app.App) error {
	project := app.ProjectOf(a.Name)
	if _, own := app.ClusterRepo(a.Image); own && a.Digest != "" {
		viewer := app.WithPrincipal(ctx, app.Principal{Role: app.RoleViewer}) // the project has run the image
		if tags, _ := im.Registry.Tags(viewer, project, app.ClusterImagePrefix+registry.ImageKey(a.Image, a.Digest)); len(tags) == 0 {
			return app.Invalid("the image that %s had then was deleted: deploy the earlier files again", a.Name)
		}
	}
	return im.UseFiles(ctx, project, a)
}

// Open opens the registry, and sets cfg.Peers, cfg.InUse and cfg.Project itself.
func Open(cfg registry.Config, sched *scheduler.Scheduler, bundled map[string]func() (io.ReadCloser, error)) (im *Images, err error) {
	im = &Images{upstreams: cfg.Upstreams, sched: sched, bundled: bundled, log: cfg.Log}
	cfg.Peers = im.layerPeers
	cfg.InUse = im.imagesInUse
	cfg.Project = sched.Project
	if im.Registry, err = registry.Open(cfg); err != nil {
		return nil, err
	}

	im.deleteUnusedLogins()
	return im, nil
}

// imagesInUse returns the names of the apps, tasks and schedules that use each
// image. Older revisions and releases count, too, so that apps can roll back. It is
// registry.Config.InUse.
func (im *Images) imagesInUse() map[string][]string {
	by := map[string][]string{}
	addImage := func(name, image, digest string) {
		if key := registry.ImageKey(image, digest); digest != "" && !slices.Contains(by[key], name) {
			by[key] = append(by[key], name)
		}
	}

	add := func(name string, a app.App) {
		addImage(name, a.Image, a.Digest)
		for _, digest := range a.FileDigests() {
			addImage(name, app.ClusterImagePrefix+app.FilesRepo, digest)
		}
	}

	exists := map[string]bool{}
	for _, s := range im.sched.Statuses() {
		exists[s.App.Name] = s.App.Image != ""
		add(s.App.Name, s.App)
		revisions, err := im.sched.Revisions(s.App.Name)
		if err != nil {
			continue // removed in the meantime
		}
		for _, r := range revisions {
			add(s.App.Name, r.App)
		}
	}

	if r := im.releases.Load(); r != nil {
		(*r).EachImage(func(name string) bool { return exists[name] }, addImage)
	}
	for _, as := range im.sched.StrayAssignments() { // they can be adopted
		add(as.App.Name, as.App)
	}
	for _, t := range im.sched.Tasks() {
		add(t.Name, t.App)
	}

	for _, s := range im.sched.Schedules() {
		add(s.Name, s.Task.App)
	}
	return by
}

// The owner of a registry login is a prefix from this list, followed by a name.
const (
	OwnerApp      = "app "
	OwnerTask     = "task "
	OwnerSchedule = "schedule "
)

// UseFiles returns an error if files that an app needs were not uploaded, or don't fit the project's quota.
func (im *Images) UseFiles(ctx context.Context, project string, a app.App) error {
	for _, digest := range a.FileDigests() {
		if err := im.Registry.UseFiles(ctx, digest); err != nil {
			return err
		}
		if err := im.Registry.CountFiles(ctx, project, digest); err != nil {
			return err
		}
	}
	return nil
}

// Pin sets the digest and the platforms of an app's image, so that all instances run the same image. Pin also checks
// that the app's files are there. A registry login in the request is stored for the owner. undo deletes that login
// again, for use when the app can't be created.
func (im *Images) Pin(ctx context.Context, owner string, a app.App) (_ app.App, undo func(), err error) {
	if !im.isBundled(a.Image) {
		if err := im.CheckAllowed(a.Image); err != nil {
			return a, func() {}, err
		}
	}
	return im.PinTrusted(ctx, owner, a)
}

// PinTrusted is Pin for an image that Lattice or an admin has chosen, which needs no feature.
func (im *Images) PinTrusted(ctx context.Context, owner string, a app.App) (_ app.App, undo func(), err error) {
	undo = func() {}
	if err := im.UseFiles(ctx, app.ProjectOf(owner), a); err != nil {
		return a, undo, err
	}

	as := app.PullCredentialsFromContext(ctx)
	if im.isBundled(a.Image) {
		if as.Username != "" {
			return a, undo, app.Invalid("image %s is bundled with lattice and needs no login", a.Image)
		}
		a.Digest, a.ImagePlatforms = "", nil // each cell has its own
		return a, undo, nil
	}

	resolve := im.Registry.Resolve
	if a.IsFromCompose() {
		resolve = im.Registry.ResolveTag
	}
	if a.Digest, a.ImagePlatforms, err = im.resolve(ctx, resolve, owner, a.Image); err != nil || as.Username == "" {
		return a, undo, err
	}

	back, err := im.upstreams.SetLogin(owner, a.Image, as)
	return a, func() {
		if err := back(); err != nil {
			im.log.Warn("can't delete an unused registry login", "app", a.Name, "err", err)
		}
	}, err
}

// A resolver is Registry.Resolve or Registry.ResolveTag.
type resolver func(ctx context.Context, image, owner string, as app.PullCredentials) (digest string, err error)

// resolve returns the digest and the platforms of an image that isn't bundled.
func (im *Images) resolve(ctx context.Context, with resolver, owner, image string) (digest string, platforms []string, err error) {
	as := app.PullCredentialsFromContext(ctx)
	if digest, err = with(ctx, image, owner, as); err == nil {
		platforms, err = im.Registry.ImagePlatforms(ctx, image, digest, owner, as)
	}
	return digest, platforms, err
}

// dryRunTimeout is how long a dry run waits for a registry.
const dryRunTimeout = 5 * time.Second

// WithPlatforms adds the digest and the platforms of a's image for a dry run. Nothing is added if the image can't be
// read, because the image may not have been built yet.
func (im *Images) WithPlatforms(ctx context.Context, a app.App) app.App {
	if im.isBundled(a.Image) || im.CheckAllowed(a.Image) != nil {
		return a
	}

	ctx, cancel := context.WithTimeout(ctx, dryRunTimeout)
	defer cancel()

	resolve := im.Registry.Resolve // a dry run gives the project no tag
	if tags, _ := im.Registry.Tags(ctx, app.ProjectOf(a.Name), a.Image); a.IsFromCompose() && len(tags) > 0 {
		resolve = im.Registry.ResolveTag
	}
	a.Digest, a.ImagePlatforms, _ = im.resolve(ctx, resolve, OwnerApp+a.Name, a.Image)
	return a
}

// CheckAllowed returns an error if an image needs a feature that is
// disabled.
func (im *Images) CheckAllowed(image string) error {
	need := app.App{Spec: app.Spec{Image: image, Digest: "any"}}.RequiredFeature()
	for _, f := range im.sched.Features() {
		if f.Name == need && !f.Enabled {
			return app.Invalid("image %s is from another registry, but the feature %s is disabled: use a bundled image or "+
				"one that was pushed to the cluster (see 'ltc images'), or ask an administrator to run 'ltc cluster feature enable %s'",
				image, need, need)
		}
	}
	return nil
}

// DeleteLogins deletes the registry logins of an owner.
func (im *Images) DeleteLogins(owner string) {
	if err := im.upstreams.DeleteLogins(owner); err != nil {
		im.log.Warn("can't delete an unused registry login", "app", owner, "err", err)
	}
}

// deleteUnusedLogins deletes the registry logins of apps, tasks and schedules
// that no longer exist.
func (im *Images) deleteUnusedLogins() {
	exists := map[string]bool{}
	for _, s := range im.sched.Statuses() {
		exists[OwnerApp+s.App.Name] = true
	}

	for _, t := range im.sched.Tasks() {
		exists[OwnerTask+t.Name] = true
	}
	for _, s := range im.sched.Schedules() {
		exists[OwnerSchedule+s.Name] = true
	}

	if err := im.upstreams.PruneLogins(func(owner string) bool { return exists[owner] }); err != nil {
		im.log.Warn("can't delete unused registry logins", "err", err)
	}
}

// layerPeers returns the addresses at which the given cells serve image layers.
// It is registry.Config.Peers.
func (im *Images) layerPeers(cells []string) (places []string) {
	at := map[string]string{}
	for _, c := range im.sched.Cells() {
		if c.State == app.CellAlive && c.HostStatus != nil && c.HostStatus.LayersPort > 0 {
			at[c.ID] = net.JoinHostPort(c.Address, strconv.Itoa(c.HostStatus.LayersPort))
		}
	}

	for _, c := range cells {
		if at[c] != "" {
			places = append(places, at[c])
		}
	}
	return places
}

func (im *Images) Registries() []app.Registry { return im.upstreams.List() }

func (im *Images) PutRegistry(ctx context.Context, r app.Registry, check bool) error {
	if check {
		if err := im.upstreams.TestConnection(ctx, r); err != nil {
			return err
		}
	}
	return im.upstreams.Put(r)
}

func (im *Images) RemoveRegistry(_ context.Context, host string) error {
	return im.upstreams.Remove(host)
}

func (im *Images) AllowedImages() []string { return im.upstreams.Allowed() }

func (im *Images) SetAllowedImages(_ context.Context, patterns []string) error {
	return im.upstreams.SetAllowed(patterns)
}

// Images doesn't list uploaded files: their digests could confirm a guess of the content.
func (im *Images) Images(ctx context.Context) ([]app.StoredImage, error) {
	all, err := im.Registry.List(ctx)
	all = slices.DeleteFunc(all, func(i app.StoredImage) bool {
		repo, own := app.ClusterRepo(i.Name)
		return own && app.IsFilesRepo(repo)
	})

	at := map[string][]string{}
	for pulled, cells := range im.sched.ImageLocations() {
		name, dgst, _ := strings.Cut(pulled, "@")
		key := registry.ImageKey(name, dgst)
		at[key] = slices.Compact(slices.Sorted(slices.Values(append(at[key], cells...))))
	}

	for i := range all {
		all[i].Cells = at[registry.ImageKey(all[i].Name, all[i].Digest)]
	}
	return all, err
}

// Prune also tells all cells to delete their unused images.
func (im *Images) Prune(ctx context.Context, r api.PruneRequest) (app.PruneResult, error) {
	p, err := im.Registry.Prune(ctx, pruneOptions(r))
	p.Cells = []string{}
	if err != nil || r.Image != "" {
		return p, err
	}

	for _, c := range im.sched.Cells() {
		if c.State == app.CellAlive {
			p.Cells = append(p.Cells, c.ID)
		}
	}

	if !r.DryRun {
		im.sched.PruneImages(time.Duration(r.UnusedFor), r.BuildCache)
	}
	return p, nil
}

// PruneProject deletes a project's unused images from the brain's registry.
func (im *Images) PruneProject(ctx context.Context, project string, r api.PruneRequest) (app.PruneResult, error) {
	if err := app.PrincipalFromContext(ctx).CheckEdit(project); err != nil {
		return app.PruneResult{}, err
	}

	switch {
	case r.UnusedFor < 0:
		return app.PruneResult{}, app.Invalid("unused is %v: it can't be negative", r.UnusedFor)
	case r.BuildCache:
		return app.PruneResult{}, app.Invalid("the build cache can only be emptied for all projects: omit --project or --build-cache")
	}
	return im.Registry.PruneProject(ctx, project, pruneOptions(r))
}

func pruneOptions(r api.PruneRequest) registry.PruneOptions {
	return registry.PruneOptions{
		UnusedFor:     time.Duration(r.UnusedFor),
		IncludePushed: r.IncludePushed,
		Name:          r.Image,
		Digest:        r.Digest,
		DryRun:        r.DryRun,
	}
}

// pruneLoginsInterval is the time between two runs of PruneLogins.
const pruneLoginsInterval = time.Hour

// PruneLogins regularly deletes unused registry logins until ctx is done.
func (im *Images) PruneLogins(ctx context.Context) error {
	for backoff.Sleep(ctx, pruneLoginsInterval) {
		im.deleteUnusedLogins()
	}
	return nil
}

// WithConfig adds the volumes and the HEALTHCHECK that a's image declares.
func (im *Images) WithConfig(ctx context.Context, a app.App) (app.App, error) {
	if a.Digest == "" {
		return a, nil
	}
	c, err := im.ConfigOf(ctx, a)
	a.ImageVolumes = c.Volumes
	a.ImageCheck = c.Check
	return a, err
}

// ConfigOf returns the configuration of an app's pinned image, which is zero for a bundled image.
func (im *Images) ConfigOf(ctx context.Context, a app.App) (registry.ImageConfig, error) {
	if a.Digest == "" {
		return registry.ImageConfig{}, nil
	}
	return im.Registry.ImageConfig(ctx, a.Image, a.Digest, OwnerApp+a.Name, app.PullCredentialsFromContext(ctx))
}
