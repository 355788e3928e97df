package directories

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/source"
)

// loadBinds loads a project called shop that has the directory src.
func loadBinds(t *testing.T, mode source.DirectoryMode, file string) *binder {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "shop")
	err := errors.Join(os.MkdirAll(dir+"/src", 0o755), os.WriteFile(dir+"/compose.yaml", []byte(file), 0o644))
	if err != nil {
		t.Fatal(err)
	}

	f, err := source.Load(t.Context(), source.Source{Dir: dir, Directories: mode})
	if err != nil {
		t.Fatal(err)
	}
	return &binder{Files: f}
}

func TestAProjectKeepsItsMountsOnAnotherMachine(t *testing.T) {
	mounted := app.App{Name: "web.shop", Spec: app.Spec{
		Image:          "box",
		PlacementRules: app.PlacementRules{Cell: "a"},
		Volumes:        []app.Volume{{Source: "/srv/shop/src", Path: "/app", ReadOnly: true, Grant: app.Grant{Dir: "/srv/shop", Proof: "x"}}},
	}}
	for _, c := range []struct {
		mode         source.DirectoryMode
		volume, want string
	}{
		{source.AutoDirectories, "./src:/app:ro", "a a mounted"},
		{source.AutoDirectories, "./src:/elsewhere:ro", "a a mounted"},
		{source.AutoDirectories, "./other:/app", "copied"},
		{source.CopyDirectories, "./src:/app:ro", "copied"},
		{source.AutoDirectories, "./src:/app", "can't mount ./src"},
		{source.MountDirectories, "./other:/app", "can't mount ./other"},
	} {
		b := loadBinds(t, c.mode, `{volumes: {data: }, services: {
			a: {image: box, volumes: [data:/data]}, b: {image: box}, web: {image: box, volumes: [data:/data, "`+c.volume+`"]}}}`)
		b.state.Apps = []app.Status{{App: mounted}}
		err := b.place()

		got := ""
		for _, s := range b.Specs {
			got += s.App.PlacementRules.Cell + " "
		}

		web := b.Specs[2].App
		if err != nil {
			got, _, _ = strings.Cut(err.Error(), ":")
		} else if web.HasGrants() && len(web.FileDigests()) == 0 {
			got += "mounted"
		} else if len(web.FileDigests()) == 1 && b.Uploads.Packed(web.FileDigests()[0]).Digest != "" {
			got += "copied"
		}

		if got = strings.Join(strings.Fields(got), " "); got != c.want {
			t.Errorf("%s with %s: got %q, want %q", c.volume, c.mode, got, c.want)
		}
	}
}

func TestTheWayBackKeepsWhatIsThere(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(dir+"/data.old", 0o755); err != nil {
		t.Fatal(err)
	}

	const export = "ltc volume export data.shop /data.exported; "
	for name, c := range map[string]struct {
		mount blockedMount
		want  string
	}{
		"a directory":   {blockedMount{}, export + "mv /data /data.old2; mv /data.exported /data"},
		"a missing one": {blockedMount{missing: true}, export + "mv /data.exported /data"},
		"a file":        {blockedMount{file: "in/data"}, export + "mv /data /data.old2; mv /data.exported/in/data /data"},
		"the project":   {blockedMount{byHand: true}, export + "# copy what the services have written from /data.exported into /data"},
		"on another machine": {blockedMount{cell: "b"},
			"ltc volume export data.shop data.exported; # copy what is in data.exported to the machine of cell b, in place of /data"},
	} {
		c.mount.path = dir + "/data"
		c.mount.volume.VolumeKey = app.VolumeKey{Project: "shop", Name: "data"}
		if got := strings.ReplaceAll(strings.Join(c.mount.exportCommands(), "; "), dir, ""); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFilesOfAConvertedDirectoryAreNotUploaded(t *testing.T) {
	b := loadBinds(t, source.AutoDirectories, "services: {db: {image: box, volumes: [./src:/d]}}")
	if err := os.WriteFile(b.Specs[0].Binds[0].Source+"/outdated", nil, 0o644); err != nil {
		t.Fatal(err)
	}

	const digest = "sha256:deployed"
	v := app.Volume{Source: "src", Path: "/d", Shared: true, CopyOf: "./src", ComposeName: "directory ./src", Files: digest}
	db := app.App{Name: "db.shop", AppliedFrom: "a:/shop", Spec: app.Spec{Image: "box", Volumes: []app.Volume{v}}}
	stored := app.StoredVolume{ID: "src", VolumeKey: v.Key(db.Name, 0)}
	b.state.Apps = []app.Status{{App: db}}
	b.state.Volumes = []app.VolumeStatus{{StoredVolume: stored.MountedAs(v)}}

	err := b.place()
	if got := b.Specs[0].App.FileDigests(); len(got) != 1 || got[0] != digest {
		t.Errorf("got the files %q and the error %v, want the volume to stay as it is", got, err)
	}
}
