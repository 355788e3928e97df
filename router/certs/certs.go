// Package certs provides the TLS certificates of the router. Each connection gets a certificate from files if possible,
// else from an ACME CA such as Let's Encrypt if the host has a route, and else from the local CA. Changed files are
// reloaded without a restart. Routers share certificates from an ACME CA through the leader's Exchange.
//
// Begin reading at Certs.certificate. Only this package uses certmagic.
package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/internal/backoff"
)

// reloadInterval is how often the files are checked for changes.
const reloadInterval = 2 * time.Second

// Config says where certificates come from. Only LocalCA is required.
type Config struct {
	// LocalCA returns a certificate from the local CA for any name. Clients may or may not trust that CA.
	LocalCA func(name string) (*tls.Certificate, error)

	Files  []KeyPair // take precedence over all others
	Folder string    // with NAME.crt and NAME.key, or NAME/fullchain.pem and NAME/privkey.pem

	ACME *ACME // nil: no ACME

	Log *slog.Logger // nil: no logging
}

// A KeyPair names the PEM files of a certificate, including intermediates, and of the private key.
type KeyPair struct{ Cert, Key string }

// ACME configures an ACME CA.
type ACME struct {
	URL       string                 // of the ACME directory
	Email     string                 // may be empty
	Roots     *x509.CertPool         // to verify the directory; defaults to the system's roots
	Dir       string                 // stores the account, keys and certificates
	HTTPPort  int                    // where the router handles http-01 challenges
	HTTPSPort int                    // where the router handles tls-alpn-01 challenges
	HasRoute  func(host string) bool // certificates are only requested for these hosts; *.x asks for a wildcard route
	Exchange  ExchangeFunc           // shares certificates and challenges with the other routers

	// DNSDomain returns the cluster's domain. If DNSDomain is set, the leader proves names by the DNS challenge, see
	// NameFor.
	DNSDomain func() string
}

// ACMEDir is the usual name of ACME.Dir.
const ACMEDir = "acme"

// Certs provides certificates, and is safe for concurrent use.
type Certs struct {
	cfg   Config
	log   *slog.Logger
	files atomic.Pointer[fileCerts]
	acme  *acmeIssuer // nil: no ACME
}

// New loads the certificate files. Unusable certificates are left out; see Problems.
func New(cfg Config) *Certs {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	c := &Certs{cfg: cfg, log: cfg.Log}
	c.files.Store(loadFiles(cfg.Files, cfg.Folder, nil, time.Now()))
	if cfg.ACME != nil {
		c.acme = newACMEIssuer(*cfg.ACME, cfg.Log)
	}
	return c
}

// Problems says which certificates can't be used, and why.
func (c *Certs) Problems() []string {
	var texts []string
	for _, p := range c.files.Load().problems {
		if time.Since(p.since) >= settleTime {
			texts = append(texts, p.text)
		}
	}
	return texts
}

// Failures returns the hosts that need a certificate from the ACME CA and whose last attempt failed, sorted.
func (c *Certs) Failures() []Failure {
	if c.acme == nil {
		return nil
	}

	c.acme.mu.Lock()
	all := slices.Collect(maps.Values(c.acme.failures))
	c.acme.mu.Unlock()

	slices.SortFunc(all, func(a, b Failure) int { return strings.Compare(a.Host, b.Host) })
	return slices.DeleteFunc(all, func(f Failure) bool {
		return c.acme.nameFor(f.Host) != f.Host || c.files.Load().match(f.Host) != nil
	})
}

// Run reloads changed files and renews certificates until ctx is done.
func (c *Certs) Run(ctx context.Context) error {
	if c.acme != nil {
		var following sync.WaitGroup
		defer following.Wait()
		defer c.acme.stop()
		following.Go(func() { c.acme.storage.follow(ctx) })
	}

	for backoff.Tick(ctx, reloadInterval) {
		c.obtainWildcard()
		if old := c.files.Load(); old.changed() {
			f := loadFiles(c.cfg.Files, c.cfg.Folder, old, time.Now())
			c.files.Store(f)
			c.log.Info("certificates reloaded", "names", f.hosts(), "problems", len(f.problems))
		}
	}
	return nil
}

// TLSConfig returns a server configuration with TLS 1.2 or later, HTTP/2 and
// HTTP/1.1.
func (c *Certs) TLSConfig() *tls.Config {
	protocols := []string{"h2", "http/1.1"}
	if c.acme != nil {
		protocols = append(protocols, acmeTLSProtocol)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, GetCertificate: c.certificate}
}

// certificate chooses the certificate for a connection.
func (c *Certs) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	name := strings.ToLower(strings.TrimSuffix(hello.ServerName, "."))
	if c.acme != nil && isTLSALPNChallenge(hello) {
		return c.acme.config.GetCertificate(hello)
	}
	if cert := c.files.Load().match(name); cert != nil {
		return cert, nil
	}

	if subject := c.acme.nameFor(name); subject != "" {
		cert, err := c.acme.certificate(hello, subject)
		if err == nil {
			return cert, nil
		}
		c.log.Debug("no certificate from the ACME CA", "host", name, "err", err)
	}

	cert, err := c.cfg.LocalCA(name)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("no certificate for %q", name), err)
	}
	return cert, nil
}

// Challenge responds to an http-01 challenge of ACME, and returns false for any other request.
func (c *Certs) Challenge(w http.ResponseWriter, req *http.Request) bool {
	return c.acme != nil && c.acme.issuer.HandleHTTPChallenge(w, req)
}
