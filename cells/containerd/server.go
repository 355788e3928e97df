package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/introspection"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/metadata"
	v2 "github.com/containerd/containerd/v2/core/runtime/v2"
	"github.com/containerd/containerd/v2/core/sandbox"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/containerd/v2/pkg/timeout"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/containerd/v2/plugins/services"
	"github.com/containerd/errdefs"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"

	"lattice/internal/atomicfile"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	diffapi "github.com/containerd/containerd/api/services/diff/v1"
	imagesapi "github.com/containerd/containerd/api/services/images/v1"
	namespacesapi "github.com/containerd/containerd/api/services/namespaces/v1"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
)

// maxSocketDir is the longest path that containerd accepts for the directory of
// the shims' sockets, because a socket path is limited to 108 bytes.
const maxSocketDir = 42

// sharedState contains the state directories of the installations on this host.
const sharedState = "/run/lattice"

// A server is containerd's server inside this process. It initializes the
// plugins itself, because containerd's own server would listen on gRPC,
// register global metrics and continue when a plugin fails.
type server struct {
	root        string
	address     string // the names of the shims' sockets are derived from it; nothing listens there
	shimSockets string
	plugins     *plugin.Set
	stop        context.CancelFunc // stops the background work of the plugins
}

// startServer initializes the plugins, and connects to the running shims.
func startServer(ctx context.Context, root, state string, log *slog.Logger) (_ *server, err error) {
	if err := atomicfile.MkdirAll(root, 0o700); err != nil {
		return nil, fmt.Errorf("create containerd's directory: %w", err)
	}
	if err := openToUsers(state, sharedState); err != nil {
		return nil, fmt.Errorf("prepare the state directory: %w", err)
	}

	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	s := &server{
		root:        root,
		address:     filepath.Join(state, "grpc.sock"),
		shimSockets: filepath.Join(state, "s"),
		plugins:     plugin.NewPluginSet(),
		stop:        stop,
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close(log))
		}
	}()
	if len(s.shimSockets) > maxSocketDir {
		return nil, fmt.Errorf("the path of directory %s is too long for the sockets in it: use one with at most %d characters",
			state, maxSocketDir-2)
	}

	// Without a timeout, a second process with the same directories would wait
	// forever.
	timeout.Set("io.containerd.timeout.bolt.open", lockWait)

	shims := &v2.ShimConfig{SocketDir: s.shimSockets}
	for _, reg := range registry.Graph(func(*plugin.Registration) bool { return false }) {
		if err := s.init(ctx, reg, root, state, shims); err != nil {
			return nil, err
		}
	}
	if err := s.createSandbox(ctx); err != nil {
		return nil, fmt.Errorf("record containerd's sandbox: %w", err)
	}
	return s, nil
}

// createSandbox creates the record of sandboxID if it isn't there.
func (s *server) createSandbox(ctx context.Context) error {
	db, err := s.plugins.Get(plugins.MetadataPlugin, "bolt").Instance()
	if err != nil {
		return err
	}
	_, err = metadata.NewSandboxStore(db.(*metadata.DB)).Create(ctx, sandbox.Sandbox{ID: sandboxID})
	if errdefs.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// shimAddress returns the address of the shim with this ID, as unix://PATH.
func (s *server) shimAddress(id string) (string, error) {
	ctx := namespaces.WithNamespace(context.Background(), namespace) // it only carries that
	return shim.CreateSocketAddress(ctx, s.shimSockets, s.address, id, false)
}

// openToUsers creates the directory state, and lets all users traverse it: the users of containers must reach their
// root file system there. Of the directories above, only own and newly created directories are changed.
func openToUsers(state, own string) error {
	for _, dir := range parents(state) {
		err := os.Mkdir(dir, 0o711)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}

		created := err == nil
		info, err := os.Stat(dir)
		switch {
		case err != nil:
			return err
		case info.Mode()&0o001 != 0:
		case created || dir == own || dir == state: // the umask, or another role, made it private
			if err := os.Chmod(dir, 0o711); err != nil {
				return err
			}
		default:
			return fmt.Errorf(
				"containers can't start in %s, because only some users may enter %s: allow it with `chmod o+x %s`, or set another --state-dir",
				state, dir, dir)
		}
	}

	return nil
}

