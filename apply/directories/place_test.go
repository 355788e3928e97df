package directories

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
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

func TestTheWayBackOnlyDeletesSnapshotsIfTheUserAgrees(t *testing.T) {
	transient := app.Snapshot{Name: "copy", Kind: app.SnapshotTransient}
	v := app.VolumeStatus{Image: &app.VolumeImage{Snapshots: []app.Snapshot{transient}}}
	v.VolumeKey = app.VolumeKey{Project: "shop", Name: "data"}
	var b binder
	if err := b.checkSnapshots(v, "./data"); err != nil {
		t.Errorf("with only the snapshot for its copies: %v", err)
	}

	v.Image.Snapshots = append(v.Image.Snapshots, app.Snapshot{Name: "first", Kind: app.SnapshotManual})
	refusal, _ := errors.AsType[*apply.Failure](b.checkSnapshots(v, "./data"))
	if refusal == nil || strings.Join(refusal.Details, ";") != "ltc volume snapshots remove data.shop first" {
		t.Errorf("without a terminal: %+v", refusal)
	}
	for _, agrees := range []bool{false, true} {
		b.confirm = func(string) bool { return agrees }
		if err := b.checkSnapshots(v, "./data"); (err == nil) != agrees {
			t.Errorf("the answer %v gives %v", agrees, err)
		}
	}
}
