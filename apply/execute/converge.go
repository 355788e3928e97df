package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/inspect"
	"lattice/apply/manifest"
	"lattice/apply/plan"
)

// A convergence carries out the steps of Compose services. Each step has a goroutine, which only waits for the
// service's dependencies.
type convergence struct {
	*Executor
	plan.UpOptions
	job      Job
	services []*service // in dependency order
	release  *release   // nil for a start or a restart

	restarting     bool // containers that run are stopped, and started again
	isLeftToLeader bool // the command has lost sight of the job, which the leader goes on with

	onOrdered func(*service) // called before a service's ordered is closed; may be nil
	commit    func() error   // if not nil, it makes the release final before apps are pruned
	ports     await.PortWarnings

	stopped []plan.Handover // whose predecessors this command has stopped

	output sync.Mutex         // keeps the lines that announce a step together
	giveUp context.CancelFunc // ends the waits for dependencies and for health
}

// A service is a Step that is being carried out. The service's goroutine sets the fields, including the step's, before
// closing ordered. After that, the goroutine only sets startErr before closing started, and plan.Step.Err before closing
// done.
type service struct {
	*plan.Step
	ordered chan struct{} // the brain knows all that the service has to do, or never will
	started chan struct{} // its containers have started, or never will
	done    chan struct{} // the new version has also replaced the old version, if any

	sent     bool   // the brain has accepted the step
	start    bool   // containers that don't run are started
	launched bool   // containers were told to start, so plan.Step.Have is outdated
	rollout  uint64 // the revision that replaces a running revision, or 0
	startErr error

	began      time.Time   // when the job began
	isFollowed atomic.Bool // a wait shows its output

	endOrdering func() // closes ordered, once
}

// errSkipped is the error of a service that didn't start because another one has failed, whose error says why.
var errSkipped = errors.New("another service has failed")

func newConvergence(e *Executor, job Job) *convergence {
	c := &convergence{Executor: e, UpOptions: job.Options, job: job}
	for i := range job.Steps {
		step := &job.Steps[i]
		if !step.IsApp() || (job.Applying && !step.Want.Compose) {
			continue
		}

		s := &service{
			Step:    step,
			began:   time.Now(),
			start:   !c.NoStart && !c.leaves(step),
			ordered: make(chan struct{}),
			started: make(chan struct{}),
			done:    make(chan struct{}),
		}
		s.endOrdering = sync.OnceFunc(func() { close(s.ordered) })
		c.services = append(c.services, s)
	}

	if job.Applying {
		c.AwaitHealth = !e.NoWait
	}
	return c
}

// endOrdering ends the waits for services that will get no more orders, because the job is over.
func (c *convergence) endOrdering() {
	for _, s := range c.services {
		s.endOrdering()
	}
}

// leaves reports whether only the dependencies of a step are wanted.
func (c *convergence) leaves(s *plan.Step) bool { return c.DepsOnly && s.Named }

// startOnlyChanged limits the starts to changed services, and to one-shot services that have failed or that a changed
// service waits for. With keepStopped, only the latter is a reason to start a stopped service.
func (c *convergence) startOnlyChanged(keepStopped bool) {
	needed := map[string]bool{}
	for _, s := range slices.Backward(c.services) {
		failed := slices.ContainsFunc(s.Have.Instances, func(in app.Instance) bool { return !in.Succeeded() })
		s.start = (s.HasChanges() && !s.Have.App.Stopped) || (s.OneShot && (needed[s.App] || failed || s.HasChanges()))
		neverRan := len(s.Have.Instances) > 0 && !slices.ContainsFunc(s.Have.Instances, func(in app.Instance) bool {
			return in.ContainerState() != app.ContainerCreated
		})
		s.start = s.start || neverRan // a dependency failed last time
		s.start = s.start || (s.MustRun && s.Have.App.Stopped)
		if keepStopped && s.Have.App.Stopped {
			s.start = s.OneShot && needed[s.App]
		}

		for _, d := range s.DependsOn {
			needed[d.App] = needed[d.App] || needed[s.App] || s.start
		}
	}
}

