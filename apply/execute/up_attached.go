package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/compose"
	"lattice/apply/control"
	"lattice/apply/inspect"
	"lattice/apply/plan"
)

// An Attachment says how 'compose up' follows services in the foreground. Services have their names in the files.
type Attachment struct {
	Only         []string // the services whose output is shown; empty: plan.Options.Services or all, except with 'attach: false'
	Except       []string // the services whose output is never shown
	Dependencies bool     // also show the output of the services that plan.Options.Services depend on

	AbortOnExit    bool   // stop the services when the first container exits
	AbortOnFailure bool   // stop the services when a container exits with a nonzero code
	ExitCodeFrom   string // return this service's exit code

	// Meanwhile, if not nil, runs from the time the services have started until ctx is done. UpAttached then doesn't
	// return when the services exit, because Meanwhile may restart a service. If Meanwhile fails, the services keep
	// running.
	Meanwhile func(ctx context.Context) error

	Kill <-chan struct{} // closing the channel kills the services that are stopping; may be nil

	// Leave, if not nil, is called when ctx ends, and reports whether the services should keep running.
	Leave func() bool

	// Line receives the output of the containers and their hooks (see app.LogLine.HookOutput), and Exited is then called for each
	// exit. The calls are never concurrent.
	Line   func(l app.LogLine) error
	Exited func(in app.Instance, restarting bool)
}

// Shown returns the apps of d whose output a shows.
func (a Attachment) Shown(d *plan.Deployment) (apps []app.App, err error) {
	for _, service := range append(slices.Clone(a.Only), a.ExitCodeFrom) {
		if service != "" && d.StepOf(service) == nil {
			return nil, apply.Fail(apply.BadInput, fmt.Errorf("%w, among those that are started", &compose.NoServiceError{Service: service}))
		}
	}

	for _, s := range d.Steps {
		name := s.Want.ServiceName()
		usual := len(a.Only) == 0 && !s.Detached && (s.Named || a.Dependencies)
		if s.IsApp() && (usual || slices.Contains(a.Only, name)) && !slices.Contains(a.Except, name) {
			apps = append(apps, s.Want)
		}
	}
	return apps, nil
}

// UpAttached runs Up in the foreground. The call returns, with the exit code that a asks for, when plan.Options.Services
// have exited, or by default the services that are shown. When ctx ends, the services are stopped first.
//
// A failed service counts as ended, unless the file gives the service a restart policy.
func (e *Executor) UpAttached(ctx context.Context, d *plan.Deployment, a Attachment) (code int, err error) {
	shown, err := a.Shown(d)
	if err != nil {
		return 0, err
	}

	c, err := e.beginUp(ctx, d, true)
	if err != nil || d.Options.Preview {
		return 0, err
	}

	f := &foreground{
		convergence: c,
		Attachment:  a,
		shown:       map[string]bool{},
		latest:      map[string]app.Status{},
		exits:       map[string]int{},
		printed:     map[string]uint64{},
		lines:       make(chan app.LogLine),
		statuses:    make(chan app.Status),
		failures:    make(chan error),
		lastEvents:  map[instanceKey]time.Time{},
	}
	for _, shown := range shown {
		f.shown[shown.Name] = true
	}

	for _, s := range c.services {
		if (s.Named && (len(d.Options.Services) > 0 || len(shown) == 0 || f.shown[s.App])) || s.Want.ServiceName() == a.ExitCodeFrom {
			f.watched = append(f.watched, s)
		}
	}

	if err = f.follow(ctx, d); err == nil && f.aborted && f.code == 0 && f.neverRan() {
		err = apply.Fail(apply.Failed, fmt.Errorf("%s has no exit code: another container exited before it had started", a.ExitCodeFrom))
	}
	if c.isLeftToLeader { // which also restores the policies
		return f.code, cmp.Or(ctx.Err(), err)
	}
	return f.code, errors.Join(cmp.Or(ctx.Err(), err), c.restoreRestartPolicies(context.WithoutCancel(ctx)))
}

