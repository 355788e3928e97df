package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent"
	"lattice/cells/volumes"
	"lattice/internal/keyfile"
	"lattice/internal/memnet"
	"lattice/internal/notify"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

// The scenarios run a real agent on a fake host, in virtual time. They only use what a brain and a node use.

// scenario runs a test on a new cell: once with operations that take no time, and then with seeded delays.
// LATTICE_TEST_SEEDS sets the number of runs.
func scenario(t *testing.T, test func(*cell)) {
	runs, err := strconv.Atoi(os.Getenv("LATTICE_TEST_SEEDS"))
	if err != nil {
		runs = 2
	}
	for seed := range uint64(runs) {
		synctest.Test(t, func(t *testing.T) { test(newCell(t, seed)) })
	}
}

// subScenario is scenario in a subtest.
func subScenario(t *testing.T, name string, test func(*cell)) {
	t.Run(name, func(t *testing.T) { scenario(t, test) })
}

// A cell is an agent with everything around it.
type cell struct {
	*testing.T
	agent   *agent.Agent
	cfg     agent.Config // for the next start
	stop    func()       // ends the agent's process
	host    *fakehost.Host
	brain   *brain
	leases  *leases
	volumes *storage
	sick    atomic.Bool // the program "check" fails

	mu     sync.Mutex // guards what follows
	events []fakehost.Event
	logged []string // to the logs of instances
}

func newCell(t *testing.T, seed uint64) *cell {
	t.Log("seed", seed)
	dir := t.TempDir()
	c := &cell{T: t, brain: &brain{desired: wire.CellDesiredState{StoreID: "store", Domain: "lattice.test"}}, leases: &leases{}}
	c.host = c.newHost(seed)
	c.host.Observe(c.observe)

	directories, err := volumes.Open(filepath.Join(dir, "volumes"), filepath.Join(dir, "state"))
	c.must(err)
	c.volumes = &storage{Volumes: directories}
	key, err := keyfile.Generate()
	c.must(err)

	c.cfg = agent.Config{
		ID: "cell", Dir: filepath.Join(dir, "instances"), SecretDir: filepath.Join(dir, "secrets"), SecretKey: key,
		Runtime: c.host, Network: c.host, Gates: c.host, Sleeper: c.host, Traffic: c.host, Images: c.host, ImageAge: time.Hour,
		Brain: c.brain, Volumes: c.volumes, Leases: c.leases, Dial: c.host.DialProbe,
		HostStatus: func() app.HostStatus { return app.HostStatus{} },
		LogEvent:   c.logEvent,
		Log:        slog.New(slog.NewTextHandler(t.Output(), nil)),
	}

	c.start()
	t.Cleanup(func() {
		c.stop()
		c.host.PowerOff()
		time.Sleep(time.Hour) // the clock stops with the test, and requests may still wait for their timeouts
	})
	return c
}

func (c *cell) newHost(seed uint64) *fakehost.Host {
	const ip = "10.0.0.1"
	machine := memnet.New(seed, 0).AddHost(netip.MustParseAddr(ip))
	var ports atomic.Int32
	cfg := fakehost.Config{
		IP:       ip,
		Programs: &fakehost.Programs{},
		Listen:   func(addr string) (net.Listener, error) { return machine.Listen("tcp", addr) },
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return machine.Dial(ctx, net.Dialer{}, network, addr)
		},
		FreePort: func() int { return 20000 + int(ports.Add(1)) },
	}

	if seed > 0 {
		cfg.Delay = fakehost.SeededDelays(seed)
	}

	cfg.Programs.Add("hook", func(p *fakehost.Process) int {
		p.Sleep(100 * time.Millisecond)
		p.Println(p.Args[1], "has run")
		return 0
	})

	cfg.Programs.Add("check", func(p *fakehost.Process) int {
		p.Sleep(200 * time.Millisecond)
		if c.sick.Load() {
			p.Println("sick")
			return 1
		}
		return 0
	})

	cfg.Programs.Add("stubborn", func(p *fakehost.Process) int {
		fakehost.Serve(p)
		<-p.Killed
		return 0
	})
	return fakehost.New(cfg)
}

func (c *cell) observe(e fakehost.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, e)
	if e.Detail != "check" || e.Op != fakehost.Exec {
		fmt.Fprintln(c.Output(), time.Now().Format("15:04:05.000"), e.Process.App, "host:", e.Op, e.Detail)
	}
}

func (c *cell) logEvent(_, name string, _ int, _, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logged = append(c.logged, text)
	fmt.Fprintln(c.Output(), time.Now().Format("15:04:05.000"), name, "log:", text)
}

