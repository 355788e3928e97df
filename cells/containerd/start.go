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
	"strings"
	"time"

	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/typeurl/v2"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sync/errgroup"

	"lattice/cells"
)

// Container labels. After a restart, they are all that is known about a
// container.
const (
	labelApp        = "lattice/app"
	labelIndex      = "lattice/index"
	labelIDBase     = "lattice/id-base"  // first host user ID
	labelIDOwner    = "lattice/id-owner" // see idOwner and predatesNamedVolumes
	labelAttachment = "lattice/lease"    // JSON
	labelStarted    = "lattice/started"  // RFC 3339
	labelBuild      = "lattice/build"    // cells.BuildKind
)

// cleanupTimeout limits the cleanup after a failed start.
const cleanupTimeout = 30 * time.Second

// Start creates the container and returns once the main process is running.
func (r *Runtime) Start(ctx context.Context, s cells.Spec) (err error) {
	ctx = r.context(ctx)
	r.starting.Add(1)
	defer r.starting.Add(-1)

	go r.prewarmCgroups(ctx)
	p := newStartTiming(r.cfg.Log, s)
	img, err := r.loadImage(ctx, s.Image)
	if err != nil {
		return err
	}

	allocate := r.allocateIDs
	if s.Kept != "" {
		allocate = r.allocateKeptIDs
	}

	base, err := allocate(s)
	if err != nil {
		return fmt.Errorf("start %s: %w", s.GUID, err)
	}
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
			defer cancel()
			err = errors.Join(err, r.Remove(ctx, s.GUID))
			r.forgetChecks(img) // it may have been damaged since
		}
	}()

	if r.shims != nil {
		r.shims.prewarm(s.App)
	}
	u, err := r.resolveUser(ctx, s.GUID, img, s.User, s.GroupAdd...)
	if err != nil {
		return err
	}
	defer func() {
		if err := r.removeHostMounts(s.GUID); err != nil {
			r.cfg.Log.Warn("a directory of the host is still mounted", "guid", s.GUID, "err", err)
		}
	}()

	var users userNamespace
	if !s.Privileged {
		if users, err = r.containerUserNamespace(base); err != nil {
			return fmt.Errorf("start %s: %w", s.GUID, err)
		}
		defer users.close()
	}

	var layers string
	var mapping errgroup.Group
	mapping.Go(func() (err error) {
		layers, err = r.mapLayers(s.GUID, users)
		return err
	})

	spec, rootfs, err := r.createContainer(ctx, s, img, u, base, users)
	mappingErr := mapping.Wait()
	if err := cmp.Or(err, mappingErr); err != nil {
		return err
	}
	defer func() { *spec = specs.Spec{} }() // containerd keeps the context with it for as long as the task exists

	r.useMappedLayers(rootfs, layers)
	p.mark("create")
	pid, err := r.createConnectedTask(withFullSpec(ctx, spec), s, rootfs)
	if err != nil {
		return err
	}

	p.mark("runc")
	r.limitMemory()
	if err := r.detachRootfs(s.GUID, pid); err != nil {
		return fmt.Errorf("start %s: %w", s.GUID, err)
	}
	if err := checkScript(int(pid), s.Args, spec.Process, hostIDBase(s, base)); err != nil {
		return err
	}
	if process := spec.Process; process.Args[0] == cells.InitPath && !s.Attachable { // in Docker, the init exits with 126 or 127
		process.Args = s.Args
		if err := findCommand(int(pid), process, hostIDBase(s, base)); err != nil {
			return newStartError(s, err)
		}
	}
	if err := chownOutput(pid, hostIDBase(s, base), u, s.Attachable && s.StdinOpen); err != nil {
		return fmt.Errorf("start %s: %w", s.GUID, err)
	}

	if s.Attached {
		if err := r.attachEarly(ctx, s.GUID); err != nil {
			return err
		}
	}
	if _, err := r.client.TaskService().Start(ctx, &tasksapi.StartRequest{ContainerID: s.GUID}); err != nil {
		return maybeStarted{newStartError(s, errgrpc.ToNative(err))}
	}

	p.mark("start")
	p.log()
	r.dropInherited(s)
	return nil
}

// maybeStarted marks an error as cells.ErrMaybeStarted. It prints like the
// wrapped error.
type maybeStarted struct{ error }