// find returns the service of an app, or nil if the deployment doesn't cover it.
func (c *convergence) find(name string) *service {
	if i := slices.IndexFunc(c.services, func(s *service) bool { return s.App == name }); i >= 0 {
		return c.services[i]
	}
	return nil
}

// haltOutdated stops the services that change and have no old version to keep. Their new containers then wait for their
// turn, and a failure doesn't make the brain go back to the old containers. haltOutdated must run before changes of
// secrets, which start rollouts.
func (c *convergence) haltOutdated(ctx context.Context) error {
	for _, s := range c.services {
		outdated := (s.Recreates() && (c.NoStart || !s.IsServing())) || (s.HasChanges() && s.IsIdle() && !s.IsRunning())
		isScheduled := len(s.Have.App.Origin.Schedules) > 0 // it has no containers, and a stop would outlast a failure
		if !outdated || isScheduled || s.Have.App.Stopped || c.leaves(s.Step) {
			continue
		}
		if err := c.order(ctx, s, app.Order{Action: app.OrderStop, Timeout: c.StopTimeout}); err != nil {
			return err
		}
		s.Have.App.Stopped = true
	}

	return nil
}

// order stops or starts a service, without waiting for it.
func (c *convergence) order(ctx context.Context, s *service, o app.Order) (err error) {
	if s.Have.App.Compose || (s.sent && s.Stored.Compose) {
		_, err = c.Brain.Order(ctx, s.App, o)
	} else { // the files are about to take over a plain app
		_, err = c.Brain.SetStopped(ctx, s.App, o.Stops())
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", o.Action, s.App, err)
	}
	return nil
}

// run carries out all steps, and sets their results.
func (c *convergence) run(ctx context.Context) {
	patient, giveUp := context.WithCancel(ctx)
	defer giveUp()

	c.giveUp = giveUp
	var all sync.WaitGroup
	for _, s := range c.services {
		all.Go(func() { c.converge(ctx, patient, s) })
	}
	all.Wait()
	if !c.AwaitHealth || c.NoStart || patient.Err() != nil {
		return
	}

	for _, s := range c.services {
		if s.Err == nil && s.start {
			all.Go(func() { s.Err = c.giveUpAfter(apply.Guard(func() error { return c.awaitWorking(patient, s) })) })
		}
	}
	all.Wait()
}

// giveUpAfter returns err. Unless it is nil, the command has failed, and nothing more is waited for that could take long.
func (c *convergence) giveUpAfter(err error) error {
	if errors.Is(err, context.Canceled) {
		return errSkipped
	}
	if err != nil && !errors.Is(err, errSkipped) && !c.job.Applying {
		c.giveUp()
	}
	return err
}

// results returns the steps that have nothing left to send, and the errors of all steps.
func (c *convergence) results() (begun []*plan.Step, failed []error) {
	for _, s := range c.services {
		if s.sent || (!s.HasChanges() && !c.leaves(s.Step)) {
			begun = append(begun, s.Step)
		}
		same := func(err error) bool { return err.Error() == s.Err.Error() } // several may wait for one service
		if s.Err != nil && !errors.Is(s.Err, errSkipped) && !slices.ContainsFunc(failed, same) {
			failed = append(failed, s.Err)
		}
	}
	return begun, failed
}

// converge carries out a step. Dependent services can start as soon as the step's containers have started, without
// waiting while the brain watches the new version of an update. patient ends early if another step fails.
func (c *convergence) converge(ctx, patient context.Context, s *service) {
	defer close(s.done)
	restoreTimeout := func() {}
	defer func() { restoreTimeout() }()

	err := apply.Guard(func() error { return c.awaitTurn(ctx, patient, s) })
	if errors.Is(err, errSkipped) && ctx.Err() == nil && (s.HasChanges() || !s.IsRunning()) {
		c.Progress.Info("%s was skipped, because another service has failed.", s.App)
	}
	if err == nil && !c.leaves(s.Step) {
		err = apply.Guard(func() error {
			restoreTimeout = c.useStopTimeout(ctx, s)
			return c.launch(ctx, s)
		})
	}

	if c.onOrdered != nil {
		c.onOrdered(s)
	}
	s.endOrdering()
	if err == nil && s.launched && !c.NoWait {
		err = apply.Guard(func() error { return c.awaitStart(ctx, s) })
	}

	s.startErr = c.giveUpAfter(err)
	close(s.started)
	s.Err = s.startErr
	if s.rollout != 0 && !c.NoWait && (err == nil || errors.Is(err, errSkipped)) {
		s.Err = c.quietly(c.Env, s).Rollout(ctx, s.rollout)
	}
}

