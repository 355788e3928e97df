package server

import (
	"testing"

	"lattice/app"
)

func TestSpareVolumeGivesNoAccessToAnother(t *testing.T) {
	volume := func(project string, state app.VolumeState) app.VolumeStatus {
		return app.VolumeStatus{StoredVolume: app.StoredVolume{ID: "id", VolumeKey: app.VolumeKey{Name: "data", Project: project}}, State: state}
	}
	ann := app.Principal{ID: "1", Name: "ann", Role: app.RoleEditor, Projects: []string{"shop"}}
	for _, c := range []struct {
		name string
		a, b app.VolumeStatus
		want bool
	}{
		{"another project's volume", volume("bank", app.VolumeKept), volume("shop", app.VolumeSpare), false},
		{"another project's spare", volume("bank", app.VolumeSpare), volume("shop", app.VolumeSpare), false},
		{"her volume", volume("shop", app.VolumeKept), volume("bank", app.VolumeSpare), true},
		{"her spares", volume("shop", app.VolumeSpare), volume("shop", app.VolumeSpare), true},
	} {
		for _, all := range [][]app.VolumeStatus{{c.a, c.b}, {c.b, c.a}} {
			if got := seenVolumes(ann, all)["id"]; got != c.want {
				t.Errorf("%s: got %v, want %v", c.name, got, c.want)
			}
		}
	}
}
