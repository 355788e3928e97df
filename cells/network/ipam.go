//go:build linux

package network

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"lattice/app"
	"lattice/cells"
)

// IP address management (IPAM): which container has which address and host ports.

// A numberPool allocates the numbers from 0 to size-1. The longest unused
// number comes first.
type numberPool struct {
	size  int
	next  int // numbers from here on were never allocated, but may be reserved
	used  map[int]bool
	freed []int // in the order of their release; all below next
}

func newNumberPool(size int) *numberPool { return &numberPool{size: size, used: map[int]bool{}} }

// allocate returns a free number, or false if there is none.
func (p *numberPool) allocate() (int, bool) {
	for p.next < p.size {
		i := p.next
		p.next++
		if p.reserve(i) {
			return i, true
		}
	}

	if len(p.freed) == 0 {
		return 0, false
	}

	i := p.freed[0]
	p.freed = p.freed[1:]
	p.used[i] = true
	return i, true
}

// reserve allocates a specific number, and reports whether it was valid and
// free.
func (p *numberPool) reserve(i int) bool {
	if i < 0 || i >= p.size || p.used[i] {
		return false
	}
	p.used[i] = true
	if at := slices.Index(p.freed, i); at >= 0 {
		p.freed = slices.Delete(p.freed, at, at+1)
	}
	return true
}

// release frees a number.
func (p *numberPool) release(i int) {
	if !p.used[i] {
		return
	}
	delete(p.used, i)
	if i < p.next {
		p.freed = append(p.freed, i)
	}
}

// An allocation is an attachment with its state in this process.
type allocation struct {
	attachment cells.Attachment
	proxies    []*proxy // one per port of the attachment; nil if the port is closed, or was taken by another program
	attached   bool     // the interface exists and the ports should be published
	released   bool     // the allocation's ports stay closed
	held       *os.File // the network namespace that has the link during a hold; see hold.go

	clients *clientWatch // for Attach to begin; nil: none
}

// markAttached starts the proxies and marks the container as connected. The
// caller must hold n.mu.
func (n *Network) markAttached(h *allocation) {
	h.attached = true
	for i, p := range h.proxies {
		if p != nil && !p.serving {
			p.serving = true
			p.serve(netip.AddrPortFrom(h.attachment.IP, uint16(h.attachment.Ports[i].Container)), n.mayUseHostPort)
		}
	}
}

func closeProxies(all []*proxy) {
	for _, p := range all {
		if p != nil {
			p.close()
		}
	}
}

// hasHostPorts reports whether the host ports of a container are open. The
// caller must hold n.mu.
func (n *Network) hasHostPorts(l cells.Attachment) bool {
	return !n.private.NoHostPorts || !n.private.Subnet.Contains(l.IP)
}

// fitHostPorts opens or closes the host ports of all containers, after
// n.private has changed.
func (n *Network) fitHostPorts() {
	n.mu.Lock()
	var unused []*proxy
	for _, h := range n.allocations {
		switch {
		case !n.hasHostPorts(h.attachment):
			unused = append(unused, h.proxies...)
			h.proxies = make([]*proxy, len(h.attachment.Ports))
		case !h.released:
			n.openHostPorts(h)
		}
	}
	n.mu.Unlock()
	closeProxies(unused)
}

// openHostPorts opens a container's existing host ports. The caller
// must hold n.mu.
func (n *Network) openHostPorts(h *allocation) {
	for i, pair := range h.attachment.Ports {
		if h.proxies[i] != nil {
			continue
		}
		p, err := listen(pair.Host, n.log)
		if err != nil {
			n.log.Warn("another program is using a container's host port", "instance", h.attachment.GUID, "addr", pair.Host, "err", err)
			continue
		}
		h.proxies[i] = p
	}

	if h.attached {
		n.markAttached(h)
	}
}

