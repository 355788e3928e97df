package cloudfoundry

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// keptBuilds is how many builds and packages of an app are kept.
const keptBuilds = 5

// buildsOf returns the builds of an app, newest first.
func (c *call) buildsOf(a cfApp) []buildRecord {
	all := c.builds.where(func(b buildRecord) bool { return b.App == a.GUID })
	slices.SortFunc(all, func(x, y buildRecord) int { return y.CreatedAt.Compare(x.CreatedAt) })
	if a.Droplet == "" && a.status != nil {
		all = append(all, buildRecord{
			GUID:      c.derive("build", a.GUID),
			App:       a.GUID,
			Package:   c.derive("package", a.GUID),
			Droplet:   c.derive("droplet", a.GUID),
			Image:     a.status.App.Image,
			State:     "STAGED",
			CreatedAt: a.CreatedAt,
			Metadata:  a.BuildMetadata,
		})
	}
	return all
}

// dropletOf returns the GUID of the app's current droplet, or "".
func (c *call) dropletOf(a cfApp) string {
	if a.Droplet == "" && a.status != nil {
		return c.derive("droplet", a.GUID)
	}
	if a.status != nil && a.Change.Image == nil { // a rollout may have been undone
		if b, err := c.stagedDroplet(a, a.Droplet); err == nil && b.Image != a.status.App.Image {
			return cmp.Or(c.buildWith(a, a.status.App.Image).Droplet, a.Droplet)
		}
	}
	return a.Droplet
}

// removeBuilds deletes the packages and builds of an app except for the newest, and the current droplet.
func (s *Server) removeBuilds(guid string, keep int) error {
	var errs error
	packages := s.packages.where(func(p packageRecord) bool { return p.App == guid })
	slices.SortFunc(packages, func(x, y packageRecord) int { return y.CreatedAt.Compare(x.CreatedAt) })
	for _, p := range packages[min(keep, len(packages)):] {
		errs = errors.Join(errs, s.removePackage(p.GUID))
	}

	builds := s.builds.where(func(b buildRecord) bool { return b.App == guid })
	slices.SortFunc(builds, func(x, y buildRecord) int { return y.CreatedAt.Compare(x.CreatedAt) })
	for _, b := range builds[min(keep, len(builds)):] {
		if a, _ := s.apps.get(guid); a.Droplet == "" || a.Droplet != b.Droplet {
			errs = errors.Join(errs, s.builds.delete(b.GUID))
		}
	}
	return errs
}

// findInApps returns the first matching resource of the user's apps, and its app.
func findInApps[T any](c *call, what string, of func(cfApp) []T, is func(T) bool) (cfApp, T, error) {
	apps, err := c.allApps()
	for _, a := range apps {
		for _, v := range of(a) {
			if is(v) {
				return a, v, nil
			}
		}
	}

	var none T
	if err != nil {
		return cfApp{}, none, err
	}
	err = notFound(what)
	return cfApp{}, none, err
}

// wantedApps returns the app in the path, or the apps that the query asks for.
func (c *call) wantedApps() ([]cfApp, error) {
	if c.r.PathValue("guid") != "" {
		a, err := c.pathApp()
		return []cfApp{a}, err
	}

	if guids, ok := c.filter("app_guids"); ok && len(guids) == 1 {
		a, err := c.app(guids[0])
		if isNotFound(err) || (err == nil && !c.inSpace(c.spaceOf(a))) {
			return nil, nil
		}
		return []cfApp{a}, err
	}

	apps, err := c.allApps()
	return slices.DeleteFunc(apps, func(a cfApp) bool { return !c.matches("app_guids", a.GUID) || !c.inSpace(c.spaceOf(a)) }), err
}

type buildResource struct {
	common
	State     string        `json:"state"`
	Error     *string       `json:"error"`
	Lifecycle lifecycle     `json:"lifecycle"`
	Package   identifier    `json:"package"`
	Droplet   *buildDroplet `json:"droplet"` // nil until there is a droplet
	CreatedBy buildCreator  `json:"created_by"`
	MemoryMB  int           `json:"staging_memory_in_mb"`
	DiskMB    int           `json:"staging_disk_in_mb"`
	LogRate   int           `json:"staging_log_rate_limit_bytes_per_second"`
}

type buildDroplet struct {
	GUID string `json:"guid"`
	Href string `json:"href"`
}

