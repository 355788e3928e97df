package clustertest

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"lattice/internal/diskspace"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/test/fakehost"
	"lattice/test/porttest"
)

// A Program is what a container runs.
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
		IP:       m.ip,
		Programs: &c.programs,
		Dial:     new(net.Dialer).DialContext,
		FreePort: func() int { return porttest.Reserve(c.t) },
		Listen: func(addr string) (net.Listener, error) {
			ln, err := net.Listen("tcp", addr)
			if err == nil && strings.HasPrefix(addr, m.ip+":") {
				ln = m.cuttable(ln)
			}
			return ln, err
		},
	}
	return &host{Host: fakehost.New(cfg), machine: m}
}

// open is the cell's OpenHost.
func (h *host) open(
	_ context.Context, cfg config.CellConfig, registry func() (*url.URL, http.RoundTripper), _ *diskspace.Keeper, _ *slog.Logger,
) (cell.Host, error) {
	h.Open(filepath.Join(cfg.DataDir, "cell", "logs"), registry)
	return cell.Host{Runtime: h, Network: h, Netd: &netd{machine: h.machine}}, nil
}
