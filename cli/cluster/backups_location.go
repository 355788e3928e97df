package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newBackupsLocation(st *cmdutil.Streams) *cobra.Command {
	var r api.BackupLocationRequest
	cmd := &cobra.Command{
		Use:     "location [LOCATION]",
		Aliases: []string{"place"},
		Short:   "Show or change where backups go",
		Args:    cmdutil.RangeArgs(0, 1, "LOCATION"),
		Long: `Show where backups go, or change that while the cluster runs. LOCATION is a directory,
s3://BUCKET/PREFIX or sftp://USER@HOST/PATH. Directories and files are on the brain's machine.

The brain tests the new location, copies the existing backups there, and then switches. Nothing is
deleted at the old one. If the command is interrupted, run it again: it skips what has been copied.

If backups are missing from their location, as when a disk isn't mounted, no new ones are made until
they are back. If they are gone for good, --start-over lets backups begin again there.`,
		Example: st.Program + " volume backups location /mnt/usb/lattice\n" +
			st.Program + " volume backups location s3://backups/lattice --s3-credentials /etc/lattice/s3\n" +
			st.Program + " volume backups location --start-over",
	}

	fl := cmd.Flags()
	fl.StringVar(&r.S3Endpoint, "s3-endpoint", "", "`URL` of the S3 service (default: Amazon's)")
	fl.StringVar(&r.S3Credentials, "s3-credentials", "", "`FILE` with the S3 access key, in the format of ~/.aws/credentials")
	fl.StringVar(&r.SFTPKey, "sftp-key", "", "`FILE` with the private SSH key (default: ~/.ssh/id_ed25519)")
	fl.StringVar(&r.SFTPKnownHosts, "sftp-known-hosts", "", "`FILE` with the server's host key (default: ~/.ssh/known_hosts)")
	fl.BoolVar(&r.NoCopy, "no-copy", false, "leave the existing backups behind, and use what LOCATION has")
	fl.BoolVar(&r.StartOver, "start-over", false, "accept that missing backups are gone, and make new ones at the same location")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		if len(args) == 1 {
			r.Location = args[0]
		}
		changes := len(args) == 1 || r != api.BackupLocationRequest{}
		if err := r.Validate(); err != nil && changes {
			return cmdutil.UsageError(cmd, "%v", err)
		}

		before, err := c.BackupStatus(ctx)
		if err == nil && before.Location == "" {
			err = app.Forbidden("only an admin can see or change it")
		}
		if err != nil {
			return fmt.Errorf("get the location of backups: %w", err)
		}

		if changes {
			if err := changeLocation(ctx, st, c, r); err != nil {
				return fmt.Errorf("change the location of backups: %w", err)
			}
		}

		now := cmp.Or(r.Location, before.Location)
		switch {
		case *out != cmdutil.AsTable:
			return out.Encode(st.Out, map[string]string{"location": now})
		case !changes:
			fmt.Fprintln(st.Out, now)
			return nil
		}

		st.Success(now, "Backups go to %s.", now)
		if now != before.Location && len(before.Repositories) > 0 {
			st.Info("Nothing was deleted in %s, but Lattice no longer uses it.", before.Location)
		}
		if r.NoCopy || r.StartOver {
			st.Info("To make new backups now, run: %s volume backup --cluster", st.Program)
		}
		return nil
	})
	return cmd
}

func changeLocation(ctx context.Context, st *cmdutil.Streams, c *client.Client, r api.BackupLocationRequest) error {
	if !r.StartOver {
		st.Info("Preparing %s. The switch waits for backups and restores that are running.", r.Location)
	}
	return c.ChangeBackupLocation(ctx, r, showVolumeProgress(st, "the backups"))
}
