package clustertest_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/acmetest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func changeSettings(t *testing.T, c *clustertest.Cluster, changes api.Settings) {
	t.Helper()
	must(c.ChangeSettings(t.Context(), changes))(t)
	c.Wait("the settings are in force", func() bool {
		now, err := c.Settings(t.Context())
		for name, value := range changes {
			if now[name] != value {
				return false
			}
		}
		return err == nil
	})
}

func TestDomainChangesWhileTheClusterRuns(t *testing.T) { clustertest.Virtual(t, testDomainChanges) }

func testDomainChanges(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	c.Create("web", 1, app.Spec{})
	guid := c.Status("web").Instances[0].GUID

	for _, bad := range []api.Settings{
		{"domain": "no domain"}, {"data-dir": "/tmp"}, {"domain": "good.test", "acme-url": "ftp://ca"}, {"acme-dns": "exec:/bin/sh"},
	} {
		expectError(t, encoded(bad), errorOf(c.ChangeSettings(ctx, bad)), app.ErrInvalid)
	}
	if got := must(c.Settings(ctx))(t)["domain"]; got != "lattice.test" {
		t.Fatalf("a refused change has set the domain to %s", got)
	}

	changeSettings(t, c, api.Settings{"domain": "apps.lattice.test"})
	for _, when := range []string{"after the change", "after a restart with the old flags"} {
		c.Wait("web answers at its new name "+when, func() bool {
			status, _ := c.Get("web.apps", "/")
			return status == http.StatusOK
		})
		if s := c.Status("web"); s.Instances[0].GUID != guid || !strings.Contains(s.URLs[0], "web.apps.lattice.test") {
			t.Errorf("%s, web is %+v", when, s)
		}
		c.Brain.Stop()
		c.Brain.Start()
	}
}

func TestACMEIsTurnedOnWhileTheClusterRuns(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	knot := acmetest.StartNameServer(t, "example.com", map[string]string{"example.com": ""})
	closed := clustertest.Port(t)
	ca := acmetest.StartCA(t, string(knot), closed, closed)
	c := clustertest.New(t)
	edge := c.AddCell("edge", "--router")
	c.Create("web", 1, app.Spec{})
	if url := must(c.Info(t.Context()))(t).DashboardURL; url != "" {
		t.Errorf("without ACME, the dashboard has the address %s", url)
	}

	changeSettings(t, c, api.Settings{
		"domain": "apps.example.com", "acme-url": ca.URL, "acme-ca": ca.TrustFile, "acme-dns": "rfc2136://" + string(knot),
		"acme-dns-credentials": acmetest.WriteFile(t, "hmac-sha256:lattice:"+acmetest.Secret),
	})
	for address, host := range map[string]string{
		c.Brain.HTTPS: "web.apps.example.com", edge.HTTPS: "web.apps.example.com", c.Brain.API: "dashboard.apps.example.com",
	} {
		c.Wait("a browser trusts "+host+" at "+address, func() bool {
			conn, err := tls.Dial("tcp", address, &tls.Config{ServerName: host, RootCAs: ca.Roots})
			return err == nil && conn.Close() == nil
		})
	}

	if url := must(c.Info(t.Context()))(t).DashboardURL; !strings.HasPrefix(url, "https://dashboard.apps.example.com:") {
		t.Errorf("the dashboard has the address %q", url)
	}
	if hosts := must(c.Hosts(t.Context()))(t); hosts[0].Certificate.Source != app.CertificateFromACME {
		t.Errorf("the hosts are %+v", hosts)
	}
}

func TestOneSettingTrustsAProxyOnAllRouters(t *testing.T) {
	clustertest.Virtual(t, testOneSettingTrustsAProxy)
}

func testOneSettingTrustsAProxy(t *testing.T) {
	c := clustertest.New(t)
	edge := c.AddCell("edge", "--router")
	c.Create("web", 1, app.Spec{Access: app.AccessRules{RedirectHTTPS: true}})
	answers := func(n *clustertest.Node, want int) func() bool {
		return func() bool {
			status, _ := n.Get("web", "/", "X-Forwarded-Proto", "https")
			return status == want
		}
	}

	c.Wait("the cell's router refuses the proxy", answers(edge, http.StatusForbidden))
	c.Wait("the brain knows of it", func() bool { return len(must(c.Problems(t.Context()))(t)) > 0 })
	proxy, _ := strings.CutPrefix(must(c.Problems(t.Context()))(t)[0].Command, "cluster set --proxies ")

	changeSettings(t, c, api.Settings{"proxies": proxy})
	c.Wait("the cell's router trusts it", answers(edge, http.StatusOK))
	c.Wait("the problem has gone", func() bool { return len(must(c.Problems(t.Context()))(t)) == 0 })

	c.Brain.Stop()
	edge.Stop()
	edge.Start()
	c.Wait("it still does after a restart without the brain", answers(edge, http.StatusOK))
}