// parents returns the absolute path dir and the directories above it, the outermost
// first.
func parents(dir string) []string {
	if dir == filepath.Dir(dir) {
		return nil
	}
	return append(parents(filepath.Dir(dir)), dir)
}

func (s *server) init(ctx context.Context, reg plugin.Registration, root, state string, shims *v2.ShimConfig) error {
	uri := reg.URI()
	ic := plugin.NewContext(ctx, s.plugins, map[string]string{
		plugins.PropertyRootDir:      filepath.Join(root, uri),
		plugins.PropertyStateDir:     filepath.Join(state, uri),
		plugins.PropertyGRPCAddress:  s.address,
		plugins.PropertyTTRPCAddress: s.address,
	})

	ic.RegisterReadiness = func() func() { return func() {} }
	ic.Config = reg.Config
	if reg.Type == plugins.ShimPlugin {
		ic.Config = shims
	}
	if reg.Type == plugins.RuntimePluginV2 {
		reg.InitFn = withFullSpecs(reg.InitFn)
	}

	p := reg.Init(ic)
	if err := s.plugins.Add(p); err != nil {
		return fmt.Errorf("start containerd: %w", err)
	}

	switch err := p.Err(); {
	case err == nil:
		return nil
	case reg.Type == plugins.SnapshotPlugin || plugin.IsSkipPlugin(err):
		return nil // one snapshotter is enough, see pickSnapshotter
	case errors.Is(err, os.ErrDeadlineExceeded) || err.Error() == "timeout":
		return fmt.Errorf("start containerd in %s: another process is using this directory", root)
	default:
		return fmt.Errorf("start containerd's %s: %w", uri, err)
	}
}

// close stops the server. Shims and containers keep running.
func (s *server) close(log *slog.Logger) error {
	var errs []error
	s.stop()
	for _, p := range slices.Backward(s.plugins.GetAll()) {
		i, err := p.Instance()
		if c, ok := i.(io.Closer); ok && err == nil {
			log.Debug("closing plugin", "reason", p.Registration.URI())
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// client returns a client that calls the plugins directly, without gRPC. Unpacked layers are added to intact.
func (s *server) client(intact *sync.Map, opts ...client.Opt) (*client.Client, error) {
	get := func(t plugin.Type, id string) any {
		if p := s.plugins.Get(t, id); p != nil {
			if i, err := p.Instance(); err == nil {
				return i
			}
		}
		return nil
	}

	svc := func(id string) any { return get(plugins.ServicePlugin, id) }
	events, ok1 := get(plugins.EventPlugin, "exchange").(client.EventService)
	lease, ok2 := get(plugins.LeasePlugin, "manager").(leases.Manager)
	blobs, ok3 := svc(services.ContentService).(content.Store)
	images, ok4 := svc(services.ImagesService).(imagesapi.ImagesClient)
	snaps, ok5 := svc(services.SnapshotsService).(map[string]snapshots.Snapshotter)
	ctrs, ok6 := svc(services.ContainersService).(containersapi.ContainersClient)
	tasks, ok7 := svc(services.TasksService).(tasksapi.TasksClient)
	diff, ok8 := svc(services.DiffService).(diffapi.DiffClient)
	ns, ok9 := svc(services.NamespacesService).(namespacesapi.NamespacesClient)
	intro, ok10 := svc(services.IntrospectionService).(introspection.Service)
	if !(ok1 && ok2 && ok3 && ok4 && ok5 && ok6 && ok7 && ok8 && ok9 && ok10) {
		return nil, fmt.Errorf("start containerd: a service is missing: %w", errdefs.ErrUnavailable)
	}

	syncing := map[string]snapshots.Snapshotter{}
	for name, inner := range snaps {
		syncing[name] = syncingSnapshotter{inner, s.root, intact}
	}

	return client.New("", append(opts, client.WithServices(
		client.WithEventService(events),
		client.WithLeasesService(lease),
		client.WithContentStore(blobs),
		client.WithImageClient(images),
		client.WithSnapshotters(syncing),
		client.WithContainerClient(ctrs),
		client.WithTaskClient(tasks),
		client.WithDiffClient(diff),
		client.WithNamespaceClient(ns),
		client.WithIntrospectionService(intro),
	))...)
}
