package images

import (
	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// Commands returns the commands for images, builds and registries.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	return append(dropletCommands(st), newImages(st), newRegistry(st))
}