// awaitStart waits until the containers of a service have started, and reports them.
func (c *convergence) awaitStart(ctx context.Context, s *service) error {
	if _, err := c.quietly(c.Env, s).Service(ctx, s.hasStarted()); err != nil {
		return err
	}
	c.reportStart(s)
	return nil
}

// awaitTurn does all that comes before the launch of a service: it creates the containers, waits for the dependencies, and runs the
// pre_start hooks.
func (c *convergence) awaitTurn(ctx, patient context.Context, s *service) error {
	if err := c.prepare(ctx, s); err != nil {
		return err
	}

	getsNewProcesses := s.start || (s.HasChanges() && !s.Have.App.Stopped)
	if !c.NoStart && (!c.job.Applying || getsNewProcesses) {
		if err := c.awaitDependencies(patient, s); err != nil {
			return err
		}
	}

	if s.start && !c.restarting && (s.Recreates() || !s.IsRunning()) {
		return preStart(ctx, c.Env, s.Want)
	}
	return nil
}

// prepare creates the containers that have to wait for their start.
func (c *convergence) prepare(ctx context.Context, s *service) (err error) {
	if c.leaves(s.Step) || (s.Action != plan.Create && !(s.Have.App.Stopped && s.HasChanges())) {
		return nil
	}

	s.Want.Stopped = s.Action == plan.Create && (!s.start || len(s.DependsOn) > 0 || len(s.Want.PreStart) > 0)
	if err := c.sendService(ctx, s); err != nil {
		return err
	}
	if s.Action == plan.Create && s.start {
		s.Have.App.Stopped, s.launched = s.Want.Stopped, !s.Want.Stopped
		return nil
	}

	s.Have, err = c.quietly(c.Env, s).Service(ctx, isAtRest)
	return err
}

// launch sends the rest of the step, and starts the containers that don't run.
func (c *convergence) launch(ctx context.Context, s *service) (err error) {
	if s.HasChanges() && !s.sent {
		if err := c.sendService(ctx, s); err != nil {
			return err
		}
		if r := s.Stored.Rollout; r != nil && (s.NewSecret || s.Stored.Revision != s.Have.App.Revision) {
			s.rollout = r.To
			s.launched = true
			return nil
		}
		s.launched = !c.NoStart && s.Want.Instances != s.Have.App.Instances
	}

	if s.start && s.IsRunning() && c.followsRecreation(s) {
		if err := control.StopServices(ctx, c.Env, []app.Status{s.Have}, c.StopTimeout); err != nil {
			return err
		}
		if s.Have, err = c.Brain.App(ctx, s.App); err != nil {
			return fmt.Errorf("restart %s: %w", s.App, err)
		}
	}

	switch {
	case c.restarting:
		c.report(s, "Restarting")
		s.launched = true
		return c.order(ctx, s, app.Order{Action: app.OrderRestart, Timeout: c.StopTimeout})
	case s.start && !s.launched && !s.Have.App.Stopped && inspect.HasContainer(s.Have, app.ContainerPaused):
		return &apply.Failure{
			Kind: apply.Failed,
			Err:  fmt.Errorf("can't start %s: it is paused", s.Want.ContainerName(0)),
			Hint: "'compose unpause' lets it continue",
		}
	case s.start && s.IsIdle():
		if err := c.order(ctx, s, app.Order{Action: app.OrderStart}); err != nil {
			return err
		}
		s.launched = true
	case s.start && !s.launched && !s.allRun():
		s.launched = true // by an earlier command
	case !s.launched && s.IsRunning():
		c.report(s, "Running")
	}

	return nil
}

