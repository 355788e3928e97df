package fakehost

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/sockets"
)

// DialProbe connects a health check to the address of a container. As with cells.ProbeTTL, a tap ignores the connection,
// and a hold lets it pass.
func (h *Host) DialProbe(_ context.Context, _, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.endpoints {
		if server := e.servers[int(to.Port())]; server != nil && e.attachment.IP == to.Addr() {
			near, far := net.Pipe()
			server.enqueue(far)
			return near, nil
		}
	}
	return nil, syscall.ECONNREFUSED
}

// WatchClients implements cells.Traffic. Every accepted connection counts, except those of DialProbe.
func (h *Host) WatchClients(l cells.Attachment) (end func() bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	e := h.endpoints[l.GUID]
	return func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return e == nil || e.hadClients
	}
}

// Accepted implements cells.Traffic. It leaves out the connections of DialProbe.
func (h *Host) Accepted(in cells.NetNS) ([]sockets.Connection, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	var all []sockets.Connection
	for _, c := range h.containers {
		if !c.isRunning() || c.netNS() != in.PID {
			continue
		}

		for open := range c.conns {
			if open.client.IsValid() {
				all = append(all, sockets.Connection{
					Client:        open.client,
					SinceSent:     time.Since(open.sentAt),
					SinceReceived: time.Since(open.receivedAt),
					Unanswered:    open.unanswered,
					ClientClosed:  open.clientClosed,
				})
			}
		}
	}

	return all, nil
}

// Hold implements cells.Traffic. Clients can connect meanwhile, but the container doesn't get their connections.
func (h *Host) Hold(l cells.Attachment, _ int) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	e := h.endpointOf(l.GUID, l)
	e.held = true
	for _, port := range l.Ports {
		if err := e.open(port); err != nil {
			return err
		}
	}
	return nil
}

// EndHold implements cells.Traffic.
func (h *Host) EndHold(guid string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.endpoints[guid]; e != nil {
		e.endHold()
	}
	return nil
}

// Tap implements cells.Traffic.
func (h *Host) Tap(l cells.Attachment, _ []int) (cells.Tap, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.endpoints[l.GUID]
	if e == nil {
		return nil, fmt.Errorf("container %s: %w", l.GUID, app.ErrNotFound)
	}

	e.tap = &tap{endpoint: e, changed: make(chan struct{}, 1)}
	for _, all := range e.waiting { // real clients would send their connection requests again
		for _, c := range all {
			e.notice(clientOf(c).Addr())
		}
	}
	return e.tap, nil
}

// A tap implements cells.Tap. Host.mu guards from and closed.
type tap struct {
	endpoint *endpoint
	changed  chan struct{} // has a token while from isn't empty; closed by Close
	from     []netip.Addr
	closed   bool
}

// add records a packet. The caller holds Host.mu.
func (t *tap) add(from netip.Addr) {
	if len(t.from) == 0 {
		t.changed <- struct{}{}
	}
	if !slices.Contains(t.from, from) {
		t.from = append(t.from, from)
	}
}

func (t *tap) Read() (from []netip.Addr, lost bool, err error) {
	if _, open := <-t.changed; !open {
		return nil, false, os.ErrClosed
	}

	t.endpoint.host.mu.Lock()
	defer t.endpoint.host.mu.Unlock()
	from = t.from
	t.from = nil
	return from, false, nil
}

func (*tap) Replay(time.Time) {}
func (*tap) File() *os.File   { return nil }

func (t *tap) Close() error {
	t.endpoint.host.mu.Lock()
	defer t.endpoint.host.mu.Unlock()

	if t.endpoint.tap == t {
		t.endpoint.tap = nil
	}
	if !t.closed {
		t.closed = true
		close(t.changed)
	}
	return nil
}
