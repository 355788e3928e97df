package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/url"
	"strings"
	"time"

	"lattice/app"
)

// A certificate identifies a cell by the URI lattice://cell/ID/JOIN, where JOIN is the ID of the enrollment. The common
// name is informational.
const (
	uriScheme = "lattice"
	uriCell   = "cell"
)

const (
	pemRequest     = "CERTIFICATE REQUEST"
	pemCertificate = "CERTIFICATE"
	pemKey         = "PRIVATE KEY"
)

// NewRequest creates a private key (P-256) and a matching certificate signing request, both in PEM. The cell's ID in
// the request is informational: the brain decides which cell the certificate is for. names are DNS names, for a server
// certificate.
func NewRequest(cell string, names ...string) (csr []byte, key Secret, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", fmt.Errorf("create the cell's key: %w", err)
	}

	der, err := x509.CreateCertificateRequest(rand.Reader,
		&x509.CertificateRequest{Subject: pkix.Name{CommonName: cell}, DNSNames: names}, private)
	if err != nil {
		return nil, "", fmt.Errorf("create the certificate request: %w", err)
	}

	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, "", fmt.Errorf("encode the cell's key: %w", err)
	}
	return encodePEM(pemRequest, der), Secret(encodePEM(pemKey, keyDER)), nil
}

// KeyPair returns a certificate and the key made by NewRequest for use in TLS.
func KeyPair(cert []byte, key Secret) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair(cert, []byte(key))
	if err != nil {
		return nil, fmt.Errorf("load the cell's certificate and key: %w", err)
	}
	return &pair, nil
}

// RenewAt returns when to renew a cell's certificate: after two thirds of its
// lifetime.
func RenewAt(cert *x509.Certificate) time.Time {
	issued := cert.NotBefore.Add(clockSkew)
	return issued.Add(cert.NotAfter.Sub(issued) * 2 / 3)
}

// cell issues a client certificate for a cell. It uses only the key in csr.
func (ca *CA) cell(csr []byte, id, join string, life time.Duration) (cert []byte, until time.Time, err error) {
	request, err := parseRequest(csr)
	if err != nil {
		return nil, until, err
	}

	t := certificateTemplate(id, life)
	t.URIs = []*url.URL{{Scheme: uriScheme, Host: uriCell, Path: "/" + id + "/" + join}}
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}

	der, err := x509.CreateCertificate(rand.Reader, t, ca.cert, request.PublicKey, ca.key)
	if err != nil {
		return nil, until, fmt.Errorf("issue a certificate for the cell %s: %w", id, err)
	}
	return encodePEM(pemCertificate, der), t.NotAfter.UTC().Truncate(time.Second), nil // certificates have whole seconds
}

// parseRequest parses and verifies a request made by NewRequest. Errors are
// app.ErrInvalid.
func parseRequest(csr []byte) (*x509.CertificateRequest, error) {
	block, _ := pem.Decode(csr)
	if block == nil || block.Type != pemRequest {
		return nil, app.Invalid("the certificate request is not in PEM format")
	}

	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, app.Invalid("invalid certificate request: %v", err)
	}
	if err := request.CheckSignature(); err != nil {
		return nil, app.Invalid("invalid certificate request: %v", err)
	}

	key, ok := request.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, app.Invalid("the key in the certificate request is not a P-256 key")
	}
	return request, nil
}

// CellOf returns the ID of the cell that a certificate belongs to, or "" for any other kind of certificate.
func CellOf(cert *x509.Certificate) string {
	id, _, ok := parseCellURI(cert)
	if !ok {
		return ""
	}
	return id
}

// parseCellURI returns the cell and enrollment IDs in a certificate.
func parseCellURI(cert *x509.Certificate) (id, join string, ok bool) {
	if len(cert.URIs) != 1 {
		return "", "", false
	}
	u := cert.URIs[0]
	id, join, ok = strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return id, join, ok && u.Scheme == uriScheme && u.Host == uriCell && id != "" && join != ""
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
