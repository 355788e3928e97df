package lifecycle

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
)

func TestRecordsWithFewFieldsAreResumed(t *testing.T) {
	const healthy = `"guid": "g", "healthy_at": "2001-01-01T00:00:00Z"`
	for _, tt := range []struct {
		kind, fields string
		container    *container
		want         string
	}{
		{"app", healthy, &container{guid: "g"}, "running"},
		{"app", healthy + `, "paused": true`, &container{guid: "g", frozen: true}, "running"},
		{"app", healthy + `, "frozen": "g"`, &container{guid: "g", frozen: true}, "running"},
		{"app no", `"idle": true, "cause": "completed"`, nil, "completed"},
		{"app freezes", healthy + `, "sleep": {"guid": "g"}`, &container{guid: "g", frozen: true}, "sleeping"},
		{"app stops", healthy + `, "sleep": {"guid": "g", "stopped": true}`, nil, "sleeping"},
		{"service", healthy + `, "container": {"created_at": "2001-01-01T00:00:00Z", "paused": true}`, &container{guid: "g"}, "paused"},
		{"task", `"idle": true, "run": {"started_at": "2001-01-01T00:00:00Z", "ended_at": "2001-01-01T00:00:01Z"}`, nil, "completed"},
	} {
		w := newWorld(t, tt.kind, 0)
		assignment, _ := json.Marshal(w.as)
		w.disk = fmt.Appendf(nil, `{"store": "store", "assignment": %s, %s}`, assignment, tt.fields)
		w.container = tt.container

		w.restart()
		w.pass(time.Second)
		w.require(w.summary() == tt.want && w.starts == 0, "the instance is "+tt.want+" without a start")
		w.requireFrozenWhileHeld()
	}
}

func TestContainerOfADamagedRecordIsAdopted(t *testing.T) {
	for _, kind := range []string{"app", "service", "task"} {
		w := story{kind: kind, steps: "0s"}.tell(t, 0, 0)
		r := NewRecord("store", w.as, w.now)
		r.Adopt(cells.Container{GUID: w.container.guid, Started: w.now})
		w.jobs = [JobCount]*worldJob{}
		w.disk = nil

		w.act(New(r, testCell, w.now))
		w.pass(0)
		w.require(w.summary() == "running" && w.starts == 1 && w.savedRecord().GUID == r.GUID, "the container is adopted")
	}
}

func TestStrays(t *testing.T) {
	for _, kind := range []string{"app", "task"} {
		w := story{kind: kind, steps: "0s"}.tell(t, 0, 0)
		w.send(Unassigned{Store: "another"})
		w.pass(time.Minute)
		w.require(w.s.Stray() && w.alive(), "a stray keeps running")

		w.unwanted = true
		if kind == "task" {
			w.pass(app.DefaultTaskTTL + time.Hour)
			w.send(Unassigned{Store: "another"})
		} else {
			w.send(Discarded{})
		}
		w.pass(time.Second)
		w.require(w.s.Phase == Gone, "a stray is removed in the end")
	}
}

func TestVolumesOfAnAssignment(t *testing.T) {
	w := newWorld(t, "service", 0)
	for _, tt := range []struct{ assigned, want app.AssignedVolume }{
		{app.AssignedVolume{ID: "a", MustExist: true, Epoch: 2}, app.AssignedVolume{ID: "a", MustExist: true, Epoch: 2}},
		{app.AssignedVolume{ID: "a", Epoch: 1}, app.AssignedVolume{ID: "a", MustExist: true, Epoch: 2}}, // a late message
		{app.AssignedVolume{ID: "restored"}, app.AssignedVolume{ID: "restored"}},
	} {
		w.as.Volumes = []app.AssignedVolume{tt.assigned}
		w.sendAssignment()
		w.pass(0)
		if got := w.savedRecord().Assignment.Volumes; !reflect.DeepEqual(got, []app.AssignedVolume{tt.want}) {
			t.Errorf("got %+v, want %+v", got, tt.want)
		}
	}
}

