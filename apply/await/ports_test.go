package await

import (
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
)

func TestWrongPorts(t *testing.T) {
	for address, want := range map[string]string{
		"0.0.0.0:80":     "",
		"127.0.0.1:9000": "",
		"0.0.0.0:8000":   "nothing listens on port 80, but gunicorn does on port 8000",
		"127.0.0.1:80":   "have it listen on 0.0.0.0:80",
	} {
		a := app.App{Name: "web.shop", Spec: app.Spec{Ports: []int{80}}, Scale: app.Scale{Instances: 1}}
		closed := a.ClosedPorts(80, []app.Listener{{Process: "gunicorn", Address: netip.MustParseAddrPort(address)}})

		got := strings.Join(WrongPorts(app.Status{App: a, Instances: []app.Instance{{ClosedPorts: closed}}}), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", address, got, want)
		}
	}
}
