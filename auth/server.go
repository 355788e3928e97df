package auth

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"sync"
	"time"
)

// TLSConfig returns a server configuration that requires TLS 1.3. names returns the server's current names and
// addresses. The certificate is issued at the first connection, and reissued when the names or addresses change or
// after two thirds of the lifetime. Client certificates are optional and must be issued by this CA; call Secrets.Cell
// to check whether their cell is still allowed.
func (ca *CA) TLSConfig(names func() ([]string, []net.IP)) *tls.Config {
	s := &serverCertificate{ca: ca, current: names}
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
	ca      *CA
	current func() ([]string, []net.IP)

	mu    sync.Mutex // guards what follows
	cert  *tls.Certificate
	names []string // for which cert was issued
	ips   []net.IP
}

func (s *serverCertificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	names, ips := s.current()
	s.mu.Lock()
	defer s.mu.Unlock()

	if isFresh(s.cert) && slices.Equal(names, s.names) && slices.EqualFunc(ips, s.ips, net.IP.Equal) {
		return s.cert, nil
	}

	fresh, err := s.ca.Server(names, ips)
	if err != nil {
		return nil, err
	}

	s.cert = &fresh
	s.names = names
	s.ips = ips
	return s.cert, nil
}

// isFresh reports whether a server certificate, which may be nil, needs no renewal. A certificate that isn't valid yet
// was issued before the clock was corrected.
func isFresh(cert *tls.Certificate) bool {
	return cert != nil && time.Until(cert.Leaf.NotAfter) > serverLife/3 && !time.Now().Before(cert.Leaf.NotBefore)
}
