package directories

import (
	"errors"
	"os"
	"testing"

	"lattice/app"
	"lattice/apply/localpath"
	"lattice/apply/source"
)

func TestWhichReadOnlyMountsAreCopiedForAFailover(t *testing.T) {
	manual := app.VolumeSettings{Copies: new(1)}
	for _, c := range []struct {
		name   string
		change func(*binder)
		copied bool
	}{
		{"automatic failover", func(*binder) {}, true},
		{"only copies", func(b *binder) { b.clusterSettings = manual }, false},
		{"copies and a conversion", func(b *binder) {
			b.clusterSettings = manual
			b.Source.Directories = source.VolumeDirectories
		}, true},
		{"off for the project", func(b *binder) {
			b.state.Projects = []app.Project{{Name: "shop", VolumeSettings: app.VolumeSettings{AutoFailover: new(false)}}}
		}, false},
		{"mounts asked for", func(b *binder) { b.Source.Directories = source.MountDirectories }, false},
		{"left out", func(b *binder) { b.Source.KeepMounted = []string{"src"} }, false},
		{"left out earlier", func(b *binder) {
			v := app.Volume{Source: "/shop/src", ReadOnly: true, KeepMounted: true, Grant: app.Grant{Dir: "/shop"}}
			b.live = map[string]app.App{"web.shop": {Spec: app.Spec{Volumes: []app.Volume{v}}}}
		}, false},
		{"from another machine", func(b *binder) { b.layout.local.cell = "b" }, false},
		{"pinned by its data", func(b *binder) { b.directories[1].cell = "a" }, false},
		{"written by another app", func(b *binder) {
			v := app.Volume{Source: localpath.WithoutLinks(b.directories[0].Source)}
			b.state.Apps = []app.Status{{App: app.App{Name: "certbot", Spec: app.Spec{Volumes: []app.Volume{v}}}}}
		}, false},
		{"too large", func(b *binder) {
			film := b.directories[0].Source + "/film"
			if err := errors.Join(os.WriteFile(film, nil, 0o644), os.Truncate(film, maxFollowingBytes)); err != nil {
				t.Fatal(err)
			}
		}, false},
	} {
		b := loadBinds(t, source.AutoDirectories, "services: {web: {image: box, volumes: [./src:/src:ro, ./uploads:/up]}}")
		b.findDirectories()
		b.clusterSettings.AutoFailover = new(true)
		b.layout.local.cell = "a"
		b.directories[0].mounting = mounting{cell: "a", volumes: map[bool]app.Volume{}}
		c.change(b)

		b.copyForFailover()
		if copied := b.directories[0].cell == ""; copied != c.copied {
			t.Errorf("%s: got copied=%t, with the notes %q", c.name, copied, b.layout.Reminders)
		}
	}
}
