// Package fakehost runs the containers of a cell as goroutines, so that tests need neither root nor real time.
//
// A container runs a Program. While the container is frozen, connections, signals, the exit and the methods of Process
// that have an effect all wait. Package runtimetest checks that a Host behaves like containerd.
//
// A Host is safe for concurrent use. With a network in memory, a Host works in a bubble of testing/synctest.
package fakehost

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"lattice/cells"
	"lattice/test/exectest"
)

// Config describes the machine of a Host.
type Config struct {
	IP       string    // of the machine; without a private network, containers get addresses in its /24
	Platform string    // whose variant of an image the host pulls; defaults to linux/amd64
	Programs *Programs // the programs that containers can run

	// Listen opens a TCP port, at the address of a container or, for a host port, at IP.
	Listen func(addr string) (net.Listener, error)

	// Dial connects from the machine to the address of a container.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// FreePort returns a port that nothing else on the machine uses.
	FreePort func() int

	// Delay returns how long an operation takes, see SeededDelays. If it is nil, operations take no time.
	Delay func(Op) time.Duration
}

// A Host is the container runtime and the network of a cell. Its containers outlive the cell's process.
type Host struct {
	Config    // must not change once a cell uses the host
	local     exectest.Local
	buildPort int // stands for app.BuildPort, which only root can open

	// mu guards what follows, and the state of all containers, endpoints and connections. Nothing waits while it holds
	// mu, because a goroutine that waits for a mutex stops the clock of testing/synctest.
	mu         sync.Mutex
	logs       string // directory; empty: output is dropped
	registry   func() (*url.URL, http.RoundTripper)
	images     map[string]cells.Image   // by ref
	containers map[string]*container    // by GUID
	kept       map[string]files         // by Spec.Kept
	endpoints  map[string]*endpoint     // by GUID
	failures   map[Op][]error           // see FailNext
	observer   func(Event)              // may be nil
	gates      map[netip.Addr]time.Time // see SetGates
	addresses  int                      // how many were handed out
	subnet     netip.Prefix             // of the containers in the private network; zero: none yet
}

// New returns a host without containers.
func New(cfg Config) *Host {
	return &Host{
		Config:     cfg,
		buildPort:  cfg.FreePort(),
		images:     map[string]cells.Image{},
		containers: map[string]*container{},
		kept:       map[string]files{},
		endpoints:  map[string]*endpoint{},
		failures:   map[Op][]error{},
	}
}

// Open sets the directory for the logs of containers, and the registry that images come from.
func (h *Host) Open(logs string, registry func() (*url.URL, http.RoundTripper)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.logs = logs
	h.registry = registry
}

// PowerOff kills all containers. Only images and kept files remain.
func (h *Host) PowerOff() {
	h.mu.Lock()
	all := h.containers
	h.containers = map[string]*container{}
	h.mu.Unlock()

	for _, c := range all {
		c.main.kill()
		<-c.done
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.endpoints {
		e.endHold()
	}
	clear(h.endpoints)
	h.gates = nil
}

// Processes returns the main processes of the running containers, oldest first.
func (h *Host) Processes() []*Process {
	h.mu.Lock()
	defer h.mu.Unlock()

	var all []*Process
	for _, c := range h.containers {
		if c.isRunning() {
			all = append(all, c.main)
		}
	}
	slices.SortFunc(all, func(a, b *Process) int { return a.container.started.Compare(b.container.started) })
	return all
}
