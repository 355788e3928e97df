package client

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// tlsConfig returns the TLS configuration that verifies the brain.
func tlsConfig(cfg Config) (*tls.Config, error) {
	t := &tls.Config{MinVersion: tls.VersionTLS13}
	if cfg.Certificate != nil {
		t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cfg.Certificate(), nil }
	}

	var roots func(chain []*x509.Certificate) []*x509.Certificate
	switch {
	case cfg.CA != "":
		all := parseCertificates(cfg.CA)
		if len(all) == 0 {
			return nil, app.Invalid("the CA contains no certificate: use PEM, starting with -----BEGIN CERTIFICATE-----")
		}
		roots = func([]*x509.Certificate) []*x509.Certificate { return all }
	case cfg.CAHash != "":
		hash, err := parseHash(cfg.CAHash)
		if err != nil {
			return nil, err
		}
		roots = func(chain []*x509.Certificate) []*x509.Certificate {
			return slices.DeleteFunc(slices.Clone(chain), func(c *x509.Certificate) bool { return !c.IsCA || sha256.Sum256(c.Raw) != hash })
		}
		if cfg.OrSystem {
			return t, verifyEither(t, cfg, roots)
		}
	default:
		return t, nil
	}

	t.ServerName = api.ServerName
	t.InsecureSkipVerify = true // verify replaces the standard verification
	t.VerifyConnection = func(cs tls.ConnectionState) error {
		return verify(cs.PeerCertificates, roots(cs.PeerCertificates), time.Now())
	}
	return t, nil
}

// verifyEither makes t accept the brain's own CA, or a certificate for the URL's host that the system trusts.
func verifyEither(t *tls.Config, cfg Config, roots func([]*x509.Certificate) []*x509.Certificate) error {
	base, err := baseURL(cfg.URL)
	if err != nil {
		return err
	}
	u, _ := url.Parse(base) // baseURL has parsed it

	t.InsecureSkipVerify = true // VerifyConnection replaces the standard verification
	t.VerifyConnection = func(cs tls.ConnectionState) error {
		chain := cs.PeerCertificates
		own := roots(chain)
		err := verify(chain, own, time.Now())
		if err == nil && cfg.OnCA != nil {
			cfg.OnCA(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own[0].Raw})))
		}
		if len(own) > 0 {
			return err
		}

		if !isTrustedBySystem(chain, u.Hostname()) {
			return err
		}
		return nil
	}
	return nil
}

// isTrustedBySystem reports whether the system's CAs vouch for a host's chain of certificates, leaf first.
func isTrustedBySystem(chain []*x509.Certificate, host string) bool {
	opts := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		opts.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(opts)
	return err == nil
}

// parseCertificates returns the valid certificates in PEM text.
func parseCertificates(text string) (all []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	return all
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

// verify accepts a certificate chain, leaf first, that is signed by one of roots. If only its dates are wrong, the
// error is a *clockError.
func verify(chain, roots []*x509.Certificate, now time.Time) error {
	if len(roots) == 0 {
		return &tls.CertificateVerificationError{
			UnverifiedCertificates: chain,
			Err:                    errors.New("the server's certificate chain doesn't contain the CA with the expected hash"),
		}
	}

	opts := x509.VerifyOptions{DNSName: api.ServerName, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, cert := range roots {
		opts.Roots.AddCert(cert)
	}

	for _, cert := range chain[1:] {
		opts.Intermediates.AddCert(cert)
	}

	leaf := chain[0]
	_, err := leaf.Verify(opts)
	if err == nil {
		return nil
	}

	for _, root := range roots {
		if leaf.CheckSignatureFrom(root) != nil || leaf.VerifyHostname(api.ServerName) != nil {
			continue
		}
		for _, cert := range []*x509.Certificate{leaf, root} {
			if now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
				return &clockError{now, cert}
			}
		}
	}

	return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
}

// A clockError says that a genuine certificate of the brain isn't valid now. The certificate is always valid by the
// brain's clock, so either that clock or the client's is wrong.
type clockError struct {
	now  time.Time
	cert *x509.Certificate
}

func (e *clockError) Error() string {
	way := "ahead of"
	if e.now.Before(e.cert.NotBefore) {
		way = "behind"
	}
	day := func(t time.Time) string { return t.UTC().Format(time.DateOnly) }
	return fmt.Sprintf("this machine's clock is far %s the brain's: it says %s, and the brain's certificate is valid from %s to %s; "+
		"correct the clock that is wrong, for example with `timedatectl set-ntp true`",
		way, day(e.now), day(e.cert.NotBefore), day(e.cert.NotAfter))
}

// isUntrusted reports whether err is a failed verification of the server's
// certificate.
func isUntrusted(err error) bool {
	var unverified *tls.CertificateVerificationError
	return errors.As(err, &unverified)
}
