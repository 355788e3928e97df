package cell

import (
	"testing"

	"lattice/app"
	"lattice/cluster"
)

func TestUnsupportedBrainsAreRefused(t *testing.T) {
	member := func(api string, p app.PeerProtocol) cluster.Member {
		return cluster.Member{Meta: cluster.Meta{API: api, Protocol: p}}
	}
	old := member("10.0.0.1:7443", app.UnnumberedProtocol)
	supported := member("10.0.0.2:7443", app.OldestProtocol)

	for name, c := range map[string]struct {
		members []cluster.Member
		refused bool
	}{
		"nobody":            {nil, false},
		"a supported brain": {[]cluster.Member{supported}, false},
		"an old brain":      {[]cluster.Member{old, member("", app.CurrentProtocol)}, true},
		"an old cell":       {[]cluster.Member{member("", app.UnnumberedProtocol)}, false},
		"an impostor":       {[]cluster.Member{old, supported}, false},
	} {
		if err := checkBrains(c.members); (err != nil) != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
