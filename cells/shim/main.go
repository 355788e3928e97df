// Command lattice-shim supervises containers, and outlives lattice. It is containerd's
// shim for runc, with three changes that each save a process:
//
//   - It writes the output of its containers to their logs itself. See logger.
//   - It lets a created container run without starting runc once more. See monitor.
//   - It doesn't run runc to clean up after a container that is gone already. See cleaner.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	"github.com/containerd/containerd/v2/pkg/shim"
)

func main() {
	// The cell starts a shim with -namespace NAME -id ID -address PATH. containerd only runs it to clean up, or for its version.
	if len(os.Args) != 7 || os.Args[1] != "-namespace" {
		shim.RunShim(context.Background(), cleaner{manager.NewShimManager("io.containerd.runc.v2")})
	} else if err := serve(os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "lattice-shim:", err)
		os.Exit(1)
	}
}