// A foreground follows the services of a convergence. Only the goroutine of follow uses its fields, except for the channels.
type foreground struct {
	*convergence
	Attachment
	shown   map[string]bool // by app
	watched []*service      // when all of them have ended, so has the command

	lines    chan app.LogLine
	statuses chan app.Status // of watched services; only the name if one is gone
	failures chan error      // of streams

	latest  map[string]app.Status // by app
	exits   map[string]int        // by placement: how many of its exits have been told
	printed map[string]uint64     // by GUID: the sequence number of its last line
	waiting map[string]time.Time  // by GUID: when the exit began to wait for the last log lines

	lastEvents map[instanceKey]time.Time // when the cell wrote its latest line about the instance

	code           int
	aborted, coded bool // code comes from the container that caused the abort, or from ExitCodeFrom
	abortsStarts   bool // services that haven't started yet never will
}

// An instanceKey is the app and the index of an instance.
type instanceKey struct {
	app   string
	index int
}

// follow starts the services and shows their activity until the services have ended.
func (f *foreground) follow(ctx context.Context, d *plan.Deployment) (err error) {
	streaming, endStreams := context.WithCancel(context.WithoutCancel(ctx))
	starting, endStarts := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer endStreams()
	defer endStarts()

	if err := f.openLogs(ctx, streaming, &all, d.Files.Compose.Name); err != nil {
		return f.release.end(ctx, f.release.progressAfter(ctx, err), err)
	}

	started := make(chan outcome, 1)
	stopped := make(chan error, 1)
	interrupted := ctx.Done()
	failed := make(chan error, 1)

	all.Go(func() {
		o := f.execute(starting)
		started <- o
		if o.err == nil && f.Meanwhile != nil {
			err := f.Meanwhile(starting)
			if starting.Err() == nil {
				failed <- err
			}
		}
	})

	for _, s := range f.watched {
		all.Go(func() { f.watch(streaming, s) })
	}

	var isStarted, isStopping, isStopped bool
	for tick := time.Tick(await.TickInterval); ; {
		select {
		case l := <-f.lines:
			if err := f.print(l); err != nil {
				return err
			}
			if len(f.waiting) == 0 {
				continue
			}
		case s := <-f.statuses:
			f.latest[s.App.Name] = s
		case err := <-f.failures:
			return err
		case err := <-failed:
			return err
		case o := <-started:
			if !o.ran {
				return o.err
			}
			isStarted = true
			if starting.Err() == nil {
				err = o.err
			}
			if err != nil {
				f.refresh(streaming) // so that the output of failed services is complete
			}
		case stopErr := <-stopped:
			isStopped = true
			err = errors.Join(err, stopErr)
		case <-interrupted:
			interrupted = nil
			if f.Leave != nil && f.Leave() {
				return nil
			}
			f.Progress.Info("Gracefully stopping… press Ctrl-C again to force")
		case <-tick:
		}

		f.tellExits(time.Now())
		stops := f.aborted || (interrupted == nil && ctx.Err() != nil)
		if f.abortsStarts {
			endStarts()
		}

		switch {
		case !isStarted:
		case stops && !isStopping:
			isStopping = true
			all.Go(func() { stopped <- f.stop(streaming) })
		case len(f.waiting) > 0, isStopping && !isStopped:
		case err != nil, f.hasEnded(isStopped) && (f.Meanwhile == nil || isStopped):
			return err
		}
	}
}

