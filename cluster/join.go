package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"lattice/app"
)

// maxDials is the number of addresses tried in parallel.
const maxDials = 8

// Join joins the cluster through the nodes at addrs ("host:port"); reaching any node is enough. Even if Join fails, the
// addresses are tried again whenever this node has no contact with others. The error is app.ErrExists if another node
// with the same name is alive. Join can take up to two seconds longer than ctx allows.
func (c *Cluster) Join(ctx context.Context, addrs []string) error {
	c.table.addJoinAddrs(addrs)
	if err := c.joinAny(ctx, addrs); err != nil {
		c.mayBeTwin.Store(true)
		return err
	}
	return c.checkTwin()
}

// AddSeeds adds addresses ("host:port") to try whenever this node has no contact with others.
func (c *Cluster) AddSeeds(addrs []string) {
	c.table.addJoinAddrs(addrs)
	c.table.rejoinNow.Notify()
}

// checkTwin returns a TwinError if the other nodes know this node's name at another address, where a node answers.
func (c *Cluster) checkTwin() error {
	if twin := c.table.takeConflict(); twin != "" && c.ping(c.name, twin) {
		return TwinError{c.name, twin}
	}
	return nil
}

// A TwinError reports that another node has the same name as this node. A TwinError matches app.ErrExists.
type TwinError struct{ Name, Address string }

func (e TwinError) Error() string {
	return fmt.Sprintf("a node named %q is already running at %s", e.Name, e.Address)
}

func (TwinError) Unwrap() error { return app.ErrExists }

// joinAny exchanges member lists with the nodes at addrs, and fails if no node answers.
func (c *Cluster) joinAny(ctx context.Context, addrs []string) error {
	found, err := resolve(ctx, addrs)
	found = slices.DeleteFunc(found, func(a string) bool { return a == c.Addr() })
	errs := make([]error, len(found))
	slots := make(chan struct{}, maxDials)
	var dials sync.WaitGroup

	for i, a := range found {
		dials.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			errs[i] = ctx.Err()
			if errs[i] == nil {
				c.endSolitude()
				_, errs[i] = c.list.Load().Join([]string{a})
			}
		})
	}
	dials.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}

	for i, e := range errs {
		err = errors.Join(err, explainJoinError(found[i], e))
	}
	if err == nil {
		return app.Invalid("there is no other node to join at the given addresses")
	}
	return fmt.Errorf("join the cluster: %w", err)
}

// explainJoinError removes the text that memberlist adds to an error, and
// translates its messages about a wrong key or label.
func explainJoinError(addr string, err error) error {
	text := err.Error()
	if _, inner, ok := strings.Cut(text, "failed to join "+addr+": "); ok {
		text = strings.TrimSpace(inner)
	}

	for _, sign := range []string{"could decrypt", "EOF", "connection reset"} {
		if strings.Contains(text, sign) {
			return fmt.Errorf("%s: rejected this node: it belongs to another cluster or has a different gossip key (%s)", addr, text)
		}
	}
	return fmt.Errorf("%s: %s", addr, text)
}

// ping reports whether a node with this name answers at addr and is not this
// node.
func (c *Cluster) ping(name, addr string) bool {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil || c.isSelf(ap) {
		return false
	}
	c.endSolitude()
	_, err = c.list.Load().Ping(name, net.UDPAddrFromAddrPort(ap))
	return err == nil
}

// isSelf reports whether addr is an address of this node.
func (c *Cluster) isSelf(addr netip.AddrPort) bool {
	if addr.Port() != c.addr.Load().Port() {
		return false
	}

	locals, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}

	return slices.ContainsFunc(locals, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr() == addr.Addr().Unmap()
	})
}

// resolve resolves host names. Unlike memberlist's own resolver, it respects
// ctx.
func resolve(ctx context.Context, addrs []string) (found []string, err error) {
	for _, a := range addrs {
		host, port, e := splitHostPort(a)
		if e != nil {
			err = errors.Join(err, app.Invalid("%q: %v; use host:port", a, e))
			continue
		}

		ips, e := net.DefaultResolver.LookupHost(ctx, host)
		if e != nil {
			err = errors.Join(err, e)
			continue
		}

		for _, ip := range ips {
			found = append(found, net.JoinHostPort(ip, strconv.Itoa(port)))
		}
	}

	return unique(found), err
}
