package cloudfoundry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// keptDeletions is how many deleted apps of each space are remembered for their usage events.
const keptDeletions = 500

// A usageApp is the description of an app in usage events.
type usageApp struct {
	GUID, Name string
	App        string // unique name of the Lattice app
	Space, Org string // GUIDs
	SpaceName  string
	From, To   time.Time // the app's lifetime; To is zero while the app exists

	Process, Type string `json:",omitempty"` // GUID and type of the process, unless that is web
}

func (s *Server) usageAppOf(a cfApp) usageApp {
	space := s.projectSpace(a.project())
	u := usageApp{GUID: a.appGUID(), Name: a.Name, App: a.App, Space: space.GUID, Org: space.Org, SpaceName: space.Name, From: a.CreatedAt}
	if a.Parent != "" {
		u.Process = a.GUID
		u.Type = a.Type
	}
	return u
}

func (u usageApp) processGUID() string { return cmp.Or(u.Process, u.GUID) }

// recordDeletion remembers an app that has just been removed from Lattice.
func (s *Server) recordDeletion(a cfApp) {
	u := s.usageAppOf(a)
	u.To = time.Now()
	err := s.deleted.put(u.processGUID(), u)
	if all := s.deleted.where(func(o usageApp) bool { return o.Space == u.Space }); err == nil && len(all) > keptDeletions {
		err = s.deleted.delete(slices.MinFunc(all, func(x, y usageApp) int { return x.To.Compare(y.To) }).processGUID())
	}
	if err != nil {
		s.cfg.Log.Warn("can't record a deleted app for its usage events", "app", a.App, "err", err)
	}
}

// A usageEvent is the start or end of an app, task or build.
type usageEvent struct {
	at              time.Time
	state, previous string
	app             usageApp
	buildpack       string
	task            taskRecord
}

// buildUsage returns the events of a build, whose task of Lattice is t.
func buildUsage(a usageApp, b buildRecord, t app.Task) []usageEvent {
	if b.Task == "" { // there was nothing to build
		t = app.Task{State: app.Completed, EndedAt: b.CreatedAt.Add(time.Nanosecond)}
	}
	all := []usageEvent{{at: b.CreatedAt, state: "STAGING_STARTED", app: a}}
	if t.State != app.Completed {
		return all
	}

	all = append(all, usageEvent{at: t.EndedAt, state: "STAGING_STOPPED", previous: "STAGING", app: a})
	if n := len(b.Buildpacks); n > 0 && !t.Failed && !t.Cancelled {
		all = append(all, usageEvent{
			at:        t.EndedAt.Add(time.Nanosecond),
			state:     "BUILDPACK_SET",
			previous:  "STAGING",
			app:       a,
			buildpack: b.Buildpacks[n-1],
		})
	}
	return all
}

// taskUsage returns the events of the tasks and builds of apps, unless Lattice has deleted these.
func (c *call) taskUsage(apps []cfApp) ([]usageEvent, error) {
	list, err := c.lattice.Tasks(c.r.Context())
	tasks := map[string]app.Task{}
	for _, t := range list {
		tasks[t.Name] = t
	}

	var all []usageEvent
	for _, a := range apps {
		u := c.usageAppOf(a)
		for _, b := range c.builds.where(func(b buildRecord) bool { return b.App == a.GUID && b.Package != "" }) {
			if t, ok := tasks[b.Task]; ok || b.Task == "" {
				all = append(all, buildUsage(u, b, t)...)
			}
		}

		for _, rec := range c.tasksOf(a) {
			t, ok := tasks[rec.Task]
			if ok {
				all = append(all, usageEvent{at: rec.CreatedAt, state: "TASK_STARTED", app: u, task: rec})
			}
			if t.State == app.Completed {
				all = append(all, usageEvent{at: t.EndedAt, state: "TASK_STOPPED", previous: "RUNNING", app: u, task: rec})
			}
		}
	}

	return all, err
}

