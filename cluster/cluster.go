// Package cluster manages membership and failure detection. It wraps memberlist: nodes find each other by gossip,
// detect a failed node within two to three seconds, and share their Meta. The consequences for apps are decided
// elsewhere.
//
// Gossip is encrypted with a key that all nodes share, which also authenticates the nodes. A node that lost contact, or
// restarted at another address, rejoins by itself. All types are safe for concurrent use.
//
// Begin with New, Join and Members. The brain tells slow cells from dead cells with a Presence.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"lattice/app"
	"lattice/internal/netstack"
	"lattice/internal/notify"
)

// KeySize is the length of a gossip key in bytes (AES-256).
const KeySize = 32

const (
	probeEvery    = 500 * time.Millisecond
	suspicionMult = 3 // a suspect node has mult × max(1, log10 n) × probeEvery to refute its death
	suspicionMax  = 2 // if no other node confirms the suspicion, it has this many times as long

	streamTimeout = 2 * time.Second // for connecting, and for a whole state exchange

	leaveTimeout = 700 * time.Millisecond
)

// A Config configures a node.
type Config struct {
	Name string // unique in the cluster
	Bind string // "ip:port" for UDP and TCP; without an IP, all interfaces; port 0: any free port
	// Advertise is the IP or "ip:port" at which other nodes reach this node; defaults to Bind's IP or the host's
	// private IP.
	Advertise string
	Keys      [][]byte // gossip keys, see SetKeys
	Label     string   // identifies the cluster; packets with another label are dropped
	Meta      Meta
	Log       *slog.Logger

	// PeersFile stores the addresses of other nodes, so that this node can rejoin the cluster after a restart, even if
	// the node it first joined through is gone. If PeersFile is empty, no addresses are stored.
	PeersFile string

	// ProbeInterval is how long a node may stall before becoming suspect. Zero means 500 ms.
	ProbeInterval time.Duration

	// Holder returns the IP address of the node that may keep the name when another node has the same name as this
	// node, or "" if unknown. If Holder is nil, this node always keeps running.
	Holder func(context.Context) string

	Net netstack.Network // the zero value is the kernel's
}

// A Cluster is this node's view of all nodes.
type Cluster struct {
	log       *slog.Logger
	name      string
	config    *memberlist.Config // each list has a copy
	transport *limitedTransport
	list      atomic.Pointer[list]
	keys      *memberlist.Keyring
	addr      atomic.Pointer[netip.AddrPort]
	table     *memberTable
	peersFile peersFile
	holder    func(context.Context) string

	probeInterval time.Duration
	mayBeTwin     atomic.Bool // Join reached nobody, so another node may have this node's name

	meta    *atomic.Pointer[[]byte] // this node's, encoded
	metaMu  notify.Mutex            // held while meta is being sent, to keep updates in order
	current Meta                    // guarded by metaMu

	keysMu sync.Mutex // held while the keys change

	closeMu notify.Mutex  // held while leaving or closing: memberlist panics on leaving after a close
	closed  chan struct{} // closed by Close; guarded by closeMu
}

// New creates a node, which listens and answers other nodes immediately. Then
// call Run, or Close if the node isn't needed.
func New(cfg Config) (*Cluster, error) {
	encoded, err := cfg.Meta.encode()
	if err != nil {
		return nil, err
	}

	ml, err := memberlistConfig(cfg)
	if err != nil {
		return nil, err
	}

	c := &Cluster{
		log:           cfg.Log,
		name:          cfg.Name,
		keys:          ml.Keyring,
		peersFile:     peersFile(cfg.PeersFile),
		probeInterval: ml.ProbeInterval,
		meta:          new(atomic.Pointer[[]byte]),
		current:       cfg.Meta,
		closed:        make(chan struct{}),
		config:        ml,
		holder:        cfg.Holder,
	}
	c.table = newMemberTable(cfg.Name, c.peersFile.load(cfg.Log))
	c.meta.Store(&encoded)
	ml.Logger = log.New(newLogWriter(cfg.Log, c.table.setSuspect), "", 0)

	if c.transport, err = newTransport(cfg.Net, ml); err == nil {
		if err = c.openList(ml.AdvertiseAddr, true); err != nil {
			c.transport.passOn(func() bool { return false }) // or Shutdown might wait for a reader
			err = errors.Join(err, c.transport.Shutdown())
		}
	}
	if err != nil {
		return nil, fmt.Errorf("gossip on %s: %w", cfg.Bind, err)
	}

	c.transport.passOn(c.endSolitude)
	return c, nil
}

// Addr returns the "ip:port" at which other nodes reach this node. Changed announces a new address.
func (c *Cluster) Addr() string { return c.addr.Load().String() }

// Host returns the IP address of Addr.
func (c *Cluster) Host() netip.Addr { return c.addr.Load().Addr() }

// Peers returns the "host:port" of up to 32 other nodes, including nodes that are gone.
func (c *Cluster) Peers() []string { return c.table.peers() }

// Run maintains the membership until ctx is done: it looks for lost nodes, rechecks suspects and saves peers. Run then
// leaves the cluster, which takes at most two seconds, and closes the port. Run also returns when Close is called. The
// error is a TwinError if a node with the same name turns up, either because Join couldn't reach that node or because
// that node has replaced this node.
func (c *Cluster) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var loops sync.WaitGroup
	twin := make(chan error, 1)
	loops.Go(func() {
		if err := c.rejoinLost(ctx); err != nil {
			twin <- err
		}
	})

	var err error
	loops.Go(func() { c.recheckSuspects(ctx) })
	loops.Go(func() { c.watchMembers(ctx) })

	select {
	case <-ctx.Done():
		c.leave()
	case err = <-twin: // without leaving, which the others would take for the twin's
	case <-c.closed:
	}

	stop()
	err = errors.Join(err, c.Close())
	loops.Wait()
	return err
}

