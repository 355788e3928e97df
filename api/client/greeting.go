package client

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"lattice/api"
)

// A Greeting is what a brain shows to a client that doesn't know it yet.
type Greeting struct {
	IsTrusted bool   // the system trusts its certificate for the address
	CA        string // PEM of the CA that it claims as its own, which nobody has vouched for; empty: none, as behind a proxy
}

// Greet pings an address without verifying its certificate, and sends no credentials. It fails if no brain answers within the timeout.
func Greet(ctx context.Context, address string, timeout time.Duration) (Greeting, error) {
	var presented atomic.Pointer[[]*x509.Certificate]
	anyCertificate := &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // the result says what can be believed
		VerifyConnection: func(cs tls.ConnectionState) error {
			presented.Store(&cs.PeerCertificates)
			return nil
		},
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: anyCertificate, DisableKeepAlives: true}
	c, err := New(Config{URL: address, Transport: transport, Timeout: timeout})
	if err != nil {
		return Greeting{}, err
	}

	c.http.CheckRedirect = refuseRedirect
	if err := c.Ping(ctx); err != nil {
		return Greeting{}, err
	}

	chain := *presented.Load()
	u, _ := url.Parse(c.URL()) // New has parsed it
	greeting := Greeting{IsTrusted: isTrustedBySystem(chain, u.Hostname())}
	isOwnCA := func(cert *x509.Certificate) bool {
		return cert.IsCA && chain[0].CheckSignatureFrom(cert) == nil && chain[0].VerifyHostname(api.ServerName) == nil
	}
	if i := slices.IndexFunc(chain, isOwnCA); i >= 0 {
		greeting.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[i].Raw}))
	}
	return greeting, nil
}

// Fingerprint returns sha256:HEX for the first certificate in PEM text, or "" if there is none.
func Fingerprint(ca string) string {
	all := parseCertificates(ca)
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(all[0].Raw))
}

// HasFingerprint reports whether the CA has a SHA-256 that is given in hex, optionally with "sha256:" and colons. The error is
// app.ErrInvalid.
func (g Greeting) HasFingerprint(text string) (bool, error) {
	hash, err := parseHash(text)
	return err == nil && Fingerprint(g.CA) == fmt.Sprintf("sha256:%x", hash), err
}
