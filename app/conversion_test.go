package app_test

import (
	"fmt"
	"slices"
	"testing"

	"lattice/app"
)

func convertedVolume(name, composeName string) app.StoredVolume {
	return app.StoredVolume{VolumeKey: app.VolumeKey{Name: name, Project: "shop"}, ComposeName: composeName, Directory: true}
}

func projectMount(name, at string) app.Volume {
	return app.Volume{Source: "/home/shop" + name, Path: at, Grant: app.Grant{Dir: "/home/shop", Proof: "x"}}
}

func TestConversionsReplaceOrRefuseOriginals(t *testing.T) {
	volumes := []app.StoredVolume{
		convertedVolume("new", "directory a:/srv/new"), convertedVolume("db", "directory a:/srv/db"),
		convertedVolume("data", "directory ./data"),
	}
	volumes[0].Directory = false

	for _, c := range []struct {
		app     string
		mount   app.Volume
		want    string
		refused bool
	}{
		{"a.shop", app.Volume{Source: "/srv/db"}, "db ", true},
		{"a.shop", app.Volume{Source: "/srv/db/log", ReadOnly: true}, "db log", true},
		{"a.shop", app.Volume{Source: "/srv"}, "/srv ", true},
		{"a.shop", app.Volume{Source: "/"}, "/ ", false},
		{"a.shop", app.Volume{Source: "/srv/db2"}, "/srv/db2 ", false},
		{"a.shop", app.Volume{Source: "/srv/new"}, "/srv/new ", false},
		{"a.blog", app.Volume{Source: "/srv/db"}, "/srv/db ", false},
		{"a.shop", projectMount("/data/up", "/d"), "data up", true},
		{"a.shop", projectMount("", "/d"), "/home/shop ", true},
		{"a", projectMount("/data", "/d"), "data.shop ", true},
	} {
		a := app.App{Name: c.app, Spec: app.Spec{Volumes: []app.Volume{c.mount}}}
		a.ApplySet = "shop"
		all := app.ConversionsFor(&a, slices.Values(volumes))
		got := all.Apply(app.ProjectOf(a.Name), a.Volumes)[0]
		if err := all.Check(&a); got.Source+" "+got.Subpath != c.want || got.ReadOnly != c.mount.ReadOnly || (err != nil) != c.refused {
			t.Errorf("%s with %s: got %s and %v, want %q and refused=%t", c.app, c.mount, got, err, c.want, c.refused)
		}
	}
}

func TestARebasedRevisionIsFreeOfItsMachine(t *testing.T) {
	earlier := app.App{Name: "a.shop", Spec: app.Spec{
		Compose: true, PlacementRules: app.PlacementRules{Cell: "a"},
		Volumes: []app.Volume{projectMount("/data", "/d"), projectMount("/c", "/c")},
	}}
	earlier.Volumes[1].ReadOnly = true
	earlier.Declared = app.Declare(earlier)
	now := app.App{Spec: app.Spec{ConfigFiles: []app.ConfigFile{{Path: "/c"}}}}
	all := app.ConversionsFor(&earlier, slices.Values([]app.StoredVolume{convertedVolume("data", "directory ./data")}))

	a := all.Rebase(earlier, now)
	for _, s := range []app.Spec{a.Spec, a.Declared.Spec} {
		if got := fmt.Sprint(s.Volumes, s.ConfigFiles, s.PlacementRules.Cell); got != "[data:/d:shared,nocopy] [/c]" {
			t.Errorf("got %s", got)
		}
	}
	if !earlier.Volumes[0].IsGranted() || !earlier.Declared.HasGrants() {
		t.Error("the stored revision was modified")
	}
}

// Editors choose the ComposeName of their volumes.
func FuzzConversion(f *testing.F) {
	f.Add("directory a:/srv/db", "/srv/db/x")
	f.Add("directory ./a:/b", "/a:/b")
	f.Add("directory :/", "/")
	f.Fuzz(func(t *testing.T, name, source string) {
		c, ok := convertedVolume("v", name).Conversion()
		if !ok {
			return
		}
		if c.ComposeName() != name {
			t.Errorf("got %q back, want %q", c.ComposeName(), name)
		}
		app.Conversions{c}.Apply("shop", []app.Volume{{Source: source}, projectMount(source, "/d")})
	})
}

func TestWhoDisturbsAConversion(t *testing.T) {
	volume := app.Volume{Source: "data", Shared: true}
	for _, c := range []struct {
		name  string
		mount app.Volume
		want  bool
	}{
		{"db.shop", app.Volume{Source: "/srv/db"}, true},
		{"db.shop", app.Volume{Source: "/srv"}, true},
		{"db.shop", app.Volume{Source: "/srv/db/wal"}, true},
		{"db.shop", app.Volume{Source: "/srv/db2"}, false},
		{"db.shop", app.Volume{Source: "/srv/db", ReadOnly: true}, false},
		{"db.other", app.Volume{Source: "/srv/db"}, false},
		{"db.shop", volume, false},
	} {
		helper := app.Task{Name: "switch.shop"}
		helper.App.Command = []string{app.HelperProgram}
		helper.App.Volumes = []app.Volume{{Source: "/srv/db", ReadOnly: true}, volume}
		key, converting, ok := helper.Converts()
		v := app.StoredVolume{VolumeKey: key, Converting: converting}
		if !ok || !v.IsConverting() {
			t.Fatalf("the helper's conversion isn't recognised: %+v", v)
		}

		a := app.App{Name: c.name, Spec: app.Spec{Volumes: []app.Volume{c.mount}}}
		if got := v.SourceIsWrittenBy(&a); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestNoRollbackToARemovedCopy(t *testing.T) {
	copied := app.App{Name: "db.shop"}
	copied.AppliedFrom = "laptop:/shop"
	copied.Volumes = []app.Volume{{Source: "data", Shared: true, Path: "/data", CopyOf: "./data"}}
	before := copied.DirectoryUses()
	moved := append(slices.Clip(before), app.DirectoryUse{Name: "./data", Cell: "a", Dir: "/shop"})

	isRemoved := func(app.VolumeKey) bool { return false }
	if app.CheckEarlierCopies(&copied, moved, isRemoved) == nil || app.CheckEarlierCopies(&copied, before, isRemoved) != nil {
		t.Error("a rollback to the copy must be refused after the move, and only then")
	}
}
