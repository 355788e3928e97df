package agent_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

const (
	volumeID = "volume-1"
	idleTime = time.Minute // after which instances sleep
)

// An option changes an assignment.
type option func(*wire.Assignment)

func asApp(*wire.Assignment)     {}
func asTask(as *wire.Assignment) { as.Task = &app.TaskAssignment{} }

func asService(as *wire.Assignment) {
	as.App.Compose = true
	as.App.Check = app.Check{Type: app.CheckNone}
}

// longRunning are the kinds of instances that can be restarted.
var longRunning = map[string]option{"app": asApp, "service": asService}

func command(args ...string) option { return func(as *wire.Assignment) { as.App.Command = args } }

func restarting(policy app.RestartPolicy) option {
	return func(as *wire.Assignment) { as.App.Restart = policy }
}

func withVolume(as *wire.Assignment) {
	as.App.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	as.Volumes = []app.AssignedVolume{{ID: volumeID, Name: "data"}}
}

func withHooks(as *wire.Assignment) {
	as.App.PostStart = []app.Hook{{Command: []string{"hook", "post_start"}}}
	as.App.PreStop = []app.Hook{{Command: []string{"hook", "pre_stop"}}}
}

// strictCheck runs the program "check" every second, and excuses no failure.
var strictCheck = app.Check{Type: app.CheckCommand, Exec: []string{"check"}, Interval: app.Duration(time.Second), Failures: 1}

func withReadiness(as *wire.Assignment) { as.App.Readiness = new(strictCheck) }

// withCheck adds the kind of check whose failure has the worst effect.
func withCheck(as *wire.Assignment) {
	if as.App.Compose {
		withReadiness(as)
	} else {
		as.App.Check = strictCheck
	}
}

func sleepsFrozen(as *wire.Assignment) {
	as.Sleep = &app.SleepOrder{SleepPolicy: app.SleepPolicy{After: app.Duration(idleTime)}, Group: []string{as.App.Name}}
}

func sleepsStopped(as *wire.Assignment) {
	sleepsFrozen(as)
	as.Sleep.Stop = true
}

// A placement is an instance that the brain has assigned to the cell.
type placement struct {
	*cell
	as wire.Assignment
}

// place assigns an instance of an app that serves HTTP, unless the options say otherwise.
func (c *cell) place(name string, options ...option) *placement {
	p := &placement{cell: c, as: wire.Assignment{ID: app.NewGUID()}}
	p.as.App = app.App{Name: name, Spec: app.Spec{Image: "image", Ports: []int{app.DefaultPort}}}
	p.as.App.Revision = 1
	p.update(options...)
	return p
}

// run is place, and waits until the instance is ready.
func (c *cell) run(name string, options ...option) *placement {
	c.Helper()
	p := c.place(name, options...)
	p.awaitReady()
	return p
}

func (p *placement) update(options ...option) {
	for _, change := range options {
		change(&p.as)
	}
	p.as.App = p.as.App.WithDefaults()
	p.replaceBy(p.as)
}

func (p *placement) remove() { p.replaceBy() }

func (p *placement) replaceBy(next ...wire.Assignment) {
	p.brain.change(func() {
		list := &p.brain.desired.Assignments
		if p.as.Task != nil {
			list = &p.brain.desired.Tasks
		}
		others := slices.DeleteFunc(slices.Clone(*list), func(as wire.Assignment) bool { return as.ID == p.as.ID })
		*list = append(others, next...)
	})
}

func (p *placement) order(action app.OrderAction) { p.send(app.Order{Action: action}) }

func (p *placement) send(o app.Order) {
	p.Log("order:", o.Action, o.Signal)
	p.as.App = p.as.App.WithOrder(o, time.Now())
	p.update()
}

// status returns the zero value if the agent doesn't have the instance.
func (p *placement) status() app.Instance {
	for _, in := range p.agent.Instances() {
		if in.ID == p.as.ID {
			return in
		}
	}
	return app.Instance{}
}

// process returns the newest running main process of the app, or nil.
func (p *placement) process() *fakehost.Process {
	for _, process := range slices.Backward(p.host.Processes()) {
		if process.App == p.as.App.Name {
			return process
		}
	}
	return nil
}

func (p *placement) frozen() bool {
	process := p.process()
	return process != nil && process.Frozen()
}

func (p *placement) asleep() bool {
	s := p.status().Sleep
	return s != nil && s.State == app.SleepAsleep
}

func (p *placement) ready() bool {
	s := p.status()
	return s.State == app.Running && !s.Unready && !s.Stopping && !s.NotListening && !s.Paused && p.process() != nil && !p.frozen()
}

