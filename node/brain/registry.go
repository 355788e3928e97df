package brain

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/diagnose/doctor"
	"lattice/internal/diskspace"
	"lattice/node/cell"
	"lattice/registry"
)

// openRegistry opens the brain's image registry and its credentials for other
// registries.
func (b *brain) openRegistry() (err error) {
	dir := filepath.Join(b.cfg.DataDir, "brain")
	var damaged error
	if b.registries, damaged, err = registry.OpenUpstreams(dir); err != nil {
		return err
	}
	b.leaveOut(damaged)
	b.registry, err = registry.Open(registry.Config{
		Dir: filepath.Join(dir, "images"), Upstreams: b.registries, Log: b.log.With("part", "registry"),
		Authenticate: b.registryCaller, Peers: b.layerPeers, InUse: b.imagesInUse,
		CheckDestination: func(project, protocol string, to netip.AddrPort) error {
			return b.checkDestination(b.sched.Project(project), protocol, to)
		},
		MaxAge: b.cfg.ImageAge, DiskFull: doctor.DiskFull(b.cfg.DataDir, b.cfg.ImageDisk), HasRoom: func() bool { return diskspace.Check(dir, 0) == nil },
	})
	if err == nil {
		b.deleteUnusedLogins()
	}
	return err
}

// registryCaller returns who has sent a request to the registry. Cells authenticate with their
// certificate, users and builds with their token as the password and any user name. It is
// registry.Config.Authenticate.
func (b *brain) registryCaller(r *http.Request) (registry.Caller, error) {
	_, token, ok := r.BasicAuth()
	if !ok {
		token = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	}
	switch {
	case r.Header.Get(app.BuildHeader) != "": // first, because it comes with the certificate of the build's cell
		t, err := b.buildByToken(token)
		if err != nil {
			return registry.Caller{}, err
		}
		return registry.Caller{Name: t.Name, Rights: app.Rights{Restricted: t.Restricted, Projects: t.Build.Projects}, Build: t.Build}, nil
	case r.TLS != nil && len(r.TLS.VerifiedChains) > 0:
		id, in, err := b.secrets.Cell(r.TLS.VerifiedChains[0][0])
		if err == nil {
			err = context.Cause(in)
		}
		return registry.Caller{Cell: id}, err
	case token == "":
		return registry.Caller{}, app.Unauthorized("log in with any user name and your token as the password")
	}
	role, err := authAPI{b.secrets}.Role(token)
	who := server.Caller{Name: adminName, Role: role}
	if err != nil {
		who, err = usersAPI{b.users, b.ca}.UserByToken(token)
	}
	if err == nil && who.Role == server.RoleJoin {
		err = app.Unauthorized("this token has no access to the registry")
	}
	return registry.Caller{Name: who.Name, Rights: who.Rights(), ReadOnly: who.Role == server.RoleViewer}, err
}

// imagesInUse returns the names of the apps, tasks and schedules that use each
// image. Older revisions count, too, so that apps can roll back. It is
// registry.Config.InUse.
func (b *brain) imagesInUse() map[string][]string {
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
	for _, s := range b.sched.Statuses() {
		add(s.App.Name, s.App)
		revisions, err := b.sched.Revisions(s.App.Name)
		if err != nil {
			continue // removed in the meantime
		}
		for _, r := range revisions {
			add(s.App.Name, r.App)
		}
	}
	for _, as := range b.sched.StrayAssignments() { // they can be adopted
		add(as.App.Name, as.App)
	}
	for _, t := range b.sched.Tasks() {
		add(t.Name, t.App)
	}
	for _, s := range b.sched.Schedules() {
		add(s.Name, s.Task.App)
	}
	return by
}

// The owner of a registry login is one of these prefixes and a name.
const (
	ownerApp      = "app "
	ownerTask     = "task "
	ownerSchedule = "schedule "
)

// useFiles returns an error if files that an app needs were not uploaded.
func (b *brain) useFiles(ctx context.Context, a app.App) error {
	for _, digest := range a.FileDigests() {
		if err := b.registry.UseFiles(ctx, digest); err != nil {
			return err
		}
	}
	return nil
}

// pinImage sets the digest of an app's image, so that all instances run the
// same one. It also checks that the app's files are there. If the request has a registry login, it is stored for the owner.
// undo deletes it again, for use when the app can't be created.
func (b *brain) pinImage(ctx context.Context, owner string, a app.App) (_ app.App, undo func(), err error) {
	undo = func() {}
	if err := b.useFiles(ctx, a); err != nil {
		return a, undo, err
	}
	as := app.PullCredentialsFromContext(ctx)
	if _, ok := cell.BundledImages()[strings.TrimSuffix(a.Image, ":latest")]; ok {
		if as.Username != "" {
			return a, undo, app.Invalid("the image %s is bundled with lattice and needs no login", a.Image)
		}
		a.Digest = ""
		return a, undo, nil
	}
	if err = b.checkImageAllowed(a.Image); err != nil {
		return a, undo, err
	}
	if a.Digest, err = b.registry.Resolve(ctx, a.Image, owner, as); err != nil || as.Username == "" {
		return a, undo, err
	}
	back, err := b.registries.SetLogin(owner, a.Image, as)
	return a, func() {
		if err := back(); err != nil {
			b.log.Warn("can't delete an unused registry login", "app", a.Name, "err", err)
		}
	}, err
}

