package containerd

import (
	"context"
	"path/filepath"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/runtime"
	v2 "github.com/containerd/containerd/v2/core/runtime/v2"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/containerd/plugin"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// A container's environment has secrets, and containerd keeps the spec in a database on the disk. So the database gets
// a spec without the environment. The full spec goes straight to the container's bundle, which is in the state
// directory and thus in memory.

// withoutEnv returns a shallow copy of spec for containerd's database.
func withoutEnv(spec *specs.Spec) *specs.Spec {
	out := *spec
	process := *spec.Process
	out.Process = &process
	process.Env = nil
	return &out
}

type fullSpecKey struct{}

// withFullSpec returns the context for creating a task with spec, instead of the spec in the database.
func withFullSpec(ctx context.Context, spec *specs.Spec) context.Context {
	return context.WithValue(ctx, fullSpecKey{}, spec)
}

// A taskManager is containerd's, except that it obeys withFullSpec.
type taskManager struct{ *v2.TaskManager }

// withFullSpecs wraps the function that creates containerd's task manager.
func withFullSpecs(create func(*plugin.InitContext) (any, error)) func(*plugin.InitContext) (any, error) {
	return func(ic *plugin.InitContext) (any, error) {
		m, err := create(ic)
		if err != nil {
			return nil, err
		}
		return taskManager{m.(*v2.TaskManager)}, nil
	}
}

// Create implements runtime.PlatformRuntime.
func (m taskManager) Create(ctx context.Context, id string, opts runtime.CreateOpts) (_ runtime.Task, err error) {
	if spec := ctx.Value(fullSpecKey{}); spec != nil {
		if opts.Spec, err = typeurl.MarshalAny(spec); err != nil {
			return nil, err
		}
	}
	return m.TaskManager.Create(ctx, id, opts)
}

// fullSpec returns the spec of a container with its environment. If the container has no task, the error
// may be fs.ErrNotExist.
func (r *Runtime) fullSpec(ctx context.Context, c client.Container) (*specs.Spec, error) {
	if r.server == nil {
		return c.Spec(ctx)
	}
	return oci.ReadSpec(filepath.Join(r.bundleDir(), c.ID(), oci.ConfigFilename))
}
