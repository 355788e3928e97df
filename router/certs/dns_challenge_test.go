package certs

import (
	"context"
	"crypto/tls"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/router/certs/dns01"
	"lattice/test/acmetest"
	"lattice/test/tier"
)

func TestNameFor(t *testing.T) {
	routes := []string{"example.com", "a.b.apps.example.com", "*.wild.example.com", "a.wild.example.com", "*.org", "shop.org", "web.local"}
	for host, want := range map[string]string{
		"web.apps.example.com": "*.apps.example.com", "*.apps.example.com": "*.apps.example.com", "apps.example.com": "",
		"a.b.apps.example.com": "a.b.apps.example.com", "*.b.apps.example.com": "", "example.com": "example.com", "*.example.com": "",
		"a.wild.example.com": "*.wild.example.com", "a.b.wild.example.com": "", "shop.org": "shop.org", "*.org": "", "web.local": "", "": "",
	} {
		if got := NameFor(host, "apps.example.com", func(h string) bool { return slices.Contains(routes, h) }); got != want {
			t.Errorf("%q: got %q, want %q", host, got, want)
		}
	}
}

func TestWildcardIsObtainedAndRenewedWithoutVisitors(t *testing.T) {
	tier.Integration(t)
	knot := acmetest.StartNameServer(t, "example.com", map[string]string{"example.com": ""})
	ca := acmetest.StartCA(t, string(knot), 0, 0)
	records := dns01.New(dns01.Config{
		Provider: "rfc2136://" + string(knot), Credentials: acmetest.WriteFile(t, "hmac-sha256:lattice:"+acmetest.Secret),
		Allowed: func(string) bool { return true }, Log: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(func() { records.Run(t.Context()) }) // which is done by then

	var domain atomic.Value
	domain.Store("example.com")
	c := New(Config{ACME: &ACME{
		URL: ca.URL, Roots: ca.Trust, Dir: t.TempDir(), HasRoute: func(string) bool { return false },
		DNSDomain: func() string { return domain.Load().(string) },
		Exchange: func(ctx context.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
			if r.Value == "" {
				return wire.ACMEResponse{}, app.ErrNoLeader
			}
			return records.Do(ctx, r)
		},
	}})
	defer c.acme.Load().stop()

	serial := func() string {
		for _, cert := range c.acme.Load().cache.AllMatchingCertificates("a.example.com") {
			return cert.Leaf.SerialNumber.String()
		}
		return ""
	}

	await := func(what string, done func() bool) {
		for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("no %s: %v", what, c.Failures())
			}
		}
	}

	c.acme.Load().storage.reached.Store(true)
	c.obtainWildcard()
	await("certificate", func() bool {
		c.acme.Load().mu.Lock()
		defer c.acme.Load().mu.Unlock()
		return len(c.acme.Load().pending) == 0 && serial() != ""
	})
	first := serial()

	c.acme.Load().config.DisableARI, c.acme.Load().config.RenewalWindowRatio = true, 1 // always due
	renew := func(done func() bool) func() bool {
		return func() bool { return done() || c.acme.Load().cache.RenewManagedCertificates(t.Context()) != nil }
	}
	await("renewal", renew(func() bool { return serial() != first }))
	cert, err := c.certificate(&tls.ClientHelloInfo{ServerName: "a.example.com"})
	if err != nil || cert.Leaf.SerialNumber.String() == first || !strings.HasPrefix(cert.Leaf.DNSNames[0], "*.") {
		t.Errorf("the renewed wildcard isn't served: %v", err)
	}
	domain.Store("example.org")
	await("end of renewals", renew(func() bool { return serial() == "" }))
}
