package app_test

import (
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

// mounting returns an app with volumes in the syntax of --volume, separated by spaces.
func mounting(t *testing.T, name, volumes string) *app.App {
	t.Helper()
	a := &app.App{Name: name}
	for text := range strings.FieldsSeq(volumes) {
		v, err := app.ParseVolume(text)
		if err != nil {
			t.Fatal(err)
		}
		a.Volumes = append(a.Volumes, v)
	}
	return a
}

func TestWrittenData(t *testing.T) {
	a := mounting(t, "db.shop", "own:/a all:/b:shared,subpath=x /srv/db:/c nfs://NAS:2049/db/:/d /srv/conf:/e:ro none:/f /etc/localtime:/g")
	a.ImageVolumes = []string{"/a", "/f", "/h"}

	var got []string
	for _, d := range a.WrittenData(2) {
		got = append(got, d.String())
	}
	want := []string{"volume db.shop/own/2", "x in volume all.shop", "/srv/db", "nfs://nas/db", "volume db.shop/path_h/2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHandoversAndCommonData(t *testing.T) {
	for _, tt := range []struct {
		first, second    string
		handOver, common bool
	}{
		{"data:/a", "data:/b", true, false},
		{"data:/a", "data:/a:shared", true, false},
		{"data:/a", "other:/a", false, false},
		{"data:/a:shared", "data.shop:/b:shared", true, true},
		{"data:/a:shared", "data:/a:shared,ro", false, false},
		{"data:/a:shared", "data:/a:shared,subpath=x", true, true},
		{"data:/a:shared,subpath=y", "data:/a:shared,subpath=x", true, false},
		{"data:/a", "/data:/a", false, false},
		{"/srv/db:/a", "/srv/db:/b", true, true},
		{"/srv:/a", "/srv/db/file:/b", true, true},
		{"/srv/db:/a", "/srv/db2:/b", false, false},
		{"/srv/db:/a", "/srv/link:/a", true, false},
		{"/srv/db:/a", "/srv/db:/a:ro", false, false},
		{"/etc/localtime:/etc/localtime", "/etc/localtime:/etc/localtime", false, false},
		{"nfs://nas/db:/a", "nfs://NAS:2049/db/wal:/b", true, true},
		{"nfs://nas/db:/a", "nfs://other/db:/b", false, false},
		{"nfs://nas/db:/a", "/db:/b", false, false},
	} {
		for _, pair := range [][2]string{{tt.first, tt.second}, {tt.second, tt.first}} {
			old := mounting(t, "db.shop", pair[0])
			next := mounting(t, "db.shop", pair[1])
			if got := old.MustHandOver(next, false); got != tt.handOver {
				t.Errorf("%q: got handover %v, want %v", pair, got, tt.handOver)
			}
			if old.MustHandOver(next, true) {
				t.Errorf("%q: got a handover, although overlap is allowed", pair)
			}
			if _, got := old.CommonData(mounting(t, "other.shop", pair[1])); got != tt.common {
				t.Errorf("%q: got common data %v, want %v", pair, got, tt.common)
			}
		}
	}
}

func TestCommonDataIsWhatBothWrite(t *testing.T) {
	outer := mounting(t, "backup.shop", "/srv:/a")
	inner := mounting(t, "db.shop", "/var/log:/log /srv/db:/b")
	forward, _ := outer.CommonData(inner)
	backward, _ := inner.CommonData(outer)
	if forward.Path != "/srv/db" || backward.Path != "/srv/db" {
		t.Errorf("got %s and %s, want /srv/db", forward, backward)
	}
}

func TestConflictingData(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(a *app.App)
		want   bool
	}{
		{"a rename", func(*app.App) {}, true},
		{"the file has both", func(a *app.App) { a.DataPeers = append(a.DataPeers, "db.shop") }, false},
		{"neither names its peers", func(a *app.App) { a.DataPeers = nil }, false},
		{"overlap is allowed", func(a *app.App) { a.AllowOverlap = true }, false},
		{"a one-off container", func(a *app.App) { a.Origin.OneOff = true }, false},
		{"another set", func(a *app.App) { a.ApplySet = "tools" }, false},
		{"another project", func(a *app.App) { a.Name = "postgres.blog" }, false},
		{"it only reads", func(a *app.App) { a.Volumes[0].ReadOnly = true }, false},
	} {
		old := mounting(t, "db.shop", "/srv/db:/data")
		next := mounting(t, "postgres.shop", "/srv/db:/data")
		old.ApplySet = "shop"
		next.ApplySet = "shop"
		next.DataPeers = []string{next.Name}
		tt.change(next)

		_, forward := next.ConflictingData(old)
		_, backward := old.ConflictingData(next)
		if forward != tt.want || backward != tt.want {
			t.Errorf("%s: got %v and %v, want %v", tt.name, forward, backward, tt.want)
		}
	}
}

func TestHostPathAffinity(t *testing.T) {
	cell := func(id string) app.Cell {
		c := app.Cell{ID: id, Zone: id, State: app.CellAlive}
		if id != "c" {
			c.HostResources.Shared = []string{"/nas"}
		}
		return c
	}

	var records app.HostPaths
	place := func(name, volumes string, index int, id string) {
		a := mounting(t, name, volumes)
		for _, h := range records.Record(a, index, cell(id), false) {
			records = records.With(h)
		}
		if again := records.Record(a, index, cell(id), false); len(again) > 0 {
			t.Errorf("%s was recorded twice: %v", name, again)
		}
	}

	place("db", "/srv/db:/data", 0, "a")
	place("db", "/srv/db:/data", 1, "b")
	place("browser", "/srv:/data", 0, "c")
	place("web", "/nas/uploads:/data", 0, "a")

	place("removed", "/var/db:/data", 0, "b")
	runs := func(name string) bool { return name != "removed" }

	type rules = app.PlacementRules
	for _, tt := range []struct {
		what, name, volumes string
		index               int
		rules               rules
		want                string
	}{
		{"its own data", "db", "/srv/db:/data", 1, rules{}, "b"},
		{"whatever its rules say", "db", "/srv/db:/data", 0, rules{Zones: []string{"b"}}, "a"},
		{"a part of its data", "db", "/srv/db/17:/data", 0, rules{}, "a"},
		{"a rename", "postgres", "/srv/db:/data", 0, rules{}, "a"},
		{"a renamed replica", "postgres", "/srv/db:/data", 1, rules{OnePerCell: true}, "b"},
		{"a further replica", "db", "/srv/db:/data", 2, rules{}, "ab"},
		{"a further member", "db", "/srv/db:/data", 2, rules{OnePerCell: true}, "abc"},
		{"a standby elsewhere", "standby", "/srv/db:/data", 0, rules{Avoid: []string{"db"}}, "c"},
		{"a rename with other rules", "postgres", "/var/db:/data", 0, rules{Zones: []string{"c"}}, "b"},
		{"a standby with other rules", "standby", "/srv/db:/data", 0, rules{Zones: []string{"c"}}, "c"},
		{"a new path", "db", "/opt/db:/data", 0, rules{}, "abc"},
		{"a shared path", "web", "/nas/uploads:/data", 0, rules{}, "ab"},
		{"paths that no cell has both of", "browser", "/srv:/a /nas:/b", 0, rules{}, ""},
	} {
		a := mounting(t, tt.name, tt.volumes)
		a.PlacementRules = tt.rules
		got := ""
		for _, id := range []string{"a", "b", "c"} {
			if _, lacks := records.Affinity(a, tt.index, cell, runs).Missing(cell(id)); !lacks {
				got += id
			}
		}
		if got != tt.want {
			t.Errorf("%s: got cells %q, want %q", tt.what, got, tt.want)
		}
	}
}

func TestImageVolumesAfterAnUpdate(t *testing.T) {
	before := &app.App{Name: "db", Spec: app.Spec{Image: "postgres:17", ImageVolumes: []string{"/pg/data"}}}
	for _, tt := range []struct {
		image, declared, want string
		unused                int
	}{
		{"postgres:18", "/pg/data", "/pg/data", 0},
		{"postgres:18", "", "/pg/data", 0},
		{"pgvector:18", "/pg", "/pg /pg/data", 0},
		{"pgvector:18", "/pg/data/base", "/pg/data", 0},
		{"redis", "/data", "/data", 1},
	} {
		a := &app.App{Name: "db", Spec: app.Spec{Image: tt.image, ImageVolumes: strings.Fields(tt.declared)}}
		a.ImageVolumes = a.ImageVolumesAfter(before)
		if got := strings.Join(a.ImageVolumes, " "); got != tt.want || len(a.UnusedVolumes(before)) != tt.unused {
			t.Errorf("%s with %q: got %q and the unused %v, want %q", tt.image, tt.declared, got, a.UnusedVolumes(before), tt.want)
		}
	}
}
