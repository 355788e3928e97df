package registry_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/random"

	"lattice/app"
	"lattice/registry"
)

// TestBackupFilesAreComplete copies only the backup files to another directory: pushed images
// are complete there, cached ones are missing.
func TestBackupFilesAreComplete(t *testing.T) {
	dir := t.TempDir()
	ctx := contextFor(t, time.Minute)
	u := newTestRegistry(t)
	b := newBrain(t, dir)
	other, _, _ := u.push(t, "team/other:1", 50_000, 2)
	if err := b.pull(ctx, other); err != nil {
		t.Fatal(err)
	}

	img, err := random.Image(50_000, 2)
	if err != nil {
		t.Fatal(err)
	}

	pushImage(t, b.host+"/team/own:1", img)
	files, err := registry.BackupFiles(dir, true)
	if err != nil {
		t.Fatal(err)
	}

	pushImage(t, b.host+"/"+app.FilesRepo+":1", img)
	config, err := registry.BackupFiles(dir, false)
	if err != nil || len(config) == 0 {
		t.Fatalf("without images: %v %v", config, err)
	}

	for _, f := range config {
		if strings.Contains(f, "/repositories/") && !strings.Contains(f, "/repositories/"+app.FilesRepo+"/") {
			t.Errorf("without images, the backup has %s", f)
		}
	}

	moved := t.TempDir()
	for _, f := range files {
		to := filepath.Join(moved, f)
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			t.Fatal(err)
		}

		in, err := os.Open(filepath.Join(dir, f))
		if err != nil {
			t.Fatal(err)
		}

		out, err := os.Create(to)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(out, in); err != nil {
			t.Fatal(err)
		}

		in.Close()
		out.Close()
	}

	after := newBrain(t, moved)
	if err := after.pull(ctx, "cluster/team/own:1"); err != nil {
		t.Error(err)
	}
	if all, err := after.List(ctx); err != nil || len(all) != 1 || all[0].Name != "cluster/team/own" {
		t.Errorf("moved along: %+v %v", all, err)
	}
	if none, err := registry.BackupFiles(t.TempDir(), true); err != nil || len(none) != 0 {
		t.Errorf("of an empty directory: %v %v", none, err)
	}
}
