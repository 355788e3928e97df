package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/source"
)

// LogOptions select the output for Logs.
type LogOptions struct {
	Project  source.ComposeProject
	Services []string // by their names in the files; empty: all, except with 'attach: false'

	Lines        int       // the number of latest lines per container; client.AllLines: all
	Since, Until time.Time // zero: no limit
	Index        int       // only the container with this number, from 1; 0: all

	// Follow continues with new lines, including lines from replacement containers and new services, until no container is running.
	Follow bool

	Line   func(Container, app.LogLine) error
	Exited func(Container) // with Follow, after the last line of each process that ends; may be nil
}

// Shows reports whether o asks for the output of a.
func (o LogOptions) Shows(a *app.App) bool {
	p := o.Project
	isService := a.ApplySet != "" && !a.Origin.OneOff && app.ProjectOf(a.Name) == p.Name
	isAttached := len(o.Services) > 0 || p.Files == nil || p.Files.Attaches(a.ServiceName())
	return isService && isAttached && p.Chooses(o.Services, a)
}

// Logs passes on the output of the services' current containers, container by container. The callbacks aren't called
// concurrently.
func Logs(ctx context.Context, e *apply.Env, services []app.Status, o LogOptions) error {
	r := logReader{Env: e, LogOptions: o, services: services, seen: map[string]uint64{}, exits: map[string]int{}}
	containers := r.containers()
	if o.Index > 0 && len(containers) == 0 && len(services) > 0 {
		return apply.Fail(apply.BadInput, fmt.Errorf("service %s has no container #%d", services[0].App.ServiceName(), o.Index))
	}

	for _, c := range containers {
		r.exits[c.ID] = c.Exits
		if err := r.history(ctx, c); err != nil && !errors.Is(err, app.ErrNotFound) {
			return fmt.Errorf("logs of %s: %w", c.Name(), err)
		}
	}

	if !o.Follow || len(containers) == 0 {
		return nil
	}
	return r.follow(ctx)
}

// A logReader is one call of Logs.
type logReader struct {
	*apply.Env
	LogOptions
	services []app.Status
	position uint64            // in the brain's logs, up to which they have been read; 0: not known yet
	seen     map[string]uint64 // by GUID: the last line that has arrived
	exits    map[string]int    // by placement: how many exits have been reported

	known map[string]*app.App // by name, including services that were removed meanwhile; nil for an app or task that isn't shown
}

func (r *logReader) containers() []Container {
	return slices.DeleteFunc(Containers(r.services), func(c Container) bool { return r.Index > 0 && c.Index != r.Index-1 })
}

func (r *logReader) filter() app.LogFilter {
	return app.LogFilter{Since: r.Since, Until: r.Until, Streams: []app.Stream{app.Stdout, app.Stderr}}
}

// history passes on the stored lines of c. All containers are read up to the same position, at which follow continues.
func (r *logReader) history(ctx context.Context, c Container) error {
	q := api.LogOptions{LogFilter: r.filter(), Lines: r.Lines}
	q.Indexes = []int{c.Index}
	if q.Since.IsZero() && q.Until.IsZero() && c.IsKept() {
		q.Since = c.CreatedAt.Add(-time.Minute) // only saves time, so the clock may be a little off
	}
	if r.Follow {
		q.Position = r.position
		q.OnPosition = func(p uint64) { r.position = p }
	} else {
		r.awaitLastLine(ctx, c)
	}

	return r.Brain.Logs(ctx, c.App, q, func(l app.LogLine) error {
		if c.IsKept() && !c.Ran(l.GUID) {
			return nil
		}
		r.seen[l.GUID] = l.Seq
		return r.Line(c, l)
	})
}

// awaitLastLine waits until the brain has all output of a container that has just exited.
func (r *logReader) awaitLastLine(ctx context.Context, c Container) {
	if c.ContainerState() != app.ContainerExited || c.LastExit == nil || time.Since(c.LastExit.At) > await.LastLinesTimeout {
		return
	}

	_, err := await.Status(ctx, r.Env, c.App, await.LastLinesTimeout, func(s app.Status, _ time.Time) (bool, error) {
		i := slices.IndexFunc(s.Instances, func(in app.Instance) bool { return in.ID == c.ID })
		return i < 0 || r.hasLastLine(ctx, s.Instances[i]), nil
	})
	if errors.Is(err, context.DeadlineExceeded) {
		r.Progress.Warn("the last lines of %s have not arrived from its cell yet", c.Name())
	}
}

