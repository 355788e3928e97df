package clustertest_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

// settleTimeout is how long a cluster may take to converge after the last repair.
const settleTimeout = 2 * time.Minute

// settle waits until what runs is what was ordered and what is reported, and begins the next round.
func (s *simulation) settle() {
	began := time.Now()
	for calm := 0; !s.t.Failed(); { // twice in a row, because a cell may not have heard of the last order yet
		time.Sleep(time.Second)
		apps := must(s.Apps(s.t.Context()))(s.t)
		problem := cmp.Or(s.checkCells(), s.checkApps(apps), s.checkTasks(), s.checkVolumes())

		switch {
		case problem == nil && calm > 0:
			s.witness.logf("SETTLED after %s", time.Since(began))
			s.witness.beginRound(apps)
			return
		case problem == nil:
			calm++
		case time.Since(began) > settleTimeout:
			s.witness.violation("%s after the last repair, %v:\n%s", settleTimeout, problem, must(json.Marshal(apps))(s.t))
		default:
			calm = 0
			s.unpauseReplacements(apps)
		}
	}
}

// unpauseReplacements unpauses the services that were paused while their containers were being replaced. A rollout or a
// drain rightly waits for a new container that was paused before it was ready.
func (s *simulation) unpauseReplacements(apps []app.Status) {
	for _, status := range apps {
		a := status.App
		rollsOut := a.Rollout != nil && a.Rollout.EndedAt.IsZero()
		if a.Orders.Pause > 0 && (rollsOut || len(status.Instances) > a.Instances) {
			s.witness.logf("UNPAUSE %s", a.Name)
			must(0, orderApp(app.OrderUnpause)(s, target{app: a}))(s.t)
		}
	}
}

func (s *simulation) checkCells() error {
	for _, c := range must(s.Cells(s.t.Context()))(s.t) {
		if c.State != app.CellAlive {
			return fmt.Errorf("cell %s is %s", c.ID, c.State)
		}
	}
	return nil
}

func (s *simulation) checkVolumes() error {
	for _, v := range must(s.Volumes(s.t.Context()))(s.t) {
		if problem := cmp.Or(v.Problem, v.Pending()); problem != "" {
			return fmt.Errorf("volume %s: %s", v.VolumeKey, problem)
		}
	}
	return nil
}

// checkApps compares what the brain reports with what it has acknowledged, and with what runs on the hosts.
func (s *simulation) checkApps(apps []app.Status) error {
	if len(apps) != len(s.accepted) {
		return fmt.Errorf("there are %d apps instead of %d", len(apps), len(s.accepted))
	}
	running := map[string]*clustertest.Process{}
	for _, n := range s.cells {
		for _, p := range n.Processes() {
			running[p.GUID] = p
		}
	}

	for _, status := range apps {
		if err := s.checkApp(status); err != nil {
			return fmt.Errorf("%s %w", status.App.Name, err)
		}
		for _, in := range status.Instances {
			if err := s.checkInstance(status.App, in, running[in.GUID]); err != nil {
				return fmt.Errorf("%s %w", in.Name(), err)
			}
			delete(running, in.GUID)
		}
	}

	if len(running) > 0 {
		return fmt.Errorf("the containers %s belong to no instance", slices.Sorted(maps.Keys(running)))
	}
	return nil
}

func (s *simulation) checkApp(status app.Status) error {
	a, want := status.App, s.accepted[status.App.Name]
	rolledBack := a.Rollout != nil && a.Rollout.Reason != ""
	if rolledBack && a.Revision != want.Revision {
		s.witness.failed(a.Name, "its rollout: "+a.Rollout.Reason)
		want.Revision = a.Revision
		s.accepted[a.Name] = want
	}

	switch {
	case a.Revision != want.Revision, a.Instances != want.Instances, a.Stopped != want.Stopped, a.Orders.Last != want.Orders.Last:
		return errors.New("has lost a change that was acknowledged")
	case a.Stopped:
		return nil
	case a.Rollout != nil && a.Rollout.EndedAt.IsZero():
		return errors.New("is still being rolled out")
	case len(status.Instances) != a.Instances:
		return fmt.Errorf("has %d instances instead of %d", len(status.Instances), a.Instances)
	}
	return nil
}

// checkInstance compares an instance with its app, and with its process, which is nil if it has none.
func (s *simulation) checkInstance(a app.App, in app.Instance, p *clustertest.Process) error {
	asleep := in.Sleep != nil && in.Sleep.State == app.SleepAsleep
	sleepsStopped := asleep && in.Sleep.Stop

	switch {
	case a.Stopped && (p != nil || in.State != app.Completed):
		return errors.New("hasn't stopped")
	case a.Stopped:
		return nil
	case a.Compose && in.Order != a.Orders.Last:
		return errors.New("hasn't taken its orders")
	case in.Paused && a.Orders.Pause == 0, asleep && a.SleepAfter == 0, in.PausedFor != "":
		return errors.New("is still paused or asleep")
	case sleepsStopped != (p == nil):
		return fmt.Errorf("is %s, but its process doesn't match that", in.State)
	case sleepsStopped:
		return nil
	case p.Frozen() != (in.Paused || asleep):
		return fmt.Errorf("has frozen=%v, but paused=%v and asleep=%v", p.Frozen(), in.Paused, asleep)
	case p.Getenv("GREETING") != a.Env["GREETING"], in.Draining, in.Stopping:
		return errors.New("hasn't been replaced")
	case in.Paused: // possibly before it was ready
		return nil
	case in.State != app.Running, in.Unready, p.CutOff():
		return fmt.Errorf("isn't ready: %s", in.Reason)
	case a.Compose && !s.witness.hasRun(p.GUID, "post_start"):
		return errors.New("runs without its post_start hook")
	case a.Orders.Pause > 0: // the instance is newer than the pause, and a request may wait for an older instance
		return nil
	case a.SleepAfter > 0: // a request would keep it awake
		return nil
	}

	if status, body := s.Get(a.Name, "/"); status != http.StatusOK {
		return fmt.Errorf("is ready, but the router answers %d %s", status, body)
	}
	return nil
}

// checkTasks forgets the tasks that have ended as they should.
func (s *simulation) checkTasks() error {
	for ; len(s.tasks) > 0; s.tasks = s.tasks[1:] {
		switch task := must(s.Task(s.t.Context(), s.tasks[0]))(s.t); {
		case task.State != app.Completed:
			return fmt.Errorf("%s is %s: %s", task.Name, task.State, task.Reason)
		case task.Failed:
			s.witness.failed(task.Name, task.Reason)
		case s.witness.startsOf(task.Name) == 0:
			return fmt.Errorf("%s has succeeded without running", task.Name)
		}
	}

	return nil
}