// start starts the agent's process.
func (c *cell) start() {
	ctx, cancel := context.WithCancel(context.Background())
	a := agent.New(c.cfg)
	a.HoldStopped(ctx)
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	<-a.Restored()

	var enforcing sync.WaitGroup
	enforcing.Go(func() { c.enforceLeases(ctx, a) })
	c.agent = a
	c.stop = sync.OnceFunc(func() {
		c.Log("the agent stops")
		cancel()
		enforcing.Wait()
		c.must(<-ended)
	})
}

func (c *cell) enforceLeases(ctx context.Context, a *agent.Agent) {
	for ctx.Err() == nil {
		changed := c.leases.changed.Changed()
		if _, err := a.EnforceLeases(); err != nil {
			c.Error(err)
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func (c *cell) restart() {
	c.stop()
	c.start()
}

// crash restarts the agent as if its process had been killed: what it saves while it stops is lost.
func (c *cell) crash() {
	synctest.Wait()
	saved := c.TempDir()
	c.must(os.CopyFS(saved, os.DirFS(c.cfg.Dir)))
	c.stop()
	c.cfg.Dir = saved
	c.start()
}

func (c *cell) reboot() {
	c.stop()
	c.host.PowerOff()
	c.start()
}

func (c *cell) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// await waits until a condition is true, for 20 minutes at most.
func (c *cell) await(what string, condition func() bool) {
	c.Helper()
	for began := time.Now(); !condition(); time.Sleep(min(time.Millisecond+time.Since(began)/10, 200*time.Millisecond)) {
		if time.Since(began) > 20*time.Minute {
			c.Fatalf("it never became true that %s; the instances are %+v", what, c.agent.Instances())
		}
	}
}

// want ends the test unless a condition is true.
func (c *cell) want(what string, condition bool) {
	c.Helper()
	if !condition {
		c.Fatalf("it isn't true that %s; the instances are %+v", what, c.agent.Instances())
	}
}

// wantLogged checks how many lines in the logs of instances contain a text.
func (c *cell) wantLogged(text string, want int) {
	c.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := strings.Count(strings.Join(c.logged, "\n"), text); got != want {
		c.Fatalf("%q was logged %d times, want %d", text, got, want)
	}
}

// A brain sends the desired state that a test sets, and remembers the last report.
type brain struct {
	changed notify.Broadcast

	mu      sync.Mutex // guards what follows
	desired wire.CellDesiredState
	report  wire.CellReport
	away    bool
}

// change calls f with the brain locked, and tells the agent.
func (b *brain) change(f func()) {
	b.mu.Lock()
	f()
	b.mu.Unlock()
	b.changed.Notify()
	synctest.Wait()
}

func (b *brain) setAway(away bool) { b.change(func() { b.away = away }) }

func (b *brain) WatchDesiredState(ctx context.Context, _ string, apply func(wire.CellDesiredState) error) error {
	for ctx.Err() == nil {
		changed := b.changed.Changed()
		b.mu.Lock()
		desired := b.desired
		away := b.away
		b.mu.Unlock()

		if away {
			return app.ErrUnavailable
		}
		if err := apply(desired); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}

	return ctx.Err()
}

func (b *brain) SendReport(_ context.Context, r wire.CellReport) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.away {
		return app.ErrUnavailable
	}
	b.report = r
	return nil
}

func (b *brain) lastReport() wire.CellReport {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.report
}

func (b *brain) SecretContent(_ context.Context, _, name, _ string) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.away {
		return nil, app.ErrUnavailable
	}
	return []byte("content of " + name), nil
}

// leases are always renewed, for all volumes, until the test says that they are lost.
type leases struct {
	lost    atomic.Bool
	changed notify.Broadcast
}

func (l *leases) setLost(lost bool) {
	l.lost.Store(lost)
	l.changed.Notify()
}

func (l *leases) Remaining(string) (time.Duration, bool) {
	if l.lost.Load() {
		return 0, true
	}
	return 10 * time.Second, true
}

func (*leases) SetDesired([]app.DesiredVolume)               {}
func (*leases) Inherit(read func() map[string]time.Duration) { read() }
func (*leases) AddTo(*wire.CellReport)                       {}

// storage has real directories, and lets the test recall them as a rollback or a failover would.
type storage struct {
	cells.Volumes
	stopUsers atomic.Pointer[cells.StopUsers]
}

func (s *storage) Run(_ context.Context, stop cells.StopUsers, _ *slog.Logger) {
	s.stopUsers.Store(&stop)
}
func (*storage) CanSnapshot() error { return errors.ErrUnsupported }

// recall stops the users of the volume until resume is called.
func (c *cell) recall(force bool) (resume func(), err error) {
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Minute)
	defer cancel()
	return (*c.volumes.stopUsers.Load())(ctx, []string{volumeID}, force)
}