func (p *placement) awaitReady() {
	p.Helper()
	p.await("the instance is ready", p.ready)
}

func (p *placement) awaitAsleep() {
	p.Helper()
	p.await("the instance sleeps", func() bool {
		if p.as.Sleep.Stop {
			return p.asleep() && p.count(fakehost.Remove) == p.count(fakehost.Start)
		}
		return p.asleep() && p.frozen()
	})
}

func (p *placement) awaitState(state app.State) app.Instance {
	p.Helper()
	p.await(fmt.Sprint("the instance is ", state), func() bool { return p.status().State == state })
	return p.status()
}

func (p *placement) awaitCause(cause app.Cause) {
	p.Helper()
	p.await(fmt.Sprint("the cause is ", cause), func() bool { return p.status().Cause == cause })
}

// awaitStart waits until the app's nth container is ready.
func (p *placement) awaitStart(n int) {
	p.Helper()
	p.await(fmt.Sprintf("container %d is ready", n), func() bool { return p.count(fakehost.Start) >= n && p.ready() })
	p.wantCount(fakehost.Start, n)
}

// awaitGone waits until the cell's only instance is gone, and checks that it has left nothing behind.
func (p *placement) awaitGone() {
	p.Helper()
	p.await("the instance is gone", func() bool { return p.status().ID == "" })

	containers, _ := p.host.List(p.Context())
	kept, _ := p.host.ListKept(p.Context())
	records, _ := filepath.Glob(filepath.Join(p.cfg.Dir, "*.json"))
	if len(containers)+len(kept)+len(records)+p.host.Reserved() > 0 {
		p.Fatalf("left behind: containers %v, files %v, records %v, %d addresses", containers, kept, records, p.host.Reserved())
	}
}

// history returns the details of the app's events of one kind.
func (p *placement) history(op fakehost.Op) (details []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.events {
		if e.Op == op && e.Process.App == p.as.App.Name {
			details = append(details, e.Detail)
		}
	}
	return details
}

func (p *placement) count(op fakehost.Op) int { return len(p.history(op)) }

func (p *placement) wantCount(op fakehost.Op, want int) {
	p.Helper()
	if got := p.count(op); got != want {
		p.Fatalf("got %d events of the kind %s, want %d; the instance is %+v", got, op, want, p.status())
	}
}

func (p *placement) wantHistory(op fakehost.Op, want ...string) {
	p.Helper()
	if got := p.history(op); !slices.Equal(got, want) {
		p.Fatalf("got the events %q of the kind %s, want %q", got, op, want)
	}
}

// request sends a request as a router would. The channel gets nil once the instance has answered.
func (p *placement) request(path string) <-chan error {
	url := fmt.Sprintf("http://%s:%d%s", p.status().IP, app.DefaultPort, path)
	client := http.Client{Timeout: 10 * time.Minute, Transport: &http.Transport{DialContext: p.host.Config.Dial, DisableKeepAlives: true}}
	result := make(chan error, 1)
	go func() {
		resp, err := client.Get(url)
		if err == nil {
			err = resp.Body.Close()
		}
		result <- err
	}()
	return result
}

// session runs a command as 'ltc exec' would. The channel gets nil once the command has run.
func (p *placement) session() <-chan error {
	guid := p.status().GUID
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(p.Context(), 10*time.Minute)
		defer cancel()
		done, err := p.agent.KeepAwake(ctx, guid)
		if err != nil {
			result <- err
			return
		}
		defer done()

		process, err := p.agent.Exec(ctx, guid, cells.Command{Args: []string{"sleep", "0"}})
		if err == nil {
			_, err = process.Wait()
		}
		result <- err
	}()
	return result
}

// beginBackup returns once the users of the volume are paused. end returns the result of the pause.
func (c *cell) beginBackup() (end func() error) {
	c.Helper()
	paused, finish := make(chan struct{}), make(chan struct{})
	result := make(chan error, 1)
	go func() {
		result <- c.agent.WhilePaused(c.Context(), []string{volumeID}, "a backup", time.Hour, func(ctx context.Context) error {
			close(paused)
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return nil
		})
	}()

	select {
	case <-paused:
		c.Log("the backup begins")
	case err := <-result:
		c.Fatalf("the backup didn't begin: %v", err)
	case <-time.After(10 * time.Minute):
		c.Fatal("the backup never begins")
	}
	return func() error {
		c.Log("the backup ends")
		close(finish)
		return <-result
	}
}
