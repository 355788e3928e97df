package deploys

import (
	"testing"

	"lattice/app"
)

func TestAffectedBy(t *testing.T) {
	using := func(name string) Release {
		return Release{Release: app.Release{Name: name}, Source: &app.ReleaseSource{Variables: []string{name}}}
	}

	for name, tt := range map[string]struct {
		current  []Release
		noDeploy bool
		want     string
	}{
		"the only set": {current: []Release{using("B")}, want: "B"},
		"several sets": {current: []Release{using("A"), using("B"), using("*")}, want: "A*"},
		"no source":    {current: []Release{{Release: app.Release{Name: "old"}}}},
		"no deploy":    {current: []Release{using("A")}, noDeploy: true},
	} {
		got := ""
		for _, r := range affectedBy(app.VariablesChange{Unset: []string{"A"}, NoDeploy: tt.noDeploy}, tt.current) {
			got += r.Name
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
