package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// Cloud Foundry's defaults, which differ from Lattice's.
const (
	defaultMemoryMB = 1024
	defaultDiskMB   = 1024
)

// A cfApp is an app's record together with the status in Lattice.
type cfApp struct {
	appRecord
	status    *app.Status // nil: it was never started
	processes []cfApp     // besides web, in the order of their types
}

func (a cfApp) project() string { return app.ProjectOf(a.App) }

// next returns the Lattice app as it will be after the next start.
func (a cfApp) next() app.App {
	next := app.App{Name: a.App, Spec: app.Spec{MemoryMB: defaultMemoryMB, DiskMB: defaultDiskMB}, Scale: app.Scale{Instances: 1}}
	if a.status != nil {
		next = a.status.App
	} else if a.Parent != "" {
		next.Instances = 0
		next.NoRoutes = true
		next.Check = app.Check{Type: app.CheckNone}
		next.Readiness = &app.Check{Type: app.CheckNone}
	}

	a.Change.applyTo(&next, a.Launcher)
	return next
}

// state is STARTED or STOPPED.
func (a cfApp) state() string {
	if a.status == nil || a.status.App.Stopped {
		return "STOPPED"
	}
	return "STARTED"
}

// guidNames remembers which Lattice app has a derived GUID. It is safe for concurrent use.
type guidNames struct{ m sync.Map }

// withRecord returns the app that belongs to a Lattice app. known are all records by Lattice app.
func (c *call) withRecord(st app.Status, known map[string]appRecord) cfApp {
	rec, ok := known[st.App.Name]
	if !ok || (!rec.Since.IsZero() && !rec.Since.Equal(st.App.CreatedAt)) {
		name, _ := app.SplitName(st.App.Name)
		rec = appRecord{
			GUID:      c.derive("app", st.App.Name, st.App.CreatedAt.String()),
			Name:      name,
			App:       st.App.Name,
			Started:   true,
			CreatedAt: st.App.CreatedAt,
			UpdatedAt: st.App.CreatedAt,
			Since:     st.App.CreatedAt,
			Lifecycle: "docker",
		}
		c.names.m.Store(rec.GUID, st.App.Name)
	}

	rec.dropStale()
	return cfApp{appRecord: rec, status: &st}
}

// recordsByApp returns the records of apps by Lattice app.
func (s *Server) recordsByApp() map[string]appRecord {
	all := map[string]appRecord{}
	for _, rec := range s.apps.all() {
		all[rec.App] = rec
	}
	return all
}

// allApps returns all apps that the user has access to, except for those of managed services.
func (c *call) allApps() ([]cfApp, error) {
	statuses, err := c.lattice.Apps(c.r.Context())
	if err != nil {
		return nil, err
	}

	known := c.recordsByApp()
	var all []cfApp
	ofProcesses := map[string]*app.Status{}
	for _, st := range statuses {
		if st.App.IsDatabase() {
			continue
		}
		if known[st.App.Name].Parent != "" {
			ofProcesses[st.App.Name] = &st
			continue
		}
		all = append(all, c.withRecord(st, known))
		delete(known, st.App.Name)
	}

	processes := map[string][]appRecord{} // by app
	for _, rec := range known {
		if a := (cfApp{appRecord: rec}); a.Parent != "" {
			processes[a.Parent] = append(processes[a.Parent], rec)
		} else if !a.Started && c.hasProject(a.project()) { // else it was removed with ltc
			all = append(all, a)
		}
	}

	for i := range all {
		for _, rec := range processes[all[i].GUID] {
			all[i].attach(rec, ofProcesses[rec.App])
			delete(ofProcesses, rec.App)
		}
	}

	for _, st := range ofProcesses { // their app is gone, and nothing that runs may be hidden
		all = append(all, c.withRecord(*st, nil))
	}
	return all, nil
}

