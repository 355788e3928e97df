package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/backoff"
)

const (
	dnsObtainTimeout = 15 * time.Minute // longer than the leader may take for a record
	leaderPatience   = 30 * time.Second // outlasts a failover
)

// NameFor returns the name of the certificate that a host gets with the DNS challenge, or "" if the host gets no
// certificate. The name is a wildcard directly below the cluster's domain and for wildcard routes, and otherwise the
// host itself, if there is a route. The name of a certificate maps to itself. hasRoute is also asked for wildcards, as
// in *.example.com.
func NameFor(host, domain string, hasRoute func(host string) bool) string {
	_, parent, _ := strings.Cut(host, ".")
	switch wildcard := "*." + parent; {
	case certmagic.SubjectQualifiesForPublicCert(wildcard) && (parent == domain || hasRoute(wildcard)):
		return wildcard
	case certmagic.SubjectQualifiesForPublicCert(host) && hasRoute(host):
		return host
	}
	return ""
}

// useDNS makes i prove names by the DNS challenge. certmagic can't renew a wildcard on demand, because it looks for the
// name that the visitor has asked for. So all loaded certificates are renewed in the background.
func (i *acmeIssuer) useDNS(template certmagic.ACMEIssuer, exchange ExchangeFunc) {
	template.DNS01Solver = leaderSolver(exchange)
	i.config.OnDemand = nil
	i.config.Issuers = []certmagic.Issuer{dnsIssuer{certmagic.NewACMEIssuer(i.config, template), i}}
}

// manage loads or obtains a certificate, and has it renewed from now on.
func (i *acmeIssuer) manage(name string) error {
	ctx, cancel := context.WithTimeout(i.ctx, dnsObtainTimeout)
	defer cancel()

	if err := i.config.ObtainCertAsync(ctx, name); err != nil { // blocks until done, despite the name
		return err
	}

	cert, err := i.config.CacheManagedCertificate(ctx, name)
	if err != nil || !cert.Expired() {
		return err
	}

	i.cache.Remove([]string{cert.Hash()})
	if err = i.config.RenewCertAsync(ctx, name, false); err == nil {
		_, err = i.config.CacheManagedCertificate(ctx, name)
	}
	return err
}

// obtainWildcard requests the certificate for the cluster's domain before the first visitor needs it.
func (c *Certs) obtainWildcard() {
	i := c.acme.Load()
	if i == nil || i.domain == nil || !i.storage.reached.Load() {
		return
	}
	if name := i.nameFor("*." + i.domain()); name != "" && c.files.Load().match(name) == nil && !i.has(name) {
		_, _ = i.obtain(name, func() error { return i.manage(name) }) // see Failures
	}
}

// A dnsIssuer tries the DNS challenge. For a host that isn't in a zone of the provider, it then tries the others.
type dnsIssuer struct {
	*certmagic.ACMEIssuer
	all *acmeIssuer
}

// errNoRecord says that the CA hasn't been asked to look, so the attempt doesn't count for its limits.
var errNoRecord = errors.New("can't add the DNS record")

// Issue implements certmagic.Issuer.
func (d dnsIssuer) Issue(ctx context.Context, csr *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	name := csr.DNSNames[0]
	if d.all.nameFor(name) != name {
		d.all.cache.RemoveManaged([]certmagic.SubjectIssuer{{Subject: name}})
		return nil, certmagic.ErrNoRetry{Err: fmt.Errorf("%s has no route", name)}
	}

	cert, err := d.ACMEIssuer.Issue(ctx, csr)
	if errors.Is(err, errNoRecord) && !strings.HasPrefix(name, "*.") {
		cert, other := d.all.issuer.Issue(ctx, csr)
		if other == nil {
			return cert, nil
		}
		err = fmt.Errorf("%w; without DNS: %w", err, other)
	}
	return cert, err
}

// A leaderSolver is an acmez.Solver that has the leader add the records, so that routers need no credentials.
type leaderSolver ExchangeFunc

// Present returns when the name servers have the record.
func (s leaderSolver) Present(ctx context.Context, c acme.Challenge) error {
	for answered := time.Now(); ; {
		resp, err := s(ctx, recordRequest(wire.ACMEPresent, c))
		switch {
		case err == nil && !resp.Pending:
			return nil
		case err == nil:
			answered = time.Now()
		case errors.Is(err, app.ErrInvalid):
			return fmt.Errorf("%w %s: %w", errNoRecord, c.DNS01TXTRecordName(), err)
		case time.Since(answered) > leaderPatience:
			return fmt.Errorf("can't get the DNS record from the leader: %w", err)
		}

		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// CleanUp never fails, because the leader removes the record after a while anyway.
func (s leaderSolver) CleanUp(ctx context.Context, c acme.Challenge) error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	_, _ = s(ctx, recordRequest(wire.ACMECleanUp, c))
	return nil
}

// recordRequest leaves out the "*." of a wildcard, as the challenge does.
func recordRequest(op wire.ACMEOperation, c acme.Challenge) wire.ACMERequest {
	return wire.ACMERequest{Operation: op, Name: c.Identifier.Value, Value: c.DNS01KeyAuthorization()}
}
