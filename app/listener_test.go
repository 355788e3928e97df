package app_test

import (
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
)

// TestClosedPorts checks what is said about instances that don't listen where they should.
func TestClosedPorts(t *testing.T) {
	ports := func(p ...int) app.App {
		return app.App{Spec: app.Spec{Ports: p, Check: app.Check{Type: app.CheckPort}}}
	}
	checked := func(c app.CheckType) app.App { return app.App{Spec: app.Spec{Check: app.Check{Type: c}}} }
	with := func(a app.App, change func(*app.App)) app.App {
		change(&a)
		return a
	}
	for name, tt := range map[string]struct {
		app       app.App
		listeners string // PROCESS@ADDRESS or PROCESS@PATH, with spaces between
		want      string
	}{
		"all addresses":   {ports(8080), "node@0.0.0.0:8080", ""},
		"IPv6 has both":   {ports(8080), "node@[::]:8080", ""},
		"its own address": {ports(8080), "node@172.30.1.2:8080", ""},
		"loopback": {
			ports(8080), "node@127.0.0.1:8080", "node listens only on 127.0.0.1:8080, where nobody outside the instance can connect",
		},
		"IPv6 loopback":  {ports(8080), "node@[::1]:8080", "node listens only on [::1]:8080, where nobody outside the instance can connect"},
		"another port":   {ports(8080), "node@0.0.0.0:3000", "nothing listens on port 8080, but node does on port 3000"},
		"both are wrong": {ports(8080), "node@127.0.0.1:3000", "nothing listens on port 8080, but node does on 127.0.0.1:3000"},
		"a Unix socket": {
			ports(8080), "gunicorn@/run/web.sock", "nothing listens on port 8080, but gunicorn does on the Unix socket /run/web.sock",
		},
		"nowhere":    {ports(8080), "", "nothing listens on port 8080"},
		"one of two": {ports(8080, 9090), "node@0.0.0.0:8080", "nothing listens on port 9090"},
		"both on loopback": {ports(8080, 9090), "a@127.0.0.1:8080 b@127.0.0.1:9090", "a listens only on 127.0.0.1:8080, " +
			"where nobody outside the instance can connect; b listens only on 127.0.0.1:9090, where nobody outside the instance can connect"},
		"the likelier one": {ports(8080), "a@127.0.0.1:9229 b@0.0.0.0:3000", "nothing listens on port 8080, but b does on port 3000"},
		"others besides":   {ports(8080), "a@0.0.0.0:8080 b@127.0.0.1:9229", ""},

		"a worker":                {checked(app.CheckNone), "", ""},
		"a worker with a command": {checked(app.CheckCommand), "", ""},
		"no worker": {
			checked(app.CheckNone), "node@127.0.0.1:80", "node listens only on 127.0.0.1:80, where nobody outside the instance can connect",
		},
		"a route to a port": {with(checked(app.CheckNone), func(a *app.App) { a.Routes = []app.Route{{Host: "web", Port: 9090}} }),
			"node@0.0.0.0:80", "nothing listens on port 9090, but node does on port 80"},
		"a TCP route": {with(checked(app.CheckNone), func(a *app.App) { a.NoRoutes, a.PortRoutes = true, []app.PortRoute{{ExternalPort: 5432}} }),
			"", "nothing listens on port 80"},
		"only UDP": {with(checked(app.CheckNone), func(a *app.App) {
			a.Ports = []int{53}
			a.PortRoutes = []app.PortRoute{{ExternalPort: 53, Protocol: app.UDP}}
		}), "", ""},
	} {
		primary := 80
		listeners := []app.Listener{}
		if len(tt.app.Ports) > 0 {
			primary = tt.app.Ports[0]
		}

		for text := range strings.FieldsSeq(tt.listeners) {
			process, at, _ := strings.Cut(text, "@")
			l := app.Listener{Process: process, Socket: at}
			if address, err := netip.ParseAddrPort(at); err == nil {
				l.Socket = ""
				l.Address = address
			}
			listeners = append(listeners, l)
		}

		var got []string
		for _, c := range tt.app.ClosedPorts(primary, listeners) {
			got = append(got, c.String())
		}

		if text := strings.Join(got, "; "); text != tt.want {
			t.Errorf("%s: got %q, want %q", name, text, tt.want)
		}
	}
}
