package volumes_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/scheduler/volumes"
	"lattice/store/storetest"
)

// A copyRig is a scheduler with the cells a, b and c, whose reports a test writes.
type copyRig struct {
	*scheduler.Scheduler
	t       *testing.T
	store   scheduler.Store
	members *fakeMembers
	stop    func()

	mu     sync.Mutex
	events []app.Event
}

func newCopyRig(t *testing.T, st scheduler.Store, cells ...string) *copyRig {
	r := &copyRig{t: t, store: st, members: newFakeMembers()}
	r.alive(cells...)
	var err error
	r.Scheduler, err = scheduler.New(scheduler.Config{
		Store: st, Members: r.members.Get, Domain: "d.test", RestartGrace: time.Hour, Log: slog.New(slog.DiscardHandler),
		MachineRuns: func(string) bool { return true },
		EmitEvent: func(e app.Event) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.events = append(r.events, e)
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	r.stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(r.stop)
	return r
}

func (r *copyRig) alive(ids ...string) {
	var cells []app.Cell
	for _, id := range ids {
		cells = append(cells, aliveCell(id, 1024))
	}
	r.members.Set(cells...)
}

func (r *copyRig) wait(what string, ok func() bool) {
	r.t.Helper()
	for limit := time.Now().Add(time.Minute); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(limit) {
			r.t.Fatalf("not within a minute: %s; now %+v", what, r.Volumes().List())
		}
	}
}

func (r *copyRig) count(kind string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(r.events), func(e app.Event) bool { return e.Kind != kind }))
}

func (r *copyRig) desired(cell string) wire.CellDesiredState {
	w, err := r.DesiredState(cell)
	if err != nil {
		r.t.Fatal(err)
	}
	return w
}

// obey reports that a cell has done all that it should, with this image of each volume that it's told of, unless that's nil.
func (r *copyRig) obey(cell string, image *app.VolumeImage) {
	w := r.desired(cell)
	report := wire.CellReport{Cell: cell, Snapshots: true, Volumes: []app.ReportedVolume{}, HostStatus: &app.HostStatus{LayersPort: 1}}
	for _, as := range w.Assignments {
		report.Instances = append(report.Instances, app.Instance{ID: as.ID, App: as.App.Name, Index: as.Index, Cell: cell, State: app.Running})
	}

	for _, v := range w.Volumes {
		if image != nil {
			report.Volumes = append(report.Volumes, app.ReportedVolume{ID: v.ID, VolumeKey: v.VolumeKey, Image: image})
		}
		if v.Primary == cell {
			report.Leases = append(report.Leases, app.VolumeLease{ID: v.ID, Epoch: v.Epoch, WitnessVersion: v.WitnessVersion})
		} else if v.Fence != 0 {
			report.Fences = append(report.Fences, app.VolumeFence{ID: v.ID, Fence: v.Fence})
		}
	}

	if err := r.Report(report); err != nil {
		r.t.Fatal(err)
	}
}

func freshCopy(epoch uint64) *app.VolumeImage {
	now := time.Now().Add(time.Hour) // so that it's still fresh on a slow machine
	last := app.Snapshot{Name: "s", Kind: app.SnapshotTransient, At: now, Epoch: epoch}
	return &app.VolumeImage{Epoch: epoch, CurrentAt: now, Snapshots: []app.Snapshot{last}}
}

// newCopiedApp returns a rig in which web runs on a with two volumes, of which one asks for a copy. Both have one on b.
func newCopiedApp(t *testing.T, auto bool) *copyRig {
	r := newCopyRig(t, storetest.Open(t), "a", "b", "c")
	r.obey("a", nil) // the only one that is known to have snapshots
	web := webApp(1)
	web.Volumes = []app.Volume{{Source: "data", Path: "/data"}, {Source: "wal", Path: "/wal"}}
	web.VolumeSettings = map[string]app.VolumeSettings{"data": {Copies: new(1), AutoFailover: &auto}}
	if _, err := r.Create(asAdmin(t), web); err != nil {
		t.Fatal(err)
	}

	r.wait("it's placed", func() bool { return placedOn(r.Scheduler, "web") == "a" })
	all := r.desired("a").Volumes
	if len(all) != 2 || all[0].Group != all[1].Group || all[0].Policy != all[1].Policy || all[0].Policy.Copies != 1 {
		t.Fatalf("got %+v, want one group with one policy", all)
	}

	r.obey("b", nil)
	r.obey("a", &app.VolumeImage{Live: true})
	r.wait("b is chosen", func() bool { return len(r.desired("b").Volumes) == 2 })
	r.obey("b", freshCopy(0))
	r.obey("c", nil)
	r.wait("both exist, and have their leases", func() bool {
		r.obey("a", &app.VolumeImage{Live: true})
		return !slices.ContainsFunc(r.Volumes().List(), func(v app.VolumeStatus) bool { return !v.Provisioned || v.Handover.Leased != auto })
	})

	if all := r.Volumes().List(); len(all) != 2 || len(all[0].CopyStatus) != 1 || all[0].Problem != "" ||
		len(r.desired("b").StandbyImages) != 1 {
		t.Fatalf("got %+v and %+v", all, r.desired("b"))
	}
	return r
}

