// Command shim is containerd's shim for runc, with one shortcut: it lets a created
// container run without starting runc once more. That saves a third of runc's CPU
// time. Lattice also works with the original, whose name it has.
package main

import (
	"context"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	_ "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task/plugin" // the task service
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/containerd/v2/plugins"
	runc "github.com/containerd/go-runc"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
)

func main() {
	registry.Register(&plugin.Registration{
		Type:     "lattice.shim.v1",
		ID:       "start",
		Requires: []plugin.Type{plugins.TTRPCPlugin}, // the task service sets the monitor
		InitFn: func(*plugin.InitContext) (any, error) {
			runc.Monitor = monitor{runc.Monitor}
			return runc.Monitor, nil
		},
	})
	shim.RunShim(context.Background(), manager.NewShimManager("io.containerd.runc.v2"))
}
