//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"lattice/app"
	"lattice/internal/sockets"
)

const (
	checkPort    = 8080
	checkTimeout = 4 * time.Second // leaves time for lost packets to be sent again

	// checkLinks follows the prefix in the names of the stand-ins' links. No container's link has it.
	checkLinks = "-c"
)

// standIns returns the addresses of the two stand-ins of CheckConnections: the first and the last address of the
// subnet, which no container gets.
func standIns(subnet netip.Prefix) (first, last netip.Addr) {
	return subnet.Masked().Addr(), containerIP(subnet, capacity(subnet))
}

// CheckConnections finds out with real packets whether apps can connect. Two network namespaces stand in for
// containers, and are linked to the host in the same way. Once these stand-ins are listening, CheckConnections calls
// use with a function that tries the connections on this cell and to the stand-ins of other cells, whose subnets are
// given by ID. The stand-ins are removed when use returns.
func (n *Network) CheckConnections(ctx context.Context, use func(try func(map[string]netip.Prefix) app.ConnectionCheck) error) error {
	n.checkMu.Lock()
	defer n.checkMu.Unlock()

	n.mu.Lock()
	subnet := n.private.Subnet
	n.mu.Unlock()
	if !subnet.IsValid() {
		return errors.New("it hasn't joined the private network yet")
	}

	first, last := standIns(subnet)
	client, remove, err := n.addStandIn(n.prefix+checkLinks+"0", first)
	if err != nil {
		return err
	}
	defer remove()

	_, remove, err = n.addStandIn(n.prefix+checkLinks+"1", last)
	if err != nil {
		return err
	}
	defer remove()

	return use(func(others map[string]netip.Prefix) app.ConnectionCheck {
		return tryConnections(ctx, client, subnet, others)
	})
}

// addStandIn creates a network namespace that accepts connections at the address.
// It also disappears with this process.
func (n *Network) addStandIn(link string, ip netip.Addr) (ns *os.File, remove func(), err error) {
	if ns, err = newNamespace(); err != nil {
		return nil, nil, fmt.Errorf("create a network namespace: %w", err)
	}

	var ln net.Listener // the kernel accepts connections by itself
	err = sockets.InNamespace(ns, func() (err error) {
		ln, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: checkPort})
		return err
	})
	if err != nil {
		ns.Close()
		return nil, nil, fmt.Errorf("create a network namespace: %w", err)
	}

	remove = func() {
		if err := n.deleteVeth(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: link}}); err != nil {
			n.log.Warn("can't clean up after a test connection", "err", err)
		}
		ln.Close()
		ns.Close()
	}

	if err := n.addLink(link, ip, ns); err != nil {
		remove()
		return nil, nil, err
	}
	return ns, remove, nil
}

func tryConnections(ctx context.Context, client *os.File, own netip.Prefix, others map[string]netip.Prefix) (c app.ConnectionCheck) {
	var mu sync.Mutex
	var tries sync.WaitGroup
	fails := func(try func() error, record func()) {
		tries.Go(func() {
			if try() != nil {
				mu.Lock()
				defer mu.Unlock()
				record()
			}
		})
	}

	asApp := func(try func() error) func() error { return func() error { return sockets.InNamespace(client, try) } }
	local := func() error { return DialStandIn(ctx, own) }
	fails(local, func() { c.FromHostFails = true })
	fails(asApp(local), func() { c.LocalFails = true })
	fails(asApp(func() error { return askNameServer(ctx) }), func() { c.NamesFail = true })

	for id, subnet := range others {
		remote := func() error { return DialStandIn(ctx, subnet) }
		fails(remote, func() { c.Unreached = append(c.Unreached, id) })
		fails(asApp(remote), func() { c.Unreached = append(c.Unreached, id) })
	}
	tries.Wait()
	c.Unreached = slices.Compact(slices.Sorted(slices.Values(c.Unreached)))
	return c
}

// DialStandIn connects to a stand-in on the cell with the given subnet. That cell must be running CheckConnections.
func DialStandIn(ctx context.Context, subnet netip.Prefix) error {
	if !validSubnet(subnet) {
		return fmt.Errorf("%v is not the subnet of a cell", subnet)
	}

	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	_, last := standIns(subnet)
	c, err := dialOnThread(ctx, "tcp4", netip.AddrPortFrom(last, checkPort).String())
	if err != nil {
		return err
	}
	return c.Close()
}

// askNameServer returns nil if the containers' name server responds over UDP, whatever it says.
func askNameServer(ctx context.Context) error {
	const query = "\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00" + "\x0elattice-doctor\x00" + "\x00\x01\x00\x01" // header, name, type A
	c, err := dialOnThread(ctx, "udp4", netip.AddrPortFrom(gateway, nameServerPort).String())
	if err != nil {
		return err
	}
	defer c.Close()

	for range checkTimeout / time.Second {
		c.SetDeadline(time.Now().Add(time.Second))
		if _, err = io.WriteString(c, query); err == nil {
			_, err = c.Read(make([]byte, 512))
		}
		if err == nil {
			break
		}
	}
	return err
}