func (r *copyRig) fence() uint64 { return r.Volumes().List()[0].Fence }

func TestAutomaticFailoverOfAGroup(t *testing.T) {
	t.Parallel()
	r := newCopiedApp(t, true)
	r.alive("b", "c")
	r.wait("it's fenced", func() bool { return r.fence() != 0 })
	r.obey("c", nil) // with the first fence
	first := r.fence()
	r.alive("a", "b", "c")
	r.wait("the primary's return cancels it", func() bool { return r.fence() == 0 })
	r.obey("a", &app.VolumeImage{Live: true})

	r.alive("b", "c")
	r.wait("it's fenced again", func() bool { return r.fence() != 0 && r.fence() != first })
	r.obey("b", freshCopy(0))
	routable := func() []wire.RouteInstance { sts, _ := r.Routable([]string{"web"}); return sts[0].Instances }
	r.wait("the reason is shown", func() bool {
		sts, _ := r.StatusesOf([]string{"web"})
		return slices.ContainsFunc(sts[0].Instances, func(in app.Instance) bool { return strings.Contains(in.Reason, "failing over") })
	})

	if _, err := r.Scale(asAdmin(t), "web", 1); err != nil || r.Volumes().List()[0].Cell != "a" {
		t.Fatalf("it has failed over although c only knows the first fence: %v", err)
	}

	r.obey("c", nil)
	r.wait("it's on b", func() bool { return placedOn(r.Scheduler, "web") == "b" })
	w := r.desired("b")
	if v := w.Volumes[1]; v.Epoch != 1 || v.Base != "s" || v.Fence != 0 || v.Primary != "b" || w.Assignments[0].Volumes[1].Epoch != 1 ||
		!slices.Equal(v.Copies, []string{"a"}) || slices.Contains(v.Witnesses, "b") {
		t.Errorf("got %+v", w)
	}
	if slices.ContainsFunc(routable(), func(in wire.RouteInstance) bool { return in.Cell == "a" }) {
		t.Errorf("the old instance, whose machine answers, is still routed to: %+v", routable())
	}

	r.obey("b", &app.VolumeImage{Epoch: 1, Live: true})
	r.alive("a", "b", "c")
	r.obey("a", &app.VolumeImage{Live: true}) // before it has heard
	if w := r.desired("a"); len(w.Assignments) != 0 || len(w.Volumes) != 2 || w.Volumes[0].Primary != "b" || w.Volumes[0].Discard {
		t.Errorf("the former primary gets %+v", w)
	}

	stranded := &app.VolumeImage{Epoch: 1, Snapshots: []app.Snapshot{{Name: "left", Kind: app.SnapshotStranded}}}
	r.obey("a", stranded)
	r.wait("the stranded snapshots are reported", func() bool { return r.count(app.EventVolumeStranded) == 2 })
	if all := r.Volumes().List(); len(all) != 2 || all[0].Cell != "b" || len(all[0].Stranded) != 1 || all[0].Stranded[0].Cell != "a" {
		t.Errorf("got %+v", all)
	}

	restored := []volumes.NewEpoch{{Volume: r.Volumes().List()[0].StoredVolume, Cell: "b", Replacement: "restored"}}
	if err := r.Volumes().BeginEpoch(asAdmin(t), restored, app.EventVolumeMoved, ""); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a restore that would delete them: got %v", err)
	}
}

