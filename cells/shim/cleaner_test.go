package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/runc"
)

func TestOnlyDeletedContainersNeedNoCleanup(t *testing.T) {
	bundle, root := t.TempDir(), t.TempDir()
	state := filepath.Join(root, "lattice", "web")
	file := filepath.Join(bundle, "rootfs", "bin")
	for _, step := range []struct {
		name string
		do   func() error
		want bool
	}{
		{"without options", func() error { return os.Mkdir(filepath.Dir(file), 0o700) }, false},
		{"deleted", func() error { return runc.WriteOptions(bundle, &options.Options{Root: root}) }, true},
		{"still mounted", func() error { return os.Mkdir(file, 0o700) }, false},
		{"unmounted", func() error { return os.Remove(file) }, true},
		{"known to runc", func() error { return os.MkdirAll(state, 0o700) }, false},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		if got := isDeleted(bundle, "lattice", "web"); got != step.want {
			t.Errorf("%s: got %v", step.name, got)
		}
	}
}
