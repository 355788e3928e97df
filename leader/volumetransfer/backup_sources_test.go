package volumetransfer

import (
	"testing"

	"lattice/app"
)

func TestMayHaveData(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*app.VolumeStatus, *app.Instance)
		want   bool
	}{
		{"running", func(*app.VolumeStatus, *app.Instance) {}, true},
		{"not started yet", func(_ *app.VolumeStatus, in *app.Instance) { in.State = app.Claimed }, false},
		{"another index", func(_ *app.VolumeStatus, in *app.Instance) { in.Index = 1 }, false},
		{"another cell", func(_ *app.VolumeStatus, in *app.Instance) { in.Cell = "b" }, false},
		{"another revision", func(_ *app.VolumeStatus, in *app.Instance) { in.Revision = 1 }, false},
		{"shared", func(v *app.VolumeStatus, in *app.Instance) { v.App, in.Index = "", 1 }, true},
		{"recorded", func(v *app.VolumeStatus, _ *app.Instance) { v.Provisioned, v.Apps = true, nil }, true},
	} {
		v := app.VolumeStatus{StoredVolume: app.StoredVolume{VolumeKey: app.VolumeKey{App: "db"}, Cell: "a"}, Apps: []string{"db"}}
		in := app.Instance{App: "db", Cell: "a", State: app.Running}
		tt.change(&v, &in)

		status := func(string) (app.Status, error) { return app.Status{Instances: []app.Instance{in}}, nil }
		if got := mayHaveData(v, status); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
