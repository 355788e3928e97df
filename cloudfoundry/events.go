package cloudfoundry

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"lattice/app"
)

// eventTypes returns the names that Cloud Foundry has for an event of Lattice, or nothing.
func eventTypes(kind string) []string {
	return map[string][]string{
		app.EventAppCreated: {"audit.app.create"}, app.EventAppUpdated: {"audit.app.update"}, app.EventAppScaled: {"audit.app.process.scale"},
		app.EventAppStarted: {"audit.app.start"}, app.EventAppStopped: {"audit.app.stop"}, app.EventAppRemoved: {"audit.app.delete-request"},
		app.EventInstanceCrashed: {"app.crash", "audit.app.process.crash"}, app.EventInstanceRestarted: {"audit.app.process.terminate_instance"},
		app.EventRolloutStarted: {"audit.app.deployment.create"}, app.EventRolloutFailed: {"audit.app.deployment.cancel"},
		app.EventSessionOpened:   {"audit.app.ssh-authorized"},
		app.EventInstanceRunning: {"audit.app.process.ready"}, app.EventInstanceReady: {"audit.app.process.ready"},
		app.EventInstanceUnready: {"audit.app.process.not-ready"},
	}[kind]
}

// maxEvents is how many of an app's newest events are searched.
const maxEvents = 1000

func (c *call) listEvents() (any, error) {
	all, err := c.auditEvents()
	if err != nil {
		return nil, err
	}
	return pageOf(c, all)
}

func (c *call) showEvent() (any, error) {
	all, err := c.auditEvents()
	e, missing := first(all, "Event", func(e eventResource) bool { return e.GUID == c.r.PathValue("event") })
	return e, cmp.Or(err, missing)
}

// auditEvents returns the newest events of the apps and types that the query asks for.
func (c *call) auditEvents() ([]eventResource, error) {
	apps, err := c.allApps()
	if err != nil {
		return nil, err
	}

	var all []eventResource
	add := func(a cfApp, e app.Event, kinds ...string) {
		for _, kind := range kinds {
			if c.matches("types", kind) {
				all = append(all, c.eventResource(a, e, kind))
			}
		}
	}

	byName, wanted := map[string]cfApp{}, 0 // by the Lattice apps of their processes
	for _, a := range apps {
		if !c.matches("target_guids", a.GUID) || !c.inSpace(c.spaceOf(a)) {
			continue
		}

		wanted++
		for _, p := range a.all() {
			byName[p.App] = a
		}

		refusals, _ := c.refusals.get(a.GUID)
		for _, at := range refusals {
			add(a, app.Event{At: at, Index: app.NoIndex, Message: "ssh is disabled"}, "audit.app.ssh-unauthorized")
		}

		for _, e := range a.Edits {
			add(a, app.Event{At: e.At, Actor: e.User, Index: app.NoIndex}, "audit.app.update")
		}
	}

	names := []string{""} // all at once
	if wanted <= 1 {
		names = slices.Collect(maps.Keys(byName))
	}

	for _, name := range names {
		err := c.lattice.Events(c.r.Context(), app.EventQuery{App: name, Limit: maxEvents}, false, func(e app.Event) error {
			a, ok := byName[e.App]
			if !ok || e.At.Before(a.CreatedAt) { // an earlier app had the name
				return nil
			}
			if e.App == a.App || e.Index != app.NoIndex || e.Kind == app.EventAppScaled { // else it only follows web
				add(a, e, eventTypes(e.Kind)...)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	return all, nil
}

type eventResource struct {
	common
	Type         string     `json:"type"`
	Actor        eventParty `json:"actor"`
	Target       eventParty `json:"target"`
	Data         eventData  `json:"data"`
	Space        identifier `json:"space"`
	Organization identifier `json:"organization"`
}

// An eventParty is a user or an app.
type eventParty struct {
	GUID string `json:"guid"`
	Type string `json:"type"`
	Name string `json:"name"`
}

type eventData struct {
	Reason          string `json:"reason,omitempty"`
	Index           *int   `json:"index,omitempty"` // nil if the event doesn't concern an instance
	ExitDescription string `json:"exit_description,omitempty"`
}

func (c *call) eventResource(a cfApp, e app.Event, kind string) eventResource {
	guid := c.derive("event", itoa(e.Seq), itoa(uint64(e.At.UnixNano())), kind)
	target := eventParty{a.GUID, "app", a.Name}
	space := c.spaceOf(a)
	r := eventResource{
		common:       c.newCommon("audit_events", guid, "", e.At, time.Time{}, metadata{}, nil, nil),
		Type:         kind,
		Actor:        target,
		Target:       target,
		Data:         eventData{Reason: e.Message},
		Space:        identifier{space},
		Organization: identifier{c.orgOf(space)},
	}
	if e.Actor != "" {
		r.Actor = eventParty{c.derive("user", e.Actor), "user", e.Actor}
	}
	if e.Index != app.NoIndex {
		r.Data.Index = &e.Index
	}
	if kind == "app.crash" {
		r.Data.Reason = "CRASHED"
		r.Data.ExitDescription = e.Message
	}
	return r
}

// keptEdits is how many edits of an app are remembered.
const keptEdits = 20

// An edit is the event of a change that Lattice doesn't see before the next start, or not at all.
type edit struct {
	At   time.Time
	User string
}

// edit is like record, and also adds the change to the app's events.
func (c *call) edit(a *cfApp, change func(*appRecord)) error {
	return c.record(a, func(rec *appRecord) {
		change(rec)
		rec.Edits = append(slices.Clone(rec.Edits[max(0, len(rec.Edits)+1-keptEdits):]), edit{time.Now(), c.who.Name})
	})
}