func (m maybeStarted) Unwrap() error        { return m.error }
func (m maybeStarted) Is(target error) bool { return target == cells.ErrMaybeStarted }

// hostIDBase returns the host ID of the container's root. A privileged
// container also has a range of IDs, but doesn't use it.
func hostIDBase(s cells.Spec, ids uint32) uint32 {
	if s.Privileged {
		return 0
	}
	return ids
}

// createContainer creates everything that the container's process needs: the files, the record in containerd, which
// protects the snapshot from garbage collection, and the snapshot.
func (r *Runtime) createContainer(
	ctx context.Context, s cells.Spec, img *image, u *user.ExecUser, ids uint32, users userNamespace,
) (_ *specs.Spec, rootfs []mount.Mount, _ error) {
	base := hostIDBase(s, ids)
	network := 0
	if of := s.Attachment.NetworkOf; of != "" {
		task, owner, err := r.runningTask(ctx, of)
		if err != nil {
			return nil, nil, fmt.Errorf("join the network: %w", err)
		}
		network = int(task.Pid())
		s.Hostname = owner.Hostname
	}

	if err := r.writeEtcFiles(s, base); err != nil {
		return nil, nil, err
	}

	vols, err := r.createVolumes(ctx, s, img, base)
	if err != nil {
		return nil, nil, err
	}

	spec, err := r.ociSpec(s, img, u, base, users, vols)
	if err != nil {
		return nil, nil, fmt.Errorf("describe container %s: %w", s.GUID, err)
	}
	if network != 0 {
		if err := r.joinNetwork(spec, s.GUID, network); err != nil {
			return nil, nil, fmt.Errorf("describe container %s: %w", s.GUID, err)
		}
	}

	devices, err := r.completeSpec(ctx, spec, s, img, u, base)
	if err != nil {
		return nil, nil, fmt.Errorf("describe container %s: %w", s.GUID, err)
	}

	slices.SortStableFunc(spec.Mounts, func(a, b specs.Mount) int { // otherwise an outer mount would hide inner mounts
		return cmp.Compare(strings.Count(a.Destination, "/"), strings.Count(b.Destination, "/"))
	})
	record, err := r.containerRecord(s, spec, ids)
	if r.shims != nil {
		record.SandboxID = sandboxID
	}
	if len(devices) > 0 {
		record.Labels[labelDevices] = strings.Join(devices, " ")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("describe container %s: %w", s.GUID, err)
	}
	if _, err := r.client.ContainerService().Create(ctx, record); err != nil {
		return nil, nil, fmt.Errorf("record container %s: %w", s.GUID, err)
	}
	if rootfs, err = r.createSnapshot(ctx, s, img, base); err != nil {
		return nil, nil, fmt.Errorf("create the root file system of %s: %w", s.GUID, err)
	}
	return spec, rootfs, nil
}

// completeSpec adds the container's user, mounts, files, devices, secrets and AppArmor profile to spec. It returns the devices' names.
func (r *Runtime) completeSpec(
	ctx context.Context, spec *specs.Spec, s cells.Spec, img *image, u *user.ExecUser, base uint32,
) (devices []string, err error) {
	if err := r.addVCAPUser(spec, s, img, u, base); err != nil {
		return nil, err
	}
	if len(s.Mounts) > 0 {
		if err := r.addMounts(ctx, spec, s, img, u, base); err != nil {
			return nil, err
		}
	}
	if err := r.addFiles(ctx, spec, s, img, base); err != nil {
		return nil, err
	}
	if err := r.addHostMounts(spec, s, uint32(u.Uid), base); err != nil {
		return nil, err
	}
	if devices, err = r.addDevices(ctx, spec, s, base); err != nil {
		return nil, err
	}
	if err := r.prepareBuild(s, spec, base); err != nil {
		return nil, err
	}
	if err := r.addSecrets(ctx, spec, s, img, base); err != nil {
		return nil, err
	}
	return devices, r.addAppArmor(ctx, spec, s.AppArmor, s.Privileged)
}

