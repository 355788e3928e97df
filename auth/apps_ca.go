package auth

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

// maxAppsCertificates is the size of an AppsCA's cache.
const maxAppsCertificates = 1000

// An AppsCA issues the router's certificates for hosts under the cluster's domain. Users can safely trust this CA,
// which is separate from the API's CA and limited to that domain by name constraints. An AppsCA is safe for concurrent
// use.
type AppsCA struct {
	ca     *CA
	domain string

	mu       sync.Mutex                  // guards byParent
	byParent map[string]*tls.Certificate // by domain; each includes a wildcard
}

// OpenAppsCA returns the CA in the store, or creates a CA if the store has no CA for this domain. If a full disk prevents that, it
// returns the previous domain's CA, whose certificates clients will refuse: see FitsDomain.
func OpenAppsCA(store table.Store, domain string) (*AppsCA, error) {
	stored, err := loadCA(store, rowAppsCA)
	if err != nil && !errors.Is(err, app.ErrNotFound) {
		return nil, err
	}

	a := &AppsCA{ca: stored, domain: domain, byParent: map[string]*tls.Certificate{}}
	if stored != nil && a.FitsDomain() {
		return a, nil
	}

	t := certificateTemplate("lattice apps of "+domain, caLife)
	t.PermittedDNSDomainsCritical = true
	t.PermittedDNSDomains = []string{domain}
	switch made, err := makeCA(store, rowAppsCA, t); {
	case err == nil:
		a.ca = made
	case stored == nil || !errors.Is(err, app.ErrDiskFull):
		return nil, err
	}
	return a, nil
}

// FitsDomain reports whether the CA's name constraints allow the domain for which it was opened.
func (a *AppsCA) FitsDomain() bool {
	return slices.Equal(a.ca.cert.PermittedDNSDomains, []string{a.domain})
}

// ReadAppsCA returns the CA behind the AppsCA in the store, or app.ErrNotFound.
func ReadAppsCA(store table.Store) (*CA, error) { return loadCA(store, rowAppsCA) }

// PEM returns the CA's certificate in PEM.
func (a *AppsCA) PEM() []byte { return a.ca.PEM() }

// Sign issues a certificate for the key and names in a router's request. The result is in PEM, followed by the CA's
// certificate. The error is app.ErrInvalid if a name is not under the domain.
func (a *AppsCA) Sign(csr []byte, life time.Duration) ([]byte, error) {
	request, err := parseRequest(csr)
	if err != nil {
		return nil, err
	}

	for _, name := range request.DNSNames {
		if bare := strings.TrimPrefix(name, "*."); bare != a.domain && !strings.HasSuffix(bare, "."+a.domain) {
			return nil, app.Invalid("can't issue a certificate for %.300q: it is not under %s", name, a.domain)
		}
	}

	t := certificateTemplate(a.domain, life)
	t.DNSNames = request.DNSNames
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}

	der, err := x509.CreateCertificate(rand.Reader, t, a.ca.cert, request.PublicKey, a.ca.key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for apps: %w", err)
	}
	return append(encodePEM(pemCertificate, der), a.PEM()...), nil
}

// Certificate returns a certificate for name, or for the domain if name is outside the domain. Certificates are cached
// and renewed after two thirds of their lifetime.
func (a *AppsCA) Certificate(name string) (*tls.Certificate, error) {
	_, parent, _ := strings.Cut(name, ".")
	if len(name) > 253 || !strings.HasSuffix("."+parent, "."+a.domain) {
		parent = a.domain
	}
	if !strings.Contains(parent, ".") && strings.HasSuffix(name, "."+parent) {
		parent = name // clients reject wildcards directly under a top-level domain
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	if cert := a.byParent[parent]; isFresh(cert) {
		return cert, nil
	}

	cert, err := a.ca.issue(parent, []string{parent, "*." + parent}, nil)
	if err != nil {
		return nil, err
	}
	if len(a.byParent) >= maxAppsCertificates {
		clear(a.byParent)
	}
	a.byParent[parent] = &cert
	return &cert, nil
}