// app returns the app with a GUID.
func (c *call) app(guid string) (cfApp, error) {
	name, _ := c.names.m.Load(guid)
	rec, known := c.apps.get(guid)
	if known && rec.Started {
		name = rec.App
	}

	if name, ok := name.(string); ok {
		st, err := c.lattice.App(c.r.Context(), name)
		if err != nil && !errors.Is(err, app.ErrNotFound) {
			return cfApp{}, err
		}
		if err == nil {
			if a := c.withRecord(st, map[string]appRecord{rec.App: rec}); a.GUID == guid {
				err := c.loadProcesses(&a)
				return a, err
			}
		}
		return cfApp{}, notFound("App")
	}

	all, err := c.allApps()
	if err != nil {
		return cfApp{}, err
	}

	for _, a := range all {
		if a.GUID == guid {
			return a, nil
		}
	}
	return cfApp{}, notFound("App")
}

// pathApp returns the app that the path names.
func (c *call) pathApp() (cfApp, error) { return c.app(c.r.PathValue("guid")) }

func (s *Server) spaceOf(a cfApp) string { return s.projectSpace(a.project()).GUID }

type appResource struct {
	common
	State     string    `json:"state"`
	Lifecycle lifecycle `json:"lifecycle"`
}

func (c *call) appResource(a cfApp) appResource {
	path := "apps/" + a.GUID
	return appResource{c.newCommon("apps", a.GUID, a.Name, a.CreatedAt, a.UpdatedAt, a.Metadata, paths{
		"environment_variables": path + "/environment_variables", "space": "spaces/" + c.spaceOf(a), "processes": path + "/processes",
		"packages": path + "/packages", "current_droplet": path + "/droplets/current", "droplets": path + "/droplets", "tasks": path + "/tasks",
		"start": path + "/actions/start", "stop": path + "/actions/stop", "revisions": path + "/revisions",
		"deployed_revisions": path + "/revisions/deployed", "features": path + "/features",
	}, relationships{"space": to(c.spaceOf(a)), "current_droplet": to(c.dropletOf(a))}), a.state(), a.lifecycle()}
}

// defaultStack is the only one: the run image of the default builder.
const defaultStack = "lattice"

func (c *call) listApps() (any, error) {
	apps, err := c.allApps()
	if err != nil {
		return nil, err
	}

	var all []appResource
	var sleeping []string
	for _, a := range apps {
		if c.matches("names", a.Name) && c.inSpace(c.spaceOf(a)) && c.matches("lifecycle_type", a.Lifecycle) &&
			c.matches("stacks", cmp.Or(a.Stack, defaultStack)) && c.matches("buildpacks", a.Buildpacks...) {
			all = append(all, c.appResource(a))
			if a.status != nil && a.status.SleepingCount() > 0 {
				sleeping = append(sleeping, a.Name)
			}
		}
	}

	// 'cf apps' has no column for it, and other commands rely on the states STARTED and RUNNING.
	slices.Sort(sleeping)
	if len(sleeping) > 0 && c.isCLI() && !c.query.Has("names") && !c.query.Has("guids") {
		c.warn("Sleeping until the next request: %.1000s", strings.Join(sleeping, ", "))
	}
	return pageOf(c, all)
}

func (c *call) showApp() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.appResource(a))
}

// lifecycle says how an app's packages become droplets.
type lifecycle struct {
	Type string `json:"type"`
	Data struct {
		Buildpacks []string `json:"buildpacks,omitzero"`
		Stack      string   `json:"stack,omitempty"`
	} `json:"data"`
}

func (a cfApp) lifecycle() lifecycle {
	l := lifecycle{Type: a.Lifecycle}
	if a.Lifecycle != "docker" {
		l.Data.Buildpacks = orEmpty(a.Buildpacks)
		l.Data.Stack = cmp.Or(a.Stack, defaultStack)
	}
	return l
}

