//go:build linux

package network

import (
	"errors"
	"fmt"
	"os"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/sockets"
)

// A hold is a table in the container's own network namespace that drops connection requests. The namespace is kept open, so
// its link, and with that the route and the tap, outlast the container. The next container takes over that link.

var holdTable = &nftables.Table{Name: "lattice-hold", Family: nftables.TableFamilyIPv4}

var _ cells.Traffic = (*Network)(nil)

// Hold implements cells.Traffic. The error is app.ErrConflict if another container has got the attachment's address or ports.
func (n *Network) Hold(l cells.Attachment, pid int) error {
	if n.heldNamespace(l.GUID) != nil {
		return nil
	}

	h, err := n.findAllocation(l)
	if err != nil {
		if h, err = n.restoreHeldAttachment(l); err != nil {
			return err
		}
	}

	var ns *os.File
	if pid == 0 {
		ns, err = newNamespace()
	} else {
		ns, err = n.openNamespace(pid)
	}
	if err != nil {
		return fmt.Errorf("hold the connections to %v: %w", l.IP, err)
	}

	if err = addHoldTable(ns); err == nil && pid == 0 {
		if err = n.addLink(n.linkName(l.IP), l.IP, ns); err == nil {
			err = n.publishPorts(h)
		}
	}
	if err != nil {
		return errors.Join(fmt.Errorf("hold the connections to %v: %w", l.IP, err), ns.Close())
	}

	n.swapHeldNamespace(l.GUID, ns)
	return nil
}

// restoreHeldAttachment allocates the attachment of a container that an earlier process has stopped.
func (n *Network) restoreHeldAttachment(l cells.Attachment) (*allocation, error) {
	n.mu.Lock()
	inside := n.subnet.Contains(l.IP)
	n.mu.Unlock()
	if !inside {
		return nil, fmt.Errorf("%w: address %v is no longer in the cell's subnet", app.ErrConflict, l.IP)
	}
	if err := n.restoreAttachments([]cells.Attachment{l}); err != nil {
		return nil, err
	}
	return n.findAllocation(l)
}

// EndHold implements cells.Traffic. After an error, the container may get no connections.
func (n *Network) EndHold(guid string) error {
	ns := n.swapHeldNamespace(guid, nil)
	if ns == nil {
		return nil
	}
	defer ns.Close()

	err := changeTables(ns, func(c *nftables.Conn) {
		c.AddTable(holdTable) // a VPN client may have flushed all tables
		c.DelTable(holdTable)
	})
	if err != nil {
		return fmt.Errorf("let container %s accept connections: %w", guid, err)
	}
	return nil
}

// heldNamespace returns the namespace that has the link of an attachment on hold, or nil.
func (n *Network) heldNamespace(guid string) *os.File {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.allocations[guid]; h != nil {
		return h.held
	}
	return nil
}

// swapHeldNamespace sets the namespace that heldNamespace returns. The caller owns the earlier namespace.
func (n *Network) swapHeldNamespace(guid string, ns *os.File) (earlier *os.File) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.allocations[guid]; h != nil {
		earlier = h.held
		h.held = ns
	}
	return earlier
}

// moveHeldLink moves the container's end of a link from the namespace of a hold to the namespace of process pid, which
// is then on hold.
func (n *Network) moveHeldLink(l cells.Attachment, from *os.File, pid int) error {
	to, err := n.openNamespace(pid)
	if err != nil {
		return err
	}
	defer func() { to.Close() }()

	if err := addHoldTable(to); err != nil {
		return err
	}

	before, err := netlinkIn(from)
	if err != nil {
		return err
	}
	defer before.Close()

	after, err := netlinkIn(to)
	if err != nil {
		return err
	}
	defer after.Close()

	eth0, err := before.LinkByName("eth0")
	if err != nil {
		return fmt.Errorf("move eth0 to the new container: %w", err)
	}
	if err := before.LinkSetNsFd(eth0, int(to.Fd())); err != nil {
		return fmt.Errorf("move eth0 to the new container: %w", err)
	}

	to = n.swapHeldNamespace(l.GUID, to)
	if err := n.configureInterfaces(after, l.IP); err != nil {
		return err
	}

	// The host has forgotten the neighbor entry, and may have sent an ARP request while the link was down. The next
	// request would only come after a second.
	link, err := n.links.LinkByName(n.linkName(l.IP))
	if err != nil {
		return err
	}
	if err := n.waitUntilUp(link); err != nil {
		return err
	}

	return n.links.NeighSet(&netlink.Neigh{
		LinkIndex:    link.Attrs().Index,
		Family:       unix.AF_INET,
		State:        netlink.NUD_PERMANENT,
		IP:           l.IP.AsSlice(),
		HardwareAddr: macFor(l.IP),
	})
}

// newNamespace returns a network namespace that lasts until the file is closed.
func newNamespace() (ns *os.File, err error) {
	host, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer host.Close()

	err = sockets.InNamespace(host, func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			ns, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	return ns, err
}

// addHoldTable adds this to a namespace, in the syntax of nft:
//
//	chain hold {
//		type filter hook prerouting priority raw; policy accept;
//		iifname "eth0" ip ttl != PROBE tcp flags & (syn | ack) == syn drop
//	}
func addHoldTable(ns *os.File) error {
	return changeTables(ns, func(c *nftables.Conn) {
		c.AddTable(holdTable)
		chain := c.AddChain(&nftables.Chain{
			Name:     "hold",
			Table:    holdTable,
			Type:     nftables.ChainTypeFilter,
			Hooknum:  nftables.ChainHookPrerouting,
			Priority: nftables.ChainPriorityRaw,
		})
		c.AddRule(&nftables.Rule{
			Table: holdTable,
			Chain: chain,
			Exprs: concatExprs(
				ifname(expr.MetaKeyIIFNAME, expr.CmpOpEq, "eth0\x00"), protocol(unix.IPPROTO_TCP), []expr.Any{
					&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 1},
					&expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: []byte{cells.ProbeTTL}},
					&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1},
					&expr.Bitwise{SourceRegister: reg1, DestRegister: reg1, Len: 1, Mask: []byte{tcpSYN | tcpACK}, Xor: []byte{0}},
					&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: []byte{tcpSYN}},
				}, verdict(expr.VerdictDrop, "")),
		})
	})
}

// changeTables carries out one batch in a namespace.
func changeTables(ns *os.File, batch func(*nftables.Conn)) error {
	c, err := nftables.New(nftables.WithNetNSFd(int(ns.Fd())))
	if err != nil {
		return err
	}
	batch(c)
	return c.Flush()
}
