// Package ports finds the ports on which this process listens, so that these ports can be closed to containers.
package ports

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"lattice/app"
	"lattice/cells/network"
	"lattice/internal/backoff"
	"lattice/internal/sockets"
	"lattice/node/routing/ingress"
)

// nodeInterval is the time between two looks at the ports of the process and the addresses of its machine.
const nodeInterval = 5 * time.Second

// Watch calls set at once, and whenever the ports of this process or the addresses of the machine change, until ctx is
// done. The ports come from the kernel, so no listener can be forgotten: all count, except the router's ports (if in is
// not nil) and the host ports of containers. other, which can be nil, returns an additional port, or 0.
func Watch(ctx context.Context, in *ingress.Ingress, other func() int, log *slog.Logger, set func(app.Node)) error {
	finder := nodeFinder{forApps: func(s sockets.Socket) bool { return in != nil && in.ServesApps(s) }}
	if in != nil {
		finder.floating = in.FloatingAddresses()
	}

	var last *app.Node
	for more := true; more; more = backoff.Tick(ctx, nodeInterval) {
		n, err := finder.find()
		if other != nil {
			if port := other(); port != 0 {
				n.ControlPorts = append(n.ControlPorts, uint16(port))
				n = n.Normalized()
			}
		}

		switch {
		case err != nil:
			log.Error("can't find out which ports to close to containers, retrying", "err", err)
		case last == nil || !last.Equal(n):
			last = &n
			set(n)
		}
	}

	return nil
}

// A nodeFinder finds out what the app.Node of this process is.
type nodeFinder struct {
	forApps  func(sockets.Socket) bool
	floating []netip.Addr    // always included, so that the ports are closed before an address arrives
	own      map[string]bool // whether a socket belongs to this process, by inode
}

func (f *nodeFinder) find() (app.Node, error) {
	ports, err := f.controlPorts()
	if err != nil || len(ports) == 0 {
		return app.Node{}, err
	}

	addresses, err := net.InterfaceAddrs()
	n := app.Node{ControlPorts: ports, Addresses: slices.Clone(f.floating)}
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			n.Addresses = append(n.Addresses, p.Addr())
		}
	}
	return n.Normalized(), err
}

func (f *nodeFinder) controlPorts() ([]uint16, error) {
	var all []sockets.Socket
	for _, protocol := range []string{sockets.TCP, sockets.UDP} {
		found, err := sockets.Waiting(sockets.Host, protocol)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}

	all = slices.DeleteFunc(all, func(s sockets.Socket) bool {
		port := int(s.Address.Port())
		isHostPort := s.Network == sockets.TCP && network.DefaultFirstPort <= port && port <= network.DefaultLastPort
		return s.Address.Addr().IsLoopback() || isHostPort || f.forApps(s)
	})

	own, unknown := map[string]bool{}, map[string]bool{}
	for _, s := range all {
		isOwn, known := f.own[s.Inode]
		own[s.Inode] = isOwn
		if !known {
			unknown[s.Inode] = true
		}
	}

	for inode := range sockets.Programs(unknown, []int{os.Getpid()}) { // slow with many connections, so only once for each
		own[inode] = true
	}

	f.own = own
	var ports []uint16
	for _, s := range all {
		if own[s.Inode] {
			ports = append(ports, s.Address.Port())
		}
	}
	return ports, nil
}