func TestManualFailover(t *testing.T) {
	t.Parallel()
	r := newCopiedApp(t, false)
	id := r.Volumes().List()[0].ID
	if _, err := r.Volumes().FailOver(asAdmin(t), id, app.VolumeFailoverRequest{}); !errors.Is(err, app.ErrConflict) {
		t.Errorf("while the cell is up: got %v", err)
	}

	r.alive("b", "c")
	r.wait("the command is offered", func() bool {
		st, _ := r.Status("web")
		return strings.Contains(st.Instances[0].Reason, "'ltc volume failover web/")
	})

	plan, err := r.Volumes().PlanFailover(id, "")
	if err != nil || plan.To != "b" || len(plan.Volumes) != 2 || plan.LostAt.IsZero() || r.fence() != 0 {
		t.Fatalf("got %+v, %v", plan, err)
	}
	if _, err := r.Volumes().FailOver(asAdmin(t), id, app.VolumeFailoverRequest{CurrentAt: plan.CurrentAt.Add(time.Minute)}); err == nil {
		t.Error("it has lost more than the user agreed to")
	}

	done := make(chan error)
	failOver := func(ctx context.Context) {
		go func() {
			done <- errOf(r.Volumes().FailOver(ctx, id, app.VolumeFailoverRequest{CurrentAt: plan.CurrentAt}))
		}()
		r.wait("it's fenced", func() bool { return r.fence() != 0 })
	}

	ctx, giveUp := context.WithCancel(asAdmin(t))
	failOver(ctx)
	giveUp()
	if <-done == nil {
		t.Fatal("it didn't wait for the copy")
	}

	r.wait("the fence is dropped", func() bool { return r.fence() == 0 })
	failOver(asAdmin(t))
	r.obey("b", freshCopy(0))
	if <-done != nil {
		t.Fatal("it has failed")
	}
	r.wait("it's on b", func() bool { return placedOn(r.Scheduler, "web") == "b" })

	// A restore doesn't delete what a has written last, which nobody has seen yet.
	live := &app.VolumeImage{Epoch: 1, Live: true}
	r.obey("b", live)
	restored := app.StoredVolume{ID: app.NewGUID(), VolumeKey: r.Volumes().List()[0].VolumeKey, Cell: "b"}
	replacing := []volumes.Restored{{StoredVolume: restored, Replaces: id, DeleteReplaced: true}}
	if err := r.Volumes().AddRestored(asAdmin(t), replacing); err != nil {
		t.Fatal(err)
	}
	r.wait("the replaced volume is forgotten", func() bool {
		r.obey("b", live)
		r.obey("c", nil)
		return !slices.ContainsFunc(r.Volumes().List(), func(v app.VolumeStatus) bool { return v.ID == id })
	})
}

func TestCellComesBackWithAnEmptyDisk(t *testing.T) {
	t.Parallel()
	r := newCopiedApp(t, false)
	id := r.Volumes().List()[0].ID
	r.obey("a", nil)
	if _, err := r.Volumes().BeginMove(id, "b"); err == nil || !strings.Contains(err.Error(), "'ltc volume failover web/") {
		t.Errorf("a move: got %v", err)
	}
	if plan, err := r.Volumes().PlanFailover(id, ""); err != nil || plan.To != "b" || !plan.LostAt.IsZero() {
		t.Errorf("a failover: got %+v, %v", plan, err)
	}
}

func TestVolumeIsDeletedWithAllCopies(t *testing.T) {
	t.Parallel()
	r := newCopiedApp(t, false)
	if err := r.Remove(asAdmin(t), "web", true); err != nil {
		t.Fatal(err)
	}
	for _, v := range r.Volumes().WithDeleted() {
		if err := r.Volumes().RemoveVolume(asAdmin(t), v.ID); err != nil {
			t.Fatal(err)
		}
	}

	r.obey("a", nil)
	r.stop()
	r = newCopyRig(t, r.store, "a", "b", "c")
	r.obey("a", nil)
	a := r.desired("a")
	b := r.desired("b")
	c := r.desired("c")
	if len(a.Volumes)+len(b.Volumes)+len(c.DeleteVolumes) > 0 || len(b.DeleteVolumes) != 2 {
		t.Errorf("after a restart: got %+v, %+v and %+v, want only b to delete both", a, b, c)
	}

	r.obey("b", nil)
	r.wait("they are gone", func() bool { return len(r.Volumes().List()) == 0 })
}

