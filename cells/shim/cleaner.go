package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/runc"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/shim"
)

// A cleaner is a Shim that has nothing to do after a container was deleted in the usual way. containerd calls Stop whenever
// the connection to a shim closes, not only when the shim has died.
type cleaner struct{ shim.Shim }

// Stop runs in the container's bundle.
func (c cleaner) Stop(ctx context.Context, id string) (shim.StopStatus, error) {
	namespace, _ := namespaces.Namespace(ctx)
	if exit, err := runc.ReadExitStatus("."); err == nil && isDeleted(".", namespace, id) {
		return shim.StopStatus{ExitedAt: exit.Timestamp, ExitStatus: exit.Status, Pid: exit.Pid}, nil
	}
	return c.Shim.Stop(ctx, id)
}

// isDeleted reports whether runc has forgotten the container of a bundle, and the root file system is unmounted. In
// doubt, the result is false.
func isDeleted(bundle, namespace, id string) bool {
	options, err := runc.ReadOptions(bundle)
	if err != nil || options.GetRoot() == "" || namespace == "" {
		return false
	}
	_, stateErr := os.Lstat(filepath.Join(options.Root, namespace, id))
	files, err := os.ReadDir(filepath.Join(bundle, "rootfs"))
	return errors.Is(stateErr, fs.ErrNotExist) && err == nil && len(files) == 0
}
