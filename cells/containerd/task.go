package containerd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"lattice/cells"
)

const (
	createTimeout     = 2 * time.Minute      // for runc to create a container
	namespaceInterval = 2 * time.Millisecond // between two looks whether it has set up the namespaces
)

// createConnectedTask creates the container's process, and attaches the network. The process doesn't run the command
// yet.
func (r *Runtime) createConnectedTask(ctx context.Context, s cells.Spec, rootfs []mount.Mount) (pid uint32, err error) {
	if r.cfg.Network == nil || s.NoNetwork || !s.Attachment.HasNetwork() {
		return r.createTask(ctx, s, rootfs)
	}

	created := make(chan struct{})
	go func() {
		defer close(created)
		pid, err = r.createTask(ctx, s, rootfs)
	}()

	var attachErr error
	early := r.awaitNamespaces(s.GUID, created)
	if early != 0 {
		attachErr = r.cfg.Network.Attach(ctx, s.Attachment, early)
	}

	<-created
	if err != nil {
		return 0, err
	}
	if early == 0 {
		attachErr = r.cfg.Network.Attach(ctx, s.Attachment, int(pid))
	}
	if attachErr != nil {
		return 0, fmt.Errorf("connect %s: %w", s.GUID, attachErr)
	}
	return pid, nil
}

// awaitNamespaces returns the PID of a container that runc is creating, as soon as the namespaces and sysctls are set
// up. runc saves the state then, and still has to compile the seccomp filter, which takes longer than attaching the
// network.
//
// The result is 0 once created is closed, or if other containers start too, keeping the CPUs busy.
func (r *Runtime) awaitNamespaces(guid string, created <-chan struct{}) (pid int) {
	tick := time.NewTicker(namespaceInterval)
	defer tick.Stop()

	for r.starting.Load() == 1 {
		select {
		case <-created:
			return 0
		case <-tick.C:
		}

		if _, err := os.Stat(filepath.Join(r.runcDir(), guid, "state.json")); errors.Is(err, os.ErrNotExist) {
			continue
		}
		if pids, err := r.processes(guid); err == nil && len(pids) == 1 {
			return pids[0]
		}
		break
	}

	return 0
}

// createTask lets the shim open the log, and runc create the container's process.
func (r *Runtime) createTask(ctx context.Context, s cells.Spec, rootfs []mount.Mount) (pid uint32, err error) {
	query := url.Values{"app": {s.App}, "index": {strconv.Itoa(s.Index)}}
	if s.LogRateLimit != nil {
		query.Set("rate", strconv.Itoa(*s.LogRateLimit))
	}
	if s.Attachable {
		if err := r.offerAttach(s, query); err != nil {
			return 0, fmt.Errorf("start %s: %w", s.GUID, err)
		}
	}

	log := url.URL{Scheme: "lattice", Path: filepath.Join(r.cfg.LogRoot, s.GUID), RawQuery: query.Encode()}
	request := &tasksapi.CreateTaskRequest{
		ContainerID: s.GUID,
		Rootfs:      mount.ToProto(rootfs),
		Stdout:      log.String(),
		Terminal:    s.TTY && s.Attachable,
	}
	var res *tasksapi.CreateTaskResponse
	if r.shims == nil {
		res, err = r.client.TaskService().Create(ctx, request)
	} else {
		err = r.shims.createTask(ctx, s.App, s.GUID, func(address string) (err error) {
			// The shim would go on after a cancellation, and keep a task that we don't know.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), createTimeout)
			defer cancel()
			request.TaskApiAddress = address
			request.TaskApiVersion = taskAPIVersion
			res, err = r.client.TaskService().Create(ctx, request)
			return err
		})
	}
	if err != nil {
		return 0, newStartError(s, errgrpc.ToNative(err))
	}
	return res.Pid, nil
}
