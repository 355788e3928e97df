package lifecycle

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
)

// A world is everything around Step: a brain, a disk, a container, and jobs that advance in a random order.
// It fails the test when a job is asked to do something harmful.
type world struct {
	t      *testing.T
	random *rand.Rand
	now    time.Time
	trace  []any

	// These survive a restart of the agent.
	as        wire.Assignment
	unwanted  bool
	lapsed    string
	disk      []byte
	container *container
	held      bool // connections wait
	starts    int
	signals   int
	faults    map[Job]*Failure // each fails the next such job
	stubborn  bool             // processes ignore their stop signal
	client    string           // has an open connection
	peers     []string         // the apps of the group that have an open connection
	inKernel  bool             // one process can't be frozen, so a freeze stops the others and doesn't end

	s         State
	jobs      [JobCount]*worldJob
	capture   string // "", "announced", "begun" or "reading"
	inSession bool
	probing   bool

	events    int
	killAfter int // the agent is killed after this event; 0 means never
}

type container struct {
	guid   string
	frozen bool
	exit   *cells.Exit
}

type worldJob struct {
	s         State
	stage     int
	began     time.Time
	cancelled bool
	results   []Event // yet to be sent
}

var testCell = Cell{ID: "c", CanSleep: true}

func newWorld(t *testing.T, kind string, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), faults: map[Job]*Failure{}}
	w.trace = []any{kind, seed}
	w.as.ID = "p"
	w.as.App.Name = "db"
	w.as.App.StopGrace = app.Duration(10 * time.Second)

	for word := range strings.FieldsSeq(kind) {
		switch word {
		case "app":
		case "service":
			w.as.App.Compose = true
		case "task":
			w.as.Task = &app.TaskAssignment{}
			w.as.Task.Timeout = app.Duration(90 * time.Second)
		case "checked":
			w.as.App.Readiness = &app.Check{Type: app.CheckPort}
		case "freezes", "stops":
			w.as.Sleep = &app.SleepOrder{SleepPolicy: app.SleepPolicy{After: app.Duration(30 * time.Second), Stop: word == "stops"}}
		default:
			w.as.App.Restart = app.RestartPolicy(word)
		}
	}

	w.act(New(NewRecord("store", w.as, w.now), testCell, w.now))
	return w
}

func (w *world) require(ok bool, what string) {
	if ok {
		return
	}

	var trace strings.Builder
	for _, e := range w.trace {
		fmt.Fprintf(&trace, "\n%T %.60s", e, fmt.Sprint(e))
	}
	w.t.Fatalf("not true that %s; phase %s, status %s, container %+v, after:%s", what, w.s.Phase, w.summary(), w.container, &trace)
}

func (w *world) alive() bool { return w.container != nil && w.container.exit == nil }

func (w *world) exit(code int) {
	if w.alive() {
		w.container.exit = &cells.Exit{Code: code, At: w.now}
	}
}

func (w *world) send(e Event) {
	w.trace = append(w.trace, e)
	w.events++
	w.require(w.events < 20000, "the machine comes to rest")
	w.act(Step(w.s, e, w.now))
}

func (w *world) act(s State, actions []Action) {
	w.s = s
	for _, action := range actions {
		switch a := action.(type) {
		case Run:
			w.require(w.jobs[a.Job] == nil, "a job runs only once at a time")
			w.jobs[a.Job] = &worldJob{s: s, began: w.now}
		case Cancel:
			w.jobs[a.Job].cancelled = true
		}
	}
}

func (w *world) sendAssignment() {
	if w.unwanted {
		w.send(Unassigned{Store: "store"})
	} else {
		w.send(Assigned{Store: "store", Assignment: new(w.as)})
	}
}

func (w *world) savedRecord() (r Record) {
	w.require(json.Unmarshal(w.disk, &r) == nil, "there is a record")
	return r
}

// restart kills the agent, and starts another.
func (w *world) restart() {
	w.trace = append(w.trace, "the agent is killed")
	w.jobs = [JobCount]*worldJob{}
	w.capture = ""
	w.inSession = false
	w.probing = false
	w.held = false

	if w.disk == nil {
		w.require(w.container == nil, "every container has a record")
		w.act(New(NewRecord("store", w.as, w.now), testCell, w.now))
	} else {
		r := w.savedRecord()
		found := FoundNothing
		if w.container != nil {
			w.require(w.container.guid == r.GUID, "every container has a record")
			found = FoundContainer
		} else if r.SleepsStopped() {
			w.held = true
			found = FoundAddress
		}
		w.act(Restore(r, testCell, found, w.now))
	}

	w.sendAssignment()
	w.send(LeaseChanged{Lapsed: w.lapsed})
}

// step lets one job or the capture advance, and reports whether any could.
func (w *world) step() bool {
	if w.killAfter > 0 && w.events >= w.killAfter {
		w.killAfter = 0
		w.restart()
	}
	w.require(w.capture != "reading" || !w.alive() || w.container.frozen, "nothing writes during a capture")
	if w.advanceCapture() {
		return true
	}

	for _, i := range w.random.Perm(int(JobCount)) {
		job := w.jobs[i]
		switch {
		case job == nil:
		case len(job.results) > 0:
			e := job.results[0]
			job.results = job.results[1:]
			if _, done := e.(Done); done {
				w.jobs[i] = nil
			}
			w.send(e)
			return true
		default:
			job.results = w.work(Job(i), job)
			if job.results != nil {
				job.stage++
				return true
			}
		}
	}

	return false
}

