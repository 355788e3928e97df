// Command lattice-shim supervises containers, and outlives lattice. It is containerd's shim for runc, with three
// changes that each save a process:
//
//   - The shim itself writes the containers' output to their logs. See logger.
//   - A created container is started without running runc again. See monitor.
//   - runc isn't run to clean up after a container that is gone already. See cleaner.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	"github.com/containerd/containerd/v2/pkg/shim"
)

func main() {
	// The cell starts a shim with -namespace NAME -id ID -address PATH. containerd only runs the shim to clean up, or
	// for the version.
	if len(os.Args) != 7 || os.Args[1] != "-namespace" {
		shim.RunShim(context.Background(), cleaner{manager.NewShimManager("io.containerd.runc.v2")})
	} else if err := serve(os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "lattice-shim:", err)
		os.Exit(1)
	}
}
