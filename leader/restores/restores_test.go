package restores

import (
	"slices"
	"testing"

	"lattice/api"
	"lattice/app"
)

func TestRestoredKeys(t *testing.T) {
	data := app.VolumeKey{App: "db.shop", Name: "data"}
	upgraded := app.VolumeKey{App: "db.shop", Name: "data-2"}
	uploads := app.VolumeKey{App: "web.shop", Name: "uploads"}
	backups := []app.VolumeBackup{{Name: "a", Volume: data}, {Name: "b", Volume: uploads}}

	for _, c := range []struct {
		name    string
		request api.VolumeRestoreRequest
		want    []app.VolumeKey
	}{
		{"in place", api.VolumeRestoreRequest{}, []app.VolumeKey{data, uploads}},
		{"another version", api.VolumeRestoreRequest{Targets: map[string]app.VolumeKey{"a": upgraded}}, []app.VolumeKey{upgraded, uploads}},
		{"into a named volume", api.VolumeRestoreRequest{Volume: upgraded.String()}, []app.VolumeKey{upgraded}},
	} {
		if got := restoredKeys(backups, c.request); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
