package inspect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// A ContainerEvent is an event in the format of Docker Compose.
type ContainerEvent struct {
	Action     string            `json:"action"`     // create, start, die, stop, destroy, pause, unpause or "health_status: STATE"
	Attributes map[string]string `json:"attributes"` // the service's labels, image and name; for die also exitCode
	ID         string            `json:"id"`
	Service    string            `json:"service"`
	Time       time.Time         `json:"time"`
	Type       string            `json:"type"` // always "container"
}

// Events calls fn with the events of the named services, or of all services in the project. The events begin at since,
// or now if since is zero. Events returns at until, if set.
func Events(
	ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, since, until time.Time, fn func(ContainerEvent) error,
) error {
	q := app.EventQuery{Kind: "instance", Projects: []string{p.Name}}
	apps := map[string]app.App{}
	if !since.IsZero() {
		q.Limit = -1
	}

	var outage client.Outage
	each := func(ev app.Event) error {
		q.Since = ev.Seq
		q.Limit = -1
		outage = client.Outage{}

		named := func(service string) bool { return p.AppName(service) == ev.App }
		if ev.At.Before(since) || (!until.IsZero() && ev.At.After(until)) || (len(services) > 0 && !slices.ContainsFunc(services, named)) {
			return nil
		}

		if _, known := apps[ev.App]; !known || ev.Kind == app.EventInstancePlaced {
			s, err := e.Brain.App(ctx, ev.App)
			if err != nil && !errors.Is(err, app.ErrNotFound) {
				return err
			}
			s.App.Name = ev.App
			if s.App.Image != "" || !known {
				apps[ev.App] = s.App
			}
		}

		for _, translated := range containerEvents(apps[ev.App], ev) {
			if err := fn(translated); err != nil {
				return err
			}
		}
		return nil
	}

	if !until.IsZero() && !until.After(time.Now()) {
		return e.Brain.Events(ctx, q, false, each)
	}
	if err := e.Brain.CheckLeader(ctx); err != nil {
		return fmt.Errorf("follow the events: %w", err)
	}

	following := ctx
	if !until.IsZero() {
		var stop context.CancelFunc
		following, stop = context.WithDeadline(ctx, until)
		defer stop()
	}

	err := client.RetryStream(following, func(ctx context.Context) error { return e.Brain.Events(ctx, q, true, each) }, func(err error) {
		if outage.IsNews(err) {
			e.Progress.Warn("connection lost, retrying: %v", err)
		}
	})

	if following.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("follow the events: %w", err)
}

// containerEvents translates an event about an instance of a.
func containerEvents(a app.App, ev app.Event) (all []ContainerEvent) {
	if a.Origin.OneOff || ev.Instance == "" {
		return nil
	}

	actions := ev.Actions
	switch ev.Kind {
	case app.EventInstancePlaced:
		actions = []string{"create"}
	case app.EventInstanceDropped:
		actions = []string{"destroy"}
	}

	for _, action := range actions {
		attributes := map[string]string{}
		maps.Copy(attributes, a.Origin.Labels)
		attributes["name"] = a.ContainerName(ev.Index)
		attributes["image"] = a.ComposeImage()
		if action == "die" {
			attributes["exitCode"] = strconv.Itoa(ev.ExitCode)
		}
		all = append(all, ContainerEvent{action, attributes, app.Instance{ID: ev.Instance}.ContainerID(), a.ServiceName(), ev.At, "container"})
	}

	return all
}
