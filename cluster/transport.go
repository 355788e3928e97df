package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/memberlist"

	"lattice/internal/netstack"
	"lattice/internal/ratelimit"
)

// maxStreamBytes limits how much a connection can send. memberlist keeps everything in memory before checking the key,
// and would accept 20 MiB. The state of a node has at most about 600 bytes.
const maxStreamBytes = 2 << 20

const (
	maxPacketBytes     = 64 << 10
	receiveBufferBytes = 2 << 20                // for bursts of packets, as in memberlist's own transport
	receiveRetryDelay  = 100 * time.Millisecond // after an error, such as too many open files
)

// A limitedTransport is a memberlist.Transport on the node's network. It limits incoming connections, which anybody can open.
type limitedTransport struct {
	net     netstack.Network
	tcp     net.Listener
	udp     net.PacketConn
	log     *log.Logger
	streams chan net.Conn
	packets chan *memberlist.Packet
	closed  chan struct{}
}

// newTransport opens the ports of cfg. If cfg has no port, a free port is chosen and stored in cfg.
func newTransport(network netstack.Network, cfg *memberlist.Config) (*limitedTransport, error) {
	t := &limitedTransport{
		net:     network,
		log:     cfg.Logger,
		streams: make(chan net.Conn),
		packets: make(chan *memberlist.Packet),
		closed:  make(chan struct{}),
	}
	err := t.listen(cfg.BindAddr, cfg.BindPort)
	for try := 0; err != nil && cfg.BindPort == 0 && try < 10; try++ { // a free TCP port may be in use for UDP
		err = t.listen(cfg.BindAddr, 0)
	}
	if err != nil {
		return nil, err
	}

	if cfg.BindPort == 0 {
		cfg.BindPort = t.addr().Port
		cfg.AdvertisePort = cfg.BindPort
	}
	return t, nil
}

// listen opens the same port for TCP and UDP.
func (t *limitedTransport) listen(ip string, port int) (err error) {
	// Only a socket without an address follows the node's filter.
	if ip == "0.0.0.0" {
		ip = ""
	}

	t.tcp, err = t.net.Listen("tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
	if err != nil {
		return err
	}
	t.udp, err = t.net.ListenPacket("udp", net.JoinHostPort(ip, strconv.Itoa(t.addr().Port)))
	if err != nil {
		t.tcp.Close()
		return err
	}

	if socket, ok := t.udp.(*net.UDPConn); ok {
		_ = socket.SetReadBuffer(receiveBufferBytes) // the default size works too
	}
	return nil
}

func (t *limitedTransport) addr() *net.TCPAddr { return t.tcp.Addr().(*net.TCPAddr) }

// passOn begins to pass incoming connections and packets on, until Shutdown. Each connection or packet is dropped
// unless listening returns true.
func (t *limitedTransport) passOn(listening func() bool) {
	go t.passStreams(listening)
	go t.passPackets(listening)
}

func (t *limitedTransport) passStreams(listening func() bool) {
	limiter := &ratelimit.ConnLimiter{PerAddress: 128, Anonymous: 512}
	for {
		conn, err := t.tcp.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			t.pauseAfter(err)
		case !listening():
			conn.Close()
		default:
			counted := limiter.Add(conn)
			select {
			case t.streams <- limitedStream{counted, io.LimitReader(counted, maxStreamBytes)}:
			case <-t.closed:
				counted.Close()
			}
		}
	}
}

func (t *limitedTransport) passPackets(listening func() bool) {
	buf := make([]byte, maxPacketBytes)
	for {
		n, from, err := t.udp.ReadFrom(buf)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			t.pauseAfter(err)
		case n > 0 && listening():
			select {
			case t.packets <- &memberlist.Packet{Buf: slices.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
			case <-t.closed:
			}
		}
	}
}

func (t *limitedTransport) pauseAfter(err error) {
	t.log.Printf("[ERR] memberlist: can't receive gossip: %v", err)
	time.Sleep(receiveRetryDelay)
}

// FinalAdvertiseAddr implements memberlist.Transport. ip defaults to the bound address, or else to the host's private
// address.
func (t *limitedTransport) FinalAdvertiseAddr(ip string, port int) (_ net.IP, _ int, err error) {
	if ip == "" {
		ip = t.addr().IP.String()
		port = t.addr().Port
		if t.addr().IP.IsUnspecified() {
			ip, err = sockaddr.GetPrivateIP()
		}
	}

	addr, invalid := netip.ParseAddr(ip)
	if err = cmp.Or(err, invalid); err != nil {
		return nil, 0, fmt.Errorf("find the address to advertise: %w", err)
	}
	return addr.Unmap().AsSlice(), port, nil
}

// WriteTo implements memberlist.Transport.
func (t *limitedTransport) WriteTo(packet []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.udp.WriteTo(packet, net.UDPAddrFromAddrPort(to))
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *limitedTransport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(packet, to.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *limitedTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.net.Dialer(net.Dialer{Timeout: timeout})(context.Background(), "tcp", addr)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *limitedTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, timeout)
}

// PacketCh implements memberlist.Transport.
func (t *limitedTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *limitedTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. It must be called only once.
func (t *limitedTransport) Shutdown() error {
	close(t.closed)
	return errors.Join(t.tcp.Close(), t.udp.Close())
}

type limitedStream struct {
	net.Conn
	r io.Reader
}

func (s limitedStream) Read(p []byte) (int, error) { return s.r.Read(p) }
