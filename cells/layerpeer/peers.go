package layerpeer

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"lattice/internal/netstack"
)

// connectTimeout limits the connection and handshake. The limit is generous for busy machines: callers in a hurry have
// a deadline.
const connectTimeout = 10 * time.Second

// Peers calls the handlers that other cells have added with Server.Handle. Peers is safe for concurrent use. Concurrent
// requests use separate connections, so a large transfer doesn't hold up a small request.
type Peers struct {
	net       netstack.Network
	tls       PeerTLS
	address   func(cell string) (addr string, ok bool)
	transport *http.Transport
}

// NewPeers returns Peers. address returns the "ip:port" of a cell, or false if the cell isn't currently in the cluster.
func NewPeers(network netstack.Network, t PeerTLS, address func(cell string) (addr string, ok bool)) *Peers {
	p := &Peers{net: network, tls: t, address: address}
	p.transport = &http.Transport{DialTLSContext: p.dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: 30 * time.Second, DisableCompression: true}
	return p
}

// Do sends a request to the cell with the given ID, and verifies that cell's identity. path may have a query, and body
// may be nil. Only ctx limits how long the request takes. Any status but 2xx is an error with the text of the response.
// Otherwise the caller must close the body.
func (p *Peers) Do(ctx context.Context, cell, method, path string, body io.Reader) (*http.Response, error) {
	// The transport keeps connections by host name, which allows fewer characters than an ID.
	req, err := http.NewRequestWithContext(ctx, method, "https://"+hex.EncodeToString([]byte(cell))+path, body)
	if err != nil {
		return nil, err
	}

	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("can't reach cell %s: %w", cell, err)
	}
	if resp.StatusCode/100 != 2 {
		defer resp.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 2<<10))
		return nil, fmt.Errorf("cell %s: %s", cell, strings.TrimSpace(string(text)))
	}
	return resp, nil
}

// Close closes idle connections.
func (p *Peers) Close() { p.transport.CloseIdleConnections() }

func (p *Peers) dial(ctx context.Context, network, hostPort string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(hostPort)
	cell, err := hex.DecodeString(host)
	if err != nil {
		return nil, err
	}

	addr, ok := p.address(string(cell))
	if !ok {
		return nil, errors.New("it doesn't respond")
	}

	config := p.tls.config()
	config.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := p.tls.verify(cs); err != nil {
			return err
		}
		if id := p.tls.CellID(cs.PeerCertificates[0]); id != string(cell) {
			return fmt.Errorf("cell %s answers at its address %s", id, addr)
		}
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := p.net.Dialer(net.Dialer{})(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}
