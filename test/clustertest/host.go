package clustertest

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"lattice/internal/diskspace"
	"lattice/internal/netstack"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/test/fakehost"
)

// A Program is the code that a container runs.
type Program = fakehost.Program

// A Process is a running Program.
type Process = fakehost.Process

// A host runs the containers of a machine.
type host struct {
	*fakehost.Host
	machine *machine
}

func (c *Cluster) newHost(m *machine) *host {
	cfg := fakehost.Config{
		IP:       m.ip.String(),
		Programs: &c.programs,
		Dial:     netstack.Network{Stack: m.Host}.Dialer(net.Dialer{}),
		FreePort: func() int { return Port(c.t) },
		Listen: func(addr string) (net.Listener, error) {
			ln, err := m.Listen("tcp", addr)
			if err == nil && !m.net.virtual && strings.HasPrefix(addr, m.ip.String()+":") {
				ln = cuttableListener{ln, m} // the router's event loops open their own sockets
			}
			return ln, err
		},
	}

	if m.net.virtual {
		cfg.Delay = fakehost.SeededDelays(m.net.seed<<8 + uint64(len(c.nodes)))
	}
	return &host{Host: fakehost.New(cfg), machine: m}
}

// open is the cell's OpenHost.
func (h *host) open(
	_ context.Context, cfg config.CellConfig, registry func() (*url.URL, http.RoundTripper), _ *diskspace.Keeper, _ *slog.Logger,
) (cell.Host, error) {
	h.Open(filepath.Join(cfg.DataDir, "cell", "logs"), registry)
	opened := cell.Host{Runtime: h, Network: h, Netd: &netd{machine: h.machine}}
	if h.machine.net.virtual {
		opened.Sleeper = h
		opened.Traffic = h
		opened.DialProbe = h.DialProbe
		opened.Uptime = func() time.Duration { return time.Since(h.machine.booted) }
		opened.WatchLogs = newPollingWatcher
	}
	return opened, nil
}

// FailNext makes the next calls of an operation on a cell's machine fail.
func (n *Node) FailNext(op fakehost.Op, errs ...error) { n.host.FailNext(op, errs...) }

// Processes returns the main processes of the containers that run on a cell's machine, oldest first.
func (n *Node) Processes() []*Process { return n.host.Processes() }

// Observe calls f for all that happens to the containers of a cell from now on, see fakehost.Host.Observe.
func (n *Node) Observe(f func(fakehost.Event)) { n.host.Observe(f) }
