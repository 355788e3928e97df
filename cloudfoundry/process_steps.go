package cloudfoundry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/operations"
)

// A processStep is the action that brings a process in line with its app.
type processStep int

const (
	leaveProcess processStep = iota
	stopProcess
	startProcess // with web's revision, and with the changes that wait
)

// stepFor returns the action needed for a process other than web. As in Cloud Foundry, a deployment reaches the process
// only after succeeding for web.
func stepFor(a, p cfApp) processStep {
	running := p.state() == "STARTED"
	switch {
	case a.state() == "STOPPED" && running:
		return stopProcess
	case a.state() == "STOPPED", p.status == nil && p.next().Instances == 0:
		return leaveProcess
	case p.status != nil && a.isChanging() && a.status.App.Rollout.Strategy != app.Recreate:
		return leaveProcess
	case !running || p.Follows != a.status.App.Revision:
		return startProcess
	}

	return leaveProcess
}

// isChanging reports whether web has a rollout that may still fail.
func (a cfApp) isChanging() bool {
	return a.state() == "STARTED" && a.status.App.Rollout != nil && !a.status.App.Rollout.Ended()
}

func processesOf(guid string) operations.Resource {
	return operations.Resource("the processes of the app " + guid)
}

// lockProcesses waits until nothing else starts or stops the processes of an app. After any wait, the app is read
// again.
func (c *call) lockProcesses(a *cfApp) (unlock func(), err error) {
	if unlock, busy := c.cfg.Operations.TryLock(c.r.Context(), processesOf(a.GUID)); busy == nil {
		return unlock, nil
	}

	c.release() // the other one may be waiting for a registry
	if unlock, err = c.cfg.Operations.Lock(c.r.Context(), processesOf(a.GUID)); err != nil {
		return nil, err
	}
	if *a, err = c.app(a.GUID); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// changeAll starts or stops web with change, and makes the other processes follow. Work that can't be done yet, or is
// cut short by a crash, is left to FinishProcesses.
func (c *call) changeAll(a *cfApp, change func() error) error {
	if len(a.processes) == 0 {
		return change()
	}

	unlock, err := c.lockProcesses(a)
	if err != nil {
		return err
	}
	defer unlock()

	before := a.appRecord
	if err := c.setUnsettled(a.GUID, true, c.caller().Owner()); err != nil {
		return err
	}
	defer c.unsettled.Notify()

	if err := change(); err != nil {
		return errors.Join(err, ignoreNotFound(c.setUnsettled(a.GUID, before.Unsettled, before.ChangedBy)))
	}
	return c.settle(a.GUID)
}

func (s *Server) setUnsettled(guid string, unsettled bool, by app.Owner) error {
	if rec, _ := s.apps.get(guid); rec.Unsettled == unsettled && rec.ChangedBy == by {
		return nil
	}

	_, err := s.apps.update(guid, func(rec *appRecord) error {
		rec.Unsettled = unsettled
		rec.ChangedBy = by
		if rec.GUID == "" {
			return notFound("App")
		}
		return nil
	})
	return err
}

// settle takes the next step for each process of an app. The caller holds lockProcesses.
func (c *call) settle(guid string) error {
	a, err := c.app(guid)
	if isNotFound(err) {
		return c.setUnsettled(guid, false, app.Owner{})
	} else if err != nil {
		return err
	}

	for _, p := range a.processes {
		switch step := stepFor(a, p); {
		case step == stopProcess:
			_, failure := c.lattice.SetStopped(c.r.Context(), p.App, true)
			err = cmp.Or(err, failure)
		case step == startProcess && (p.status != nil || !c.background): // only users claim names and routes
			failure := c.runProcess(a, p)
			err = cmp.Or(err, failure)
		}
	}
	if a.isChanging() || c.r.Context().Err() != nil || errors.Is(err, app.ErrUnavailable) || errors.Is(err, app.ErrConflict) {
		return err // there is another try
	}
	return errors.Join(err, c.setUnsettled(guid, false, app.Owner{})) // another try wouldn't help
}

// errNoCommand is wrapped by the error for a process that has nothing to run.
var errNoCommand = app.Invalid("has no command")

// runProcess starts a process with the version that web runs. If that version is new, all old instances stop first, so
// that two versions never work at the same time. The caller holds lockProcesses.
func (c *call) runProcess(a, p cfApp) error {
	b := c.buildWith(a, a.status.App.Image)
	command := processCommand(p, b)
	if command == "" && (b.Launcher != launchPlain || len(b.Buildpacks) > 0) { // it would run web's
		return c.stopWithoutCommand(p)
	}
	if b.GUID == "" {
		b.Launcher = a.Launcher
	}

	next := processApp(a.status.App, p, b.Launcher.command(command))
	next.User = b.containerUser(next.User)
	from, _ := c.packages.get(b.Package)
	ctx, err := c.withLogin(from.Username, from.Password)
	switch {
	case err != nil:
	case p.status == nil:
		next, err = c.lattice.CreateApp(ctx, next)
	default:
		next, err = c.lattice.UpdateApp(ctx, next, app.RolloutOptions{Strategy: app.Recreate}, false)
	}

	if err == nil && next.Stopped {
		_, err = c.lattice.SetStopped(ctx, p.App, false)
	}
	if err != nil {
		return fmt.Errorf("the process %s of %s can't start: %w", p.Type, a.Name, err)
	}

	if p.status == nil {
		c.addToDrains(a)
	}
	return c.record(&p, func(rec *appRecord) {
		rec.Follows = a.status.App.Revision
		rec.Change.Instances = nil
		rec.Change.Routing = nil
	})
}

// stopWithoutCommand stops a process that has no command. That is an error if it should have instances.
func (c *call) stopWithoutCommand(p cfApp) (err error) {
	if p.state() == "STARTED" {
		_, err = c.lattice.SetStopped(c.r.Context(), p.App, true)
	}
	if err != nil || p.next().Instances == 0 {
		return err
	}
	return fmt.Errorf("the process %s of %s %w: give it one in the Procfile or the manifest, or run `cf scale %[2]q --process %[1]s -i 0`",
		p.Type, p.Name, errNoCommand)
}

// addToDrains lets the log drains of an app's services have the logs of all its processes.
func (c *call) addToDrains(a cfApp) {
	if len(a.next().Services) == 0 {
		return
	}

	bindings, err := c.allBindings()
	for _, b := range bindings {
		if b.app.GUID == a.GUID && b.service.Drain != nil {
			err = errors.Join(err, c.syncDrain(b.service))
		}
	}

	if err != nil {
		c.warn("The log drains of %s don't get the logs of its new process: %v", a.Name, err)
	}
}

// startScaled starts a process that has just been given instances, unless the process is already running or the app is
// stopped.
func (c *call) startScaled(p cfApp) error {
	if p.Parent == "" || p.state() == "STARTED" || p.next().Instances == 0 {
		return nil
	}

	unlock, err := c.lockProcesses(&cfApp{appRecord: appRecord{GUID: p.Parent}})
	if err != nil {
		return err
	}
	defer unlock()

	a, p, err := c.process(p.GUID)
	if err != nil || a.state() == "STOPPED" {
		return err
	}
	return c.runProcess(a, p)
}

// waitOthers is waitStarted for the processes besides web. It starts no wait after holdTime.
func (c *call) waitOthers(guid string, since time.Time) error {
	a, err := c.app(guid)
	for _, p := range a.processes {
		if err == nil && p.state() == "STARTED" && time.Since(since) < holdTime {
			err = c.waitStarted(p.status.App)
			if e, ok := errors.AsType[*apiError](err); ok {
				e.detail += " (process " + p.Type + ")"
			}
		}
	}
	return err
}

// settleInterval is how often FinishProcesses looks at the apps that it waits for.
const settleInterval = time.Second

// FinishProcesses brings the other processes of an app in line with web once web's rollout has succeeded or been rolled
// back, even if the client hasn't waited or another brain began the rollout. Only existing processes are updated, and
// only to match their app. FinishProcesses returns when ctx ends.
func (s *Server) FinishProcesses(ctx context.Context) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		for _, rec := range s.apps.where(func(r appRecord) bool { return r.Unsettled }) {
			if err := s.finishProcesses(ctx, rec.GUID); err != nil && ctx.Err() == nil {
				s.cfg.Log.Warn("can't update the processes of an app", "app", rec.App, "err", err)
			}
			again = time.After(settleInterval)
		}

		select {
		case <-ctx.Done():
		case <-s.unsettled:
		case <-again:
		}
	}
}

func (s *Server) finishProcesses(ctx context.Context, guid string) (err error) {
	unlock, busy := s.cfg.Operations.TryLock(ctx, processesOf(guid))
	if busy != nil {
		return nil
	}
	defer unlock()

	rec, _ := s.apps.get(guid)
	if !rec.Unsettled { // the request that had the turn was refused, or has done it all
		return nil
	}

	ctx = server.WithInternalCaller(ctx, func() (app.Principal, error) { return s.rightsIn(app.ProjectOf(rec.App), rec.ChangedBy), nil })
	r := (&http.Request{URL: &url.URL{}, RemoteAddr: "127.0.0.1:0"}).WithContext(ctx)
	c := s.newCall(&loopbackWriter{header: http.Header{}}, r)
	c.background = true
	if c.lattice, err = s.clientWith(r, ""); err != nil {
		return err
	}
	return c.settle(guid)
}
