// Package layerpeer transfers image layers between cells, so that the brain's network connection is not the bottleneck
// when many cells pull the same image.
//
// A cell requests a layer from the brain. The brain responds with the layer, or with the addresses of cells that have
// the layer. The cell then downloads from such a peer, and falls back to the brain if that fails. Layers are requested
// by digest, and containerd verifies the digest, so a cell doesn't have to trust its peers. Both sides authenticate
// with their cell certificates (mTLS), and cells that are no longer members of the cluster are rejected.
//
// Copies of volumes and leases use the same port, through Server.Handle and Peers.
//
// Start reading at Client.RoundTrip and Server.ServeHTTP.
package layerpeer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// PeerTLS contains the certificates and checks that cells need to authenticate each other.
type PeerTLS struct {
	CA          func() string                       // CA of the cluster, in PEM format
	Certificate func() *tls.Certificate             // certificate of this cell
	CellID      func(*x509.Certificate) (id string) // returns the cell ID of a certificate; empty: not a cell
	IsMember    func(id string) bool                // reports whether the cell is currently in the cluster
}

// config returns the TLS configuration for both sides. Cell certificates
// contain no host names, so verify checks them.
func (t PeerTLS) config() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.Certificate(), nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return t.Certificate(), nil },
		ClientAuth:           tls.RequireAnyClientCert,
		InsecureSkipVerify:   true, //nolint:gosec // verify does it
		VerifyConnection:     t.verify,
	}
}

// verify accepts current members of the cluster with a certificate from its CA.
func (t PeerTLS) verify(cs tls.ConnectionState) error {
	if len(cs.PeerCertificates) == 0 {
		return errors.New("the peer sent no certificate")
	}

	leaf := cs.PeerCertificates[0]
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(t.CA())) {
		return errors.New("the CA of the cluster is not known yet")
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
		return err
	}
	if id := t.CellID(leaf); id == "" || !t.IsMember(id) {
		return fmt.Errorf("cell %q is not a member of the cluster", id)
	}
	return nil
}
