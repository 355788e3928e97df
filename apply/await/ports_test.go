package await

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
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

// transcript records what a Progress is told.
type transcript struct {
	apply.Silent
	lines []string
}

func (p *transcript) Info(format string, args ...any) {
	p.lines = append(p.lines, fmt.Sprintf(format, args...))
}
func (p *transcript) Warn(format string, args ...any) { p.Info("warning: "+format, args...) }

func TestASlowStartIsNoWarning(t *testing.T) {
	s := app.Status{App: app.App{Name: "web.shop", Scale: app.Scale{Instances: 1}}, Instances: make([]app.Instance, 1)}
	s.Instances[0].Settling = true
	s.Instances[0].Cause = app.CauseStarting
	s.Instances[0].Reason = "not ready yet"

	var w PortWarnings
	var p transcript
	w.Update(&p, s)
	w.Update(&p, s)
	if got := strings.Join(p.lines, "\n"); got != "The new version of web.shop is not ready yet." {
		t.Errorf("got %q", got)
	}
}
