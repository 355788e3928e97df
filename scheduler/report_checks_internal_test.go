package scheduler

import (
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/router"
	"lattice/scheduler/volumes"
	"lattice/store"
	"lattice/store/storetest"
)

// A reportRig is a scheduler that only plans on request. Cell a runs web/0 and db.bank, whose volume was on b before. Cell b runs
// web/1 and a task.
type reportRig struct {
	*Scheduler
	t      *testing.T
	store  *store.Store
	cells  []app.Cell
	events []app.Event
}

const bankVolume = "0123456789"

var bankKey = app.VolumeKey{App: "db.bank", Name: "data"}

func newReportRig(t *testing.T) *reportRig {
	r := &reportRig{t: t, store: storetest.Open(t)}
	room := app.Resources{MemoryMB: 4096, DiskMB: 4096, Containers: 10}
	r.cells = []app.Cell{
		{ID: "a", Address: "192.0.2.1", State: app.CellAlive, Capacity: room},
		{ID: "b", Address: "192.0.2.2", State: app.CellAlive, Capacity: room},
	}

	newApp := func(name string, n int) app.App {
		a := app.App{Name: name, Spec: app.Spec{Image: "img"}, Scale: app.Scale{Instances: n}, AppStatus: app.AppStatus{Revision: 1}}
		return a.WithDefaults()
	}

	web, db := newApp("web", 2), newApp("db.bank", 1)
	db.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	job := app.Task{Name: "job", App: newApp("job", 1)}.WithDefaults()
	job.State = app.Claimed
	job.Attempts = []app.Attempt{{ID: "job-1", Cell: "b"}}

	r.must(r.store.Commit(app.StoreChange{
		PutApps: []app.App{web, db}, PutRevisions: []app.Revision{{App: web}, {App: db}}, PutTasks: []app.Task{job},
		PutPlacements: []app.Placement{
			{ID: "db-0", App: "db.bank", Cell: "a", Revision: 1},
			{ID: "web-0", App: "web", Cell: "a", Revision: 1},
			{ID: "web-1", App: "web", Index: 1, Cell: "b", Revision: 1},
		},
		PutVolumes: []app.StoredVolume{{
			ID: bankVolume, VolumeKey: bankKey, Cell: "a", Provisioned: true, Settings: app.VolumeSettings{Snapshots: new(true)},
			VolumeAssignment: app.VolumeAssignment{Epoch: 1}, Handover: app.VolumeHandover{Store: r.store.ID(), FormerCopies: []string{"b"}},
		}},
	}))

	r.restart()
	r.send(r.honest("a"))
	r.send(r.honest("b"))
	return r
}

func (r *reportRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *reportRig) restart() {
	s, err := New(Config{
		Store: r.store, Log: slog.New(slog.DiscardHandler), NetworkRange: netip.MustParsePrefix("10.192.0.0/11"),
		EmitEvent: func(e app.Event) { r.events = append(r.events, e) },
	})
	r.must(err)
	r.Scheduler = s
	r.must(r.planAndCommit(r.cells))
}

func (r *reportRig) send(report wire.CellReport) {
	r.t.Helper()
	if err := r.Report(report); !errors.Is(err, app.ErrConflict) {
		r.must(err)
	}
	r.must(r.planAndCommit(r.cells))
}

// honest returns the report of a cell that has done what it should.
func (r *reportRig) honest(cell string) wire.CellReport {
	w, err := r.DesiredState(cell)
	r.must(err)
	report := wire.CellReport{Cell: cell, Snapshots: true, Volumes: []app.ReportedVolume{
		{ID: bankVolume, VolumeKey: bankKey, Image: &app.VolumeImage{Epoch: 1, Live: cell == "a"}},
	}}
	for _, as := range slices.Concat(w.Assignments, w.Tasks) {
		in := app.Instance{
			ID: as.ID, App: as.App.Name, Index: as.Index, Revision: 1, Cell: cell, State: app.Running,
			IP: w.Network.Subnet.Addr().Next().String(), Host: r.knownCells[cell].Address, Ports: []app.PortMapping{{Container: 80}},
		}
		if as.Task != nil {
			in.Task = &app.AttemptStatus{}
		}
		report.Instances = append(report.Instances, in)
	}

	return report
}