// appRequest creates or changes an app.
type appRequest struct {
	Name                 string                     `json:"name"`
	EnvironmentVariables map[string]json.RawMessage `json:"environment_variables"`
	Lifecycle            *lifecycle                 `json:"lifecycle"`
	Metadata             metadata                   `json:"metadata"`
	Relationships        struct {
		Space ref `json:"space"`
	} `json:"relationships"`
}

func (r appRequest) applyTo(a *appRecord) {
	a.Name = cmp.Or(r.Name, a.Name)
	a.Metadata = a.Metadata.merge(r.Metadata)
	a.UpdatedAt = time.Now()
	if r.EnvironmentVariables != nil {
		a.Change.Env = mergeEnv(a.Change.Env, toText(r.EnvironmentVariables))
	}
	if l := r.Lifecycle; l != nil {
		a.Lifecycle = cmp.Or(l.Type, a.Lifecycle)
		a.Buildpacks = withoutLogins(l.Data.Buildpacks)
		a.Stack = l.Data.Stack
	}
}

func (c *call) createApp() (any, error) {
	var in appRequest
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	s, err := c.space(in.Relationships.Space.Data.GUID)
	if err != nil {
		return nil, err
	}
	if err := c.checkLifecycle(in.Lifecycle); err != nil {
		return nil, err
	}

	a, err := c.newApp(in.Name, s, in.applyTo)
	if err != nil {
		return nil, err
	}
	return c.appResource(a), nil
}

// newApp records an app, which exists only here until it is started.
func (c *call) newApp(name string, in spaceRecord, change func(*appRecord)) (cfApp, error) {
	all, err := c.allApps()
	services, err2 := c.allServices()
	if err := cmp.Or(err, err2); err != nil {
		return cfApp{}, err
	}

	taken := map[string]bool{}
	for _, s := range services {
		if s.isManaged() && s.project() == in.Project {
			taken[s.shortName()] = true
		}
	}
	for _, a := range withProcesses(all) {
		if a.project() == in.Project {
			if strings.EqualFold(a.Name, name) {
				return cfApp{}, unprocessable("App with the name '%s' already exists.", name)
			}
			short, _ := app.SplitName(a.App)
			taken[short] = true
		}
	}

	now := time.Now()
	rec := appRecord{GUID: app.NewGUID(), Name: name, CreatedAt: now, UpdatedAt: now, Lifecycle: "buildpack", Pushed: true}
	rec.Change.Routing = &app.Routing{NoRoutes: true}
	rec.App = app.JoinName(freeName(name, func(s string) bool { return taken[s] }), in.Project)
	change(&rec)
	if err := (cfApp{appRecord: rec}).check(); err != nil {
		return cfApp{}, err
	}
	if err := c.forgetOthers(rec); err != nil {
		return cfApp{}, err
	}
	return cfApp{appRecord: rec}, c.apps.put(rec.GUID, rec)
}

// freeName returns a name of Lattice for one of Cloud Foundry.
func freeName(name string, taken func(string) bool) string {
	label := toLabel(name)
	for n := 2; taken(label); n++ {
		label = fmt.Sprintf("%s-%d", toLabel(name), n)
	}
	return label
}

// record applies change to the app's record, creating the record if necessary, and stores the result.
func (c *call) record(a *cfApp, change func(*appRecord)) error {
	before := a.appRecord
	if _, known := c.apps.get(a.GUID); !known {
		if a.Pushed {
			return notFound("App") // it was deleted meanwhile
		}
		if err := c.forgetOthers(before); err != nil {
			return err
		}
	}

	rec, err := c.apps.update(a.GUID, func(rec *appRecord) error {
		if rec.GUID == "" {
			*rec = before
		}
		rec.dropStale()
		change(rec)
		rec.UpdatedAt = time.Now()
		return cfApp{appRecord: *rec, status: a.status}.check()
	})
	if err == nil {
		a.appRecord = rec
	}
	return err
}

