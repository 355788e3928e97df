package cluster

import (
	"io"
	"net"

	"github.com/hashicorp/memberlist"

	"lattice/internal/ratelimit"
)

// maxStreamBytes limits what a connection can send. memberlist keeps all of it in memory before it checks the key,
// and would accept 20 MiB. The state of a node has at most about 600 bytes.
const maxStreamBytes = 2 << 20

// A limitedTransport is memberlist's transport with limits for incoming connections, which anybody can open.
type limitedTransport struct {
	*memberlist.NetTransport
	streams chan net.Conn
	packets chan *memberlist.Packet
	closed  chan struct{}
}

// newTransport opens the ports of cfg. If cfg has none, it chooses one and sets it.
func newTransport(cfg *memberlist.Config) (*limitedTransport, error) {
	listen := &memberlist.NetTransportConfig{BindAddrs: []string{cfg.BindAddr}, BindPort: cfg.BindPort, Logger: cfg.Logger}
	inner, err := memberlist.NewNetTransport(listen)
	for try := 0; err != nil && cfg.BindPort == 0 && try < 10; try++ { // a free TCP port may be in use for UDP
		inner, err = memberlist.NewNetTransport(listen)
	}
	if err != nil {
		return nil, err
	}
	if cfg.BindPort == 0 {
		cfg.BindPort, cfg.AdvertisePort = inner.GetAutoBindPort(), inner.GetAutoBindPort()
	}
	return &limitedTransport{inner, make(chan net.Conn), make(chan *memberlist.Packet), make(chan struct{})}, nil
}

// passOn begins to pass incoming connections and packets on, until Shutdown. It calls listening before each, and drops it
// if that returns false.
func (t *limitedTransport) passOn(listening func() bool) {
	go t.passStreams(listening)
	go t.passPackets(listening)
}

func (t *limitedTransport) passStreams(listening func() bool) {
	limiter := &ratelimit.ConnLimiter{PerAddress: 128, Anonymous: 512}
	for {
		select {
		case <-t.closed:
			return
		case conn := <-t.NetTransport.StreamCh():
			if !listening() {
				conn.Close()
				continue
			}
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
	for {
		select {
		case <-t.closed:
			return
		case packet := <-t.NetTransport.PacketCh():
			if !listening() {
				continue
			}
			select {
			case t.packets <- packet:
			case <-t.closed:
			}
		}
	}
}

// PacketCh implements memberlist.Transport.
func (t *limitedTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *limitedTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. It must be called only once.
func (t *limitedTransport) Shutdown() error {
	defer close(t.closed)
	return t.NetTransport.Shutdown()
}

type limitedStream struct {
	net.Conn
	r io.Reader
}

func (s limitedStream) Read(p []byte) (int, error) { return s.r.Read(p) }