// openLogs starts to send the new log lines of a project to f.lines, until streaming ends, and returns once no line can
// be missed.
func (f *foreground) openLogs(ctx, streaming context.Context, all *sync.WaitGroup, project string) error {
	opened := make(chan struct{})
	ended := make(chan error, 1)
	open := sync.OnceFunc(func() { close(opened) })
	t := client.LogTail{
		Warn: f.Progress.Warn,
		Emit: func(l app.LogLine) error { return client.SendTo(streaming, f.lines, l) },
		Logs: func(ctx context.Context, _ string, o api.LogOptions, each func(app.LogLine) error) error {
			resume := o.OnPosition
			o.OnPosition = func(position uint64) { resume(position); open() }
			return f.Brain.LogsOfProject(ctx, project, o, each)
		},
	}

	all.Go(func() {
		err := fmt.Errorf("follow the logs: %w", t.Follow(streaming))
		ended <- err
		client.SendTo(streaming, f.failures, err)
	})

	select {
	case <-opened:
	case err := <-ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}

	f.waiting = map[string]time.Time{}
	for _, s := range f.watched {
		for _, in := range s.Have.Instances {
			if in.GUID == "" {
				continue
			}
			before := api.LogOptions{Lines: 1, LogFilter: app.LogFilter{Indexes: []int{in.Index}, Streams: []app.Stream{app.Stdout, app.Stderr}}}
			if err := f.Brain.Logs(ctx, s.App, before, func(l app.LogLine) error { f.printed[l.GUID] = l.Seq; return nil }); err != nil {
				return fmt.Errorf("read the logs of %s: %w", s.App, err)
			}
		}
	}

	return nil
}

// watch sends the statuses of a service to f.statuses, from when they no longer show an earlier run.
func (f *foreground) watch(ctx context.Context, s *service) {
	<-s.ordered
	err := client.RetryStream(ctx, func(ctx context.Context) error {
		return f.Brain.WatchApp(ctx, s.App, func(now app.Status) error {
			f.ports.Update(f.Progress, now)
			return client.SendTo(ctx, f.statuses, now)
		})
	}, func(error) {}) // the logs warn
	if errors.Is(err, app.ErrNotFound) {
		client.SendTo(ctx, f.statuses, app.Status{App: app.App{Name: s.App}})
		return
	}
	client.SendTo(ctx, f.failures, fmt.Errorf("watch %s: %w", s.App, err))
}

// refresh reads the statuses that the watches may not have delivered yet, as far as it can.
func (f *foreground) refresh(ctx context.Context) {
	for _, s := range f.watched {
		if now, err := f.Brain.App(ctx, s.App); err == nil {
			f.latest[s.App] = now
		}
	}
}

func (f *foreground) print(l app.LogLine) error {
	f.printed[l.GUID] = l.Seq
	if l.Source == app.SourceCell {
		f.lastEvents[instanceKey{l.App, l.Index}] = l.At
	}

	_, isHook := l.HookOutput()
	switch {
	case !f.shown[l.App]:
	case l.IsDropNotice():
		f.Progress.Warn("%s: %s", l.App, l.Text)
	case l.Source == app.SourceApp, isHook:
		return f.Line(l)
	}
	return nil
}

// tellExits tells the new exits whose last lines have arrived, the earliest first, and leaves the others in f.waiting.
func (f *foreground) tellExits(now time.Time) {
	var exited []app.Instance
	for _, s := range f.watched {
		for _, in := range await.CurrentContainers(f.latest[s.App]) {
			if in.LastExit != nil && newExits(s.Have, in) > 0 && in.Exits > f.exits[in.ID] {
				exited = append(exited, in)
			}
		}
	}

	slices.SortFunc(exited, func(a, b app.Instance) int { return a.LastExit.At.Compare(b.LastExit.At) })
	waited := f.waiting
	f.waiting = map[string]time.Time{}
	for _, in := range exited {
		f.decide(in)
		x := in.LastExit
		since := cmp.Or(waited[in.LastExit.GUID], now)
		if f.shown[in.App] && !f.hasLastLines(in) {
			if now.Sub(since) < await.LastLinesTimeout {
				f.waiting[x.GUID] = since
				continue
			}
			f.Progress.Warn("the last log lines have not arrived yet: '%s logs %s' shows them later", f.ProgramName(), in.App)
		}

		f.exits[in.ID] = in.Exits
		f.Exited(in, in.State != app.Completed)
	}
}

