package cloudfoundry

import (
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
	targets, limited := c.filter("target_guids")
	apps, err := c.allApps()
	if err != nil {
		return nil, err
	}
	byName := map[string]cfApp{}
	for _, a := range apps {
		if (!limited || slices.Contains(targets, a.GUID)) && c.inSpace(c.spaceOf(a)) {
			byName[a.App] = a
		}
	}
	query := app.EventQuery{Limit: maxEvents}
	if len(byName) == 1 {
		for name := range byName {
			query.App = name
		}
	}
	var all []resource
	for _, a := range byName {
		refusals, _ := c.refusals.get(a.GUID)
		for _, at := range refusals {
			if kind := "audit.app.ssh-unauthorized"; c.matches("types", kind) {
				all = append(all, c.eventResource(a, app.Event{At: at, Index: app.NoIndex, Message: "ssh is disabled"}, kind))
			}
		}
		for _, e := range a.Edits {
			if kind := "audit.app.update"; c.matches("types", kind) {
				all = append(all, c.eventResource(a, app.Event{At: e.At, Actor: e.User, Index: app.NoIndex}, kind))
			}
		}
	}
	err = c.lattice.Events(c.r.Context(), query, false, func(e app.Event) error {
		a, ok := byName[e.App]
		if !ok || e.At.Before(a.CreatedAt) { // an earlier app had the name
			return nil
		}
		for _, kind := range eventTypes(e.Kind) {
			if c.matches("types", kind) {
				all = append(all, c.eventResource(a, e, kind))
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c.list(all)
}

func (c *call) eventResource(a cfApp, e app.Event, kind string) resource {
	actor := object{"guid": c.derive("user", e.Actor), "type": "user", "name": e.Actor}
	if e.Actor == "" {
		actor = object{"guid": a.GUID, "type": "app", "name": a.Name}
	}
	data := object{}
	if e.Message != "" {
		data["reason"] = e.Message
	}
	if e.Index != app.NoIndex {
		data["index"] = e.Index
	}
	if kind == "app.crash" {
		data["reason"], data["exit_description"] = "CRASHED", e.Message
	}
	space := c.spaceOf(a)
	return c.newResource("audit_events", c.derive("event", itoa(e.Seq), itoa(uint64(e.At.UnixNano())), kind),
		"", e.At, time.Time{}, metadata{}, nil, object{
			"type": kind, "actor": actor, "target": object{"guid": a.GUID, "type": "app", "name": a.Name}, "data": data,
			"space": object{"guid": space}, "organization": object{"guid": c.orgOf(space)},
		})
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