func TestUsageAndListeners(t *testing.T) {
	w := story{kind: "app", steps: "0s"}.tell(t, 0, 0)
	scan := Scanned{Closed: []app.ClosedPort{{Port: 81}}}
	w.send(scan)
	w.send(Measured{GUID: w.s.GUID})
	w.require(w.summary() == "running", "a new instance has time to open its ports")

	w.pass(4 * time.Second)
	w.send(scan)
	w.send(Measured{GUID: w.s.GUID, Usage: cells.Usage{CPU: time.Second, MemoryBytes: 5}})
	w.send(Measured{GUID: "an earlier container"})
	w.send(DiskMeasured{Bytes: 6})
	v := w.s.Status()
	w.require(v.CPUPercent == 25 && v.MemoryBytes == 5 && v.DiskBytes == 6 && v.Cause == app.CauseClosedPort, "the figures are reported")

	w.input("exit1")
	w.pass(0)
	v = w.s.Status()
	w.require(v.MemoryBytes == 0 && v.DiskBytes == 0 && v.ClosedPorts == nil, "the figures end with the container")
}

func TestClosedPortsExplainAFailedStart(t *testing.T) {
	w := newWorld(t, "app", 0)
	for w.jobs[JobWatch] == nil {
		w.require(w.step(), "the process starts")
	}

	w.send(Scanned{Closed: []app.ClosedPort{{Port: 81}}})
	w.input("unhealthy")
	for w.s.Phase != Removing {
		w.require(w.step(), "the process ends")
	}
	w.require(len(w.s.Status().ClosedPorts) == 1, "the closed port is still reported")

	w.pass(time.Minute)
	w.require(len(w.s.Status().ClosedPorts) == 0, "the next process has its own ports")
}

func TestLostPortSurvivesARestartOfTheAgent(t *testing.T) {
	w := story{kind: "app", steps: "0s"}.tell(t, 0, 0)
	open := Scanned{Listeners: []app.Listener{{Address: netip.MustParseAddrPort("0.0.0.0:80")}}, Closed: []app.ClosedPort{{Port: 443}}}
	w.pass(time.Minute)
	w.send(open)

	for range 2 {
		w.send(Scanned{Closed: []app.ClosedPort{{Port: 80}, {Port: 443}}})
		w.pass(0)
		closed := w.s.Status().ClosedPorts
		w.require(len(closed) == 2 && closed[0].WasOpen() && !closed[1].WasOpen(), "only port 80 was open")
		w.restart()
		w.pass(time.Second)
	}

	w.send(open)
	w.require(len(w.s.LostPorts) == 0, "the port is back")
}

func TestRecentFailures(t *testing.T) {
	w := story{kind: "app", steps: "0s"}.tell(t, 0, 0)
	measure := func(after time.Duration, kills int64) app.RecentFailures {
		w.pass(after)
		w.send(Measured{GUID: w.s.GUID, Usage: cells.Usage{OOM: cells.OOM{Kills: kills}}})
		w.pass(0)
		return w.s.Status().RecentFailures
	}

	w.input("exit1")
	w.require(measure(time.Second, 0).Count == 0, "a crash at the start doesn't count")
	w.require(measure(time.Minute, 1).OOMKills == 1, "the kill of a worker counts")
	w.require(measure(time.Second, 4).OOMKills == 1, "a burst counts once")
	w.restart()
	w.require(measure(5*time.Minute, 4).OOMKills == 1, "a new agent neither forgets kills nor counts them again")
	w.require(measure(5*time.Minute, 5).LacksMemory(), "the second kill is a pattern")

	w.pass(6 * time.Minute)
	w.input("exit1")
	w.require(measure(6*time.Minute, 0).Count == 3, "a late crash counts")
	w.input("exit0")
	w.require(measure(time.Second, 0).Count == 3, "a clean exit doesn't count")
	w.require(measure(time.Hour, 1).Count == 1, "the count starts again after a quiet hour")
}
