package app_test

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
)

func serviceWithVolumes(volumes ...app.Volume) app.App {
	a := app.App{Name: "db.shop", Spec: app.Spec{Volumes: volumes}}
	a.AppliedFrom = "laptop:/shop"
	return a
}

func TestRecordDirectories(t *testing.T) {
	mounted := func(dir string) app.App {
		return serviceWithVolumes(app.Volume{Source: dir + "/data", Path: "/d", Grant: app.Grant{Dir: dir}})
	}
	copied := serviceWithVolumes(app.Volume{Source: "data", Path: "/d", Shared: true, Files: "x", CopyOf: "./data"})

	var records []app.DirectoryUse
	var before app.App
	for i, step := range []struct {
		after app.App
		want  string
	}{
		{mounted("/a"), "/a/data:/d"},
		{mounted("/a"), "/a/data:/d"},
		{mounted("/b"), "/b/data:/d"},
		{serviceWithVolumes(), "/b/data:"},
		{copied, "data:/d"},
		{mounted("/a"), "data: /a/data:/d"},
	} {
		records = app.RecordDirectories(records, &before, &step.after)
		before = step.after

		var got []string
		for _, r := range records {
			got = append(got, r.Mount().Source+":"+r.Path)
		}
		if strings.Join(got, " ") != step.want {
			t.Fatalf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

// Otherwise the first deploy after an upgrade would replace the containers of unchanged services.
func TestCopyOfIsNoChange(t *testing.T) {
	before := serviceWithVolumes(app.Volume{Source: "data", Path: "/d"})
	after := serviceWithVolumes(app.Volume{Source: "data", Path: "/d", CopyOf: "./data"})
	if changes := appdiff.Diff(before, after); len(changes) > 0 || !before.Spec.Equal(after.Spec) {
		t.Errorf("the specs differ: %v", changes)
	}
}
