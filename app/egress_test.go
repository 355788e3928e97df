package app_test

import (
	"errors"
	"net/netip"
	"testing"

	"lattice/app"
)

func TestEgress(t *testing.T) {
	for _, tt := range []struct {
		rule         string
		want         string // "": the same
		allowed, not string // PROTOCOL ADDRESS:PORT
	}{
		{"192.168.1.0/24", "", "tcp 192.168.1.255:80", "tcp 192.168.2.0:80"},
		{"10.0.0.0/9", "", "icmp 10.127.255.255:0", "icmp 10.128.0.0:0"},
		{"0.0.0.0/0", "", "udp 255.255.255.255:1", ""},
		{"10.0.0.5", "", "tcp 10.0.0.5:1", "tcp 10.0.0.4:1"},
		{"10.0.0.5-10.0.1.7", "", "tcp 10.0.1.0:1", "tcp 10.0.1.8:1"},
		{"10.0.0.5:5432,6000-6010/TCP", "10.0.0.5:5432,6000-6010/tcp", "tcp 10.0.0.5:6010", "udp 10.0.0.5:5432"},
		{"10.0.0.5/udp", "", "udp 10.0.0.5:53", "tcp 10.0.0.5:53"},
		{"public:443", "", "udp 172.32.0.1:443", "tcp 172.16.0.1:443"},
		{"public", "", "tcp 9.9.9.9:53", "tcp 169.254.1.2:53"},
		{"dns", "any:53", "udp 10.0.0.1:53", "udp 10.0.0.1:54"},
		{"any/icmp", "", "icmp 1.1.1.1:0", "tcp 1.1.1.1:1"},
	} {
		r, err := app.ParseEgressRule(tt.rule)
		if tt.want == "" {
			tt.want = tt.rule
		}
		if err != nil || r.String() != tt.want {
			t.Errorf("%s: got %v, %v", tt.rule, r, err)
		}

		e := app.Egress{Allow: []app.EgressRule{r}}
		for to, want := range map[string]bool{tt.allowed: true, tt.not: false} {
			if to == "" {
				continue
			}

			protocol, at := to[:3], to[4:]
			if protocol == "icm" {
				protocol, at = "icmp", to[5:]
			}
			if got := e.Allows(protocol, netip.MustParseAddrPort(at)); got != want {
				t.Errorf("%s allows %s: got %t", tt.rule, to, got)
			}
		}
	}

	for _, bad := range []string{"", "x", "10.0.0.0/33", "::1", "10.0.0.5:", "10.0.0.5:0",
		"10.0.0.5:2-1", "10.0.0.5:53/icmp", "10.0.0.9-10.0.0.1", "public:http", "any/sctp", "any:1:2"} {
		if _, err := app.ParseEgressRule(bad); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%q: got %v", bad, err)
		}
	}
}

func FuzzParseEgressRule(f *testing.F) {
	for _, text := range []string{"10.0.0.0/8:5432,1-2/tcp", "public", "dns", "1.2.3.4-1.2.3.5/icmp"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		r, err := app.ParseEgressRule(text)
		if err != nil {
			return
		}
		if again, err := app.ParseEgressRule(r.String()); err != nil || again.String() != r.String() {
			t.Errorf("%q: got %q, and from that %q, %v", text, r, again, err)
		}
	})
}
