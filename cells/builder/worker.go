package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/diff/apply"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/core/snapshots/storage"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/containerd/v2/plugins/diff/walking"
	"github.com/containerd/containerd/v2/plugins/snapshots/native"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay/overlayutils"
	"github.com/containerd/platforms"
	cachemeta "github.com/moby/buildkit/cache/metadata"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/executor"
	"github.com/moby/buildkit/executor/oci"
	"github.com/moby/buildkit/executor/runcexecutor"
	snapshot "github.com/moby/buildkit/snapshot/containerd"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/util/leaseutil"
	"github.com/moby/buildkit/util/network"
	"github.com/moby/buildkit/worker/base"
	ocispecs "github.com/opencontainers/image-spec/specs-go/v1"
	"go.etcd.io/bbolt"
)

// A store is the build cache that is kept between builds, in a single directory. The databases don't sync their
// transactions, because checkCache only trusts data that syncCache has synced afterwards.
type store struct {
	opt base.WorkerOpt
	db  *bbolt.DB
}

// namespace is BuildKit's containerd namespace.
const namespace = "buildkit"

// openStore opens the build cache in dir. After a build, at most the given
// number of bytes is kept.
func openStore(ctx context.Context, dir, runc string, hosts docker.RegistryHosts, most int64) (_ *store, err error) {
	name, snaps, err := snapshotter(dir)
	if err != nil {
		return nil, err
	}

	root := filepath.Join(dir, name)
	id, err := base.ID(root) // the cache refers to it
	if err != nil {
		return nil, fmt.Errorf("open the build cache: %w", err)
	}

	here := network.NewHostProvider()
	nets := map[pb.NetMode]network.Provider{pb.NetMode_UNSET: here, pb.NetMode_HOST: here, pb.NetMode_NONE: network.NewNoneProvider()}
	exe, err := newExecutor(filepath.Join(root, "executor"), runc, nets)
	if err != nil {
		return nil, err
	}

	blobs, err := local.NewStore(filepath.Join(root, "content"))
	if err != nil {
		return nil, fmt.Errorf("open the layers in the build cache: %w", err)
	}

	db, err := bbolt.Open(filepath.Join(root, "containerd.db"), 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		return nil, fmt.Errorf("open the database of the build cache: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, db.Close())
		}
	}()

	meta := metadata.NewDB(db, blobs, map[string]snapshots.Snapshotter{name: snaps})
	if err := meta.Init(ctx); err != nil {
		return nil, fmt.Errorf("open the database of the build cache: %w", err)
	}

	cache, err := cachemeta.NewStore(filepath.Join(root, "cache.db"))
	if err != nil {
		return nil, fmt.Errorf("open the metadata of the build cache: %w", err)
	}
	err = cache.DB().View(func(tx *bbolt.Tx) error { tx.DB().NoSync = true; return nil })
	if err != nil {
		return nil, fmt.Errorf("open the metadata of the build cache: %w", err)
	}

	content := snapshot.NewContentStore(meta.ContentStore(), namespace)
	return &store{
		db: db,
		opt: base.WorkerOpt{
			ID:               id,
			Root:             root,
			MetadataStore:    cache,
			Executor:         exe,
			Labels:           map[string]string{},
			NetworkProviders: nets,
			Snapshotter:      snapshot.NewSnapshotter(name, meta.Snapshotter(name), namespace, nil),
			ContentStore:     content,
			Applier:          apply.NewFileSystemApplier(content),
			Differ:           walking.NewWalkingDiff(content),
			RegistryHosts:    hosts,
			Platforms:        []ocispecs.Platform{platforms.Normalize(platforms.DefaultSpec())},
			LeaseManager:     leaseutil.WithNamespace(metadata.NewLeaseManager(meta), namespace),
			GarbageCollect:   meta.GarbageCollect,
			MountPoolRoot:    filepath.Join(root, "cachemounts"),
			GCPolicy:         []client.PruneInfo{{All: true, MaxUsedSpace: most}},
		},
	}, nil
}

// snapshotter returns overlayfs if the kernel supports it in user namespaces,
// otherwise native, which copies all files for each layer.
func snapshotter(dir string) (name string, s snapshots.Snapshotter, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", nil, fmt.Errorf("create the directory of the build cache: %w", err)
	}

	if err := overlayutils.Supported(dir); err == nil {
		root := filepath.Join(dir, "overlayfs", "snapshots")
		records, err := storage.NewMetaStore(filepath.Join(root, "metadata.db"), func(o *bbolt.Options) error { o.NoSync = true; return nil })
		if err != nil {
			return "overlayfs", nil, err
		}
		s, err = overlay.NewSnapshotter(root, overlay.WithMetaStore(records))
		return "overlayfs", s, err
	}

	s, err = native.NewSnapshotter(filepath.Join(dir, "native", "snapshots"))
	return "native", s, err
}

// newExecutor returns an executor that runs build steps with runc, in the
// cgroup and network of this container.
func newExecutor(dir, runc string, nets map[pb.NetMode]network.Provider) (executor.Executor, error) {
	exe, err := runcexecutor.New(
		runcexecutor.Opt{Root: dir, CommandCandidates: []string{runc}, Rootless: true, ProcessMode: oci.ProcessSandbox}, nets)
	if err != nil {
		return nil, fmt.Errorf("prepare the execution of build steps: %w", err)
	}
	return exe, nil
}

func (s *store) close() error { return s.db.Close() }