func (w *world) advanceCapture() bool {
	still, failure := w.s.Captured("id")
	switch {
	case w.capture == "announced" && w.s.Quiet():
		w.capture = "begun"
		w.send(CaptureBegan{ID: "id"})
	case w.capture == "begun" && failure != nil:
		w.capture = ""
		w.send(CaptureEnded{ID: "id"})
	case w.capture == "begun" && still:
		w.capture = "reading"
	default:
		return false
	}

	return true
}

// pass lets time pass, while jobs take no time.
func (w *world) pass(d time.Duration) {
	for end := w.now.Add(d); ; {
		for w.step() {
		}
		if !w.now.Before(end) {
			return
		}

		next := end
		if w.jobs[JobStop] != nil && end.Sub(w.now) > time.Second {
			next = w.now.Add(time.Second)
		}
		if due := w.s.Deadline(); !due.IsZero() && !due.After(next) {
			w.now = due
			w.send(Tick{})
		} else {
			w.now = next
		}
	}
}

// work takes the next step of a job. It returns the job's next events, or nil if the job has to wait.
func (w *world) work(j Job, job *worldJob) []Event {
	done := Done{Job: j}
	if job.cancelled {
		return []Event{Done{j, &Failure{Reason: "cancelled"}}}
	}
	if f := w.faults[j]; f != nil {
		delete(w.faults, j)
		return []Event{Done{j, f}}
	}

	switch j {
	case JobSave:
		w.disk, _ = json.Marshal(job.s.Record)
	case JobFreeze:
		if w.alive() {
			w.container.frozen = job.s.FreezeTarget() != Thawed
			if w.container.frozen && w.inKernel {
				return nil
			}
		}
	case JobStart:
		return w.start(job)
	case JobWait:
		return w.wait()
	case JobWatch:
		return w.watch(job)
	case JobSignal:
		w.signals++
	case JobStop:
		return w.stop(job)
	case JobKill:
		w.require(w.capture != "reading" || !w.alive(), "a kill waits for a capture")
		w.exit(137)
	case JobTap:
		if job.stage > 0 {
			return nil
		}
		return []Event{TapOpened{}}
	case JobInspect:
		return []Event{Inspected{UsedBy: w.client, Clients: w.peers, OwnsNetwork: true}, done}
	case JobReclaim:
		return []Event{Swapped{}, done}
	case JobHoldTraffic, JobReleaseTraffic:
		w.held = j == JobHoldTraffic
	case JobRemove:
		w.require(!w.alive(), "a process is stopped before its container is removed")
		w.container = nil
		return []Event{Removed{LogSeq: 7}, done}
	case JobVisit, JobReleaseVolumes:
		w.require(w.container == nil, "only one container uses the data")
	case JobDelete:
		w.require(w.container == nil && !w.held && w.unwanted, "a record is deleted last, and only when asked")
		w.disk = nil
	}

	return []Event{done}
}

func (w *world) start(job *worldJob) []Event {
	if job.stage == 0 && w.lapsed == "" {
		e := Prepared{GUID: fmt.Sprint("guid", w.events), Attachment: cells.Attachment{IP: netip.MustParseAddr("10.0.0.2")}}
		return []Event{Noted{Reason: "waiting"}, Pulling{&app.PullProgress{}}, e}
	}
	if w.s.Phase != Launching {
		return nil
	}

	w.require(w.container == nil, "an instance has one container")
	w.require(w.savedRecord().GUID == w.s.GUID, "a container is recorded before it starts")
	w.require(w.as.Task == nil || w.starts == 0, "a task starts at most once")
	w.starts++
	w.container = &container{guid: w.s.GUID}
	w.send(LeaseChanged{Lapsed: w.lapsed})
	return []Event{Done{Job: JobStart}}
}

func (w *world) wait() []Event {
	if w.alive() {
		return nil
	}

	e := Exited{Exit: *w.container.exit, Why: Failure{Reason: "exited", Kind: FailureExit}}
	if e.Exit.Code == 0 {
		e.Why.Cause = app.CauseCompleted
	}
	return []Event{e, Done{Job: JobWait}}
}

func (w *world) watch(job *worldJob) []Event {
	if job.stage > 0 || w.as.Task != nil || !w.s.allows(NeedCheck) {
		return nil
	}
	w.require(!w.alive() || !w.container.frozen, "checks wait for the thaw")

	var events []Event
	if job.s.HealthyAt.IsZero() {
		events = []Event{Started{}, Listening{}}
	} else if job.s.SleepsStopped() {
		events = []Event{Woke{}}
	}
	if w.as.App.Readiness != nil {
		events = append(events, Checked{Status: app.HealthHealthy})
	}
	return events
}

func (w *world) stop(job *worldJob) []Event {
	freezerWorks := job.s.jobs[JobFreeze].failures == 0
	w.require(!w.alive() || !w.container.frozen || !freezerWorks, "a process isn't frozen during its hooks and its grace period")

	switch {
	case !w.stubborn || !w.alive():
		w.exit(143)
		return []Event{Done{Job: JobStop}}
	case w.now.Sub(job.began) < job.s.StopGrace():
		return nil
	}
	w.exit(137)
	return []Event{Killed{Reason: "too slow"}, Done{Job: JobStop}}
}

// summary returns the status in a word, such as "running", "crashed:200ms" or "failed:disk".
func (w *world) summary() string {
	v := w.s.Status()
	text := strings.ToLower(v.StateText())
	switch {
	case w.s.Phase == Gone:
		return "gone"
	case v.Task != nil && v.State == app.Completed && !v.Task.Failed:
		return "completed"
	case v.State == app.Crashed:
		return fmt.Sprint(text, ":", v.RetryAt.Sub(w.now))
	case !slices.Contains([]app.Cause{"", app.CauseStopped, app.CauseCompleted}, v.Cause):
		return text + ":" + string(v.Cause)
	}

	return text
}
