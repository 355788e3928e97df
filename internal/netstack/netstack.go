// Package netstack is how a node reaches the network. In production, that is the kernel's. Tests give each node a
// separate Stack, from package memnet, so that a node can be cut off and run in virtual time.
package netstack

import (
	"context"
	"net"
	"strings"
)

// A Stack replaces the kernel's TCP and UDP.
type Stack interface {
	// Dial is like d.DialContext. Implementations must call d.Control before sending anything, and fail if d.Control
	// fails.
	Dial(ctx context.Context, d net.Dialer, network, address string) (net.Conn, error)

	// Listen is like net.Listen.
	Listen(network, address string) (net.Listener, error)

	// ListenPacket is like net.ListenPacket.
	ListenPacket(network, address string) (net.PacketConn, error)
}

// A Network opens the sockets of a node. The zero value uses the kernel.
type Network struct {
	Stack Stack

	// Filter guards the kernel's sockets that listen on a port without naming an address. It may be nil.
	Filter *Filter
}

// A DialFunc is like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a function that connects with the options in d.
func (n Network) Dialer(d net.Dialer) DialFunc {
	if n.Stack == nil {
		return d.DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return n.Stack.Dial(ctx, d, network, address)
	}
}

// FilterOf returns the filter for a socket that listens on an address, which is nil if the address names a host.
func (n Network) FilterOf(address string) *Filter {
	if !strings.HasPrefix(address, ":") {
		return nil
	}
	return n.Filter
}

// Listen is like net.Listen.
func (n Network) Listen(network, address string) (net.Listener, error) {
	if n.Stack == nil {
		return n.FilterOf(address).Listen(context.Background(), net.ListenConfig{}, network, address)
	}
	return n.Stack.Listen(network, address)
}

// ListenPacket is like net.ListenPacket.
func (n Network) ListenPacket(network, address string) (net.PacketConn, error) {
	if n.Stack == nil {
		return n.FilterOf(address).ListenPacket(context.Background(), net.ListenConfig{}, network, address)
	}
	return n.Stack.ListenPacket(network, address)
}
