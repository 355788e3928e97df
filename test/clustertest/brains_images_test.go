package clustertest_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"lattice/app"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/node/replica/backup"
	"lattice/registry"
	"lattice/store/storetest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestImagesAreOnAllBrains(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	push := func(image string) {
		t.Helper()
		if err := c.PushImage(image, c.Ready.Token); err != nil {
			t.Fatal(err)
		}
	}
	push("cluster/early:1")
	c.AddBrainWithCell("second")
	c.AddBrainWithCell("third")
	c.WaitVoters(3)
	leader, standby := c.Leader(), c.Standbys()[0]
	push("cluster/late:1")

	var saved bytes.Buffer
	cfg := config.BrainConfig{Common: config.Common{DataDir: standby.DataDir, Advertise: "127.0.0.1"}, API: standby.API}
	info, err := backup.Write(t.Context(), cfg, "test", true, &saved)
	if err != nil || len(info.MissingImages) > 0 {
		t.Fatalf("a backup on a standby: got %+v, %v", info, err)
	}

	restored := t.TempDir()
	if _, err := backup.Restore(config.Common{DataDir: restored}, &saved, false); err != nil {
		t.Fatal(err)
	}

	st := storetest.OpenAt(t, filepath.Join(restored, "brain", brain.StoreFile))
	named, err1 := registry.MissingImages(t.TempDir(), st)
	missing, err2 := registry.MissingImages(filepath.Join(restored, "brain", brain.ImagesDir), st)
	if !slices.Contains(named, "cluster/early:1") || !slices.Contains(named, "cluster/late:1") || len(missing) > 0 {
		t.Errorf("the backup names %q, %v, and lacks %q, %v", named, err1, missing, err2)
	}

	files := upload(t, c, "text")
	leader.PowerOff()
	c.Leader()

	for name, spec := range map[string]app.Spec{
		"early": {Image: "cluster/early:1", Volumes: []app.Volume{{Source: "data", Path: "/data"}}},
		"late":  {Image: "cluster/late:1", ConfigFiles: []app.ConfigFile{{Path: "/etc/app.conf", Digest: files}}},
	} {
		if _, err := c.CreateApp(t.Context(), app.App{Name: name, Spec: spec, Scale: app.Scale{Instances: 1}}); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(name, 1)
	}

	findings, err := c.Diagnose(t.Context())
	if !slices.ContainsFunc(findings, func(f app.Finding) bool { return f.Check == "volume backups" }) {
		t.Errorf("no warning about backups of volumes in %+v, %v", findings, err)
	}
}
