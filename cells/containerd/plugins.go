package containerd

// The plugins of containerd that a cell needs. Each registers itself when imported. Others (CRI, NRI, metrics, gRPC,
// transfer, sandboxes…) are left out, and so cost no memory. gc_scheduler.go has our own scheduler of garbage collections.
import (
	_ "github.com/containerd/containerd/v2/core/runtime/v2"                  // shims and tasks
	_ "github.com/containerd/containerd/v2/plugins/diff/walking/plugin"      // unpacks layers
	_ "github.com/containerd/containerd/v2/plugins/events"                   // within the process
	_ "github.com/containerd/containerd/v2/plugins/leases"                   // protect new content from gc
	_ "github.com/containerd/containerd/v2/plugins/metadata"                 // the database
	_ "github.com/containerd/containerd/v2/plugins/services/containers"      // the client's side of each service
	_ "github.com/containerd/containerd/v2/plugins/services/content"         //
	_ "github.com/containerd/containerd/v2/plugins/services/diff"            //
	_ "github.com/containerd/containerd/v2/plugins/services/events"          // receives events from the shims
	_ "github.com/containerd/containerd/v2/plugins/services/images"          //
	_ "github.com/containerd/containerd/v2/plugins/services/introspection"   // capabilities of the snapshotters
	_ "github.com/containerd/containerd/v2/plugins/services/namespaces"      //
	_ "github.com/containerd/containerd/v2/plugins/services/snapshots"       //
	_ "github.com/containerd/containerd/v2/plugins/services/tasks"           //
	_ "github.com/containerd/containerd/v2/plugins/services/warning"         // required by other plugins
	_ "github.com/containerd/containerd/v2/plugins/snapshots/native/plugin"  // used if overlayfs is not supported
	_ "github.com/containerd/containerd/v2/plugins/snapshots/overlay/plugin" //
)
