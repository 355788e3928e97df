package containerd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"lattice/internal/safefs"
)

// Remove deletes everything that belongs to a container except logs and kept files. Remove continues after a failed
// step, so that the next call has less to do.
func (r *Runtime) Remove(ctx context.Context, guid string) error {
	ctx = r.context(ctx)
	err := r.thaw(guid)
	if err != nil {
		return fmt.Errorf("remove container %s: %w", guid, err)
	}
	err = r.deleteTask(ctx, guid)
	if err != nil {
		// Keep everything that the process may still be using.
		return fmt.Errorf("remove container %s: %w", guid, err)
	}

	if err := r.bequeathVolumes(ctx, guid); err != nil {
		return fmt.Errorf("remove container %s: %w", guid, err)
	}

	kept := r.snapshotOf(ctx, guid) != guid
	if r.cfg.Network != nil {
		err = r.cfg.Network.Release(ctx, guid)
	}
	err = errors.Join(err,
		r.deleteSnapshot(ctx, guid),
		r.removeCgroup(guid),
		r.closeRegistrySocket(guid),
		r.removeSecrets(guid),
		safefs.RemoveAll(r.containerDir(guid)),
	)
	if err != nil {
		return fmt.Errorf("remove container %s: %w", guid, err)
	}

	// This comes last: as long as the container is listed, the removal is
	// retried.
	err = r.client.ContainerService().Delete(ctx, guid)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove container %s: %w", guid, err)
	}

	r.unsavedExits.Delete(guid)
	r.ids.release(guid, r.removeCgroupParents)
	if err != nil || kept {
		return nil // no snapshot was deleted, so there is no garbage
	}
	return r.collectGarbage(ctx)
}

// deleteTask ends the container's process, if any, and deletes the task.
func (r *Runtime) deleteTask(ctx context.Context, guid string) error {
	defer r.unpinRootfs(guid)
	if r.shims != nil {
		if err := r.shims.releaseTask(ctx, guid); err != nil {
			return err
		}
	}

	// containerd renames a bundle to this name for deletion. If a kill has left such a directory behind, the rename
	// fails, and containerd only logs that.
	if err := safefs.RemoveAll(filepath.Join(r.bundleDir(), "."+guid)); err != nil {
		return fmt.Errorf("delete task: %w", err)
	}

	found, err := r.client.TaskService().Get(ctx, &tasksapi.GetRequest{ContainerID: guid})
	if err = errgrpc.ToNative(err); errdefs.IsNotFound(err) {
		return r.cleanUpTask(ctx, guid)
	}

	if found.GetProcess().GetStatus() != task.Status_STOPPED { // a signal runs runc, and the other processes have ended with the first
		ended, cancel := r.exited(ctx, guid)
		defer cancel()
		if err := r.killAndWait(ctx, guid, ended); err != nil {
			return err
		}
	}

	_, err = r.client.TaskService().Delete(ctx, &tasksapi.DeleteTaskRequest{ContainerID: guid})
	if err = errgrpc.ToNative(err); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete task: %w", err)
	}
	return r.cleanUpTask(ctx, guid)
}
