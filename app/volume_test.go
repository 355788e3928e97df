package app_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestParseVolume(t *testing.T) {
	for text, want := range map[string]app.Volume{
		"data:/data":                        {Source: "data", Path: "/data"},
		"data:/data/:ro":                    {Source: "data", Path: "/data", ReadOnly: true},
		"data:/data:rw":                     {Source: "data", Path: "/data"},
		"data:/data:shared":                 {Source: "data", Path: "/data", Shared: true},
		"data.shop:/data:ro,shared":         {Source: "data.shop", Path: "/data", ReadOnly: true, Shared: true},
		"none:/cache":                       {Source: app.NoVolume, Path: "/cache"},
		"nfs://h/export:/mnt":               {Source: "nfs://h/export", Path: "/mnt"},
		"nfs://10.0.0.1:2050/a/b:/mnt:ro":   {Source: "nfs://10.0.0.1:2050/a/b", Path: "/mnt", ReadOnly: true},
		"nfs://[fd00::1]:2049/export:/mnt":  {Source: "nfs://[fd00::1]:2049/export", Path: "/mnt"},
		"nfs://[fd00::1]/export:/mnt/../m2": {Source: "nfs://[fd00::1]/export", Path: "/m2"},
	} {
		got, err := app.ParseVolume(text)
		if err != nil || got != want {
			t.Errorf("%s: got %+v %v, want %+v", text, got, err, want)
			continue
		}
		if again, err := app.ParseVolume(got.String()); err != nil || again != got {
			t.Errorf("%s: written as %s, which is read as %+v %v", text, got, again, err)
		}

		a := app.App{Name: "web", Spec: app.Spec{Image: "x", Volumes: []app.Volume{got}}}.WithDefaults()
		if err := a.Validate(); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestVolumesInvalid(t *testing.T) {
	for text, want := range map[string]string{
		"":                          "has no path in the container",
		"data":                      "has no path in the container",
		":/data":                    "has no path in the container",
		"nfs://h/export":            "has no path in the container",
		"data:data":                 "has no path in the container",
		"data:/data:readonly":       "unknown option",
		"nfs://h/x:/data:shared":    "omit the option shared",
		"none:/data:ro":             "omit its options",
		"a.b.c:/data:shared":        "invalid volume name",
		"/srv/../etc:/data":         "without . and ..",
		"./x:/data":                 "is a relative path",
		"Data:/data":                "invalid volume name",
		"a.b:/data":                 "invalid volume name",
		"data:/":                    "can't be mounted at",
		"data:/dev/shm":             "can't be mounted at",
		"smb://h/x:/data":           "invalid volume",
		"nfs:///x:/data":            "invalid NFS server",
		"nfs://h;reboot/x:/data":    "invalid NFS server",
		"nfs://-o/x:/data":          "invalid NFS server",
		"nfs://h:0/x:/data":         "invalid NFS server",
		"nfs://h/x\ny:/data":        "invalid NFS directory",
		"data:/a\x00b":              "use an absolute path",
		"data:/data + data:/other":  "is listed twice",
		"data:/data + other:/data/": "two volumes are mounted at",
	} {
		var a app.App
		var err error
		for part := range strings.SplitSeq(text, " + ") {
			v, parseErr := app.ParseVolume(part)
			err = errors.Join(err, parseErr)
			a.Volumes = append(a.Volumes, v)
		}

		if err == nil {
			a.Name = "web"
			a.Image = "x"
			err = a.WithDefaults().Validate()
		}
		if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}

	sch := app.Schedule{
		Name: "s", Task: app.Task{App: app.App{Spec: app.Spec{Image: "x", Volumes: []app.Volume{{Source: "data", Path: "/d"}}}}},
	}.WithDefaults()
	if err := sch.Validate(); err == nil || !strings.Contains(err.Error(), "use an NFS volume") {
		t.Errorf("a schedule: %v", err)
	}
}

func TestVolumeDir(t *testing.T) {
	for dir, k := range map[string]app.VolumeKey{
		"my-app.data_1.12.0123abcd-ef": {App: "my-app", Name: "data_1", Index: 12},
		"db.shop.data.0.0123abcd-ef":   {App: "db.shop", Name: "data"},
		"shop.data.0123abcd-ef":        {Project: "shop", Name: "data"},
	} {
		if got := app.VolumeDir("0123abcd-ef", k); got != dir {
			t.Errorf("%+v: got %s, want %s", k, got, dir)
		}
		if id, got, ok := app.ParseVolumeDir(dir); !ok || id != "0123abcd-ef" || got != k {
			t.Errorf("%s: got %s %+v %v", dir, id, got, ok)
		}
	}

	for _, wrong := range []string{"", "lost+found", "a.b.1", "a.b.x.01234567", "a.b.-1.01234567",
		"a.b.1.01234567.c", "a.b.01.01234567", "A.b.1.01234567", "..1.01234567", "a.b.1.short", "a.b.99999.01234567"} {
		if _, _, ok := app.ParseVolumeDir(wrong); ok {
			t.Errorf("%q is taken for a volume", wrong)
		}
	}
}

func TestVolumeKey(t *testing.T) {
	own := app.Volume{Source: "data"}
	shared := app.Volume{Source: "data", Shared: true}
	other := app.Volume{Source: "data.blog", Shared: true}
	for _, c := range []struct {
		volume app.Volume
		app    string
		want   string
	}{
		{own, "db", "db/data/1"}, {own, "db.shop", "db.shop/data/1"},
		{shared, "db", "data"}, {shared, "db.shop", "data.shop"}, {other, "db.shop", "data.blog"},
	} {
		if k := c.volume.Key(c.app, 1); k.String() != c.want || !k.IsValid() {
			t.Errorf("%s of %s: got %s %+v, want %s", c.volume, c.app, k, k, c.want)
		}
	}
}

func FuzzParseVolume(f *testing.F) {
	for _, text := range []string{"data:/data:ro", "nfs://h:1/x:/y", "nfs://[::1]/x:/y", "a:/b:/c", "://:/"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		v, err := app.ParseVolume(text)
		if err != nil {
			if !errors.Is(err, app.ErrInvalid) {
				t.Fatalf("%v is not ErrInvalid", err)
			}
			return
		}

		a := app.App{Name: "web", Spec: app.Spec{Image: "x", Volumes: []app.Volume{v}}}.WithDefaults()
		if a.Validate() != nil {
			return
		}
		if again, err := app.ParseVolume(v.String()); err != nil || again != v {
			t.Fatalf("%+v is written as %q, and that read as %+v, %v", v, v, again, err)
		}
		if host, _, dir, err := v.NFS(); !v.IsNamed() &&
			(err != nil || host == "" || strings.HasPrefix(host, "-") || !strings.HasPrefix(dir, "/")) {
			t.Fatalf("%+v: host %q, directory %q, %v", v, host, dir, err)
		}
	})
}

func TestSnapshotTime(t *testing.T) {
	want := time.Date(2026, 12, 24, 3, 30, 1, 790e6, time.UTC)
	for _, name := range []string{app.SnapshotName(want), app.KeptSnapshotName(want, app.SnapshotUpdate)} {
		if got, ok := app.SnapshotTime(name); !ok || !got.Equal(want) {
			t.Errorf("%s: got %v and %v, want %v", name, got, ok, want)
		}
	}
	for _, name := range []string{"", "-update", "before-the-move", "20261224t033001", "20261324t033001790z"} {
		if got, ok := app.SnapshotTime(name); ok {
			t.Errorf("%q: got %v, want no time", name, got)
		}
	}
}
