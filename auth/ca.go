// Package auth manages the trust of a cluster: certificate authorities, secrets, join tokens, enrolled cells, and
// users.
//
// Clients don't need the CA installed. A Token carries the hash of the CA, and a client accepts any server whose
// certificate chain contains that CA. A cell exchanges a join token for a short-lived certificate, and authenticates
// with the certificate from then on.
//
// Begin with CA for certificates, with Secrets for tokens and cells, and with Users for people. Types that hold a
// secret are masked when printed.
package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

// ServerName is a DNS name in the certificate of every brain, so that clients can verify a brain at any address.
const ServerName = "brain.lattice.internal"

const (
	caLife     = 20 * 365 * 24 * time.Hour
	serverLife = 365 * 24 * time.Hour
	clockSkew  = 24 * time.Hour // certificates are backdated by this, for clients with a slow clock
)

// A Hash is the SHA-256 of a CA certificate in DER.
type Hash [sha256.Size]byte

// A CA issues certificates for the servers of a cluster, and is safe for concurrent use.
type CA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	hash Hash
}

// OpenCA returns the cluster's CA. A missing CA is created (P-256, valid from 1970 to at least 2100). A damaged CA is
// never replaced, because every client would need a new token.
func OpenCA(store table.Store) (*CA, error) {
	ca, err := ReadCA(store)
	if errors.Is(err, app.ErrNotFound) {
		return makeCA(store, rowCA, certificateTemplate("lattice CA", caLife))
	}
	return ca, err
}

// ReadCA is OpenCA, but returns app.ErrNotFound instead of creating a CA.
func ReadCA(store table.Store) (*CA, error) { return loadCA(store, rowCA) }

// PEM returns the CA's certificate in PEM.
func (ca *CA) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})
}

// NotAfter returns the time when the CA's own certificate expires.
func (ca *CA) NotAfter() time.Time { return ca.cert.NotAfter }

// Hash returns the hash of the CA's certificate, which clients pin.
func (ca *CA) Hash() Hash { return ca.hash }

// Server issues a server certificate for ServerName and the given names and addresses, valid for a year. The chain
// includes the CA's certificate.
func (ca *CA) Server(names []string, ips []net.IP) (tls.Certificate, error) {
	names = slices.Concat([]string{ServerName}, names)
	slices.Sort(names)
	return ca.issue("lattice brain", slices.Compact(names), ips)
}

// issue creates a key and a server certificate for it.
func (ca *CA) issue(subject string, names []string, ips []net.IP) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a server key: %w", err)
	}

	t := certificateTemplate(subject, serverLife)
	t.DNSNames = names
	t.IPAddresses = ips
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}

	der, err := x509.CreateCertificate(rand.Reader, t, ca.cert, key.Public(), ca.key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("issue a certificate for %v %v: %w", names, ips, err)
	}

	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("parse the issued certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der, ca.cert.Raw}, PrivateKey: key, Leaf: leaf}, nil
}

// A storedCA is the row of a CA. Both fields are PEM.
type storedCA struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

func (row storedCA) parse() (*CA, error) {
	pair, err := tls.X509KeyPair([]byte(row.Certificate), []byte(row.Key))
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("this is not a certificate authority created by lattice")
	}
	return &CA{cert: pair.Leaf, key: key, hash: sha256.Sum256(pair.Leaf.Raw)}, nil
}

// loadCA reads a CA. The error is app.ErrNotFound only if the CA doesn't exist yet.
func loadCA(store table.Store, name string) (*CA, error) {
	var row storedCA
	if err := readTrust(store, name, &row); err != nil {
		return nil, err
	}
	ca, err := row.parse()
	if err != nil {
		return nil, errDamaged(name)
	}
	return ca, nil
}

// makeCA creates and stores a CA.
func makeCA(store table.Store, name string, t *x509.Certificate) (*CA, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	// A CA can't be replaced, so it must stay valid if the clock is wrong now and is corrected later.
	t.NotBefore = time.Unix(0, 0)
	if end := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC); t.NotAfter.Before(end) {
		t.NotAfter = end
	}
	t.IsCA = true
	t.BasicConstraintsValid = true
	t.MaxPathLenZero = true
	t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign

	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, err
	}

	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}

	row := storedCA{Certificate: string(encodePEM(pemCertificate, der)), Key: string(encodePEM(pemKey, keyDER))}
	b := table.Batch{}
	if err = b.Put(KindTrust, name, row); err == nil {
		err = store.Write(b)
	}
	if err != nil {
		return nil, fmt.Errorf("save a new certificate authority: %w", err)
	}
	return row.parse()
}

func certificateTemplate(name string, life time.Duration) *x509.Certificate {
	serial := make([]byte, 16)
	rand.Read(serial) // never fails
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-clockSkew),
		NotAfter:     now.Add(life),
	}
}
