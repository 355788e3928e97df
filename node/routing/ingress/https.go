package ingress

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/diagnose/doctor"
	"lattice/node/config"
	"lattice/node/host/systemd"
	"lattice/node/run"
	"lattice/router/certs"
	"lattice/router/http1"
)

// openCertificates opens the sources of certificates for HTTPS.
func (in *Ingress) openCertificates(dir string, own func(name string) (*tls.Certificate, error)) {
	cfg := certs.Config{LocalCA: own, Folder: in.cfg.CertificateDir, Log: in.log.With("part", "certificates")}
	for _, file := range in.cfg.Certificates {
		cfg.Files = append(cfg.Files, certs.KeyPair(file))
	}

	if in.cfg.ACMEURL != "" {
		var err error
		if cfg.ACME, err = in.acmeConfig(filepath.Join(dir, certs.ACMEDir)); err != nil {
			in.leaveOut(fmt.Errorf("no certificates from %s: %w", in.cfg.ACMEURL, err))
		}
	}
	in.https.certs = certs.New(cfg)
}

// Problems returns the connection limits that clients have run into, the hosts for which the ACME CA issues no certificate,
// once for each of their apps, and the certificates from files that are about to expire.
func (in *Ingress) Problems() []app.Problem {
	if in.Router == nil { // not open yet
		return nil
	}

	all := in.Router.Conns.Problems(time.Now())
	if in.https.certs == nil {
		return all
	}

	for _, f := range in.https.certs.Failures() {
		p := app.Problem{
			What: "can't get a certificate for " + f.Host, Error: f.Error, Since: f.Since, Rule: app.AlertCertificate,
			Advice: "make sure that the host resolves to this router, and that the CA can reach port 80 or 443; then visit it again",
		}
		if in.cfg.ACMEDNS != "" {
			p.Advice = "check the options --acme-dns, --acme-dns-credentials and --acme-dns-resolver of the brains; then visit the host again"
		}

		apps := in.Router.AppsOf(f.Host)
		if len(apps) == 0 {
			all = append(all, p)
		}

		for _, name := range apps {
			p.Apps = []string{name}
			p.Project = app.ProjectOf(name)
			all = append(all, p)
		}
	}

	for _, cert := range in.https.certs.FromFiles() {
		name := cmp.Or(strings.Join(cert.DNSNames[:min(3, len(cert.DNSNames))], ", "), cert.Subject.CommonName)
		if f := doctor.Certificate(name, cert.NotAfter, time.Now(), "replace its files; the router reads them again by itself"); f.Rule != "" {
			all = append(all, app.Problem{
				What: "needs a new certificate for " + name, Error: f.Message, Advice: f.Fix, Rule: f.Rule,
				Since: slices.MaxFunc([]time.Time{cert.NotBefore, cert.NotAfter.Add(-doctor.CertificateWarning)}, time.Time.Compare),
			})
		}
	}
	return all[:min(len(all), app.MaxProblems)]
}

// acmeConfig returns the configuration for ACME.
func (in *Ingress) acmeConfig(dir string) (*certs.ACME, error) {
	var roots *x509.CertPool
	if file := in.cfg.ACMERoots; file != "" {
		var err error
		if roots, err = certs.ReadRoots(file); err != nil {
			return nil, fmt.Errorf("read the CAs for the ACME directory: %w", err)
		}
	}

	acme := &certs.ACME{
		URL: in.cfg.ACMEURL, Email: in.cfg.ACMEEmail, Roots: roots, Dir: dir,
		Exchange: func(ctx context.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
			return in.ACMEExchange(ctx, r)
		},
		HTTPPort: run.Port(in.httpLn), HTTPSPort: run.Port(in.https.ln),
		HasRoute: in.hasRoute,
	}

	if in.cfg.ACMEDNS != "" {
		acme.DNSDomain = in.clusterDomain
	}
	return acme, nil
}

func (in *Ingress) clusterDomain() string {
	domain, _ := in.domain.Load().(string)
	return domain
}

func (in *Ingress) hasRoute(host string) bool {
	return in.Router.HasHost(host) || in.Router.IsOwnHost(host) || (strings.HasPrefix(host, "*.") && len(in.Router.AppsOf(host)) > 0)
}

// NeedsCertificate reports whether routers with the DNS challenge ask for a certificate with exactly this name.
func (in *Ingress) NeedsCertificate(name string) bool {
	return certs.NameFor(name, in.clusterDomain(), in.hasRoute) == name
}

// listenHTTPS opens the router's HTTPS port. The default is 443 and then 8443, on the same address as plain HTTP. If
// both are unavailable there is no HTTPS. note tells the user if the port isn't 443.
func (in *Ingress) listenHTTPS(sockets *systemd.Sockets, addr string) (ln net.Listener, note string, err error) {
	if addr == config.Off {
		return nil, "", nil
	}
	if addr != "" {
		if ln, err = sockets.Listen("https", addr); err != nil {
			return nil, "", fmt.Errorf("can't serve HTTPS on %s: %w", addr, err)
		}
		return ln, "", nil
	}

	host, _, _ := net.SplitHostPort(in.cfg.HTTP) // it may be empty
	ln, err = sockets.Listen("https-443", net.JoinHostPort(host, "443"))
	if err == nil {
		return ln, "", nil
	}

	why := "in use"
	if errors.Is(err, syscall.EACCES) {
		why = "not permitted"
	}
	if ln, err = sockets.Listen("https-8443", net.JoinHostPort(host, "8443")); err != nil {
		return nil, "port 443 is " + why + " and port 8443 is in use, so HTTPS is disabled: choose a port with --https, or --https off", nil
	}
	return ln, "port 443 is " + why + ", so HTTPS is served on port 8443", nil
}

// serveHTTPS serves apps over HTTPS once the route table is ready.
func (in *Ingress) serveHTTPS(ctx context.Context) error {
	in.WaitForTable(ctx)
	return in.warnOfLateRequests(http1.ServeTLS(ctx, in.https.ln, in.https.certs.TLSConfig(), in.httpProxy, run.DrainTimeout))
}
