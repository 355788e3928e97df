package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/log"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/diskspace"
)

// namespace is the containerd namespace of all containers. It matters if
// containerd is shared with others.
const namespace = "lattice"

// Config configures a Runtime. All directories must be absolute paths.
type Config struct {
	Root    string        // for data that must survive a reboot
	State   string        // for other data, such as /run/lattice/1a2b3c4d; at most 40 characters, and the last part must be unique on the host
	Bin     string        // contains runc, lattice-shim, lattice-helper and lattice-init, see Unpack
	LogRoot string        // the output of a container goes to LogRoot/GUID
	Network cells.Network // nil: containers only have a loopback interface

	// Address is the gRPC socket of an external containerd. Empty: run
	// containerd in this process.
	Address string

	// Registry returns the URL and the transport of the brain's registry. All images are pulled through that registry;
	// the original registry is named in the query parameter ns, as with containerd's registry mirrors. A build that Open
	// takes over may cause a call before Open returns. The field may be nil if containers are only stopped and removed.
	Registry func() (*url.URL, http.RoundTripper)

	Disk *diskspace.Keeper // makes room for pulls; may be nil

	// OpenGranted checks a volume's grant and returns a handle to the volume's source. The field may be nil if no host
	// mount has a grant.
	OpenGranted func(project string, v app.Volume) (*os.File, error)

	BuildCacheMB int // size of the cache for Dockerfile builds
	MemoryMB     int // limit for all containers together; 0 leaves the limit as it is

	// Bundled contains images that need no registry, by name, as OCI archives.
	// An archive is opened on first use of the image.
	Bundled map[string]func() (io.ReadCloser, error)

	Log *slog.Logger
}

// Runtime implements cells.Runtime with containerd.
type Runtime struct {
	cfg         Config
	id          string    // names the parent cgroup, unique on the host
	server      *server   // nil if Config.Address is set
	shims       *shimPool // nil with an external containerd, which starts a shim for each container
	client      *client.Client
	snapshotter string
	logger      *log.Entry // receives containerd's log messages

	memoryBudget int64 // the limit of all containers together, in bytes; 0: none

	outdated map[string]bool // by GUID, see findOutdated; constant after Open

	images   *imageCache
	ids      *idRanges
	sockets  registrySockets
	appArmor appArmor

	starting       atomic.Int32 // number of calls of Start
	prewarming     sync.Mutex   // held by prewarmCgroups
	unpacking      sync.Mutex   // held while lattice-builder is unpacked
	pinnedRoots    sync.Map     // by GUID: *os.File, see pinRootfs
	unsavedExits   sync.Map     // by GUID: cells.Exit, see saveExit
	checking       sync.Mutex   // held while an unpacked layer is checked
	scanning       sync.Mutex   // held while all blobs are checked; guards blobsDropped
	blobsDropped   time.Time    // when damaged blobs were last deleted
	intactLayers   sync.Map     // by chain ID, see dropDamagedLayers
	intactBlobs    sync.Map     // by digest.Digest, see checkBlob
	awaitingClient sync.Map     // by GUID: *attachment, see attachEarly
	volumeLocks    sync.Map     // by directory: *sync.Mutex, held while a volume is prepared

	usages    idleCache[cells.Usage]
	listeners idleCache[[]app.Listener]
}

var _ cells.Runtime = (*Runtime)(nil)

