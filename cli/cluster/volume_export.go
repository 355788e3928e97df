package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/apply/export"
	"lattice/cli/cmdutil"
)

func newVolumeExport(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export VOLUME DIRECTORY",
		Short: "Copy the files of a project's volume into a new directory",
		Long: `Copy the files of a project's volume into a new directory on this machine. The volume isn't changed.
Stop the services that write to it first. Use - for a tar stream on standard output, which 'volume import' reads.

As root, the files keep their owners, except that the container's root becomes the owner of the directory above. In the
volume of a host path, it becomes nobody. For other users, the files belong to them. No file gets a setuid or setgid bit.

VOLUME is a name or an ID from 'volumes'. For a volume of a single app, use 'cp'.`,
		Example: st.Program + " volume export data.shop ./data\n" + st.Program + " volume export data.shop - | gzip > data.tar.gz",
		Args:    cmdutil.RangeArgs(2, 2, "VOLUME and DIRECTORY"),
	}

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		all, err := currentVolumes(ctx, c)
		if err != nil {
			return err
		}
		found, err := findVolumes(st, all, args[0])
		if err != nil {
			return err
		}
		if len(found) > 1 {
			return cmdutil.UsageError(cmd, "%s has several volumes: name one, such as %s", args[0], found[0].VolumeKey)
		}

		v := found[0]
		if args[1] == "-" {
			return export.ToArchive(ctx, st.Engine(c), v, st.Out)
		}

		st.Info("Exporting %s…", v.VolumeKey)
		if err := export.ToDirectory(ctx, st.Engine(c), v, args[1]); err != nil {
			return err
		}
		st.Success(args[1], "Exported the volume %s to %s.", v.VolumeKey, args[1])
		return nil
	})
	return cmd
}