// Reserve implements cells.Network. Unless host ports are closed, Reserve listens on the ports immediately to keep
// other programs away. The error is app.ErrExists if the GUID already has an address, and app.ErrUnavailable if there
// are no free addresses or ports.
func (n *Network) Reserve(guid, appName string, ports []int) (cells.Attachment, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.allocations[guid] != nil {
		return cells.Attachment{}, fmt.Errorf("reserve network of %s: %w", guid, app.ErrExists)
	}

	i, ok := n.allocateAddress(guid, appName)
	if !ok {
		return cells.Attachment{}, fmt.Errorf("%w: all %d addresses of %v are in use", app.ErrUnavailable, n.ips.size, n.subnet)
	}

	h := &allocation{attachment: cells.Attachment{GUID: guid, App: appName, IP: containerIP(n.subnet, i), Ports: []app.PortMapping{}}}
	for _, port := range ports {
		number, p, err := n.allocatePort(n.hasHostPorts(h.attachment))
		if err != nil {
			n.releaseNumbers(h)
			closeProxies(h.proxies) // no connections yet, so this doesn't block
			return cells.Attachment{}, err
		}
		h.proxies = append(h.proxies, p)
		h.attachment.Ports = append(h.attachment.Ports, app.PortMapping{Container: port, Host: number})
	}

	n.allocations[guid] = h
	return cloneAttachment(h.attachment), nil
}

// allocatePort returns a free host port, and with open also a proxy that listens there. Ports that other programs use
// are tried again last. The caller must hold n.mu.
func (n *Network) allocatePort(open bool) (int, *proxy, error) {
	for range n.ports.size - len(n.ports.used) {
		i, ok := n.ports.allocate()
		if !ok {
			break
		}

		number := n.cfg.FirstPort + i
		if !open {
			return number, nil, nil
		}
		if p, err := listen(number, n.log); err == nil {
			return number, p, nil
		}
		n.ports.release(i)
	}

	return 0, nil, fmt.Errorf("%w: all host ports from %d to %d are in use", app.ErrUnavailable, n.cfg.FirstPort, n.cfg.LastPort)
}

// releaseNumbers frees the address and the ports of an allocation. The caller
// must hold n.mu.
func (n *Network) releaseNumbers(h *allocation) {
	n.ips.release(containerNumber(n.subnet, h.attachment.IP))
	for _, p := range h.attachment.Ports {
		n.ports.release(p.Host - n.cfg.FirstPort)
	}
}

// findAllocation returns the allocation of an attachment, or an error if the attachment
// has changed.
func (n *Network) findAllocation(l cells.Attachment) (*allocation, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.allocations[l.GUID]
	if h == nil || h.attachment.IP != l.IP || !slices.Equal(h.attachment.Ports, l.Ports) {
		return nil, fmt.Errorf("%w: container %s has no attachment for address %v with these ports", app.ErrNotFound, l.GUID, l.IP)
	}
	return h, nil
}

// activeAttachments returns the attachments of connected containers.
func (n *Network) activeAttachments() []cells.Attachment {
	n.mu.Lock()
	defer n.mu.Unlock()
	var ls []cells.Attachment
	for _, h := range n.allocations {
		if h.attached {
			ls = append(ls, h.attachment)
		}
	}
	return ls
}

func (n *Network) isAttached(guid string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.allocations[guid]
	return h != nil && h.attached
}

func cloneAttachment(l cells.Attachment) cells.Attachment {
	l.Ports = slices.Clone(l.Ports)
	return l
}

// The first two addresses of a subnet belong to the network and the cell, the last address is for broadcast. Containers
// get the addresses in between, numbered from 0.
const firstAddress = 2

// capacity returns the number of container addresses in a subnet.
func capacity(subnet netip.Prefix) int { return 1<<(32-subnet.Bits()) - firstAddress - 1 }

// cellIP returns the cell's own address in the subnet. Containers see it as the
// source of connections from the host.
func cellIP(subnet netip.Prefix) netip.Addr { return subnet.Masked().Addr().Next() }

// containerIP returns the address of container i.
func containerIP(subnet netip.Prefix, i int) netip.Addr {
	b := subnet.Masked().Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+uint32(i)+firstAddress)
	return netip.AddrFrom4(b)
}

// containerNumber is the inverse of containerIP. The result only depends on the last 16 bits of the address, as the
// names of interfaces do. So a container that has kept an address from an earlier subnet reserves the number whose
// interface would have the same name. The result may be negative or not below capacity.
func containerNumber(subnet netip.Prefix, ip netip.Addr) int {
	return lastBits(ip) - lastBits(subnet.Masked().Addr()) - firstAddress
}

func lastBits(ip netip.Addr) int {
	b := ip.As4()
	return int(binary.BigEndian.Uint16(b[2:]))
}
