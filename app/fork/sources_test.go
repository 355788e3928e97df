package fork_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
)

func TestUseOf(t *testing.T) {
	const everything = "code conf conf/web data data/row"
	for _, c := range []struct {
		mounts, skip   string
		noData, static bool
		want           string
	}{
		{mounts: "/p:/p", want: everything},
		{mounts: "/p:/p", noData: true},
		{mounts: "/p:/p:ro", noData: true, static: true, want: everything},
		{mounts: "/p:/p:ro /p:/q", noData: true},
		{mounts: "/p:/p:ro /p/data:/d", noData: true, want: "code conf conf/web data"},
		{mounts: "/p:/p /p/conf/web:/w:ro", noData: true, want: "conf conf/web"},
		{mounts: "/p:/p /p/data:/d", skip: "/p/data", want: "code conf conf/web data"},
		{mounts: "rows:/p:ro", want: everything}, // something else has filled it
	} {
		a := app.App{Name: "web.shop"}
		for text := range strings.FieldsSeq(c.mounts) {
			v, err := app.ParseVolume(text)
			if err != nil {
				t.Fatal(err)
			}
			a.Volumes = append(a.Volumes, v)
		}

		use := fork.UseOf(app.ForkedData{From: a.Data(0)[0]}, app.ForkSource{NoData: c.noData}, []app.App{a}, strings.Fields(c.skip))
		got := slices.DeleteFunc(strings.Fields(everything), func(name string) bool { return !sessions.ForkCopy{Parts: use.Parts}.Wants(name) })
		if strings.Join(got, " ") != c.want || use.Static != c.static {
			t.Errorf("%+v: got %q from %+v", c, got, use)
		}
	}
}

func TestChooseBackup(t *testing.T) {
	backup := func(name, volume, project string, at int64) app.VolumeBackup {
		return app.VolumeBackup{Name: name, Volume: app.VolumeKey{Name: volume, Project: project}, Project: project, At: time.Unix(at, 0)}
	}
	all := []app.VolumeBackup{
		backup("db1", "db", "shop", 1), backup("db2", "db", "shop", 2), backup("web1", "web", "shop", 1), backup("web3", "web", "shop", 3),
		backup("foreign", "db", "blog", 2),
	}
	forged := backup("forged", "db", "shop", 9)
	forged.Project = "blog"
	damaged := app.VolumeBackup{Name: "damaged.1", Project: "shop", Problem: "a damaged snapshot"}

	for sources, want := range map[string]int64{"db.shop": 2, "db.shop web.shop": 1, "web.shop new.shop": 3} {
		if got := fork.CommonMoment("shop", strings.Fields(sources), append(all, forged, damaged)); got.Unix() != want {
			t.Errorf("the common moment of %s is %d, want %d", sources, got.Unix(), want)
		}
	}

	for _, c := range []struct {
		name string
		more app.VolumeBackup
		want string
	}{
		{name: "latest", want: "db2"},
		{name: "web1", want: "db1"},
		{name: "web3", want: ""},
		{name: "foreign", want: "an error"},
		{name: "latest", more: forged, want: "db2"},
		{name: "latest", more: damaged, want: "an error"},
		{name: "db1", more: damaged, want: "db1"},
		{name: "damaged.1", more: damaged, want: "an error"},
		{name: "latest", more: app.VolumeBackup{Name: "shop.db.20260101t000000000z", Problem: "no description"}, want: "an error"},
		{name: "latest", more: app.VolumeBackup{Name: "damaged.2", Project: "blog", Problem: "a damaged snapshot"}, want: "db2"},
	} {
		got, err := fork.ChooseBackup("shop", "db.shop", c.name, append(all, c.more))
		if err != nil {
			got.Name = "an error"
		}
		if got.Name != c.want {
			t.Errorf("%s beside %q: got %q (%v), want %q", c.name, c.more.Name, got.Name, err, c.want)
		}
	}
}
