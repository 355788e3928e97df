package containerd

import (
	"errors"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/cells"
	"lattice/internal/safefs"
)

func TestCopiesOfResolvConfFollowTheHost(t *testing.T) {
	ours := netip.MustParseAddr("169.254.1.1")
	onHost := cells.Attachment{HostNetwork: true}
	searching := cells.Spec{Attachment: onHost}
	chosen := cells.Spec{Attachment: onHost}
	searching.DNSSearch = []string{"example.com"}
	chosen.DNS = []string{"192.0.2.53"}

	for _, tt := range []struct {
		name         string
		spec         cells.Spec
		edited, want string
	}{
		{"in the host's network", cells.Spec{Attachment: onHost}, "", "nameserver 127.0.0.2\n"},
		{"with search domains", searching, "", "nameserver 127.0.0.2\nsearch example.com\n"},
		{"without our name server", cells.Spec{}, "", "nameserver 192.0.2.2\n"},
		{"with it", cells.Spec{Nameserver: ours}, "", "nameserver 169.254.1.1\noptions ndots:0\n"},
		{"with its own servers", chosen, "", "nameserver 192.0.2.53\n"},
		{"edited by the container", cells.Spec{Attachment: onHost}, "nameserver 10.8.0.1\n", "nameserver 10.8.0.1\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			dir, err := safefs.Make(filepath.Join(root, "guid"), 0o711)
			if err != nil {
				t.Fatal(err)
			}
			defer dir.Close()

			text, err1 := resolvConf(dir, tt.spec)
			if tt.edited != "" {
				text = tt.edited
			}

			err2 := dir.WriteFile("resolv.conf", strings.NewReader(text))
			mounted, err3 := os.Open(dir.Path("resolv.conf"))
			if err := errors.Join(err1, err2, err3); err != nil {
				t.Fatal(err)
			}
			defer mounted.Close()

			for _, host := range []hostResolvers{
				{"nameserver 127.0.0.1\nsearch lan\n", "nameserver 192.0.2.1\nsearch lan\n"}, {"nameserver 127.0.0.2\n", "nameserver 192.0.2.2\n"},
			} {
				if err := safefs.In(root, func(all *safefs.Dir) error { return updateResolvers(all, host) }); err != nil {
					t.Fatal(err)
				}
			}

			if got, err := io.ReadAll(mounted); string(got) != tt.want {
				t.Errorf("got %q, %v, want %q", got, err, tt.want)
			}
		})
	}
}