type buildCreator struct {
	GUID  string `json:"guid"`
	Name  string `json:"name"`
	Email string `json:"email"`
}

func (c *call) buildResource(a cfApp, b buildRecord) buildResource {
	r := buildResource{
		common: c.newCommon("builds", b.GUID, "", b.CreatedAt, time.Time{}, b.Metadata,
			paths{"app": "apps/" + b.App}, relationships{"app": to(b.App)}),
		State:     b.State,
		Error:     nullable(c.buildError(b)),
		Lifecycle: a.lifecycle(),
		Package:   identifier{b.Package},
		CreatedBy: buildCreator{GUID: c.derive("user", b.User), Name: b.User},
		MemoryMB:  cmp.Or(b.MemoryMB, app.DefaultBuildMemoryMB),
		DiskMB:    cmp.Or(b.DiskMB, app.DefaultBuildDiskMB),
		LogRate:   -1,
	}

	if b.Droplet != "" {
		r.Droplet = &buildDroplet{b.Droplet, c.url("/v3/droplets/" + b.Droplet)}
	}
	return r
}

func (c *call) listBuilds() (any, error) {
	apps, err := c.wantedApps()
	if err != nil {
		return nil, err
	}

	var all []buildResource
	for _, a := range apps {
		for _, b := range c.buildsOf(a) {
			if b, err = c.follow(b, 0); err != nil {
				return nil, err
			}
			if b.Package != "" && c.matches("states", b.State) && c.matches("package_guids", b.Package) {
				all = append(all, c.buildResource(a, b))
			}
		}
	}

	return pageOf(c, all)
}

func (c *call) createBuild() (any, error) {
	var in struct {
		Package struct {
			GUID string `json:"guid"`
		} `json:"package"`
		Lifecycle lifecycle `json:"lifecycle"`
		Metadata  metadata  `json:"metadata"`
		MemoryMB  int       `json:"staging_memory_in_mb"`
		DiskMB    int       `json:"staging_disk_in_mb"`
	}

	if err := c.decode(&in); err != nil {
		return nil, err
	}

	a, p, err := c.pathPackage(in.Package.GUID)
	if err != nil {
		return nil, err
	}

	b := buildRecord{
		GUID:      app.NewGUID(),
		App:       a.GUID,
		Package:   p.GUID,
		Droplet:   app.NewGUID(),
		Image:     p.Image,
		User:      c.who.Name,
		State:     "STAGED",
		CreatedAt: time.Now(),
		Metadata:  in.Metadata,
	}
	if p.Type == "bits" {
		b.State = "STAGING"
		b.Droplet = ""
		b.Stack = in.Lifecycle.Data.Stack
		b.MemoryMB = in.MemoryMB
		b.DiskMB = in.DiskMB
		if err := c.checkLifecycle(&in.Lifecycle); err != nil {
			return nil, err
		}
		if err := c.stage(&b, a, in.Lifecycle); err != nil {
			return nil, err
		}
	}

	if err := c.builds.put(b.GUID, b); err != nil {
		return nil, err
	}
	return c.buildResource(a, b), c.removeBuilds(a.GUID, keptBuilds)
}

func (c *call) pathBuild() (cfApp, buildRecord, error) {
	return findInApps(c, "Build", c.buildsOf, func(b buildRecord) bool { return b.GUID == c.r.PathValue("build") })
}

func (c *call) changeBuild() (any, error) {
	var in struct {
		Metadata metadata
		State    string
	}
	a, b, err := c.pathBuild()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	switch {
	case in.State != "":
		return nil, unprocessable("Setting the state of a build is not supported. Send only its metadata.")
	case b.GUID == c.derive("build", a.GUID):
		b.Metadata = b.Metadata.merge(in.Metadata)
		err = c.record(&a, func(rec *appRecord) { rec.BuildMetadata = b.Metadata })
	default:
		b, err = c.updateBuild(b.GUID, func(b *buildRecord) { b.Metadata = b.Metadata.merge(in.Metadata) })
	}
	return c.buildResource(a, b), err
}

func (c *call) showBuild() (any, error) {
	a, b, err := c.pathBuild()
	if err != nil {
		return nil, err
	}

	before := b.State
	if b, err = c.follow(b, holdTime); err != nil {
		return nil, err
	}

	c.release()
	if b.State != before && c.isCLI() {
		backoff.Sleep(c.r.Context(), lastLinesTime)
	}
	return c.buildResource(a, b), nil
}
