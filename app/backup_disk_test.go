package app_test

import (
	"testing"

	"lattice/app"
)

func TestBackupDiskHolds(t *testing.T) {
	volume := func(project, name, cell string) (v app.VolumeStatus) {
		v.VolumeKey = app.VolumeKey{Project: project, Name: name}
		v.Cell = cell
		return v
	}
	volumes := []app.VolumeStatus{volume("shop", "near", "a"), volume("shop", "far", "b"), volume("blog", "far", "b")}
	plan := func(project string, key app.VolumeKey) app.BackupPlan {
		return app.BackupPlan{BackupScope: app.BackupScope{Project: project, Cluster: project == ""}, Volume: key}
	}

	all, onlyState := app.BackupDisk{HasState: true, Cell: "a"}, app.BackupDisk{HasState: true}
	for name, c := range map[string]struct {
		disk app.BackupDisk
		plan app.BackupPlan
		want bool
	}{
		"a disk of its own":         {app.BackupDisk{}, plan("", app.VolumeKey{}), false},
		"the cluster's state":       {onlyState, plan("", app.VolumeKey{}), true},
		"a brain without a cell":    {onlyState, plan("shop", app.VolumeKey{}), false},
		"a part of a project":       {all, plan("shop", app.VolumeKey{}), true},
		"a project on another cell": {all, plan("blog", app.VolumeKey{}), false},
		"a project without volumes": {all, plan("wiki", app.VolumeKey{}), true},
		"a volume there":            {all, plan("shop", volumes[0].VolumeKey), true},
		"a volume elsewhere":        {all, plan("shop", volumes[1].VolumeKey), false},
	} {
		if got := c.disk.Holds(c.plan, volumes); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