// backends returns where a router on a third machine sends an app's requests.
func (r *reportRig) backends(name string) (addresses []string) {
	isLocal := func(string) bool { return false }
	routes, _ := r.Routable([]string{name})
	status := routes[0].Status(nil)
	router.NewTableBuilder("d.test", router.Ports{}, isLocal).Set(&status)
	for _, b := range router.Backends(status.Instances, 0, isLocal) {
		addresses = append(addresses, b.Addr)
	}
	return addresses
}

func (r *reportRig) warnings() []app.Event {
	return slices.DeleteFunc(slices.Clone(r.events), func(e app.Event) bool { return e.Kind != app.EventCellWarning })
}

func pick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

// falsify replaces one in so many of the values in v. It reaches every field that a cell can send.
func falsify(random *rand.Rand, oneIn int, v reflect.Value) {
	lies := random.IntN(oneIn) == 0
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]() && lies:
		odd := pick(random, time.Now(), time.Now().AddDate(9000, 0, 0), time.Now().In(time.FixedZone("", 24*60*60)))
		v.Set(reflect.ValueOf(odd))
	case kind == reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() && f.Tag.Get("json") != "-" {
				falsify(random, oneIn, value)
			}
		}
	case kind == reflect.Pointer && !v.IsNil():
		falsify(random, oneIn, v.Elem())
	case kind == reflect.Slice:
		if lies {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		}
		for i := range v.Len() {
			falsify(random, oneIn, v.Index(i))
		}
	case !lies:
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		falsify(random, oneIn, v.Elem())
	case kind == reflect.Bool:
		v.SetBool(!v.Bool())
	case kind == reflect.String:
		v.SetString(pick(random, "", "a", "web", "db.bank", "job", "db-0", "web-0", "web-1", "job-1", bankVolume, "127.0.0.1", "192.0.2.1",
			"10.194.0.1", "COMPLETED", "CRASHED", "stranded", "../\x00", strings.Repeat("x", 1<<16)))
	case v.CanInt():
		v.SetInt(pick[int64](random, math.MinInt64, -1, 0, 1, 999, 1<<16, 1<<40, math.MaxInt64))
	case v.CanUint():
		v.SetUint(pick[uint64](random, 0, 1, 2, math.MaxUint64))
	case v.CanFloat():
		v.SetFloat(pick(random, -1, math.MaxFloat64))
	}
}

// Whatever cell b reports, the brain goes on, and nothing changes for what runs on cell a.
func FuzzReports(f *testing.F) {
	for seed := range 8 {
		f.Add(uint64(seed), uint8(4*seed))
	}

	f.Fuzz(func(t *testing.T, seed uint64, rarity uint8) {
		r := newReportRig(t)
		random := rand.New(rand.NewPCG(seed, 0))
		bank := r.instances("db.bank")
		webOnA := r.backends("web")[0]
		r.events = nil

		for range 40 {
			report := r.honest("b")
			stolen := pick(random, r.honest("a").Instances...)
			stolen.Cell = "b"
			report.Instances = append(report.Instances, stolen)
			if random.IntN(5) == 0 {
				report.Instances, report.Usage = nil, make(wire.UsageList, len(r.reports["b"].Instances))
			}
			falsify(random, 3+int(rarity%32), reflect.ValueOf(&report).Elem())
			report.Cell = "b"
			r.send(report)

			byApp := r.Usage()
			_, err := json.Marshal([]any{r.Statuses(), r.Cells(), r.Volumes().List(), r.Tasks(), r.Strays(), r.CellProblems(), byApp, r.events})
			r.must(err)
			if v := maps.Collect(r.volumes.All())[bankVolume]; v.Cell != "a" || v.Epoch != 1 || !reflect.DeepEqual(r.instances("db.bank"), bank) {
				t.Fatalf("db.bank has %+v and %+v", v, r.instances("db.bank"))
			}

			backends := r.backends("web")
			if len(backends) == 0 || backends[0] != webOnA {
				t.Fatalf("web/0 has lost its route: %q", backends)
			}
			for _, text := range backends[1:] {
				ip := netip.MustParseAddrPort(text).Addr()
				if ip.String() != r.cells[1].Address && !r.network.Cells["b"].Subnet.Contains(ip) {
					t.Fatalf("a route leads to %s", text)
				}
			}
		}
		r.restart() // what was stored can be loaded
	})
}

