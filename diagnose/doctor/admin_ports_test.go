package doctor_test

import (
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestAdminPorts(t *testing.T) {
	at := netip.MustParseAddrPort
	office := []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
	for name, c := range map[string]struct {
		host   string
		change func(*doctor.AdminPorts)
		state  app.FindingState
		want   string
	}{
		"a laptop":        {"192.168.1.5", nil, app.FindingNote, "the API with the dashboard (7443), SSH (2222)"},
		"on Tailscale":    {"100.100.1.1", nil, app.FindingNote, "SSH (2222)"},
		"a server":        {"203.0.113.5", nil, app.FindingWarning, "--api-allow"},
		"behind NAT":      {"10.0.0.5", func(p *doctor.AdminPorts) { p.IsReachable = true }, app.FindingWarning, "on the internet"},
		"with a list":     {"203.0.113.5", func(p *doctor.AdminPorts) { p.Allowed = office }, app.FindingOK, "allow list"},
		"only SSH public": {"203.0.113.5", func(p *doctor.AdminPorts) { p.API = at("127.0.0.1:7443") }, app.FindingWarning, "connect to SSH"},
		"a new cluster": {"203.0.113.5", func(p *doctor.AdminPorts) {
			p.API, p.SSH = at("127.0.0.1:7443"), at("127.0.0.1:2222")
			p.IsLocalOnly = true
		}, app.FindingOK, "only this machine"},
		"metrics beside a list": {"203.0.113.5", func(p *doctor.AdminPorts) {
			p.Allowed = office
			p.Metrics = at("0.0.0.0:9100")
		}, app.FindingWarning, "connect to the router's metrics (9100) give --metrics"},
	} {
		ports := doctor.AdminPorts{Host: netip.MustParseAddr(c.host), API: at("[::]:7443"), SSH: at("[::]:2222")}
		if c.change != nil {
			c.change(&ports)
		}
		if f := ports.Finding(); f.State != c.state || !strings.Contains(f.Message+" "+f.Fix, c.want) {
			t.Errorf("%s: got %+v, want %s with %q", name, f, c.state, c.want)
		}
	}
}
