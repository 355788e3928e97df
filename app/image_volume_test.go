package app_test

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestNamedVolumes(t *testing.T) {
	for _, c := range []struct{ image, volumes, tmpfs, want string }{
		{image: "/var/lib/mysql", want: "path_var_lib_mysql:/var/lib/mysql"},
		{image: "/tmp /run/x /var/cache/nginx /", want: ""},
		{image: "/data /log", volumes: "data:/data", want: "data:/data path_log:/log"},
		{image: "/data /log", volumes: "none:/data", tmpfs: "/log:size=1m", want: ""},
		{image: "/data", volumes: "nfs://h/x:/x files:/files:shared", want: "files:/files:shared path_data:/data"},
	} {
		a := app.App{Name: "db", Spec: app.Spec{
			Image: "x", ImageVolumes: strings.Fields(c.image), ContainerOptions: app.ContainerOptions{Tmpfs: strings.Fields(c.tmpfs)},
		}}
		for text := range strings.FieldsSeq(c.volumes) {
			v, err := app.ParseVolume(text)
			if err != nil {
				t.Fatal(err)
			}
			a.Volumes = append(a.Volumes, v)
		}

		if err := a.WithDefaults().Validate(); err != nil {
			t.Error(err)
		}

		var got []string
		for _, v := range a.NamedVolumes() {
			got = append(got, v.String())
		}

		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%+v: got %s", c, text)
		}
	}
}

func TestComposeKeepsTemporaryImageVolumes(t *testing.T) {
	a := app.App{Name: "dns", Spec: app.Spec{Compose: true, ImageVolumes: []string{"/var/cache/bind", "/tmp", "/"}}}
	a.Tmpfs = []string{"/tmp"}
	if got := a.NamedVolumes(); len(got) != 1 || got[0].Path != "/var/cache/bind" {
		t.Errorf("got %v", got)
	}
}

// Different paths have different names, and all are valid.
func TestPathVolume(t *testing.T) {
	seen := map[string]string{}
	for _, at := range []string{
		"/data", "/Data", "/da-ta", "/da_ta", "/da/ta", "/da.ta", "/data-", "/ü", "/" + strings.Repeat("a", 200), "/" + strings.Repeat("a", 201),
	} {
		name := app.PathVolume(at)
		if other := seen[name]; other != "" || !(app.VolumeKey{App: "x", Name: name}).IsValid() {
			t.Errorf("%s is called %q, like %q", at, name, other)
		}
		seen[name] = at
	}
}
