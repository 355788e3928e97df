package containerd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"lattice/cells"
)

// List returns all containers of this cell.
func (r *Runtime) List(ctx context.Context) ([]cells.Container, error) {
	ctx = r.context(ctx)
	records, states, err := r.listContainers(ctx)
	if err != nil {
		return nil, err
	}

	out := make([]cells.Container, 0, len(records))
	for _, rec := range records {
		c, err := fromLabels(rec)
		if err != nil {
			return nil, err
		}
		c.Running = states[rec.ID].GetStatus() == task.Status_RUNNING && !r.IsFrozen(rec.ID)
		c.IsOutdated = r.outdated[rec.ID]
		out = append(out, c)
	}
	return out, nil
}

// listContainers returns all containers, and the states of the containers that have a task.
func (r *Runtime) listContainers(ctx context.Context) ([]containers.Container, map[string]*task.Process, error) {
	records, err := r.client.ContainerService().List(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list containers: %w", err)
	}

	tasks, err := r.client.TaskService().List(ctx, &tasksapi.ListTasksRequest{})
	if err != nil {
		return nil, nil, fmt.Errorf("list containers: %w", errgrpc.ToNative(err))
	}

	states := make(map[string]*task.Process, len(tasks.Tasks))
	for _, t := range tasks.Tasks {
		states[t.ID] = t
	}
	return records, states, nil
}

func fromLabels(rec containers.Container) (cells.Container, error) {
	c := cells.Container{GUID: rec.ID, App: rec.Labels[labelApp]}
	var err1, err2, err3 error
	c.Index, err1 = strconv.Atoi(rec.Labels[labelIndex])
	c.Started, err2 = time.Parse(time.RFC3339Nano, rec.Labels[labelStarted])
	err3 = json.Unmarshal([]byte(rec.Labels[labelAttachment]), &c.Attachment)
	if err := errors.Join(err1, err2, err3); err != nil {
		return c, fmt.Errorf("read labels of container %s: %w", rec.ID, err)
	}
	return c, nil
}

// restoreContainers takes over the containers of an earlier process and removes any half-created containers. exits
// contains the containers that ended in the meantime.
func (r *Runtime) restoreContainers(ctx context.Context, exits map[string]cells.Exit) error {
	for guid, e := range exits {
		r.saveExit(ctx, guid, e)
	}

	records, states, err := r.listContainers(ctx)
	if err != nil {
		return err
	}

	r.outdated = r.findOutdated(records)
	known := map[string]bool{}
	var unfinished []string
	var kept []cells.Attachment
	for _, rec := range records {
		known[rec.ID] = true
		c, err := fromLabels(rec)
		base, err2 := strconv.ParseUint(rec.Labels[labelIDBase], 10, 32)
		_, ended := r.savedExit(rec)
		state := states[rec.ID].GetStatus()
		started := slices.Contains([]task.Status{task.Status_RUNNING, task.Status_PAUSING, task.Status_PAUSED, task.Status_STOPPED}, state)
		if err != nil || err2 != nil || (!ended && !started) {
			unfinished = append(unfinished, rec.ID)
			continue
		}

		r.ids.restore(cmp.Or(rec.Labels[labelIDOwner], c.App), c.GUID, uint32(base))
		if state == task.Status_RUNNING || state == task.Status_PAUSED {
			r.pinRootfs(c.GUID, states[rec.ID].Pid)
		}
		if rec.Labels[labelBuild] != "" && state == task.Status_RUNNING {
			if err := r.serveRegistry(c.GUID, uint32(base)); err != nil { // only this build fails
				r.cfg.Log.Error("can't connect a build to the registry", "guid", c.GUID, "err", err)
			}
		}
		if c.Attachment.HasNetwork() {
			kept = append(kept, c.Attachment)
		}
	}

	// This comes first, because Restore must be called before all other
	// methods.
	if r.cfg.Network != nil {
		if err := r.cfg.Network.Restore(ctx, kept); err != nil {
			return fmt.Errorf("restore network: %w", err)
		}
	}

	folders, err := os.ReadDir(filepath.Join(r.cfg.Root, "containers"))
	if err != nil {
		return fmt.Errorf("list directories of containers: %w", err)
	}

	for _, f := range folders {
		if !known[f.Name()] {
			unfinished = append(unfinished, f.Name())
		}
	}

	for _, guid := range unfinished {
		r.cfg.Log.Info("removing an incomplete container", "instance", guid)
		if err := r.Remove(ctx, guid); err != nil { // the next start tries again
			r.cfg.Log.Error("can't remove an incomplete container", "guid", guid, "err", err)
		}
	}
	return nil
}
