package clustertest

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"lattice/internal/memnet"
	"lattice/internal/netstack"
	"lattice/test/porttest"
)

// A world is the network that a test shares with its clusters.
type world struct {
	*memnet.Network
	t       testing.TB
	virtual bool
	seed    uint64 // of the delays in virtual time
	client  *http.Client
	ports   atomic.Int32 // the number that Port has handed out in memory
}

// worlds has the *world of each running test, by its testing.TB.
var worlds sync.Map

func newWorld(t testing.TB, n *memnet.Network) *world {
	dial := netstack.Network{Stack: n.Observer()}.Dialer(net.Dialer{})
	w := &world{Network: n, t: t, client: &http.Client{Transport: &http.Transport{DialContext: dial}}}
	worlds.Store(t, w)
	t.Cleanup(func() {
		w.client.CloseIdleConnections()
		worlds.Delete(t)
	})
	return w
}

// worldOf returns the world that Virtual has made for t, or else one on loopback.
func worldOf(t testing.TB) *world {
	if w, ok := worlds.Load(t); ok {
		return w.(*world)
	}
	t.Cleanup(realSlots.take())
	return newWorld(t, memnet.NewLoopback())
}

// Net returns the test's own access to the network of the clusters, which also reaches machines that are cut off.
func Net(t testing.TB) netstack.Network { return netstack.Network{Stack: worldOf(t).Observer()} }

// HTTPClient is http.DefaultClient for Net.
func HTTPClient(t testing.TB) *http.Client { return worldOf(t).client }

// Port returns a port that is free on all addresses of Net.
func Port(t testing.TB) int {
	if w := worldOf(t); w.virtual {
		return 10_000 + int(w.ports.Add(1))
	}
	return porttest.Reserve(t)
}

// Listen opens a TCP port on Net until the test ends.
func Listen(t testing.TB, addr string) net.Listener {
	t.Helper()
	ln, err := Net(t).Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

// NewUnstartedServer is httptest.NewUnstartedServer for Net.
func NewUnstartedServer(t testing.TB, h http.Handler) *httptest.Server {
	return &httptest.Server{Listener: Listen(t, "127.0.0.1:0"), Config: &http.Server{Handler: h}}
}

// NewServer is httptest.NewServer for Net.
func NewServer(t testing.TB, h http.Handler) *httptest.Server {
	s := NewUnstartedServer(t, h)
	s.Start()
	return s
}