// hasLastLines reports whether all output up to an instance's last exit has arrived. The output of hooks is among the cell's lines,
// before the line about the exit.
func (f *foreground) hasLastLines(in app.Instance) bool {
	exit := in.LastExit
	service := f.latest[in.App].App
	hasHooks := len(service.PostStart)+len(service.PreStop) > 0
	if hasHooks && f.lastEvents[instanceKey{in.App, in.Index}].Before(exit.At) {
		return false
	}
	return exit.LogDone && f.printed[exit.GUID] >= exit.LogSeq
}

// decide records the effect of an exit on the command, and may be called repeatedly for the same exit.
func (f *foreground) decide(in app.Instance) {
	code := in.LastExit.Code
	aborts := f.AbortOnExit || (f.AbortOnFailure && code != 0)
	f.abortsStarts = f.abortsStarts || (aborts && !f.find(in.App).OneShot) // dependents of a one-shot service start or fail by themselves

	if aborts && !f.aborted {
		f.aborted = true
		if !f.coded {
			f.code = code
		}
		f.Progress.Info("Aborting on container exit…")
	}

	if !f.coded && f.find(in.App).Want.ServiceName() == f.ExitCodeFrom {
		f.code = code
		f.coded = true
	}
}

// neverRan reports whether the service of ExitCodeFrom has neither exited nor is running. That must not pass for a success.
func (f *foreground) neverRan() bool {
	return !f.coded && slices.ContainsFunc(f.watched, func(s *service) bool {
		return s.Want.ServiceName() == f.ExitCodeFrom && !inspect.IsLive(f.latest[s.App])
	})
}

// hasEnded reports whether no container of the watched services is running or about to run. After stop, only the
// stopped services count.
func (f *foreground) hasEnded(stopped bool) bool {
	return !slices.ContainsFunc(f.watched, func(s *service) bool {
		if stopped && !s.Named {
			return false
		}
		now, known := f.latest[s.App]
		unplaced := len(await.CurrentContainers(now)) < now.App.DesiredInstances()
		return !known || unplaced || slices.ContainsFunc(now.Instances, func(in app.Instance) bool {
			return !in.Stray && in.State != app.Completed && !(now.App.Stopped && in.State == app.Unclaimed)
		})
	})
}

// stop stops the services that the command names, or kills them once f.Kill is closed.
func (f *foreground) stop(ctx context.Context) error {
	all, err := f.Brain.Apps(ctx)
	if err != nil {
		return fmt.Errorf("list the services: %w", err)
	}

	all = slices.DeleteFunc(all, func(now app.Status) bool { s := f.find(now.App.Name); return s == nil || !s.Named })
	stopped := make(chan error, 1)
	go func() { stopped <- control.StopServices(ctx, f.Env, all, f.StopTimeout) }()

	select {
	case err := <-stopped:
		return err
	case <-f.Kill:
	}

	for _, s := range all {
		f.ReportContainers(s.App, "Killing")
		_, killErr := f.Brain.Order(ctx, s.App.Name, app.Order{Action: app.OrderKill})
		err = errors.Join(err, apply.IgnoreNotFound(killErr))
	}
	return errors.Join(err, <-stopped)
}

// restoreRestartPolicies lets services come back after a failure again, once nobody is watching. That starts none that has exited.
func (c *convergence) restoreRestartPolicies(ctx context.Context) error {
	var errs []error
	for _, s := range c.services {
		if !s.ImpliedRestart || s.OneShot {
			continue
		}

		err := changeScale(ctx, c.Env, s.App, func(a *app.App) {
			if a.Restart == app.RestartNever && a.LastDeclared().Restart == app.RestartNever {
				plan.ChangeAsSource(a, func(scale *app.Scale, _ *app.Routing) { scale.Restart = app.RestartOnFailure })
			}
		})
		if err != nil {
			errs = append(errs, fmt.Errorf("%s won't be started again after a failure until the next 'up': %w", s.App, err))
		}
	}

	return errors.Join(errs...)
}
