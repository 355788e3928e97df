package auth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"time"

	"lattice/internal/keyfile"
)

// PeerName is the DNS name in the certificates that brains show each other.
const PeerName = "peer.lattice.internal"

// A Peer holds the credentials with which a brain talks to the other brains. Their CA is derived from the store's key,
// which only brains have. So authentication needs neither a leader nor a correct clock, and a cell's certificate is not
// accepted.
type Peer struct {
	CA, Certificate []byte // PEM
	Key             Secret // PEM
}

// NewPeer returns a new certificate with the brain's name as the common name. The certificate never expires.
func NewPeer(storeKey *keyfile.Key, name string) (Peer, error) {
	seed := sha256.Sum256([]byte(storeKey.Digest(nil, "/the CA of the brains"))) // no secret can have this name
	caKey := ed25519.NewKeyFromSeed(seed[:])
	from, until := time.Unix(0, 0), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) // RFC 5280, 4.1.2.5
	ca := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "lattice brains"},
		NotBefore:             from,
		NotAfter:              until,
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	leaf := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		DNSNames:    []string{PeerName},
		NotBefore:   from,
		NotAfter:    until,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}

	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return Peer{}, err
	}

	caDER, err := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	if err != nil {
		return Peer{}, fmt.Errorf("create the CA of the brains: %w", err)
	}

	leafDER, err := x509.CreateCertificate(rand.Reader, leaf, ca, public, caKey)
	if err != nil {
		return Peer{}, fmt.Errorf("issue a certificate for the brain %s: %w", name, err)
	}

	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	return Peer{CA: encode("CERTIFICATE", caDER), Certificate: encode("CERTIFICATE", leafDER), Key: Secret(encode("PRIVATE KEY", keyDER))}, err
}

// TLSConfig returns a configuration for both ends of a connection, which accepts only other brains.
func (p Peer) TLSConfig() (*tls.Config, error) {
	cert, err := KeyPair(p.Certificate, p.Key)
	if err != nil {
		return nil, err
	}

	brains := x509.NewCertPool()
	brains.AppendCertsFromPEM(p.CA)
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{*cert},
		ServerName:   PeerName,
		RootCAs:      brains,
		ClientCAs:    brains,
		ClientAuth:   tls.RequireAndVerifyClientCert,
	}, nil
}