// A copy that reports first is neither taken for the volume, nor deleted, and no app starts with an empty volume meanwhile.
func TestLostStoreFindsThePrimary(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, storetest.Open(t), "a", "b", "c")
	has := func(cell string, image *app.VolumeImage) {
		v := app.ReportedVolume{ID: "0123456789", VolumeKey: app.VolumeKey{App: "web", Name: "data"}, Image: image}
		report := wire.CellReport{Cell: cell, Snapshots: true, Volumes: []app.ReportedVolume{v}, HostStatus: &app.HostStatus{LayersPort: 1}}
		if err := r.Report(report); err != nil {
			t.Fatal(err)
		}
	}

	has("c", freshCopy(4))
	r.wait("the copy is found", func() bool { all := r.Volumes().List(); return len(all) == 1 && all[0].Epoch == 4 })
	has("a", &app.VolumeImage{Epoch: 3, Live: true})
	web := webApp(1)
	web.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	if _, err := r.Create(asAdmin(t), web); err != nil {
		t.Fatal(err)
	}

	r.wait("the app waits", func() bool {
		st, _ := r.Status("web")
		return strings.Contains(st.Instances[0].Reason, app.UnknownCell)
	})

	has("b", &app.VolumeImage{Epoch: 4, Live: true})
	r.wait("it runs with the newest data", func() bool { return placedOn(r.Scheduler, "web") == "b" })
	for _, cell := range []string{"a", "b", "c"} {
		all := r.desired(cell).Volumes
		if len(all) != 1 || all[0].Epoch != 4 || all[0].Primary != "b" || !all[0].Policy.Snapshots || all[0].Discard {
			t.Errorf("cell %s gets %+v", cell, all)
		}
	}
}

func TestMoveIsRefusedAfterAnotherEpoch(t *testing.T) {
	t.Parallel()
	r := newCopiedApp(t, false)
	if err := r.Drain(asAdmin(t), "a", 0); err != nil {
		t.Fatal(err)
	}

	drains := r.Volumes().Drains()
	if len(drains) != 1 || drains[0].To != "b" {
		t.Fatalf("got %+v, want one move to the copy", drains)
	}

	m, err := r.Volumes().BeginMove(drains[0].ID, "c")
	if err != nil || len(m.Images) != 2 {
		t.Fatalf("got %+v, %v", m, err)
	}
	if _, err := r.Volumes().BeginMove(drains[0].ID, "b"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a second move: got %v", err)
	}

	r.wait("the target gets copies", func() bool { return len(r.desired("c").Volumes) == 2 })
	begin := func(cell string, group ...app.StoredVolume) error {
		var all []volumes.NewEpoch
		for _, v := range group {
			all = append(all, volumes.NewEpoch{Volume: v, Cell: cell, Base: "s"})
		}
		return r.Volumes().BeginEpoch(asAdmin(t), all, app.EventVolumeMoved, "")
	}

	if err := begin("a", m.Images[1]); err != nil {
		t.Fatal(err)
	}
	if err := begin("c", m.Images...); !errors.Is(err, app.ErrConflict) || r.Volumes().Group(drains[0].ID)[0].Cell != "a" {
		t.Errorf("a move from before a rollback: got %v, %+v", err, r.Volumes().List())
	}

	r.alive("a", "b")
	ctx, cancel := context.WithTimeout(asAdmin(t), time.Minute)
	defer cancel()

	if err := m.WaitForFailure(ctx); err == nil || !strings.Contains(err.Error(), "cell c is lost") {
		t.Errorf("without its target: got %v", err)
	}
}

// A cell that skipped the epoch of the move would have no live data to keep as the "replaced" snapshot.
func TestNoRollbackBeforeTheNewCellHasOpenedTheVolume(t *testing.T) {
	r := newCopiedApp(t, false)
	beginOnB := func(event string) error {
		var all []volumes.NewEpoch
		for _, v := range r.Volumes().List() {
			all = append(all, volumes.NewEpoch{Volume: v.StoredVolume, Cell: "b", Base: "s"})
		}
		return r.Volumes().BeginEpoch(asAdmin(t), all, event, "")
	}

	if err := beginOnB(app.EventVolumeMoved); err != nil {
		t.Fatal(err)
	}
	if err := beginOnB(app.EventVolumeRolledBack); !errors.Is(err, app.ErrConflict) {
		t.Fatalf("while b only has copies: got %v", err)
	}

	r.obey("b", &app.VolumeImage{Epoch: 1, Live: true})
	if err := beginOnB(app.EventVolumeRolledBack); err != nil {
		t.Errorf("after b has opened the volumes: %v", err)
	}
}
