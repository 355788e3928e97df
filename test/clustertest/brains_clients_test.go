package clustertest_test

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestEveryBrainServesAndCellsOutlastTheirs(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	cell := c.AddCell("cell")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.Ready.CA))
	browser := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true} // it checks the address
	defer browser.CloseIdleConnections()

	for _, n := range c.BrainNodes() {
		for _, path := range []string{"/", "/api/v1/apps", "/v2/", "/v3/info", api.LeaderPath} {
			req := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.API+path, nil))(t)
			req.Header.Set("Authorization", "Bearer "+c.Ready.Token)
			resp := must(browser.RoundTrip(req))(t)
			resp.Body.Close()
			if resp.StatusCode/100 != 2 || !strings.Contains(resp.Header.Get(api.BrainsHeader), n.API) {
				t.Errorf("%s at %s: %s, %v", path, n.Name, resp.Status, resp.Header)
			}
		}
	}

	// The cell was only told the address of the first brain.
	c.Create("web", 4, app.Spec{})
	cell.Stop()
	first := c.BrainNodes()[0]
	first.PowerOff()
	cell.Start()
	c.WaitServing()
	c.Create("late", 3, app.Spec{})
	c.Wait("the cell runs a new instance", func() bool {
		return slices.ContainsFunc(c.Status("late").Instances, func(in app.Instance) bool { return in.Cell == "cell" && in.State == app.Running })
	})
}