func (r *Runtime) containerRecord(s cells.Spec, spec *specs.Spec, ids uint32) (containers.Container, error) {
	attachment, err1 := json.Marshal(s.Attachment)
	if r.server != nil { // an external containerd knows only the spec in its database
		spec = withoutEnv(spec)
	}

	specAny, err2 := typeurl.MarshalAny(spec)
	opts, err3 := typeurl.MarshalAny(&options.Options{
		BinaryName: filepath.Join(r.cfg.Bin, runcName),
		Root:       filepath.Join(r.cfg.State, "runc"),
		IoUid:      hostIDBase(s, ids),
		IoGid:      hostIDBase(s, ids),
		// The kernel allows 200 keyrings per user, and all instances of an app
		// share a user.
		NoNewKeyring: !s.Privileged, // privileged containers could read the keyring of lattice
	})

	return containers.Container{
		ID: s.GUID,
		Labels: map[string]string{
			labelApp:        s.App,
			labelIndex:      strconv.Itoa(s.Index),
			labelIDBase:     strconv.FormatUint(uint64(ids), 10),
			labelIDOwner:    idOwner(s),
			labelAttachment: string(attachment),
			labelStarted:    time.Now().UTC().Format(time.RFC3339Nano),
			labelBuild:      string(s.Build),
		},
		Image:       s.Image,
		Runtime:     containers.RuntimeInfo{Name: filepath.Join(r.cfg.Bin, shimName), Options: opts},
		Spec:        specAny,
		SnapshotKey: snapshotKey(s),
		Snapshotter: r.snapshotter,
	}, errors.Join(err1, err2, err3)
}

// createSnapshot creates the writable layer unless a kept layer exists, and returns the mounts. The container's users
// own all files of the image.
func (r *Runtime) createSnapshot(ctx context.Context, s cells.Spec, img *image, base uint32) ([]mount.Mount, error) {
	key := snapshotKey(s)
	if s.Kept != "" {
		if rootfs, err := r.client.SnapshotService(r.snapshotter).Mounts(ctx, key); !errdefs.IsNotFound(err) {
			return rootfs, err
		}
	}

	ids := idMappings(base)
	opt := client.WithUserNSRemapperLabels(ids, ids)
	if base == 0 {
		opt = func(*snapshots.Info) error { return nil } // keep the owners
	}
	if r.snapshotter == overlayfs {
		return r.client.SnapshotService(r.snapshotter).Prepare(ctx, key, img.parent, opt, keepSnapshot(s))
	}

	// Without id-mapped mounts, the files are copied and their owners changed.
	ctx, done, err := r.client.WithLease(ctx)
	if err != nil {
		return nil, err
	}

	rootfs, err := r.copySnapshot(ctx, key, img, opt, keepSnapshot(s))
	return rootfs, errors.Join(err, done(context.WithoutCancel(ctx)))
}

func (r *Runtime) copySnapshot(ctx context.Context, key string, img *image, opts ...snapshots.Opt) ([]mount.Mount, error) {
	stored, err := r.client.GetImage(ctx, img.Name)
	if err != nil {
		return nil, err
	}

	c := containers.Container{Snapshotter: r.snapshotter}
	if err := client.WithNewSnapshot(key, stored, opts...)(ctx, r.client, &c); err != nil {
		return nil, err
	}
	return r.client.SnapshotService(r.snapshotter).Mounts(ctx, key)
}

// chownOutput gives stdout and stderr to the user of the process. Otherwise it
// could not open /dev/stdout, which many images use as a log file. runc can't
// do this, because the owner of the pipes has no ID in the container.
func chownOutput(pid, base uint32, u *user.ExecUser, alsoInput bool) error {
	for fd := range 3 {
		if fd == 0 && !alsoInput {
			continue
		}
		if err := os.Chown(fmt.Sprintf("/proc/%d/fd/%d", pid, fd), hostID(base, u.Uid), hostID(base, u.Gid)); err != nil {
			return fmt.Errorf("change the owner of the output: %w", err)
		}
	}
	return nil
}

// deleteSnapshot undoes createSnapshot. It is no error if there is no snapshot.
func (r *Runtime) deleteSnapshot(ctx context.Context, guid string) error {
	err := r.client.SnapshotService(r.snapshotter).Remove(ctx, guid)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove root file system: %w", err)
	}
	return nil
}

// collectGarbage runs containerd's garbage collector and waits for it.
func (r *Runtime) collectGarbage(ctx context.Context) error {
	l, err := r.client.LeasesService().Create(ctx, leases.WithRandomID())
	if err != nil {
		return fmt.Errorf("collect garbage: %w", err)
	}
	if err := r.client.LeasesService().Delete(ctx, l, leases.SynchronousDelete); err != nil {
		return fmt.Errorf("collect garbage: %w", err)
	}
	return nil
}
