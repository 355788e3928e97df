package app_test

import (
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

func TestParsePortRoute(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	for text, want := range map[string]app.PortRoute{
		"6379":                {ExternalPort: 6379},
		"5433:5432":           {ExternalPort: 5433, Port: 5432},
		"127.0.0.1:5432":      {ExternalPort: 5432, Address: loopback},
		"127.0.0.1:5432:5433": {ExternalPort: 5432, Port: 5433, Address: loopback},
		"[::1]:5432:5433":     {ExternalPort: 5432, Port: 5433, Address: netip.IPv6Loopback()},
		"auto":                {},
		"auto:6379,proxy-protocol,idle-timeout=1h0m0s": {Port: 6379, ProxyProtocol: true, IdleTimeout: app.Duration(time.Hour)},
	} {
		if got, err := app.ParsePortRoute(app.TCP, text); err != nil || got != want || got.String() != text {
			t.Errorf("%s: got %+v, %v, written %s", text, got, err, got)
		}
	}

	for _, text := range []string{"", "x", "1:", "1:x", "1:0", "1,fast", "1,idle-timeout=x", "1:2:3", "1.2:3", "1.2.3.4", "::1:5432"} {
		if _, err := app.ParsePortRoute(app.TCP, text); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%q: %v", text, err)
		}
	}

	for text, want := range map[string]string{
		"53": "53:53/udp", "0.0.0.0:53:5353,idle-timeout=1m": "0.0.0.0:53:5353/udp,idle-timeout=1m0s", "auto:53": "auto:53/udp",
	} {
		if got, err := app.ParsePortRoute(app.UDP, text); err != nil || got.String() != want {
			t.Errorf("%s: got %s, %v, want %s", text, got, err, want)
		}
	}
}

func TestPortRouteConflicts(t *testing.T) {
	for _, c := range []struct {
		a, b string // UDP routes begin with u
		want bool
	}{
		{"53", "53:80", true},
		{"53", "54", false},
		{"53", "u53", false},
		{"u53", "u53", true},
		{"127.0.0.1:53", "53", true},
		{"127.0.0.1:53", "127.0.0.1:53", true},
		{"127.0.0.1:53", "127.0.0.2:53", false},
		{"53,sni=a", "53,sni=b", false},
		{"53,sni=a", "53", true},
	} {
		parse := func(text string) app.PortRoute {
			protocol := app.TCP
			if rest, ok := strings.CutPrefix(text, "u"); ok {
				text = rest
				protocol = app.UDP
			}

			r, err := app.ParsePortRoute(protocol, text)
			if err != nil {
				t.Fatal(err)
			}
			return r
		}

		if a, b := parse(c.a), parse(c.b); a.ConflictsWith(b) != c.want || b.ConflictsWith(a) != c.want {
			t.Errorf("%s and %s: want %v", c.a, c.b, c.want)
		}
	}
}

func TestPortRoutesInvalid(t *testing.T) {
	for want, routes := range map[string][]app.PortRoute{
		"invalid port 70000":                     {{ExternalPort: 70000}},
		"uses port 81":                           {{ExternalPort: 1, Port: 81}},
		"uses the same port as another one":      {{ExternalPort: 1}, {ExternalPort: 1, Port: 80}},
		"must be from 0s to 168":                 {{IdleTimeout: app.Duration(-1)}},
		"too many TCP and UDP routes: 101":       make([]app.PortRoute, 101),
		"unknown protocol: use tcp or udp":       {{ExternalPort: 1, Protocol: "sctp"}},
		"no port of the app: add it, as in auto": {{Protocol: app.UDP}},
		"only work with TCP":                     {{ExternalPort: 1, Protocol: app.UDP, SNI: "a"}},
	} {
		a := app.App{Name: "db", Spec: app.Spec{Image: "redis", Ports: []int{80}}, Routing: app.Routing{PortRoutes: routes}}.WithDefaults()
		if err := a.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	a := app.App{Name: "db", Spec: app.Spec{Image: "redis", Ports: []int{80}}, Routing: app.Routing{
		PortRoutes: []app.PortRoute{{ExternalPort: 1, Protocol: "tcp"}, {ExternalPort: 1, Protocol: app.UDP, Port: 81}},
	}}.WithDefaults()
	if err := a.Validate(); err != nil || a.PortRoutes[0].Protocol != app.TCP {
		t.Errorf("got %v for %v", err, a.PortRoutes)
	}
}

// TestPortRouteJSON checks the names under which routers get routes, and the store keeps them.
func TestPortRouteJSON(t *testing.T) {
	const plain = `"tcp_routes":[{"external":5433,"port":5432}]`
	want := []app.PortRoute{{ExternalPort: 5433, Port: 5432}, {ExternalPort: 53, Port: 53, Protocol: app.UDP}}
	var r wire.RouteConfig
	err := json.Unmarshal([]byte(`{"port_routes":[{"external":5433,"port":5432},{"external":53,"port":53,"protocol":"udp"}]}`), &r)
	if got := wire.NewRouteConfig(r.Status(nil)).Status(nil).App.PortRoutes; err != nil || !slices.Equal(got, want) {
		t.Errorf("a router gets %v, %v, want %v", got, err, want)
	}
	if data, err := json.Marshal(app.App{Routing: app.Routing{PortRoutes: want[:1]}}); err != nil || !strings.Contains(string(data), plain) {
		t.Errorf("an app is saved as %s, %v", data, err)
	}
}
