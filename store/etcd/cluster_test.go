package etcd_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"lattice/auth"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/etcd"
	"lattice/test/porttest"
)

// patience is how long tests wait for what must happen. It allows for a very busy machine.
const patience = 3 * time.Minute

// A cluster is real members, whose connections pass through proxies that can hold them up.
type cluster struct {
	t      testing.TB
	key    *keyfile.Key
	brains []*brain
	direct bool // there are no proxies

	mu  sync.Mutex
	cut map[[2]string]bool // nothing passes from the first brain to the second
}

// A brain is a member, and what it needs to start again.
type brain struct {
	*etcd.Member
	c     *cluster
	cfg   etcd.Config
	stop  func() error // returns what Run has returned
	ended chan struct{}

	mu      sync.Mutex
	address string
	proxy   net.Listener
}

// newCluster returns a cluster of so many voters, of which the first leads.
func newCluster(t testing.TB, voters int) *cluster { return emptyCluster(t).grow(voters) }

func emptyCluster(t testing.TB) *cluster { return &cluster{t: t, key: newKey(t)} }

func (c *cluster) grow(voters int) *cluster {
	for range voters {
		c.add(c.t.TempDir()).start()
	}
	return c.promoteAll()
}

func (c *cluster) promoteAll() *cluster {
	for _, b := range c.brains {
		eventually(c.t, "promote "+b.cfg.Name, func() error { return c.brains[0].Promote(c.t.Context(), b.cfg.Name) })
	}
	c.awaitHealthy(c.brains...)
	return c
}

func newKey(t testing.TB) *keyfile.Key {
	key, err := keyfile.Open(filepath.Join(t.TempDir(), "key"))
	check(t, err)
	return key
}

// add returns the first brain, or adds a learner. It doesn't start it.
func (c *cluster) add(dir string) *brain {
	b := &brain{c: c}
	name := string(rune('a' + len(c.brains)))
	peer, err := auth.NewPeer(c.key, name)
	check(c.t, err)
	b.cfg = etcd.Config{
		Dir: dir, Name: name, Listen: freeAddress(c.t), Address: b.currentAddress, New: len(c.brains) == 0,
		TLS: etcd.TLS{CA: peer.CA, Certificate: peer.Certificate, Key: []byte(peer.Key), ServerName: auth.PeerName},
		Log: slog.New(slog.NewTextHandler(c.t.Output(), nil)).With("brain", name),
	}
	b.address = b.cfg.Listen
	if !c.direct {
		b.move()
	}
	if !b.cfg.New {
		b.cfg.Join = []string{c.brains[0].currentAddress()}
		eventually(c.t, "add "+name, func() error { return c.brains[0].AddLearner(c.t.Context(), name, b.currentAddress()) })
	}

	c.brains = append(c.brains, b)
	return b
}

func freeAddress(t testing.TB) string { return fmt.Sprintf("127.0.0.1:%d", porttest.Reserve(t)) }

func (b *brain) currentAddress() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.address
}

func (b *brain) start() *brain {
	m, err := etcd.Open(b.cfg)
	check(b.c.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { err = m.Run(ctx); close(ended) }()
	stop := func() error { cancel(); <-ended; return err }
	b.Member = m
	b.ended = ended
	b.stop = stop
	b.c.t.Cleanup(func() { _ = stop() })
	return b
}

// signal sends a signal to the member's process, if one runs, and returns its ID.
func (b *brain) signal(s syscall.Signal) int {
	pid := b.PID()
	if pid != 0 {
		_ = syscall.Kill(pid, s)
	}
	return pid
}

// crash ends the member without letting it write or say anything more.
func (b *brain) crash() {
	b.signal(syscall.SIGKILL)
	check(b.c.t, b.stop())
}

func (b *brain) campaign() store.Backend {
	b.c.t.Helper()
	_, term := b.c.elect(b)
	return term
}

// standBy campaigns in the background, as a real follower does. A member whose brain doesn't campaign hands the
// leadership straight back.
func (b *brain) standBy() {
	b.c.t.Helper()
	ctx := b.c.t.Context()
	member := b.Member

	var campaign sync.WaitGroup
	campaign.Go(func() {
		if term, err := member.Campaign(ctx); err == nil {
			<-ctx.Done()
			term.Close()
		}
	})
	b.c.t.Cleanup(campaign.Wait)

	b.awaitPeer(b, func(p etcd.Peer) bool { return p.Willing })
}

// move gives the brain a new address, and closes the old one for new connections.
func (b *brain) move() {
	peer, err := auth.NewPeer(b.c.key, "proxy")
	check(b.c.t, err)
	config, err := peer.TLSConfig()
	check(b.c.t, err)
	ln, err := tls.Listen("tcp", freeAddress(b.c.t), config)
	check(b.c.t, err)
	b.c.t.Cleanup(func() { ln.Close() })

	b.mu.Lock()
	defer b.mu.Unlock()

	if b.proxy != nil {
		b.proxy.Close()
	}
	b.proxy = ln
	b.address = ln.Addr().String()
	name, target := b.cfg.Name, b.cfg.Listen
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go b.c.pass(conn.(*tls.Conn), name, target, config)
		}
	}()
}

