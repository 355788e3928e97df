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

	"lattice/app"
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
	IsFork    func(host string) bool // these hosts leave a part of the CA's rate limit to others; may be nil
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
	acme  atomic.Pointer[acmeIssuer] // nil: no ACME

	swapMu  sync.Mutex // held while acme is replaced; guards stopped
	stopped bool       // Run has returned
}

// New loads the certificate files. Unusable certificates are left out; see Problems.
func New(cfg Config) *Certs {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	c := &Certs{cfg: cfg, log: cfg.Log}
	c.files.Store(loadFiles(cfg.Files, cfg.Folder, nil, time.Now()))
	c.SetACME(cfg.ACME)
	return c
}

// SetACME replaces Config.ACME. Certificates that the same CA has issued stay in use. After Run has returned, it does nothing.
func (c *Certs) SetACME(cfg *ACME) {
	c.swapMu.Lock()
	defer c.swapMu.Unlock()
	if c.stopped {
		return
	}

	var next *acmeIssuer
	if cfg != nil {
		next = newACMEIssuer(*cfg, c.log)
	}
	if old := c.acme.Swap(next); old != nil {
		old.stop()
	}
}

func (c *Certs) stop() {
	c.swapMu.Lock()
	defer c.swapMu.Unlock()
	c.stopped = true
	if i := c.acme.Load(); i != nil {
		i.stop()
	}
}

// Describe returns the state of the certificate for a host, without requesting one. The source is app.CertificateNone if that
// would come from the local CA.
func (c *Certs) Describe(host string) app.HostCertificate {
	if cert := c.files.Load().match(host); cert != nil {
		return app.HostCertificate{Source: app.CertificateFromFile, ExpiresAt: cert.Leaf.NotAfter}
	}

	i := c.acme.Load()
	if name := i.nameFor(host); name != "" {
		return i.describe(name)
	}
	return app.HostCertificate{Source: app.CertificateNone}
}

// NamesInFiles returns the sorted names in the certificates from files. The caller must not modify them.
func (c *Certs) NamesInFiles() []string { return c.files.Load().names }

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
	i := c.acme.Load()
	if i == nil {
		return nil
	}

	i.mu.Lock()
	all := slices.Collect(maps.Values(i.failures))
	i.mu.Unlock()

	slices.SortFunc(all, func(a, b Failure) int { return strings.Compare(a.Host, b.Host) })
	return slices.DeleteFunc(all, func(f Failure) bool {
		return i.nameFor(f.Host) != f.Host || c.files.Load().match(f.Host) != nil
	})
}

// Run reloads changed files and renews certificates until ctx is done.
func (c *Certs) Run(ctx context.Context) error {
	var following sync.WaitGroup
	defer following.Wait()
	defer c.stop()

	var followed *acmeIssuer
	follow := func() {
		if i := c.acme.Load(); i != nil && i != followed {
			followed = i
			following.Go(func() { i.storage.follow(i.ctx) })
		}
	}

	follow()
	for backoff.Tick(ctx, reloadInterval) {
		follow()
		c.obtainWildcard()
		if old := c.files.Load(); old.changed() {
			f := loadFiles(c.cfg.Files, c.cfg.Folder, old, time.Now())
			c.files.Store(f)
			c.log.Info("certificates reloaded", "names", f.names, "problems", len(f.problems))
		}
	}
	return nil
}

// TLSConfig returns a server configuration with TLS 1.2 or later, HTTP/2 and
// HTTP/1.1.
func (c *Certs) TLSConfig() *tls.Config {
	protocols := []string{"h2", "http/1.1", acmeTLSProtocol} // ACME may be turned on later
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, GetCertificate: c.certificate}
}

// certificate chooses the certificate for a connection.
func (c *Certs) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if i := c.acme.Load(); i != nil && isTLSALPNChallenge(hello) {
		return i.config.GetCertificate(hello)
	}
	if cert := c.Trusted(hello); cert != nil {
		return cert, nil
	}

	name := serverName(hello)
	cert, err := c.cfg.LocalCA(name)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("no certificate for %q", name), err)
	}
	return cert, nil
}

func serverName(hello *tls.ClientHelloInfo) string {
	return strings.ToLower(strings.TrimSuffix(hello.ServerName, "."))
}

// Trusted returns the certificate for a connection from the files or the ACME CA, or nil. It may wait some seconds for a new one.
func (c *Certs) Trusted(hello *tls.ClientHelloInfo) *tls.Certificate {
	name := serverName(hello)
	if cert := c.files.Load().match(name); cert != nil {
		return cert
	}

	i := c.acme.Load()
	subject := i.nameFor(name)
	if subject == "" {
		return nil
	}

	cert, err := i.certificate(hello, subject)
	if err != nil {
		c.log.Debug("no certificate from the ACME CA", "host", name, "err", err)
		return nil
	}
	return cert
}

// Challenge responds to an http-01 challenge of ACME, and returns false for any other request.
func (c *Certs) Challenge(w http.ResponseWriter, req *http.Request) bool {
	i := c.acme.Load()
	return i != nil && i.issuer.HandleHTTPChallenge(w, req)
}
