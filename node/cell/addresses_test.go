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
		{"older credentials", "https://10.0.0.5:7443", "", "10.0.0.7", "https://10.0.0.7:7443"},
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

func TestPastFormerBrain(t *testing.T) {
	for _, tt := range []struct{ name, saved, brain, want string }{
		{"it is the brain's", "https://10.0.0.1:7443", "10.0.0.1", ""},
		{"it is a cell's", "https://10.0.0.2:7443", "10.0.0.1", "https://10.0.0.2:7443 https://10.0.0.1:7443"},
		{"the brain shares the cell's machine", "https://10.0.0.2:7443", "10.0.0.2", ""},
		{"there is no brain", "https://10.0.0.2:7443", "", ""},
		{"it is a name", "https://brain:7443", "10.0.0.1", ""},
		{"it is a proxy outside the cluster", "https://10.9.9.9:443", "10.0.0.1", ""},
	} {
		members := []cluster.Member{{Address: "10.0.0.2:7947", Meta: cluster.Meta{Cell: "c"}}}
		if tt.brain != "" {
			members = append(members, cluster.Member{Address: tt.brain + ":7946", Meta: cluster.Meta{API: tt.brain + ":7443"}})
		}
		if got := strings.Join(pastFormerBrain(tt.saved, members), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestLivingBrain(t *testing.T) {
	urls := func(hosts string) (all []string) {
		for host := range strings.FieldsSeq(hosts) {
			all = append(all, "https://"+host)
		}
		return all
	}

	for _, tt := range []struct{ name, known, before, now, want string }{
		{"all live", "a b c", "a b c", "a b c", ""},
		{"another one dies", "a b c", "a b c", "a c", ""},
		{"its brain dies", "a b c", "a b c", "b c", "b"},
		{"a known one comes before a stranger", "a b c", "a b c", "x c y", "c"},
		{"it uses a name", "brain a b c", "a b c", "b c", ""},
		{"gossip has just begun", "a b c", "", "b", ""},
		{"all have moved", "a b c", "", "x y", "y"},
		{"all die", "a b c", "a b c", "", ""},
	} {
		living := map[string]bool{}
		members := []cluster.Member{{Meta: cluster.Meta{Cell: "cell"}}}
		for _, url := range urls(tt.before) {
			living[url] = true
		}

		for host := range strings.FieldsSeq(tt.now) {
			members = append(members, cluster.Member{Meta: cluster.Meta{API: host}})
		}
		if got := strings.TrimPrefix(livingBrain(urls(tt.known), living, members), "https://"); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
