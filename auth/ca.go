// Package auth manages the trust of a cluster: its certificate authorities, its
// secrets, join tokens, enrolled cells, and users.
//
// Clients don't need the CA installed. A Token carries the hash of the CA, and
// a client accepts any server whose certificate chain contains that CA. A cell
// exchanges its join token for a short-lived certificate and authenticates with
// that from then on.
//
// Begin with CA for certificates, with Secrets for tokens and cells, and with
// Users for people. Types that hold a secret are masked when printed.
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
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/internal/atomicfile"
	"lattice/internal/salvage"
)

// ServerName is a DNS name in the certificate of every brain, so that clients
// can verify it regardless of the address they dial.
const ServerName = "brain.lattice.internal"

const (
	caLife     = 20 * 365 * 24 * time.Hour
	serverLife = 365 * 24 * time.Hour
	clockSkew  = 24 * time.Hour // certificates are backdated by this, for clients with a slow clock
)

// A Hash is the SHA-256 of a CA certificate in DER.
type Hash [sha256.Size]byte

// A CA issues certificates for the servers of one cluster. It is safe for
// concurrent use.
type CA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	hash Hash
}

// OpenCA returns the CA stored in dir as ca.crt and ca.key, and creates it if
// there is none (P-256, valid from 1970 to at least 2100). Only the owner can read the files
// and dir. An existing CA is never replaced: every client would need a new
// token.
func OpenCA(dir string) (*CA, error) {
	ca, err := loadCA(dir, "ca")
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeCA(dir, "ca", certificateTemplate("lattice CA", caLife)); err != nil {
			return nil, fmt.Errorf("create a certificate authority in %s: %w", dir, err)
		}
		ca, err = loadCA(dir, "ca")
	}
	if err != nil {
		return nil, fmt.Errorf("read the certificate authority: %w", err)
	}
	return ca, nil
}

// PEM returns the CA's certificate in PEM.
func (ca *CA) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})
}

// NotAfter returns the time when the CA's own certificate expires.
func (ca *CA) NotAfter() time.Time { return ca.cert.NotAfter }

// Hash returns the hash of the CA's certificate, which clients pin.
func (ca *CA) Hash() Hash { return ca.hash }

// Server issues a server certificate for ServerName and the given names and
// addresses, valid for a year. Its chain includes the CA's certificate.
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
	t.DNSNames, t.IPAddresses = names, ips
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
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

// loadCA reads a CA. It returns fs.ErrNotExist only if there is no CA yet. A
// key without a certificate is left over from an interrupted first start and
// counts as none. A certificate without a key is an error: the CA has lost its
// key.
func loadCA(dir, base string) (*CA, error) {
	certPEM, err := os.ReadFile(filepath.Join(dir, base+".crt"))
	if err != nil {
		return nil, err
	}
	advice := "restore a backup with `lattice restore --force FILE`, or run " + salvage.MoveCommand(filepath.Join(dir, base+".crt")) +
		" to get a new CA, which everything that trusts the old one has to be given"
	keyPEM, err := os.ReadFile(filepath.Join(dir, base+".key"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%[1]s has a %[2]s.crt but no %[2]s.key: %[3]s", dir, base, advice)
	}
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%[2]s.crt or %[2]s.key in %[1]s is damaged (%[3]w): %[4]s", dir, base, err, advice)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s: %s.crt is not a certificate authority created by lattice: %s", dir, base, advice)
	}
	return &CA{cert: pair.Leaf, key: key, hash: sha256.Sum256(pair.Leaf.Raw)}, nil
}

// makeCA creates a CA. It writes the key first, so that the existence of the
// certificate means that both are complete.
func makeCA(dir, base string, t *x509.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	// A CA can't be replaced, so it must stay valid if the clock is wrong now and is corrected later.
	t.NotBefore = time.Unix(0, 0)
	if end := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC); t.NotAfter.Before(end) {
		t.NotAfter = end
	}
	t.IsCA, t.BasicConstraintsValid, t.MaxPathLenZero = true, true, true
	t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(filepath.Join(dir, base+".key"),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})); err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(dir, base+".crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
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