// useStopTimeout lets the running containers that a step replaces or removes have StopTimeout, until restore is called.
func (c *convergence) useStopTimeout(ctx context.Context, s *service) (restore func()) {
	if c.StopTimeout == nil || s.sent || (!s.Recreates() && s.Want.Instances >= s.Have.App.Instances) {
		return func() {}
	}

	usual := s.Want.StopGrace
	s.Action = plan.Update
	s.SecretOnly = false
	s.Want.StopGrace = max(*c.StopTimeout, app.Duration(time.Millisecond)) // 0 is the default

	return func() {
		if err := changeScale(context.WithoutCancel(ctx), c.Env, s.App, func(a *app.App) { a.StopGrace = usual }); err != nil {
			c.Progress.Warn("%s keeps the timeout as its stop_grace_period until you run '%s update %[1]s --stop-grace %[3]s': %[4]v",
				s.App, c.ProgramName(), usual, err)
		}
	}
}

// changeScale changes settings of an app that need no new containers. An app that is gone is no error.
func changeScale(ctx context.Context, e *apply.Env, name string, change func(*app.App)) error {
	now, err := e.Brain.App(ctx, name)
	if err != nil || now.App.Image == "" { // it was removed
		return apply.IgnoreNotFound(err)
	}

	if app.ReleaseKeyFromContext(ctx) == "" {
		ctx = app.OutsideReleases(ctx)
	}

	want := now.App
	change(&want)
	if len(appdiff.Diff(now.App, want)) > 0 {
		_, err = e.Brain.UpdateApp(ctx, want, app.RolloutOptions{}, false)
	}
	return apply.IgnoreNotFound(err)
}

// followsRecreation reports whether s is to be restarted because a service that it depends on gets new containers.
func (c *convergence) followsRecreation(s *service) bool {
	return slices.ContainsFunc(s.DependsOn, func(d manifest.Dependency) bool {
		before := c.find(d.App)
		return d.Restart && before != nil && before.Recreates()
	})
}

// sendService creates or updates the app of a service, or replaces its containers.
func (c *convergence) sendService(ctx context.Context, s *service) (err error) {
	if (s.Action == plan.Create && c.job.Applying) || (len(s.Changes) > 0 && (c.job.Applying || s.Recreates())) {
		c.output.Lock()
		shown := *s.Step // the foreground of 'up' turns the implied restart policy off and on, which is no change of the files
		shown.Changes = slices.DeleteFunc(slices.Clone(s.Changes), func(change app.Change) bool {
			return !c.job.Applying && s.ImpliedRestart && change.What == appdiff.LabelRestart
		})
		c.Steps.StepBegins(shown)
		c.output.Unlock()
	}

	renew := c.RenewVolumes && s.Recreates()
	if renew {
		s.Action = plan.Update
		s.SecretOnly = false
	}

	if err := send(ctx, c.Env, s.Step, app.RolloutOptions{RenewVolumes: renew}); err != nil {
		return err
	}
	if s.Forced && s.Stored.Revision <= s.Have.App.Revision {
		if s.Stored, err = c.Brain.Restart(ctx, s.App, -1); err != nil {
			return fmt.Errorf("recreate %s: %w", s.App, err)
		}
	}

	s.sent = true
	if s.Action == plan.Create {
		c.report(s, "Created")
	} else if s.Recreates() {
		c.report(s, "Recreated")
	}
	return nil
}

// quietly returns the waits for a service.
func (c *convergence) quietly(e *apply.Env, s *service) await.Quiet {
	return await.Quiet{Env: e, App: s.App, Ports: &c.ports}
}

// report says in Docker's words what has happened to the containers of a service.
func (c *convergence) report(s *service, word string) {
	if !c.job.Applying {
		c.ReportContainers(s.Want, word)
	}
}

// reportStart reports each container as newly started, already running, or removed by scaling.
func (c *convergence) reportStart(s *service) {
	for i := 0; i < max(s.Want.Instances, s.Have.App.Instances) && !c.job.Applying; i++ {
		word := "Started"
		switch ran := func(in app.Instance) bool { return in.Index == i && in.Started() }; {
		case i >= s.Want.Instances:
			word = "Removed"
		case !c.restarting && !s.Recreates() && slices.ContainsFunc(s.Have.Instances, ran):
			word = "Running"
		}
		c.Progress.Info(" Container %s %s", s.Want.ContainerName(i), word)
	}
}
