// Package etcd is the store's backend for several brains. Each brain runs a member of etcd in a child process, and the
// brain whose member is Raft's leader may begin a term. A term begins by writing a random value to the leader's key,
// and each commit holds only if that value is still there. There are no leases, so an idle cluster writes nothing.
//
// Begin with Member. Package server is the child process. Which brains should be members is left to the caller.
package etcd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/store"
	"lattice/store/etcd/server/control"
)

// hangTimeout is how long the process may leave a status call unanswered before being restarted.
const hangTimeout = 30 * time.Second

// ErrRemoved is returned by Run when the member has been removed from the cluster. The member's data is of no further
// use.
var ErrRemoved = errors.New("this brain has been removed from the cluster")

// Types that the child process uses, too.
type (
	TLS  = control.TLS  // holds the credentials with which members authenticate each other
	Peer = control.Peer // is a member of the cluster, as seen by another member
	Copy = control.Copy // is the data of a member that doesn't run
)

// Config describes a member.
type Config struct {
	Dir    string // holds the member's data and program; created if necessary
	Name   string // unique in the cluster
	Listen string // host:port for the other members
	// Address returns the host:port at which other members reach this member; changes are announced to the cluster.
	Address func() string
	TLS     TLS
	Unpack  Unpack // only used in builds with the tag "bundle"
	Log     *slog.Logger

	// These two only matter while Dir has no data.
	New  bool     // begin a cluster with this member alone
	Join []string // without New: the addresses of members of a cluster that has added this member with AddLearner
}

// Status is a member's view of the cluster.
type Status struct {
	Leader  string // the name of Raft's leader; empty if unknown
	Peers   []Peer // all members, including this member, sorted by name; empty before joining
	Problem string // the reason why this member isn't running, if any; Peers is then the last known list
}

// A Member is this brain's member of etcd. The methods are safe for concurrent use.
type Member struct {
	cfg  Config
	lock *os.File

	updated notify.Broadcast // anything below has changed
	changed notify.Broadcast // see Status
	written notify.Broadcast // see Written

	mu      sync.Mutex // guards what follows
	process *process   // nil while none runs
	status  control.Status
	problem error // why none runs
	willing int   // calls of Campaign, and open terms
}

// Open locks the member's directory, and checks that the port is free. The caller must call Run or Close.
func Open(cfg Config) (*Member, error) {
	if err := atomicfile.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create etcd's directory: %w", err)
	}

	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}

	ln, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		lock.Close()
		return nil, fmt.Errorf("open the port for other brains: %w", err)
	}

	ln.Close()
	return &Member{cfg: cfg, lock: lock, problem: errors.New("etcd hasn't started yet")}, nil
}

// Close unlocks the directory of a member that was never run.
func (m *Member) Close() error { return m.lock.Close() }

// Run runs the member, restarting the process after every exit. When ctx is done, the member hands the leadership over
// if possible, and Run closes the Member and returns nil. The only error is ErrRemoved.
func (m *Member) Run(ctx context.Context) error {
	defer m.Close()
	retry := backoff.Backoff{First: 100 * time.Millisecond, Longest: 5 * time.Second}
	for logged := ""; ; {
		began := time.Now()
		err := m.runOnce(ctx)
		switch {
		case errors.Is(err, ErrRemoved):
			return err
		case ctx.Err() != nil:
			return nil
		case time.Since(began) > time.Minute:
			retry.Reset()
			logged = ""
		}

		if err.Error() != logged {
			logged = err.Error()
			m.cfg.Log.Warn("this brain's member of etcd isn't running, and will be restarted", "err", err)
		}
		if !retry.Sleep(ctx) {
			return nil
		}
	}
}

// runOnce runs the process once, and returns the reason for the exit.
func (m *Member) runOnce(ctx context.Context) (err error) {
	p, err := startProcess(m.cfg.Unpack, m.lock, m.cfg.Log)
	if err != nil {
		err = fmt.Errorf("start %s: %w", control.Program, err)
		m.update(nil, control.Status{}, err)
		return err
	}
	defer p.stop()

	c := m.cfg
	start := control.Start{
		Dir:    c.Dir,
		Name:   c.Name,
		Listen: c.Listen,
		Schema: store.Schema,
		Self:   m.self(),
		TLS:    c.TLS,
		New:    c.New,
		Join:   c.Join,
	}
	err = p.call(ctx, "Start", start, nil)
	for known := (control.Status{}); err == nil; {
		next := new(control.Status)
		watch, cancel := context.WithTimeoutCause(ctx, hangTimeout, errors.New(control.Program+" hangs"))
		if err = p.call(watch, "Watch", control.Watch{Self: m.self(), Known: known}, next); err == nil {
			known = *next
			m.update(p, known, nil)
			backoff.Sleep(ctx, 10*time.Millisecond) // coalesces a burst of commits
		}
		cancel()
		if now := m.cfg.Address(); err == nil && now != start.Self.Address { // etcd would keep writing to dead connections for minutes
			err = fmt.Errorf("its address has changed to %s", now)
		}
	}

	m.update(nil, control.Status{}, err)
	return err
}

