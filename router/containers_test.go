package router_test

import (
	"net/netip"
	"testing"

	"lattice/app"
	"lattice/router"
)

func TestContainersAreNoProxiesByAccident(t *testing.T) {
	container := netip.MustParseAddr("10.194.0.7")
	balancer := netip.MustParseAddr("10.0.0.5")
	for network, want := range map[string]struct{ container, balancer bool }{
		"":              {false, true}, // only the PROXY protocol
		"0.0.0.0/0":     {false, true},
		"10.0.0.0/8":    {false, true},
		"10.192.0.0/11": {true, false},
		"10.194.0.0/22": {true, false},
	} {
		o := router.Options{ProxyProtocol: true}
		if network != "" {
			o.TrustedProxies = []netip.Prefix{netip.MustParsePrefix(network)}
		}

		r := router.New(o)
		r.SetContainerSources(app.ContainerSources{Range: netip.MustParsePrefix("10.192.0.0/11")})
		if c, b := r.ExpectsProxyHeader(container), r.ExpectsProxyHeader(balancer); c != want.container || b != want.balancer {
			t.Errorf("with %q, a container sends a PROXY header: %v, and a load balancer: %v; want %+v", network, c, b, want)
		}
		if got := r.ClientBehindProxies(container, []string{"127.0.0.1"}); got.IsLoopback() != want.container {
			t.Errorf("with %q, a container that claims to be 127.0.0.1 is %v", network, got)
		}
	}
}
