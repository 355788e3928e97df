package directories

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

func TestWhichHostPathsBecomeVolumes(t *testing.T) {
	for _, c := range []struct {
		name, mounts string
		change       func(*binder)
		want         string // the end of the reminders, the error and the converted paths
	}{
		{"written ones", "/s/a:/a, /s/a/in:/in, /s/b:/b, /s/c:/c:ro", nil, "[] <nil> [/s/a /s/b]"},
		{"the machine's", "/run/dbus:/a", nil, "belongs to the machine] <nil> []"},
		{"in a read-only one", "/s:/s:ro, /s/a:/a", nil, "in /s, which stays mounted] <nil> []"},
		{"left out", "/s/a:/a, /s/a/in:/in, /s/b:/b", func(b *binder) { b.Source.KeepMounted = []string{"/s/a/in/"} }, "<nil> [/s/b]"},
		{"misspelled", "/s/a:/a", func(b *binder) { b.Source.KeepMounted = []string{"/s/x"} }, "/srv/media []"},
		{"declined", "/s/no:/a, /s/no/in:/in, /s/b:/b", nil, "<nil> [/s/b]"},
		{"not asked for", "/s/a:/a", func(b *binder) { b.Source.Directories = source.CopyDirectories }, "[] <nil> []"},
		{"down", "/s/a:/a", func(b *binder) { b.state.Apps = nil }, "have started] <nil> []"},
		{"shared", "/s/a:/a", func(b *binder) { b.state.Apps[0].HostPaths[0].Shared = true }, "cells share] <nil> []"},
		{"another project's", "/s/a:/a", func(b *binder) { b.state.Apps[0].App.Name = "db.blog" }, "mounts it, too] <nil> []"},
		{"on two cells", "/s/a:/a", func(b *binder) {
			b.state.Apps[0].HostPaths = app.HostPaths{{Path: "/s/a", Cell: "a"}, {Path: "/s/a", Cell: "b"}}
		}, "have data there] <nil> []"},
	} {
		b := loadBinds(t, source.VolumeDirectories, "services: {db: {image: box, volumes: ["+c.mounts+"]}}")
		b.choose = func(c Conversion) (bool, error) { return c.Name != "/s/no", nil }
		a := b.Specs[0].App
		b.state.Apps = []app.Status{{App: a, HostPaths: app.HostPaths{}.Record(&a, 0, app.Cell{ID: "a"}, false)}}
		if c.change != nil {
			c.change(b)
		}

		err := b.place()
		var names []string
		for _, conversion := range b.layout.Conversions {
			names = append(names, conversion.Name)
		}
		if got := fmt.Sprint(b.layout.Reminders, err, names); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAConvertedHostPathIsOnlyMountedWithoutItsVolume(t *testing.T) {
	v := app.Volume{Source: "db", Path: "/d", Shared: true, CopyOf: "/srv/db", ComposeName: "directory a:/srv/db"}
	a := app.App{Name: "a.shop", ApplySet: "shop", AppliedFrom: "a:/srv/shop", Spec: app.Spec{Image: "box", Volumes: []app.Volume{v}}}
	stored := app.StoredVolume{ID: "db", VolumeKey: v.Key(a.Name, 0), Cell: "b"}
	b := loadBinds(t, source.MountDirectories, "services: {a: {image: box, volumes: [/srv/db:/d]}}")
	b.state.Projects = []app.Project{{Name: "shop", Directories: app.RecordDirectories(nil, &app.App{}, &a)}}
	b.state.Volumes = []app.VolumeStatus{{StoredVolume: stored.MountedAs(v)}}
	refusal, _ := errors.AsType[*apply.Failure](b.place())
	if refusal == nil || !slices.Contains(refusal.Details, "ltc volume export db.shop db.exported") {
		t.Errorf("on another machine: got %+v, want a refusal that names an export", refusal)
	}

	b.blocked = nil
	b.cell = &localCell{Cell: app.Cell{ID: "a"}}
	b.blockHostMount(app.Conversion{Name: "/srv/db", Cell: "a", Volume: stored.VolumeKey})
	refusal, _ = errors.AsType[*apply.Failure](b.checkBlocked())
	b.cell = nil
	if refusal == nil || !slices.Contains(refusal.Details, "mv /srv/db.exported /srv/db") {
		t.Errorf("on the cell's machine: got %+v, want a refusal that puts the export in place", refusal)
	}

	b.blocked = nil
	b.state.Volumes = nil
	if err := b.place(); err != nil || !strings.Contains(fmt.Sprint(b.layout.Reminders), "/srv/db may be out of date") {
		t.Errorf("without the volume: got %q and %v", b.layout.Reminders, err)
	}
}

func TestAConversionNeedsRoom(t *testing.T) {
	c := app.Cell{HostStatus: &app.HostStatus{DiskFreeMB: 100, DiskTotalMB: 1000}}
	if checkRoom(c, 80<<20) != nil || checkRoom(c, 99<<20) == nil {
		t.Error("want 100 MiB to be enough for 80, but not for 99")
	}
}

func TestAConversionKeepsARestoredLeftover(t *testing.T) {
	place := func(volumes ...app.VolumeStatus) ([]Conversion, error) {
		b := loadBinds(t, source.VolumeDirectories, "services: {db: {image: box, volumes: [/s/a:/a]}}")
		b.choose = func(Conversion) (bool, error) { return true, nil }
		a := b.Specs[0].App
		b.state.Apps = []app.Status{{App: a, HostPaths: app.HostPaths{}.Record(&a, 0, app.Cell{ID: "a"}, false)}}
		b.state.Volumes = volumes
		err := b.place()
		return b.layout.Conversions, err
	}

	first, err := place()
	if err != nil || len(first) != 1 {
		t.Fatalf("got %+v and error %v, want one conversion", first, err)
	}

	var leftover app.VolumeStatus
	leftover.StoredVolume = app.StoredVolume{ID: "left", VolumeKey: first[0].key(), ComposeName: first[0].To.ComposeName}
	leftover.Converting = app.Converting{Path: "/s/a", ToVolume: true}
	if planned, err := place(leftover); err != nil || len(planned) != 1 || planned[0].Leftover.ID != "left" {
		t.Errorf("got %+v and error %v, want the partial copy to be replaced", planned, err)
	}

	leftover.Converting.Writer = app.WrittenByRestore
	if planned, err := place(leftover); !strings.Contains(fmt.Sprint(err), "was restored") || len(planned) > 0 {
		t.Errorf("got %+v and error %v, want a refusal", planned, err)
	}
}
