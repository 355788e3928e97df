package cell

import (
	"strings"
	"testing"

	"lattice/api"
	"lattice/auth"
	"lattice/cluster"
)

func TestMovedBrain(t *testing.T) {
	for _, tt := range []struct{ name, url, last, now, want string }{
		{"it hasn't moved", "https://10.0.0.1:7443", "10.0.0.1:7946", "10.0.0.1", ""},
		{"behind a proxy", "https://10.9.9.9:443", "10.0.0.1:7946", "10.0.0.1", ""},
		{"it is gone", "https://10.0.0.1:7443", "10.0.0.1:7946", "", ""},
		{"it has moved", "https://10.0.0.1:7443", "10.0.0.1:7946", "10.0.0.7", "https://10.0.0.7:7443"},
		{"its name comes first", "https://brain:7443", "10.0.0.1:7946", "10.0.0.7", "https://brain:7443 https://10.0.0.7:7443"},
		{"credentials of 0.1.0", "https://10.0.0.5:7443", "", "10.0.0.7", "https://10.0.0.7:7443"},
	} {
		members := []cluster.Member{{Address: "10.0.0.2:7946", Meta: cluster.Meta{Cell: "c"}}}
		if tt.now != "" {
			members = append(members, cluster.Member{Address: tt.now + ":7946", Meta: cluster.Meta{API: tt.now + ":7443"}})
		}
		j := auth.CredentialsFile{URL: tt.url, Brain: tt.last, Membership: api.Membership{Gossip: []string{"10.0.0.5:7946"}}}
		if got := strings.Join(movedBrain(j, members), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