func TestOnlyAnOlderStoreFollowsAFormerCell(t *testing.T) {
	for _, tt := range []struct {
		name     string
		restored bool
		age      time.Duration // of the term
		want     string
	}{
		{"restarted", false, 0, "a"},
		{"restored", true, 0, "b"},
		{"restored long ago", true, volumes.CatchUpTime, "a"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newReportRig(t)
			if tt.restored {
				r.must(r.store.RenewID())
			}
			r.restart()
			r.started = r.started.Add(-tt.age)
			if tt.restored {
				r.send(r.honest("a"))
			}

			claim := r.honest("b")
			claim.Volumes[0].Image = &app.VolumeImage{Epoch: 2, Live: true}
			r.send(claim)
			if got := maps.Collect(r.volumes.All())[bankVolume].Cell; got != tt.want {
				t.Fatalf("the volume is on %s, want %s", got, tt.want)
			}
			if tt.want == "b" {
				return
			}

			r.send(r.honest("a"))
			if w, _ := r.DesiredState("b"); len(w.Volumes)+len(w.DeleteVolumes) > 0 {
				t.Errorf("b gets orders for the disputed data: %+v", w)
			}
			r.checks["b"].since = time.Now().Add(-objectionTime)
			if len(r.warnings()) != 1 || len(r.CellProblems()) != 1 {
				t.Errorf("got %+v and %+v, want an event and a problem", r.warnings(), r.CellProblems())
			}
		})
	}
}

func TestLateReportsAreBelieved(t *testing.T) {
	r := newReportRig(t)
	late := r.honest("b")
	r.send(wire.CellReport{Cell: "b"})
	r.must(r.Remove(t.Context(), "web", false))
	r.must(r.planAndCommit(r.cells))

	for range 2 {
		r.send(late)
		r.send(late)
		isStopping := slices.ContainsFunc(r.instances("web"), func(in app.Instance) bool { return in.Cell == "b" && in.Stopping })
		if !isStopping || len(r.warnings()) > 0 {
			t.Errorf("got %+v and %+v", r.instances("web"), r.warnings())
		}
		r.restart()
	}
}

func TestNewAddressIsUsedOnceGossipAgrees(t *testing.T) {
	r := newReportRig(t)
	moved := r.honest("b")
	moved.Instances[0].Host = "192.0.2.9"
	moved.Instances[0].Ports[0].Host = 61000
	r.send(moved)
	if got := r.backends("web"); len(got) != 1 {
		t.Errorf("before: %q", got)
	}

	r.cells[1].Address = "192.0.2.9"
	r.must(r.planAndCommit(r.cells))
	if got := r.backends("web"); !slices.Contains(got, "192.0.2.9:61000") {
		t.Errorf("after: %q", got)
	}
}

func TestCellCannotEndAdminsDrain(t *testing.T) {
	r := newReportRig(t)
	cell := app.WithPrincipal(t.Context(), app.Principal{Name: "b", Role: app.RoleCell})
	admin := app.WithPrincipal(t.Context(), app.Principal{ID: app.AdminName, Name: app.AdminName, Role: app.RoleAdmin})
	staysDrained := func() bool {
		r.must(r.Drain(cell, "b", 0))
		r.must(r.Undrain(cell, "b"))
		return r.drains["b"].Draining
	}

	r.must(r.Drain(admin, "b", 0))
	r.restart()
	if !staysDrained() {
		t.Error("the cell has ended an admin's drain")
	}

	r.must(r.Undrain(admin, "b"))
	if staysDrained() {
		t.Error("the cell can't end its own drain")
	}
}