// Open starts containerd in this process, restores the containers that are still running, and removes anything that a
// crash left half created. Open also restores the Network with the addresses and ports of the remaining containers.
//
// A process can use one Runtime at a time, because containerd keeps the directory for temporary mounts in a global
// variable.
func Open(ctx context.Context, cfg Config) (_ *Runtime, err error) {
	r := &Runtime{
		cfg:    cfg,
		id:     filepath.Base(cfg.State),
		logger: newLogger(cfg.Log),
		images: newImageCache(),
		ids:    newIDRanges(cfg.State),

		sockets: registrySockets{servers: map[string]*http.Server{}},
	}

	for _, name := range []string{runcName, shimName, helperName, initName} {
		if _, err := os.Stat(filepath.Join(cfg.Bin, name)); err != nil {
			return nil, fmt.Errorf("open container runtime: %w", err)
		}
	}

	ctx = r.context(ctx)
	if err := r.resetIfDamaged(ctx); err != nil {
		return nil, err
	}

	exits, err := r.missedExits(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()

	if err := r.killOrphanShims(); err != nil {
		return nil, err
	}
	if r.snapshotter, err = r.pickSnapshotter(ctx); err != nil {
		return nil, err
	}
	if err := r.prepareDirs(); err != nil {
		return nil, err
	}

	if err := r.releaseUnfinished(ctx); err != nil { // as on a full disk
		cfg.Log.Warn("can't delete what an earlier process has left unfinished", "err", err)
	}
	if err := r.killLeftoverExecs(ctx); err != nil {
		return nil, err
	}

	r.chooseMemoryLimit()
	r.appArmor.load(ctx) // so that a problem is reported before the first container starts
	if err := r.restoreKeptIDs(ctx); err != nil {
		return nil, err
	}
	return r, r.restoreContainers(ctx, exits)
}

// Close stops containerd but leaves the containers running. Call Close when the process ends: the connections to the
// shims stay open until then, because closing the connections would stop the containers.
func (r *Runtime) Close() error {
	for guid := range r.pinnedRoots.Range {
		r.unpinRootfs(guid.(string))
	}

	err := errors.Join(r.client.Close(), r.closeRegistrySockets())
	if r.server != nil {
		err = errors.Join(err, r.shims.close(), r.server.close(r.cfg.Log))
	}
	if err != nil {
		return fmt.Errorf("close container runtime: %w", err)
	}
	return nil
}

func (r *Runtime) connect(ctx context.Context) (err error) {
	opts := []client.Opt{
		client.WithDefaultNamespace(namespace),
		client.WithDefaultRuntime(filepath.Join(r.cfg.Bin, shimName)),
	}
	if r.cfg.Address != "" {
		if r.client, err = client.New(r.cfg.Address, opts...); err != nil {
			return fmt.Errorf("connect to containerd at %s: %w", r.cfg.Address, err)
		}
		if _, err := r.client.Version(ctx); err != nil {
			return errors.Join(fmt.Errorf("connect to containerd at %s: %w", r.cfg.Address, err), r.client.Close())
		}
		return nil
	}

	if r.server, err = startServer(ctx, r.cfg.Root, r.cfg.State, r.cfg.Log); err != nil {
		return err
	}
	if r.client, err = r.server.client(&r.intactLayers, opts...); err == nil {
		r.shims, err = openShimPool(r.server, filepath.Join(r.cfg.Bin, shimName), filepath.Join(r.cfg.State, "shims"))
	}
	if err != nil {
		return errors.Join(err, r.server.close(r.cfg.Log))
	}
	return nil
}

// prepareDirs creates the directories of this package, and unmounts images that
// an earlier process was reading when it died.
func (r *Runtime) prepareDirs() error {
	temp := filepath.Join(r.cfg.Root, "mounts")
	for _, dir := range []string{filepath.Join(r.cfg.Root, "containers"), temp, r.cfg.LogRoot} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("create directory for containers: %w", err)
		}
	}

	if err := mount.SetTempMountLocation(temp); err != nil {
		return fmt.Errorf("set directory for mounts: %w", err)
	}
	if err := r.removeHostMounts(""); err != nil {
		return fmt.Errorf("remove old mounts of the host's directories: %w", err)
	}

	warnings, err := mount.CleanupTempMounts(0)
	if err = errors.Join(append(warnings, err)...); err != nil {
		return fmt.Errorf("remove old mounts: %w", err)
	}
	return nil
}

// context returns ctx with the namespace and the logger that containerd
// expects.
func (r *Runtime) context(ctx context.Context) context.Context {
	return namespaces.WithNamespace(log.WithLogger(ctx, r.logger), namespace)
}

// containerDir is the directory for a container's own files, apart from its
// snapshot.
func (r *Runtime) containerDir(guid string) string {
	return filepath.Join(r.cfg.Root, "containers", guid)
}