// processUsage returns the newest starts and stops, also of apps that are gone.
func (c *call) processUsage(apps []cfApp) ([]usageEvent, error) {
	known := c.deleted.all()
	for _, a := range withProcesses(apps) {
		known = append(known, c.usageAppOf(a))
	}

	states := map[string]string{
		app.EventAppCreated: "STARTED", app.EventAppStarted: "STARTED", app.EventAppStopped: "STOPPED", app.EventAppRemoved: "STOPPED",
	}
	last := map[string]string{}
	var all []usageEvent
	err := c.lattice.Events(c.r.Context(), app.EventQuery{Kind: "app", Limit: maxEvents}, false, func(e app.Event) error {
		state := states[e.Kind]
		if state == "" || state == last[e.App] {
			return nil
		}

		u, missing := first(known, "App", func(u usageApp) bool {
			return u.App == e.App && !e.At.Before(u.From) && (u.To.IsZero() || !e.At.After(u.To))
		})
		if missing != nil { // it was removed with ltc
			name, _ := app.SplitName(e.App)
			u = c.usageAppOf(cfApp{appRecord: appRecord{Name: name, App: e.App}})
		}

		all = append(all, usageEvent{at: e.At, state: state, previous: last[e.App], app: u})
		last[e.App] = state
		return nil
	})
	return all, err
}

// usageTimeFormat is the start of the GUID of a usage event: its time in nanoseconds. So clients can
// go on after an event that is gone.
const usageTimeFormat = "%08x-%04x-%04x-"

func (s *Server) usageGUID(e usageEvent) string {
	n := e.at.UnixNano()
	start := fmt.Sprintf(usageTimeFormat, uint32(n>>32), uint16(n>>16), uint16(n))
	return start + s.derive("usage", e.app.App, e.task.GUID, e.state)[len(start):]
}

func usageTime(guid string) (time.Time, error) {
	var high, middle, low int64
	_, err := fmt.Sscanf(guid, usageTimeFormat, &high, &middle, &low)
	return time.Unix(0, high<<32|middle<<16|low), err
}

type usageResource struct {
	common
	State        usageChange[string] `json:"state"`
	App          usageRef            `json:"app"`
	Process      processRef          `json:"process"`
	Space        usageRef            `json:"space"`
	Organization identifier          `json:"organization"`
	Buildpack    usageRef            `json:"buildpack"`
	Task         usageRef            `json:"task"`
	MemoryMB     usageChange[int]    `json:"memory_in_mb_per_instance"`
	Instances    usageChange[int]    `json:"instance_count"`
}

// A usageChange is a value after and before an event. Null is unknown.
type usageChange[T any] struct {
	Current  *T `json:"current"`
	Previous *T `json:"previous"`
}

// A usageRef names a resource, or with nulls none.
type usageRef struct {
	GUID *string `json:"guid"`
	Name *string `json:"name"`
}

func (c *call) usageResource(e usageEvent) usageResource {
	r := usageResource{
		common:       c.newCommon("app_usage_events", c.usageGUID(e), "", e.at, time.Time{}, metadata{}, nil, nil),
		State:        usageChange[string]{&e.state, nullable(e.previous)},
		App:          usageRef{nullable(e.app.GUID), &e.app.Name},
		Space:        usageRef{&e.app.Space, &e.app.SpaceName},
		Organization: identifier{e.app.Org},
	}
	switch {
	case e.task.GUID != "":
		r.Task = usageRef{&e.task.GUID, &e.task.Name}
		r.MemoryMB.Current = &e.task.MemoryMB
		r.Instances.Current = new(1)
	case e.buildpack != "":
		r.Buildpack = usageRef{new(c.derive("buildpack", e.buildpack)), &e.buildpack}
	case !strings.HasPrefix(e.state, "STAGING"):
		r.Process = processRef{nullable(e.app.processGUID()), new(cmp.Or(e.app.Type, webProcess))}
	}

	return r
}

func (c *call) usageEvents() ([]usageResource, error) {
	apps, err := c.allApps()
	if err != nil {
		return nil, err
	}

	processes, err := c.processUsage(apps)
	tasks, err2 := c.taskUsage(apps)
	var all []usageResource
	for _, e := range slices.Concat(processes, tasks) {
		all = append(all, c.usageResource(e))
	}
	return all, cmp.Or(err, err2)
}

func (c *call) listUsageEvents() (any, error) {
	all, err := c.usageEvents()
	if err != nil {
		return nil, err
	}
	if after, ok := c.filter("after_guid"); ok && after[0] != "" {
		if at, err := usageTime(after[0]); err != nil || len(after) > 1 || at.Unix() < 0 || time.Until(at) > 24*time.Hour {
			return nil, unprocessable("After guid filter must be a valid app usage event guid.")
		}
		all = slices.DeleteFunc(all, func(r usageResource) bool { return r.GUID <= after[0] })
	}
	return pageOf(c, all)
}

func (c *call) showUsageEvent() (any, error) {
	all, err := c.usageEvents()
	r, missing := first(all, "App usage event", func(r usageResource) bool { return r.GUID == c.r.PathValue("event") })
	return r, cmp.Or(err, missing)
}
