package fakehost

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"lattice/app"
	"lattice/cells"
)

// The last bytes of the addresses of containers.
const (
	firstAddress = 10
	addressCount = 240
)

// Reserve implements cells.Network.
func (h *Host) Reserve(guid, name string, ports []int) (cells.Attachment, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ip, err := h.freeAddress()
	if err != nil {
		return cells.Attachment{}, err
	}

	l := cells.Attachment{GUID: guid, App: name, IP: ip}
	for _, port := range ports {
		l.Ports = append(l.Ports, app.PortMapping{Container: port, Host: h.FreePort()})
	}
	h.endpointOf(guid, l)
	return l, nil
}

// freeAddress returns the next address that no container has. The caller holds h.mu.
func (h *Host) freeAddress() (netip.Addr, error) {
	used := map[netip.Addr]bool{}
	for _, e := range h.endpoints {
		used[e.attachment.IP] = true
	}

	address := cmp.Or(h.subnet.Addr(), netip.MustParseAddr(h.IP)).As4()
	for range addressCount {
		address[3] = byte(firstAddress + h.addresses%addressCount)
		h.addresses++
		if ip := netip.AddrFrom4(address); !used[ip] {
			return ip, nil
		}
	}
	return netip.Addr{}, errors.New("all addresses are in use")
}

// Release implements cells.Network.
func (h *Host) Release(_ context.Context, guid string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.endpoints[guid]; e != nil && !e.held {
		delete(h.endpoints, guid)
	}
	return nil
}

// Reserved returns how many addresses are in use.
func (h *Host) Reserved() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.endpoints)
}

// Attach implements cells.Network.
func (*Host) Attach(context.Context, cells.Attachment, int) error { return nil }

// Restore implements cells.Network.
func (*Host) Restore(context.Context, []cells.Attachment) error { return nil }

// NetNS returns the container's address as the PID.
func (h *Host) NetNS(_ context.Context, guid string) (cells.NetNS, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c, err := h.running(guid)
	if err != nil {
		return cells.NetNS{}, err
	}
	return cells.NetNS{PID: c.netNS()}, nil
}

func (c *container) netNS() int {
	ip := cmp.Or(c.endpoint.attachment.IP, netip.IPv4Unspecified()).As4()
	return int(binary.BigEndian.Uint32(ip[:]))
}

// Listeners returns the ports that the container's processes listen on.
func (h *Host) Listeners(_ context.Context, guid string) ([]app.Listener, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c, err := h.running(guid)
	if err != nil {
		return nil, err
	}

	all := []app.Listener{}
	for _, port := range slices.Sorted(maps.Keys(c.endpoint.servers)) {
		all = append(all, app.Listener{Address: netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(port)), Process: c.main.Args[0]})
	}
	return all, nil
}

// Listen opens a port for a session, on the machine's loopback address.
func (h *Host) Listen(_ context.Context, _ cells.NetNS, _ string, port int) (net.Listener, error) {
	return h.Config.Listen(net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}

// Dial connects to a port of the container.
func (h *Host) Dial(ctx context.Context, in cells.NetNS, host string, port int) (net.Conn, error) {
	var ip [4]byte
	binary.BigEndian.PutUint32(ip[:], uint32(in.PID))
	if port == app.BuildPort {
		port = h.buildPort
	} else if host != "localhost" && host != netip.AddrFrom4(ip).String() {
		return nil, errors.New("a container reaches only itself")
	}
	return h.Config.Dial(ctx, "tcp", netip.AddrPortFrom(netip.AddrFrom4(ip), uint16(port)).String())
}

// Repair implements cell.Network.
func (*Host) Repair(context.Context) error { return nil }

// KeepTable implements cell.Network. There is no table.
func (*Host) KeepTable(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Close implements cell.Runtime and cell.Network.
func (*Host) Close() error { return nil }

// LimitConnections implements cell.Network.
func (h *Host) LimitConnections() ([]string, int, error) { return nil, 0, nil }

// RefusedConnections implements cell.Network.
func (h *Host) RefusedConnections() ([]cells.RefusedConnection, error) { return nil, nil }

// SetPrivateNetwork only changes where new containers get their addresses from:
// all reach each other on loopback.
func (h *Host) SetPrivateNetwork(_ context.Context, p cells.PrivateNetwork) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.subnet = p.Subnet
	return nil
}

// SetMTU does nothing.
func (h *Host) SetMTU(int) {}

// ForwardBlocked is false: there is no firewall.
func (h *Host) ForwardBlocked() bool { return false }

// SetForwardBlocked does nothing, likewise.
func (h *Host) SetForwardBlocked(bool) error { return nil }