// Close closes the port without leaving the cluster, which looks like a crash to the other nodes.
func (c *Cluster) Close() error {
	c.closeMu.Lock()
	defer c.closeMu.Unlock()

	if c.isClosed() {
		return nil
	}

	close(c.closed)
	err := c.transport.Shutdown() // first, because the list must read until the end
	c.metaMu.Lock()
	defer c.metaMu.Unlock()

	if err := errors.Join(err, c.list.Load().Shutdown()); err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

func (c *Cluster) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// leave leaves the cluster, unless the node is closed or a move has failed.
func (c *Cluster) leave() {
	c.closeMu.Lock()
	defer c.closeMu.Unlock()
	if !c.isClosed() && !c.list.Load().replaced.Load() {
		c.announceLeave()
	}
}

// announceLeave announces in the meta that this node is leaving, because memberlist
// reports nodes that left and nodes that died in the same way. The caller must hold c.closeMu.
func (c *Cluster) announceLeave() {
	m := c.currentMeta()
	m.leaving = true
	err := c.updateMeta(m, leaveTimeout)
	if err := errors.Join(err, c.list.Load().Leave(leaveTimeout)); err != nil {
		c.log.Warn("can't announce that this node is leaving, the others will detect it", "err", err)
	}
}

func (c *Cluster) currentMeta() Meta {
	c.metaMu.Lock()
	defer c.metaMu.Unlock()
	return c.current
}

// AnnounceTerm sets Meta.Term. It blocks for less than a second.
func (c *Cluster) AnnounceTerm(number uint64) error {
	c.closeMu.Lock() // also keeps a move or a goodbye from coming between
	defer c.closeMu.Unlock()
	if c.isClosed() {
		return nil
	}
	m := c.currentMeta()
	m.Term = number
	return c.updateMeta(m, leaveTimeout)
}

// updateMeta sets and gossips the meta of this node, and returns when enough nodes have m, or after timeout. The
// remaining nodes get m later.
func (c *Cluster) updateMeta(m Meta, timeout time.Duration) error {
	b, err := m.encode()
	if err != nil {
		return err
	}

	c.metaMu.Lock()
	defer c.metaMu.Unlock()

	c.current = m
	c.meta.Store(&b)
	if err := c.list.Load().UpdateNode(timeout); err != nil {
		c.log.Debug("meta has not reached enough nodes yet", "err", err)
	}
	return nil
}

// memberlistConfig returns memberlist's configuration for a local network with
// faster failure detection: all nodes notice a crash after 2.4 s (median, 3
// nodes) instead of 5.3 s, and never later than suspicionMax allows.
func memberlistConfig(cfg Config) (*memberlist.Config, error) {
	if cfg.Name == "" {
		return nil, app.Invalid("a node needs a name")
	}
	if err := checkKeys(cfg.Keys); err != nil {
		return nil, err
	}

	ring, err := memberlist.NewKeyring(cfg.Keys, cfg.Keys[0])
	if err != nil {
		return nil, fmt.Errorf("gossip key: %w", err)
	}

	ml := memberlist.DefaultLANConfig()
	if err := setAddresses(ml, cfg.Bind, cfg.Advertise); err != nil {
		return nil, err
	}

	ml.Name = cfg.Name
	ml.Label = cfg.Label
	ml.Keyring = ring
	ml.ProbeInterval = cmp.Or(cfg.ProbeInterval, probeEvery)
	ml.ProbeTimeout = 200 * time.Millisecond
	ml.SuspicionMult = suspicionMult
	ml.SuspicionMaxTimeoutMult = suspicionMax
	ml.GossipInterval = 100 * time.Millisecond
	ml.PushPullInterval = 15 * time.Second
	ml.TCPTimeout = streamTimeout
	ml.DeadNodeReclaimTime = time.Millisecond // a dead node's name can be reused immediately; 0 would mean never
	ml.EnableCompression = false              // messages are too small for LZW to be worth it
	return ml, nil
}

func setAddresses(ml *memberlist.Config, bind, advertise string) error {
	host, port, err := splitHostPort(bind)
	if err != nil {
		return app.Invalid("gossip address %q: %v; use ip:port, for example 0.0.0.0:7946", bind, err)
	}
	if host == "" {
		host = "0.0.0.0"
	}
	ml.BindAddr = host
	ml.BindPort = port
	ml.AdvertisePort = port
	if net.ParseIP(host) == nil {
		return app.Invalid("gossip address %q: %q is not an IP address", bind, host)
	}
	if advertise == "" {
		return nil
	}
	if _, err := netip.ParseAddr(advertise); err == nil {
		ml.AdvertiseAddr = advertise
		return nil
	}

	ap, err := netip.ParseAddrPort(advertise)
	if err != nil {
		return app.Invalid("advertised gossip address %q: use an IP address or ip:port", advertise)
	}

	ml.AdvertiseAddr = ap.Addr().String()
	if ap.Port() != 0 {
		ml.AdvertisePort = int(ap.Port())
	}
	return nil
}

func splitHostPort(s string) (string, int, error) {
	host, p, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, err
	}
	port, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("invalid port %q", p)
	}
	return host, int(port), nil
}
