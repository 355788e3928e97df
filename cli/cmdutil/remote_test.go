package cmdutil

import (
	"net"
	"testing"
)

func TestDescribeRemote(t *testing.T) {
	own := []net.Addr{&net.IPNet{IP: net.IPv4(192, 0, 2, 1), Mask: net.CIDRMask(24, 32)}}
	saved := targetConfig{Current: DefaultTarget, Targets: map[string]Target{
		DefaultTarget: {URL: "https://192.0.2.2:7443"},
		"prod":        {URL: "https://lattice.example.com"},
	}}

	for _, tt := range []struct {
		target Target
		want   string
	}{
		{Target{URL: "https://127.0.0.1:7443"}, ""},
		{Target{URL: "https://[::1]:7443"}, ""},
		{Target{URL: "https://brain.lattice.localhost"}, ""},
		{Target{URL: "https://192.0.2.1:7443"}, ""},
		{Target{URL: "https://laptop.example.com", StartCommand: "lattice up"}, ""},
		{Target{URL: "https://192.0.2.2:7443"}, "the cluster at 192.0.2.2:7443"},
		{Target{URL: "https://lattice.example.com"}, "the cluster prod (lattice.example.com)"},
	} {
		if got := describeRemote(tt.target, saved, own); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.target.URL, got, tt.want)
		}
	}
}