// hasLastLine reports whether the brain has the last line of the process that ended last.
func (r *logReader) hasLastLine(ctx context.Context, in app.Instance) bool {
	exit := in.LastExit
	if exit == nil || !exit.LogDone || exit.LogSeq == 0 {
		return exit == nil || exit.LogDone
	}

	found := false
	q := api.LogOptions{LogFilter: app.LogFilter{Indexes: []int{in.Index}, Streams: r.filter().Streams}, Lines: 1}
	err := r.Brain.Logs(ctx, in.App, q, func(l app.LogLine) error {
		found = (l.GUID != exit.GUID && l.At.After(exit.At)) || (l.GUID == exit.GUID && l.Seq >= exit.LogSeq)
		return nil
	})
	return found || err != nil
}

// follow passes on new lines and exits until no container runs.
func (r *logReader) follow(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	r.known = map[string]*app.App{}
	r.setServices(r.services)

	lines := make(chan app.LogLine)
	statuses := make(chan []app.Status)
	failed := make(chan error, 2)
	go func(position uint64) { failed <- r.streamLines(ctx, position, lines) }(r.position)

	go func() {
		failed <- client.RetryStream(ctx, func(ctx context.Context) error {
			return r.Brain.WatchApps(ctx, func(all []app.Status) error { return client.SendTo(ctx, statuses, slices.Clone(all)) })
		}, func(error) {})
	}()

	for tick := time.Tick(await.TickInterval); ; {
		select {
		case l := <-lines:
			if err := r.passOn(ctx, l); err != nil {
				return err
			}
			continue
		case err := <-failed:
			return err
		case all := <-statuses:
			r.setServices(all)
		case <-tick:
		}

		if r.reportExits(time.Now()) {
			return nil
		}
	}
}

// setServices keeps the statuses of the services that are shown.
func (r *logReader) setServices(all []app.Status) {
	r.services = nil
	for _, s := range all {
		if r.Shows(&s.App) {
			r.known[s.App.Name] = &s.App
		}
		if r.known[s.App.Name] != nil {
			r.services = append(r.services, s)
		}
	}
}

// passOn calls Line if l is a new line of a container that is shown.
func (r *logReader) passOn(ctx context.Context, l app.LogLine) error {
	service, known := r.known[l.App]
	if !known { // the first line of a new service can overtake its status
		s, err := r.Brain.App(ctx, l.App)
		if apply.IgnoreNotFound(err) != nil {
			return fmt.Errorf("look up %s: %w", l.App, err)
		}
		if r.Shows(&s.App) {
			service = &s.App
		}
		r.known[l.App] = service
	}

	isShown := service != nil && (r.Index == 0 || l.Index == r.Index-1)
	isRepeated := l.GUID != "" && l.Seq <= r.seen[l.GUID]
	if !isShown || isRepeated {
		return nil
	}
	r.seen[l.GUID] = l.Seq
	return r.Line(Container{service, app.Instance{App: l.App, Index: l.Index}}, l)
}

// streamLines sends the lines of the named services, or else of the project, after a position. It resumes when the connection breaks.
func (r *logReader) streamLines(ctx context.Context, position uint64, lines chan<- app.LogLine) error {
	var apps []string
	for _, service := range r.LogOptions.Services {
		apps = append(apps, r.Project.AppName(service))
	}
	send := func(l app.LogLine) error {
		position = max(position, l.ID)
		return client.SendTo(ctx, lines, l)
	}

	return client.RetryStream(ctx, func(ctx context.Context) error {
		q := api.LogOptions{LogFilter: r.filter(), Follow: true, Position: position}
		if position == 0 { // the brain had no lines at all, so every line is new
			q.Lines = client.AllLines
		}
		if len(apps) == 0 {
			return r.Brain.LogsOfProject(ctx, r.Project.Name, q, send)
		}
		return r.Brain.LogsOfApps(ctx, apps, q, send)
	}, func(error) {})
}

// reportExits reports the exits whose last lines have been passed on, and returns whether all containers have ended.
func (r *logReader) reportExits(now time.Time) (ended bool) {
	ended = true
	for _, c := range r.containers() {
		exit := c.LastExit
		if exit != nil && now.Sub(exit.At).Abs() < await.LastLinesTimeout && (!exit.LogDone || r.seen[exit.GUID] < exit.LogSeq) {
			ended = false
			continue
		}
		if c.Exits > r.exits[c.ID] && r.Exited != nil {
			r.Exited(c)
		}
		r.exits[c.ID] = c.Exits
		ended = ended && c.State == app.Completed
	}

	return ended || (!r.Until.IsZero() && now.After(r.Until))
}
