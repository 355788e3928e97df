package auth

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"sync"
	"time"
)

// TLSConfig returns the configuration of a server with these names and
// addresses. It requires TLS 1.3. The certificate is issued at the first
// connection and renewed after two thirds of its lifetime, without a restart.
// Client certificates are optional and must be issued by this CA; call
// Secrets.Cell to check whether their cell is still allowed.
func (ca *CA) TLSConfig(names []string, ips []net.IP) *tls.Config {
	s := &serverCertificate{ca: ca, names: slices.Clone(names), ips: slices.Clone(ips)}
	clients := x509.NewCertPool()
	clients.AddCert(ca.cert)
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: s.get,
		ClientAuth:     tls.VerifyClientCertIfGiven,
		ClientCAs:      clients,
		NextProtos:     []string{"h2", "http/1.1"},
	}
}

type serverCertificate struct {
	ca    *CA
	names []string
	ips   []net.IP

	mu   sync.Mutex // guards what follows
	cert *tls.Certificate
}

func (s *serverCertificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cert != nil && time.Until(s.cert.Leaf.NotAfter) > serverLife/3 {
		return s.cert, nil
	}
	fresh, err := s.ca.Server(s.names, s.ips)
	if err != nil {
		return nil, err
	}
	s.cert = &fresh
	return s.cert, nil
}
