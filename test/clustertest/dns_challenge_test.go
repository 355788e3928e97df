package clustertest_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/acmetest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// The CA reaches no router. Only the first brain is given the options, and the cell has no credentials.
func TestCertificatesByDNSChallenge(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	knot := acmetest.StartNameServer(t, "example.com", map[string]string{
		"example.com": "_acme-challenge.late CNAME delegated", "example.org": "shop A 127.0.0.1",
	})
	closed := clustertest.Port(t)
	ca := acmetest.StartCA(t, string(knot), closed, closed)
	key := acmetest.WriteFile(t, "hmac-sha256:lattice:"+acmetest.Secret)
	flags := []string{"--acme-url", ca.URL, "--acme-ca", ca.TrustFile, "--acme-dns", "rfc2136://" + string(knot)}
	c := clustertest.NewThree(t, append(flags, "--acme-dns-credentials", key, "--domain", "apps.example.com")...)
	must(c.CreateApp(t.Context(), app.App{Name: "shop", Spec: app.Spec{Image: clustertest.Image}, Routing: app.Routing{
		Routes: []app.Route{{Host: "*.wild.example.com"}, {Host: "late.example.com"}, {Host: "shop.example.org"}},
	}}))(t)

	certificate := func(n *clustertest.Node, host string) *x509.Certificate {
		conn, err := tls.Dial("tcp", n.HTTPS, &tls.Config{ServerName: host, RootCAs: ca.Roots})
		if err != nil {
			return nil
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0]
	}

	await := func(n *clustertest.Node, host, name string) (cert *x509.Certificate) {
		c.Wait(n.Name+" has a certificate for "+host, func() bool { cert = certificate(n, host); return cert != nil })
		if !slices.Equal(cert.DNSNames, []string{name}) {
			t.Errorf("%s got a certificate for %v, want %s", host, cert.DNSNames, name)
		}
		return cert
	}

	hasProblem := func(what, cause string) bool {
		all, _ := c.Problems(t.Context())
		return slices.ContainsFunc(all, func(p app.Problem) bool { return strings.Contains(p.What, what) && strings.Contains(p.Error, cause) })
	}

	var wildcards []*x509.Certificate // a brain gets its own if the leader is slow to answer
	for _, n := range c.BrainNodes() {
		wildcards = append(wildcards, await(n, "b.apps.example.com", "*.apps.example.com"))
	}

	edge := c.AddCell("edge", append(flags, "--router")...)
	await(edge, "a.wild.example.com", "*.wild.example.com")
	if !slices.ContainsFunc(wildcards, await(edge, "a.apps.example.com", "*.apps.example.com").Equal) {
		t.Error("the routers don't share the wildcard")
	}
	if certificate(edge, "unrouted.example.com") != nil || certificate(edge, "a.b.wild.example.com") != nil {
		t.Error("a visitor gets certificates for names of their choice")
	}

	c.Wait("the zone that can't be changed is a problem", func() bool {
		return certificate(edge, "shop.example.org") == nil && hasProblem("shop.example.org", "refused the update")
	})
	c.Wait("the other challenges were tried", func() bool { return hasProblem("shop.example.org", "without DNS: ") })

	c.Leader().Stop()
	await(edge, "late.example.com", "late.example.com")
	c.Wait("the records are removed", func() bool {
		return knot.TXT("delegated.example.com") == nil && knot.TXT("_acme-challenge.wild.example.com") == nil
	})
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	c.Wait("the standby reports that it lacks the key", func() bool { return hasProblem(" can't use the DNS provider", "no such file") })
}