func (c *call) changeApp() (any, error) {
	var in appRequest
	a, err := c.pathApp()
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}

	if in.Name != "" && !strings.EqualFold(in.Name, a.Name) {
		all, err := c.allApps()
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(o cfApp) bool { return o.project() == a.project() && strings.EqualFold(o.Name, in.Name) }) {
			return nil, unprocessable("App with the name '%s' already exists.", in.Name)
		}
	}

	if err := c.checkLifecycle(in.Lifecycle); err != nil {
		return nil, err
	}
	if err := c.edit(&a, in.applyTo); err != nil {
		return nil, err
	}
	return c.appResource(a), nil
}

func (c *call) deleteApp() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	return nil, c.removeApp(a)
}

// removeApp deletes an app and all associated resources, except volumes and routes.
func (c *call) removeApp(a cfApp) error {
	unlock, err := c.lockProcesses(&a)
	if err != nil {
		return err
	}
	defer unlock()

	if err := c.removePolicies(a); err != nil {
		return err
	}

	bindings, err := c.allBindings()
	if err != nil {
		return err
	}

	for _, p := range slices.Backward(a.all()) { // web last, so that nothing runs without its app if this is cut short
		if p.status == nil && p.Parent == "" {
			continue
		}
		if err := c.lattice.RemoveApp(c.r.Context(), p.App, false); err == nil { // a process may have started meanwhile
			c.recordDeletion(p)
		} else if !isNotFound(err) {
			return err
		}
	}

	running, err := c.lattice.Tasks(c.r.Context())
	if err != nil {
		return err
	}

	tasks := c.tasksOf(a)
	for _, t := range running {
		if t.State != app.Completed && slices.ContainsFunc(tasks, func(own taskRecord) bool { return own.Task == t.Name }) {
			if _, err := c.lattice.CancelTask(c.r.Context(), t.Name); ignoreNotFound(err) != nil && !errors.Is(err, app.ErrConflict) {
				return err
			}
			if _, err := c.awaitTask(t.Name, holdTime); ignoreNotFound(err) != nil { // a running task keeps services in use
				return err
			}
		}
	}

	err = c.forgetApp(a.GUID)
	for _, b := range bindings {
		if b.app.GUID == a.GUID && b.service.Drain != nil {
			err = errors.Join(err, c.syncDrain(b.service))
		}
	}
	return err
}

// forgetApp deletes the records and the source of an app.
func (s *Server) forgetApp(guid string) error {
	s.names.m.Delete(guid)
	return errors.Join(s.apps.deleteWhere(func(r appRecord) bool { return r.GUID == guid || r.Parent == guid }),
		s.refusals.delete(guid), s.removeBuilds(guid, 0),
		s.tasks.deleteWhere(func(t taskRecord) bool { return t.App == guid }))
}

// forgetOthers deletes the remains of earlier apps with the same name, which were removed with ltc.
func (s *Server) forgetOthers(rec appRecord) error {
	for _, old := range s.apps.where(func(o appRecord) bool { return o.App == rec.App && o.GUID != rec.GUID }) {
		if err := s.forgetApp(old.GUID); err != nil {
			return err
		}
	}
	return nil
}

// anyImage is a placeholder for validating an app that has no image yet.
const anyImage = "lattice/hello"

// check returns an error for a change that would make the next start fail.
func (a cfApp) check() error {
	if !slices.Contains([]string{"buildpack", "cnb", "docker"}, a.Lifecycle) {
		return unprocessable("Lifecycle type must be one of buildpack, cnb and docker")
	}
	next := a.next()
	next.Image = cmp.Or(next.Image, anyImage)
	if err := checkName(a.Name); err != nil {
		return err
	}
	if err := checkVariables(a.Change.Env); err != nil {
		return err
	}
	return next.WithDefaults().Validate()
}

type appPermissions struct {
	ReadBasicData     bool `json:"read_basic_data"`
	ReadSensitiveData bool `json:"read_sensitive_data"`
}

func (c *call) showPermissions() (any, error) {
	_, err := c.pathApp()
	return appPermissions{true, c.hasRole(editor)}, err
}
