//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/sockets"
)

// dialInTimeout limits how long a connection from inside a container may take.
const dialInTimeout = 10 * time.Second

// Dial connects to host and port as a program in the container would, using the container's network and resolvers.
// "localhost" is the container.
func (n *Network) Dial(ctx context.Context, in cells.NetNS, host string, port int) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialInTimeout)
	defer cancel()

	ips, err := n.resolve(ctx, in, host)
	if err != nil {
		return nil, err
	}

	var errs []error
	for _, ip := range ips {
		var c net.Conn
		err := n.inNetNS(in.PID, func() (err error) {
			c, err = dialOnThread(ctx, "tcp", netip.AddrPortFrom(ip, uint16(port)).String())
			return err
		})
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}

	why := errs[0]
	if op := (*net.OpError)(nil); errors.As(why, &op) {
		why = op.Err // drop the address, it is in the message already
	}
	return nil, fmt.Errorf("can't connect to %s inside the instance: %w", net.JoinHostPort(host, strconv.Itoa(port)), why)
}

// Listen listens inside the container. An empty host means localhost, "*" means
// all addresses of the container.
func (n *Network) Listen(ctx context.Context, in cells.NetNS, host string, port int) (ln net.Listener, err error) {
	switch host {
	case "", "localhost":
		host = "127.0.0.1"
	case "*":
		host = "0.0.0.0"
	}

	ip, err := netip.ParseAddr(host)
	if err != nil {
		return nil, app.Invalid("can't listen on %q inside an instance: leave the address out, or use * for all addresses", host)
	}

	err = n.inNetNS(in.PID, func() (err error) {
		ln, err = new(net.ListenConfig).Listen(ctx, "tcp", netip.AddrPortFrom(ip, uint16(port)).String())
		return err
	})
	return ln, err
}

// Accepted returns the incoming TCP connections of the container.
func (n *Network) Accepted(in cells.NetNS) ([]sockets.Connection, error) {
	return sockets.Accepted(fmt.Sprintf("/proc/%d/net", in.PID))
}

// resolve looks up the host with the container's resolvers, through its
// network.
func (n *Network) resolve(ctx context.Context, in cells.NetNS, host string) ([]netip.Addr, error) {
	if host == "localhost" || host == "" {
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}, nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}

	next := 0
	r := net.Resolver{
		PreferGo:     true,
		StrictErrors: true,
		Dial: func(ctx context.Context, network, addr string) (c net.Conn, err error) {
			if len(in.Nameservers) > 0 {
				addr = netip.AddrPortFrom(in.Nameservers[next%len(in.Nameservers)], 53).String()
				next++ // the resolver tries the servers in turn
			}
			err = n.inNetNS(in.PID, func() (err error) {
				c, err = dialOnThread(ctx, network, addr)
				return err
			})
			return c, err
		},
	}

	ips, err := r.LookupNetIP(ctx, "ip4", host)
	if err != nil {
		return nil, fmt.Errorf("look up %s inside the instance: %w", host, err)
	}
	return ips, nil
}

// dialOnThread connects on the calling thread, which decides about the network
// namespace.
func dialOnThread(ctx context.Context, network, addr string) (net.Conn, error) {
	return (&net.Dialer{FallbackDelay: -1}).DialContext(ctx, network, addr)
}

// inNetNS calls fn on a thread in the network namespace of the process. The
// thread ends afterwards. Sockets that fn opens stay in the namespace.
func (n *Network) inNetNS(pid int, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		done <- n.enterNetNS(pid, fn)
	}()
	return <-done
}

func (n *Network) enterNetNS(pid int, fn func() error) error {
	ns, err := n.openNamespace(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter the network namespace of the instance: %w", err)
	}
	return fn()
}
