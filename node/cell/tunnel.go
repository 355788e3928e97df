package cell

import (
	"context"
	"log/slog"
	"path/filepath"

	"golang.org/x/sys/unix"

	"lattice/cells/containerd"
	"lattice/cells/netd/control"
	"lattice/node/config"
	"lattice/node/host/address"
	"lattice/node/routing/routesync"
	"lattice/node/run"
)

// OpenNetd returns the tunnel for a machine without containers. If this process may not configure the network, a
// separate service must run the tunnel.
func OpenNetd(c config.Common, log *slog.Logger) (routesync.Netd, error) {
	if err := run.CheckDataDir(c.DataDir); err != nil {
		return nil, err
	}

	p := &control.Process{Dir: netdDir(c), Log: log.With("part", "private network")}
	if !hasCapability(unix.CAP_NET_ADMIN) {
		return p, nil
	}
	var err error
	p.Program, err = containerd.UnpackNetd(dir(c, "bin"))
	return p, err
}

// StopNetd ends the name server and tunnel of this machine, if running.
func StopNetd(ctx context.Context, c config.Common) error { return control.Stop(ctx, netdDir(c)) }

func netdDir(c config.Common) string { return filepath.Join(c.StateDir, "netd") }

// TunnelName returns the name of the tunnel's interface on this machine.
func TunnelName(c config.Common) string { return address.TunnelPrefix + installationID(c) }
