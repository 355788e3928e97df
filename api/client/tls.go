package client

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"strings"

	"lattice/api"
	"lattice/app"
)

// tlsConfig returns the TLS configuration that verifies the brain.
func tlsConfig(cfg Config) (*tls.Config, error) {
	t := &tls.Config{MinVersion: tls.VersionTLS13}
	if cfg.Certificate != nil {
		t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cfg.Certificate(), nil }
	}
	switch {
	case cfg.CA != "":
		t.ServerName = api.ServerName
		t.RootCAs = x509.NewCertPool()
		if !t.RootCAs.AppendCertsFromPEM([]byte(cfg.CA)) {
			return nil, app.Invalid("the CA contains no certificate: use PEM, starting with -----BEGIN CERTIFICATE-----")
		}
	case cfg.CAHash != "":
		hash, err := parseHash(cfg.CAHash)
		if err != nil {
			return nil, err
		}
		t.ServerName = api.ServerName
		t.InsecureSkipVerify = true // verifyByHash replaces the standard verification
		t.VerifyConnection = func(cs tls.ConnectionState) error { return verifyByHash(cs.PeerCertificates, hash) }
	}
	return t, nil
}

// parseHash parses a SHA-256 in hex, optionally with a "sha256:" prefix and
// colons.
func parseHash(text string) ([sha256.Size]byte, error) {
	plain := strings.ReplaceAll(strings.TrimPrefix(strings.ToLower(text), "sha256:"), ":", "")
	b, err := hex.DecodeString(plain)
	if err != nil || len(b) != sha256.Size {
		return [sha256.Size]byte{}, app.Invalid("invalid CA hash %.100q: use a SHA-256 with 64 hex digits", text)
	}
	return [sha256.Size]byte(b), nil
}

// verifyByHash accepts a certificate chain, leaf first, that contains the CA
// with the given hash and is signed by it.
func verifyByHash(chain []*x509.Certificate, hash [sha256.Size]byte) error {
	opts := x509.VerifyOptions{DNSName: api.ServerName, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	found := false
	for _, cert := range chain {
		sum := sha256.Sum256(cert.Raw)
		if subtle.ConstantTimeCompare(sum[:], hash[:]) == 1 && cert.IsCA {
			opts.Roots.AddCert(cert)
			found = true
		} else {
			opts.Intermediates.AddCert(cert)
		}
	}
	if !found {
		return &tls.CertificateVerificationError{
			UnverifiedCertificates: chain, Err: errors.New("the server's certificate chain doesn't contain the CA with the expected hash"),
		}
	}
	if _, err := chain[0].Verify(opts); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// isUntrusted reports whether err is a failed verification of the server's
// certificate.
func isUntrusted(err error) bool {
	var unverified *tls.CertificateVerificationError
	return errors.As(err, &unverified)
}
