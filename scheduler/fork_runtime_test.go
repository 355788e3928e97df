package scheduler_test

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// startWithRunningFork returns a scheduler that has placed web.staging, in a fork of shop, on the cell a.
func startWithRunningFork(t *testing.T) *scheduler.Scheduler {
	t.Helper()
	cell := aliveCell("a", 4096)
	cell.Protocol = app.CurrentProtocol
	s := startWith(t, scheduler.Config{
		Store: storetest.Open(t), Members: newFakeMembers(cell).Get, NetworkRange: netip.MustParsePrefix("10.128.0.0/10"),
	})

	added := s.AddFork(app.Project{
		Name: "staging", SleepAfter: app.Duration(time.Hour), Egress: &app.Egress{}, Fork: &app.Fork{Parent: "shop", State: app.ForkReady},
	}, nil)
	web := webApp(1)
	web.Name = "web.staging"
	web.SleepMode = app.SleepNever
	_, err := s.Create(asAdmin(t), web)
	if err := errors.Join(added, err); err != nil {
		t.Fatal(err)
	}

	until(t, s, "web is placed", func() bool { return placedOn(s, web.Name) == "a" && s.NodeNetwork("a") != nil })
	return s
}

func TestCellsGetTheLimitsOfForks(t *testing.T) {
	s := startWithRunningFork(t)
	build := app.BuildRequest{Project: "staging", MemoryMB: 512, DiskMB: 100, Build: app.Build{Image: "cluster/staging/web:1"}}
	if _, err := s.CreateTask(asAdmin(t), build.Task().WithDefaults()); err != nil {
		t.Fatal(err)
	}
	until(t, s, "the build is placed", func() bool {
		w, _ := s.DesiredState("a")
		return len(w.Tasks) == 1 && w.Tasks[0].Fork == app.ForkBuild && w.Assignments[0].Fork == app.ForkWorkload
	})

	for _, step := range []struct {
		project string
		change  func(*app.Project)
		want    string // for the workloads and whether the build reaches a public and a private address
	}{
		{"staging", func(*app.Project) {}, "[] true false"},
		{"staging", func(p *app.Project) { p.Egress = nil }, "[any] true true"},
		{"shop", func(p *app.Project) { p.Egress = &app.Egress{Allow: []app.EgressRule{{To: "public"}}} }, "[public] true false"},
		{"staging", func(p *app.Project) { p.Fork = &app.Fork{Parent: "shop", State: app.ForkRefreshing} }, "[] true false"},
	} {
		_, err := s.ChangeProject(asAdmin(t), step.project, func(p app.Project) app.Project {
			step.change(&p)
			return p
		})
		w, _ := s.DesiredState("a")
		reaches := func(to string) bool {
			return w.Network.Egress["staging/build"].Allows("tcp", netip.MustParseAddrPort(to))
		}
		got := fmt.Sprint(w.Network.Egress["staging/workload"].Allow, reaches("192.0.2.1:443"), reaches("10.0.0.1:80"))
		if err != nil || got != step.want {
			t.Errorf("got the limits %s and %v, want %s", got, err, step.want)
		}
	}
}

func TestSleepingForksReserveNoMemory(t *testing.T) {
	s := startWithRunningFork(t)
	order := reportRunning(t, s, "a").Assignments[0].Sleep
	if order == nil || !order.Stop || order.After != app.Duration(time.Hour) {
		t.Fatalf("got the order %+v, want the fork's settings instead of the app's", order)
	}

	web, _ := s.Status("web.staging")
	web.Instances[0].Sleep = &app.SleepStatus{State: app.SleepAsleep, AwakeBytes: 100 << 20}
	s.Report(wire.CellReport{Cell: "a", Instances: web.Instances})
	if used := s.Cells()[0].Used.MemoryMB; used > 1 {
		t.Errorf("%d MiB are reserved", used)
	}
}

func TestStraysOfAnUnknownForkAreNotAdopted(t *testing.T) {
	before := startWithRunningFork(t)
	w := reportRunning(t, before, "a")
	web, _ := before.Status("web.staging")
	web.Instances[0].Stray = true

	restored := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 4096)), time.Minute)
	until(t, restored, "the cell is known", func() bool { return len(restored.Cells()) == 1 })
	restored.Report(wire.CellReport{Cell: "a", Instances: web.Instances, Strays: w.Assignments})
	if _, err := restored.Adopt(asAdmin(t), ""); !errors.Is(err, app.ErrConflict) || len(restored.Statuses()) > 0 {
		t.Errorf("got %v and %d apps, want a conflict", err, len(restored.Statuses()))
	}
}