// checkImageAllowed returns an error if an image needs a feature that is
// disabled.
func (b *brain) checkImageAllowed(image string) error {
	need := app.App{Spec: app.Spec{Image: image, Digest: "any"}}.RequiredFeature()
	for _, f := range b.sched.Features() {
		if f.Name == need && !f.Enabled {
			return app.Invalid("the image %s is from another registry, but the feature %s is disabled: use a bundled image or one that was pushed to the cluster (see 'ltc images'), or ask an administrator to run 'ltc feature enable %s'", image, need, need)
		}
	}
	return nil
}

// deleteLogins deletes the registry logins of an owner.
func (b *brain) deleteLogins(owner string) {
	if err := b.registries.DeleteLogins(owner); err != nil {
		b.log.Warn("can't delete an unused registry login", "app", owner, "err", err)
	}
}

// deleteUnusedLogins deletes the registry logins of apps, tasks and schedules
// that no longer exist.
func (b *brain) deleteUnusedLogins() {
	exists := map[string]bool{}
	for _, s := range b.sched.Statuses() {
		exists[ownerApp+s.App.Name] = true
	}
	for _, t := range b.sched.Tasks() {
		exists[ownerTask+t.Name] = true
	}
	for _, s := range b.sched.Schedules() {
		exists[ownerSchedule+s.Name] = true
	}
	if err := b.registries.PruneLogins(func(owner string) bool { return exists[owner] }); err != nil {
		b.log.Warn("can't delete unused registry logins", "err", err)
	}
}

// layerPeers returns the addresses at which the given cells serve image layers.
// It is registry.Config.Peers.
func (b *brain) layerPeers(cells []string) (places []string) {
	at := map[string]string{}
	for _, c := range b.sched.Cells() {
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

// imagesAPI implements api.Images.
type imagesAPI struct{ b *brain }

func (s imagesAPI) Registries() []app.Registry { return s.b.registries.List() }

func (s imagesAPI) PutRegistry(ctx context.Context, r app.Registry, check bool) error {
	if check {
		if err := s.b.registries.TestConnection(ctx, r); err != nil {
			return err
		}
	}
	return s.b.registries.Put(r)
}

func (s imagesAPI) RemoveRegistry(_ context.Context, host string) error {
	return s.b.registries.Remove(host)
}

func (s imagesAPI) AllowedImages() []string { return s.b.registries.Allowed() }

func (s imagesAPI) SetAllowedImages(_ context.Context, patterns []string) error {
	return s.b.registries.SetAllowed(patterns)
}

// Images doesn't list uploaded files: their digests could confirm a guess of the content.
func (s imagesAPI) Images(ctx context.Context) ([]app.StoredImage, error) {
	all, err := s.b.registry.List(ctx)
	all = slices.DeleteFunc(all, func(i app.StoredImage) bool {
		repo, own := app.ClusterRepo(i.Name)
		return own && app.IsFilesRepo(repo)
	})
	at := map[string][]string{}
	for pulled, cells := range s.b.sched.ImageLocations() {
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
func (s imagesAPI) Prune(ctx context.Context, r api.PruneRequest) (app.PruneResult, error) {
	p, err := s.b.registry.Prune(ctx, registry.PruneOptions{UnusedFor: time.Duration(r.UnusedFor), IncludePushed: r.IncludePushed, Name: r.Image, Digest: r.Digest, DryRun: r.DryRun})
	p.Cells = []string{}
	if err != nil || r.Image != "" {
		return p, err
	}
	for _, c := range s.b.sched.Cells() {
		if c.State == app.CellAlive {
			p.Cells = append(p.Cells, c.ID)
		}
	}
	if !r.DryRun {
		s.b.sched.PruneImages(time.Duration(r.UnusedFor))
	}
	return p, nil
}

// pruneLoginsInterval is the time between two runs of pruneLogins.
const pruneLoginsInterval = time.Hour

// pruneLogins regularly deletes unused registry logins until ctx is done.
func (b *brain) pruneLogins(ctx context.Context) error {
	tick := time.NewTicker(pruneLoginsInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			b.deleteUnusedLogins()
		}
	}
}

// withImageConfig adds the volumes and the HEALTHCHECK that a's image declares.
func (b *brain) withImageConfig(ctx context.Context, a app.App) (app.App, error) {
	if a.Digest == "" {
		return a, nil
	}
	c, err := b.registry.ImageConfig(ctx, a.Image, a.Digest, ownerApp+a.Name, app.PullCredentialsFromContext(ctx))
	a.ImageVolumes, a.ImageCheck = c.Volumes, c.Check
	return a, err
}
