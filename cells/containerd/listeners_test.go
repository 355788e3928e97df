package containerd_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

// TestListeners checks that it is known where a container listens, and that sockets of others don't
// count.
func TestListeners(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	for guid, tt := range map[string]struct {
		args []string
		want string
	}{
		"on-ports": {
			[]string{"listen", "tcp4", ":8080", "tcp6", "[::1]:3000", "tcp", ":9090", "unix", "/tmp/also"}, "[::1]:3000 port 8080 port 9090",
		},
		"on-socket": {[]string{"listen", "unix", "/tmp/web app.sock"}, "the Unix socket /tmp/web app.sock"},
		"nowhere":   {[]string{"listen"}, ""},
	} {
		start(t, r, guid, nil, tt.args...)
		var got []string
		eventually(t, func() bool {
			all, err := r.Listeners(t.Context(), guid)
			if err != nil || all == nil {
				t.Fatalf("%s: got %v, %v", guid, all, err)
			}

			got = nil
			for _, l := range all {
				got = append(got, l.String())
				if l.Process != "app" {
					t.Errorf("%s: the process is %q", guid, l.Process)
				}
			}
			return strings.Join(got, " ") == tt.want
		})
	}

	if _, err := r.Listeners(t.Context(), "none"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("there is no such container: got %v", err)
	}

	// In the host's network, only its own sockets count.
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	own := netip.MustParseAddrPort(other.Addr().String())
	own = netip.AddrPortFrom(netip.MustParseAddr("127.0.9.1"), own.Port())
	start(t, r, "host", func(s *cells.Spec) {
		s.Attachment = cells.Attachment{GUID: "host", IP: netip.MustParseAddr("127.0.0.1"), HostNetwork: true}
	}, "listen", "tcp", own.String())
	eventually(t, func() bool {
		all, err := r.Listeners(t.Context(), "host")
		return err == nil && fmt.Sprint(all) == "["+own.String()+"]"
	})
}