func (m *Member) self() control.Self {
	address := m.cfg.Address()
	m.mu.Lock()
	defer m.mu.Unlock()
	return control.Self{Address: address, Willing: m.willing > 0}
}

// update records the status of a process, or the problem that there is none.
func (m *Member) update(p *process, st control.Status, problem error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	old := m.status
	if p != nil && (p.retired || (p == m.process && st.Serial < old.Serial)) {
		return // overtaken
	}
	if p == nil && m.process != nil {
		m.process.retired = true
	}
	if p == nil {
		st.Peers = old.Peers
		st.Revision = old.Revision
	}

	sameButLag := func(a, b Peer) bool { a.Lag = b.Lag; return a == b }
	if p != m.process || problem != nil || st.Leader != old.Leader || !slices.EqualFunc(st.Peers, old.Peers, sameButLag) {
		m.changed.Notify()
	}
	if st.Revision != old.Revision {
		m.written.Notify()
	}
	m.process = p
	m.status = st
	m.problem = problem
	m.updated.Notify()
}

// Status returns the member's most recent status, without blocking. The channel is closed when anything but a lag
// changes.
func (m *Member) Status() (Status, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	st := Status{Leader: m.status.Leader, Peers: slices.Clone(m.status.Peers)}
	if m.problem != nil {
		st.Problem = m.problem.Error()
	}
	return st, m.changed.Changed()
}

// PID returns the ID of the member's process, or 0 if no process is running.
func (m *Member) PID() int {
	p, err := m.running()
	if err != nil {
		return 0
	}
	return p.cmd.Process.Pid
}

func (m *Member) running() (*process, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process, m.problem
}

// Load returns this member's own copy of the values whose keys begin with prefix. Load needs no majority, so the values
// may be out of date.
func (m *Member) Load(ctx context.Context, prefix string) (map[string][]byte, error) {
	p, err := m.running()
	if err != nil {
		return nil, err
	}
	return p.load(ctx, prefix)
}

// Written returns a channel that is closed soon after this member's copy of the values has changed.
func (m *Member) Written() <-chan struct{} { return m.written.Changed() }

// AddLearner adds a member without a vote, which can then start with Config.Join. Repeating the call succeeds as long
// as the member hasn't started. Like Promote and Remove, AddLearner needs a majority, and may take effect despite an
// error.
func (m *Member) AddLearner(ctx context.Context, name, address string) error {
	return m.change(ctx, "AddLearner", Peer{Name: name, Address: address}, "add the brain "+name)
}

// Promote gives a member a vote, and does nothing for a voting member. Promote fails while the member is unhealthy or
// behind.
func (m *Member) Promote(ctx context.Context, name string) error {
	return m.change(ctx, "Promote", name, "give the brain "+name+" a vote")
}

// Remove removes a member, dead or alive; an unknown name is ignored. Remove fails if the others would have no healthy
// majority. A leader that removes itself hands over first.
func (m *Member) Remove(ctx context.Context, name string) error {
	err := m.change(ctx, "Remove", name, "remove the brain "+name)
	if name == m.cfg.Name && errors.Is(err, ErrRemoved) {
		return nil
	}
	return err
}

// HandOver transfers Raft's leadership if this member is the leader, which ends the term. HandOver fails if no other
// member can lead.
func (m *Member) HandOver(ctx context.Context) error {
	return m.change(ctx, "HandOver", struct{}{}, "hand the leadership over")
}

// change makes a call, and waits until Status shows its effect.
func (m *Member) change(ctx context.Context, method string, args any, what string) error {
	p, err := m.running()
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if err := p.call(ctx, method, args, nil); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if err := m.refresh(ctx, p); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// refresh asks p for its status at once.
func (m *Member) refresh(ctx context.Context, p *process) error {
	st := new(control.Status)
	if err := p.call(ctx, "Watch", control.Watch{Self: m.self()}, st); err != nil {
		return err
	}
	m.update(p, *st, nil)
	return nil
}

// Read returns the data in the directory of a member that doesn't run. Read needs no majority, and leaves the data
// unchanged. The copy has every commit that this member has stored, including commits whose result the leader never
// learned.
func Read(ctx context.Context, dir string, unpack Unpack) (Copy, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return Copy{}, err
	}
	defer lock.Close()

	p, err := startProcess(unpack, lock, slog.New(slog.DiscardHandler))
	if err != nil {
		return Copy{}, fmt.Errorf("start %s: %w", control.Program, err)
	}
	defer p.stop()

	c := &Copy{Values: map[string][]byte{}}
	if err := p.call(ctx, "Read", dir, c); err != nil {
		return Copy{}, fmt.Errorf("read etcd's data in %s: %w", dir, err)
	}

	fillEmpty(c.Values)
	return *c, nil
}
