package agent

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/volumes"
	"lattice/internal/backoff"
)

// A leaseHost has one container, whose checks fail while it's frozen or its lease has ended.
type leaseHost struct {
	*fakeHost
	noLeases
	t      *testing.T
	volume string
	agent  *Agent // the latest

	left   atomic.Int64 // of the lease
	frozen atomic.Bool
	faults atomic.Int64 // how many more calls of Resume fail
	gates  atomic.Pointer[map[netip.Addr]time.Time]
}

var leasedIP = netip.MustParseAddr("10.0.0.2")

func newLeaseHost(t *testing.T) *leaseHost {
	h := &leaseHost{fakeHost: &fakeHost{dir: t.TempDir(), apps: true, containers: map[string]*cells.Exit{}}, t: t, volume: t.TempDir()}
	h.gates.Store(new(map[netip.Addr]time.Time))
	return h
}

func (h *leaseHost) Remaining(string) (time.Duration, bool) {
	return time.Duration(h.left.Load()), true
}
func (h *leaseHost) Pause(context.Context, string) error { h.frozen.Store(true); return nil }

func (h *leaseHost) Resume(context.Context, string) error {
	if h.faults.Add(-1) >= 0 {
		return context.DeadlineExceeded
	}
	h.frozen.Store(false)
	return nil
}

func (h *leaseHost) SetGates(until map[netip.Addr]time.Time) error { h.gates.Store(&until); return nil }

func (h *leaseHost) Gates([]netip.Addr) (map[netip.Addr]time.Duration, error) { return nil, nil }

func (h *leaseHost) Reserve(guid, _ string, _ []int) (cells.Attachment, error) {
	return cells.Attachment{GUID: guid, IP: leasedIP}, nil
}

func (h *leaseHost) ExecSync(context.Context, string, []string) (int, string, error) {
	if h.frozen.Load() || h.left.Load() == 0 {
		return 1, "", nil
	}
	return 0, "", nil
}

func (h *leaseHost) Start(ctx context.Context, s cells.Spec) error {
	if _, gated := (*h.gates.Load())[leasedIP]; !gated || h.left.Load() == 0 {
		h.t.Errorf("started with the gates %v and a lease of %d", *h.gates.Load(), h.left.Load())
	}
	return h.fakeHost.Start(ctx, s)
}

func (h *leaseHost) Stop(ctx context.Context, guid, signal string, grace time.Duration) (bool, error) {
	if until, gated := (*h.gates.Load())[leasedIP]; h.frozen.Load() || !gated || until.After(time.Now()) {
		h.t.Errorf("stopped with the gates %v; frozen: %v", *h.gates.Load(), h.frozen.Load())
	}
	return h.fakeHost.Stop(ctx, guid, signal, grace)
}

// run runs an agent until the test ends or stop is called.
func (h *leaseHost) run() (b *fakeBrain, stop func()) {
	b = &fakeBrain{work: make(chan wire.CellDesiredState, 10), reports: make(chan wire.CellReport)}
	v, err := volumes.Open(h.volume, h.t.TempDir())
	if err != nil {
		h.t.Fatal(err)
	}

	a := New(Config{
		ID: "c", Dir: h.dir, Runtime: h, Network: h, Brain: b, Volumes: v, Leases: h, Gates: h, Log: slog.New(slog.DiscardHandler),
		Host: func() string { return "192.0.2.1" },
	})

	h.agent = a
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) })

	running.Go(func() {
		for <-a.Restored(); backoff.Sleep(ctx, time.Millisecond); {
			_, _ = a.EnforceLeases()
		}
	})

	stop = func() { cancel(); running.Wait() }
	h.t.Cleanup(stop)
	return b, stop
}

func lacksLease(in *app.Instance) bool { return in != nil && in.Cause == app.CauseLease }

func TestInstanceFollowsItsLease(t *testing.T) {
	h := newLeaseHost(t)
	w := appWork(time.Second, false)
	w.Assignments[0].App.Check = app.Check{Type: app.CheckCommand, Command: "c", Interval: app.Duration(time.Millisecond), Failures: 1}
	runs := func(in *app.Instance) bool { return inState(app.Running)(in) && !in.Unready && in.Cause == "" }
	b, stop := h.run()
	b.work <- w
	b.waitFor(t, "it waits for a lease", lacksLease)
	h.left.Store(int64(time.Hour))
	first := b.waitFor(t, "it runs", runs)

	h.left.Store(0)
	if in := b.waitFor(t, "it's frozen", lacksLease); in.StateText() != "PAUSED" || !in.Unready {
		t.Errorf("without a attachment: %+v", in)
	}
	stop()
	if !h.frozen.Load() {
		t.Error("it isn't frozen")
	}
	b, _ = h.run()
	b.waitFor(t, "it's frozen for the next process", lacksLease)
	h.left.Store(int64(time.Hour))
	if in := b.waitFor(t, "it's thawed", runs); in.GUID != first.GUID || in.Crashes > 0 || h.frozen.Load() {
		t.Errorf("with a new attachment: %+v; frozen: %v", in, h.frozen.Load())
	}

	h.left.Store(0)
	b.waitFor(t, "it's frozen again", lacksLease)
	b.work <- wire.CellDesiredState{StoreID: "s"}
	b.waitFor(t, "it's stopped behind its closed gate", gone)
}

func TestTaskFollowsItsLease(t *testing.T) {
	h := newLeaseHost(t)
	w := taskWork()
	db := appWork(0, false).Assignments[0]
	w.Tasks[0].App.Volumes = db.App.Volumes
	w.Tasks[0].Volumes = db.Volumes
	h.left.Store(int64(time.Hour))
	b, _ := h.run()
	b.work <- w
	b.waitFor(t, "it runs", inState(app.Running))
	h.left.Store(0)
	b.waitFor(t, "it's frozen", lacksLease)
	b.work <- wire.CellDesiredState{StoreID: w.StoreID}
	b.waitFor(t, "it's stopped behind its closed gate", gone)
}

func TestHostNetworkCantHaveALease(t *testing.T) {
	h := newLeaseHost(t)
	w := appWork(time.Second, false)
	w.Assignments[0].App.HostNetwork = true
	h.left.Store(int64(time.Hour))
	b, _ := h.run()
	b.work <- w
	b.waitFor(t, "it's refused", inState(app.Crashed)) // Start would fail the test
}