// pass joins a connection to a member. The certificate shows which brain it comes from.
func (c *cluster) pass(in *tls.Conn, to, target string, config *tls.Config) {
	defer in.Close()
	if in.Handshake() != nil {
		return
	}

	from := in.ConnectionState().PeerCertificates[0].Subject.CommonName
	out, err := tls.Dial("tcp", target, config)
	if err != nil {
		return
	}
	defer out.Close()
	go func() { _, _ = io.Copy(link{c, to, from, in}, out); in.Close() }()
	_, _ = io.Copy(link{c, from, to, out}, in)
}

// A link holds writes up while it is cut, and delivers them late, as TCP does.
type link struct {
	c        *cluster
	from, to string
	w        io.Writer
}

func (l link) Write(p []byte) (int, error) {
	for l.c.isCut(l.from, l.to) && l.c.t.Context().Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return l.w.Write(p)
}

func (c *cluster) isCut(from, to string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cut[[2]string{from, to}]
}

func (c *cluster) cutLink(from, to *brain) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut == nil {
		c.cut = map[[2]string]bool{}
	}
	c.cut[[2]string{from.cfg.Name, to.cfg.Name}] = true
}

func (c *cluster) isolate(b *brain) {
	for _, other := range c.others(b) {
		c.cutLink(b, other)
		c.cutLink(other, b)
	}
}

func (c *cluster) heal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = nil
}

func (c *cluster) others(b *brain) []*brain {
	return slices.DeleteFunc(slices.Clone(c.brains), func(other *brain) bool { return other == b })
}

// elect lets the candidates campaign, and returns the first that begins a term.
func (c *cluster) elect(candidates ...*brain) (winner *brain, term store.Backend) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()

	var campaigns sync.WaitGroup
	var first sync.Once
	for _, b := range candidates {
		campaigns.Go(func() {
			if won, err := b.Campaign(ctx); err == nil {
				c.t.Cleanup(func() { won.Close() })
				first.Do(func() { winner, term = b, won })
				cancel()
			}
		})
	}
	campaigns.Wait()
	if winner == nil {
		st, _ := candidates[0].Status()
		c.t.Fatalf("nobody has begun a term: %+v", st)
	}
	return winner, term
}

// awaitHealthy waits until these brains all see that they are healthy voters, and have a leader.
func (c *cluster) awaitHealthy(brains ...*brain) {
	c.t.Helper()
	for _, viewer := range brains {
		for _, b := range brains {
			viewer.awaitPeer(b, func(p etcd.Peer) bool { return p.Problem == "" && p.Lag == 0 && !p.Learner })
		}
	}
}

// awaitPeer waits until b sees other in a certain way.
func (b *brain) awaitPeer(other *brain, ok func(etcd.Peer) bool) {
	b.c.t.Helper()
	eventually(b.c.t, b.cfg.Name+"'s view of "+other.cfg.Name, func() error {
		st, _ := b.Status()
		if st.Problem == "" && slices.ContainsFunc(st.Peers, func(p etcd.Peer) bool { return p.Name == other.cfg.Name && ok(p) }) {
			return nil
		}
		return fmt.Errorf("%+v", st)
	})
}

// awaitValues waits until the brain's own copy has exactly these values.
func (b *brain) awaitValues(want table.Batch) {
	b.c.t.Helper()
	eventually(b.c.t, b.cfg.Name+"'s copy", func() error {
		got, err := b.Load(b.c.t.Context(), "")
		return errors.Join(err, sameValues(got, want))
	})
}

func sameValues(got map[string][]byte, want table.Batch) error {
	if maps.EqualFunc(got, want, func(a, b []byte) bool { return a != nil && string(a) == string(b) }) {
		return nil
	}
	return fmt.Errorf("got %.500s, want %.500s", fmt.Sprintf("%.20q", got), fmt.Sprintf("%.20q", want))
}

func wantValues(t testing.TB, b store.Backend, prefix string, want table.Batch) {
	t.Helper()
	got, err := b.Load(prefix)
	check(t, errors.Join(err, sameValues(got, want)))
}

func eventually(t testing.TB, what string, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

func await(t testing.TB, what string, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(patience):
		t.Fatalf("still waiting for %s", what)
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// batch makes a batch of keys and values in turn.
func batch(pairs ...string) table.Batch {
	b := table.Batch{}
	for pair := range slices.Chunk(pairs, 2) {
		b[pair[0]] = []byte(pair[1])
	}
	return b
}
