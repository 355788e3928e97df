package cluster

import (
	"slices"
	"testing"

	"lattice/app"
)

func TestRestoreNamesVolumesThatStayDeleted(t *testing.T) {
	backup := func(name string) app.VolumeBackup {
		return app.VolumeBackup{Volume: app.VolumeKey{Project: "shop", Name: name}}
	}

	var cache app.VolumeStatus
	cache.VolumeKey = backup("cache").Volume
	candidates := []app.VolumeBackup{backup("files"), backup("data"), backup("data"), backup("cache"), {Directory: "/srv"}}

	got := stillDeleted([]app.VolumeStatus{cache}, candidates, candidates[:1])
	if !slices.Equal(got, []string{"data.shop"}) {
		t.Errorf("got %q, want only data.shop", got)
	}
}
