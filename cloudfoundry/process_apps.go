package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/procfile"
)

// The process web is the app itself, and has the app's GUID. Each other process is a cfApp with a Parent, and gets a
// separate Lattice app when instances are first needed. That app runs the same code as web, with the settings in the
// process's Change.

const (
	webProcess   = "web"
	maxProcesses = 32 // of an app, including web
)

// all returns the processes of an app, web first.
func (a cfApp) all() []cfApp { return append([]cfApp{a}, a.processes...) }

func (a cfApp) processType() string { return cmp.Or(a.Type, webProcess) }

// appGUID returns the GUID of the app that a process belongs to.
func (a cfApp) appGUID() string { return cmp.Or(a.Parent, a.GUID) }

// withProcesses returns the processes of all apps.
func withProcesses(apps []cfApp) []cfApp {
	var all []cfApp
	for _, a := range apps {
		all = append(all, a.all()...)
	}
	return all
}

func (a cfApp) processOfType(kind string) (cfApp, error) {
	return first(a.all(), "Process", func(p cfApp) bool { return p.processType() == kind })
}

// process returns the process with a GUID, and its app.
func (c *call) process(guid string) (a, p cfApp, err error) {
	rec, _ := c.apps.get(guid)
	if a, err = c.app(cmp.Or(rec.Parent, guid)); ignoreNotFound(err) != nil {
		return a, p, err
	}
	p, err = first(a.all(), "Process", func(p cfApp) bool { return p.GUID == guid })
	return a, p, err
}

// attach adds a process to a. status is nil if the process has no Lattice app.
func (a *cfApp) attach(rec appRecord, status *app.Status) {
	rec.Name = a.Name
	rec.Lifecycle = a.Lifecycle
	rec.Launcher = a.Launcher
	if status != nil { // a first start that was cut short has left them
		rec.Change.Instances = nil
		rec.Change.Routing = nil
	}
	a.processes = append(a.processes, cfApp{appRecord: rec, status: status})
	slices.SortFunc(a.processes, func(x, y cfApp) int { return cmp.Compare(x.Type, y.Type) })
}

// loadProcesses adds its processes to an app.
func (c *call) loadProcesses(a *cfApp) error {
	for _, rec := range c.apps.where(func(r appRecord) bool { return r.Parent == a.GUID }) {
		switch st, err := c.lattice.App(c.r.Context(), rec.App); {
		case err == nil && !st.App.CreatedAt.IsZero():
			a.attach(rec, &st)
		case ignoreNotFound(err) == nil: // or the app was removed, and the instances are stopping
			a.attach(rec, nil)
		default:
			return err
		}
	}

	return nil
}

// newProcess adds a process without instances to a, and stores nothing.
func (a *cfApp) newProcess(kind string) (cfApp, error) {
	switch {
	case !procfile.IsType(kind):
		return cfApp{}, unprocessable("The process type %.100q is not valid: use up to 63 letters, digits, dots, hyphens and underscores.", kind)
	case len(a.all()) >= maxProcesses:
		return cfApp{}, unprocessable("There is no room for the process %s: an app can have %d. Push it as another app.", kind, maxProcesses)
	}

	guid := app.NewGUID()
	now := time.Now()
	a.processes = slices.Clone(a.processes)
	a.attach(appRecord{
		GUID:      guid,
		Parent:    a.GUID,
		Type:      kind,
		App:       processAppName(a.App, kind, guid),
		Pushed:    true,
		CreatedAt: now,
		UpdatedAt: now,
	}, nil)
	return a.processOfType(kind)
}

// processAppName returns the name for the Lattice app of a process, such as shop-worker-3fa9c1d2. The suffix is random,
// so that the name never collides with another app.
func processAppName(parent, kind, guid string) string {
	name, project := app.SplitName(parent)
	kind = toLabel(kind)
	return app.JoinName(name[:min(len(name), 32)]+"-"+kind[:min(len(kind), 20)]+"-"+guid[:8], project)
}

// addProcess returns the process of a type, which is added if the app doesn't have it.
func (c *call) addProcess(a *cfApp, kind string) (cfApp, error) {
	p, err := a.processOfType(kind)
	if err == nil {
		return p, nil
	}
	if _, known := c.apps.get(a.GUID); !known { // it was made with ltc
		if err := c.record(a, func(*appRecord) {}); err != nil {
			return p, err
		}
	}
	if p, err = a.newProcess(kind); err != nil {
		return p, err
	}
	return p, c.apps.put(p.GUID, p.appRecord)
}

// addDropletProcesses gives an app the process types of a droplet.
func (c *call) addDropletProcesses(a *cfApp, b buildRecord) error {
	for _, kind := range slices.Sorted(maps.Keys(b.Processes)) {
		if _, err := c.addProcess(a, kind); err != nil {
			if _, refused := errors.AsType[*apiError](err); !refused {
				return err
			}
			c.warn("%v", err)
		}
	}
	return nil
}

// processCommand returns the command of a process besides web with the droplet b, or "" if neither has one.
func processCommand(p cfApp, b buildRecord) string {
	if own := p.Change.Command; own != nil && *own != "" {
		return *own
	}
	if b.GUID == "" && p.status != nil { // an old droplet, whose record is gone
		return startCommand(p.status.App)
	}
	return b.Processes[p.Type]
}

// processApp returns the Lattice app for a process, which has everything from web's that a process can't set for itself.
func processApp(web app.App, p cfApp, command []string) app.App {
	own := p.next()
	next := own
	next.Spec = web.Spec
	next.Image = web.PinnedImage()
	next.Digest = ""
	next.Command = command
	next.Args = nil
	next.User = own.User
	next.MemoryMB = own.MemoryMB
	next.DiskMB = own.DiskMB
	next.LogRateLimit = own.LogRateLimit
	next.Check = own.Check
	next.Startup = own.Startup
	next.Readiness = own.Readiness
	next.StartTimeout = own.StartTimeout
	next.Ports = p.portsFor(own.Routing)
	next.Volumes = own.Volumes
	next.Compose = false
	next.ProcessOf = web.Name

	var about map[string]json.RawMessage
	if json.Unmarshal([]byte(web.Env[vcapApplication]), &about) == nil && about != nil {
		about["process_id"], _ = json.Marshal(p.GUID) // none of these can fail
		about["process_type"], _ = json.Marshal(p.Type)
		data, _ := json.Marshal(about)
		next.Env = maps.Clone(web.Env)
		next.Env[vcapApplication] = string(data)
	}
	return next
}
