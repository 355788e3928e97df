package routesync

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"lattice/auth"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/router/certs"
)

const (
	certificateCheckInterval = 5 * time.Second // between checks whether a new certificate is needed
	certificateRetry         = 5 * time.Second
	maxCertificateDomains    = 100
)

// An appsCertificate is the certificate of a cell's router for apps under the
// cluster's domain. The brain signs it; the key never leaves the cell.
type appsCertificate struct {
	path    string
	log     *slog.Logger
	current atomic.Pointer[tls.Certificate] // nil if there is none yet
}

// A certificateFile is the stored certificate and key. The content is secret.
type certificateFile struct {
	Certificate string `json:"certificate"` // PEM
	Key         string `json:"key"`         // PEM
}

// load reads the stored certificate, if there is one.
func (c *appsCertificate) load() error {
	var k certificateFile
	err := atomicfile.ReadJSON(c.path, &k)
	if err != nil && !errors.Is(err, atomicfile.ErrDamaged) {
		return fmt.Errorf("read the router's certificate: %w", err)
	}
	if err == nil && k.Certificate == "" {
		return nil
	}

	cert, err := auth.KeyPair([]byte(k.Certificate), auth.Secret(k.Key))
	if err != nil {
		c.log.Error("the router's certificate is damaged, requesting a new one", "file", c.path, "err", err)
		return nil
	}

	c.current.Store(cert)
	return nil
}

// dropForeignKeys deletes the certificates that a cell's router got before the cluster had the present CA. Either the
// old CA was replaced because keys were stolen, or the cell has joined another cluster. In both cases, the router must
// neither use nor share the old certificates.
func (rs *Sync) dropForeignKeys(cluster string) error {
	marker := filepath.Join(rs.dir, "cluster")
	last, _ := os.ReadFile(marker) // without a marker, the keys stay
	if string(last) == cluster {
		return nil
	}
	if len(last) > 0 {
		rs.log.Info("the cluster has a new CA, so this router replaces its certificates")
		if err := errors.Join(os.RemoveAll(filepath.Join(rs.dir, certs.ACMEDir)), os.RemoveAll(rs.certificate.path)); err != nil {
			return fmt.Errorf("delete the router's former certificates: %w", err)
		}
	}
	if err := atomicfile.WriteFile(marker, []byte(cluster)); err != nil { // a full disk must not keep the cell down
		rs.log.Warn("can't save which cluster the router's certificates belong to", "err", err)
	}
	return nil
}

// certificate is certs.Config.Own.
func (c *appsCertificate) certificate(string) (*tls.Certificate, error) {
	if cert := c.current.Load(); cert != nil {
		return cert, nil
	}
	return nil, errors.New("this cell has not received a certificate from the brain yet")
}

// covers reports whether there is a certificate for all names that needs no
// renewal.
func (c *appsCertificate) covers(names []string) bool {
	cert := c.current.Load()
	return cert != nil && time.Now().Before(auth.RenewAt(cert.Leaf)) &&
		!slices.ContainsFunc(names, func(n string) bool { return !slices.Contains(cert.Leaf.DNSNames, n) })
}

// renewCertificate requests a new certificate from the brain when the current
// one is old or doesn't cover all domains, until ctx is done.
func (rs *Sync) renewCertificate(ctx context.Context) error {
	for {
		wait := certificateCheckInterval
		if names := rs.certificateNames(); !rs.certificate.covers(names) {
			err := rs.requestCertificate(ctx, names)
			if err != nil && ctx.Err() == nil {
				wait = backoff.Jitter(certificateRetry)
				rs.log.Warn("can't get a certificate for the router, retrying", "err", err)
			}
		}
		if !backoff.Sleep(ctx, wait) {
			return nil
		}
	}
}

// requestCertificate requests and stores a certificate for names.
func (rs *Sync) requestCertificate(ctx context.Context, names []string) error {
	csr, key, err := auth.NewRequest(rs.id, names...)
	if err != nil {
		return err
	}

	pem, err := rs.client.AppsCertificate(ctx, rs.id, csr)
	if err != nil {
		return err
	}

	cert, err := auth.KeyPair(pem, key)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(rs.certificate.path, certificateFile{string(pem), string(key)}); err != nil {
		return err
	}

	rs.certificate.current.Store(cert)
	rs.log.Info("received a certificate for the router", "names", names, "until", cert.Leaf.NotAfter)
	return nil
}

// certificateNames returns the names that the certificate must cover: the
// cluster's domain and, for hosts further below it, their parent domains, each
// with a wildcard.
func (rs *Sync) certificateNames() []string {
	rs.mu.Lock()
	defer rs.mu.Unlock()

	domain := rs.domain
	parents := []string{domain}
	for _, a := range rs.apps {
		for _, r := range a.Routes {
			_, parent, _ := strings.Cut(r.Host, ".")
			if strings.HasSuffix(parent, "."+domain) && !slices.Contains(parents, parent) && len(parents) < maxCertificateDomains {
				parents = append(parents, parent)
			}
		}
	}

	slices.Sort(parents[1:])
	var names []string
	for _, p := range parents {
		if strings.Contains(p, ".") { // clients reject wildcards directly under a top-level domain
			names = append(names, "*."+p)
		}
		names = append(names, p)
	}
	return names
}
