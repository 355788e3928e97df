package clustertest

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"lattice/internal/memnet"
	"lattice/test/porttest"
)

// A machine is a host of the network.
type machine struct {
	*memnet.Host
	net    *network
	ip     netip.Addr
	dir    string // for all its files
	booted time.Time
	brain  *Node // nil without a brain; guarded by net.mu
}

// A network has the machines of one cluster.
type network struct {
	*world
	prefix string // of all addresses, such as "127.7"; machines have the lower half, and containers the upper

	mu       sync.Mutex // guards what follows
	machines []*machine
	tunnels  bool // machines reach each other's containers through the private network
}

// newNetwork reserves a range of loopback addresses, across all processes on this host.
func newNetwork(t testing.TB) *network {
	for i := 1; i < 255; i++ {
		prefix := "127." + strconv.Itoa(i)
		if ln, err := net.Listen("unix", "@lattice-clustertest-"+prefix); err == nil {
			t.Cleanup(func() { ln.Close() })
			return &network{world: worldOf(t), prefix: prefix}
		}
	}
	t.Fatal("too many clusters at the same time")
	return nil
}

// add adds a machine.
func (n *network) add() *machine {
	n.mu.Lock()
	defer n.mu.Unlock()

	ip := netip.MustParseAddr(fmt.Sprintf("%s.%d.1", n.prefix, len(n.machines)+1))
	m := &machine{Host: n.AddHost(ip), net: n, ip: ip, dir: n.t.TempDir(), booted: time.Now().Add(-time.Hour)}
	n.machines = append(n.machines, m)
	return m
}

// find returns the first machine that matches, or nil.
func (n *network) find(matches func(*machine) bool) *machine {
	n.mu.Lock()
	defer n.mu.Unlock()
	if i := slices.IndexFunc(n.machines, matches); i >= 0 {
		return n.machines[i]
	}
	return nil
}

// Listen opens a port for a node or a container. In real time, that's a port of the test's own machine, where another program
// may be listening on all addresses. So the test fails unless it has reserved the port, or has its own network.
func (m *machine) Listen(network, address string) (net.Listener, error) {
	_, service, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(service)
	isFixed := port != 0 && !porttest.IsReserved(port)
	if isFixed && !m.net.virtual && !isIsolated() {
		m.net.t.Errorf("the test listens on this machine's port %d: use clustertest.Port, or run it as root after IsolateNetwork", port)
	}
	return m.Host.Listen(network, address)
}

func (m *machine) dataDir() string { return filepath.Join(m.dir, "data") }

func (m *machine) addr(port int) string { return netip.AddrPortFrom(m.ip, uint16(port)).String() }

func (m *machine) freeAddr() string { return m.addr(Port(m.net.t)) }

// A cuttableListener closes its connections when the machine is cut off.
type cuttableListener struct {
	net.Listener
	machine *machine
}

func (l cuttableListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.machine.CloseWhenCut(c)
	}
	return c, err
}
