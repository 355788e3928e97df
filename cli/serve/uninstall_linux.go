package serve

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/node/brain"
	"lattice/node/cell"
	"lattice/node/host/install"
)

func newUninstall(st *cmdutil.Streams) *cobra.Command {
	var deleteData bool
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Uninstall Lattice and stop all its containers",
		Long: `Remove what '` + st.Program + ` install' installed on this machine: service, settings, firewall and
program, and all containers with their network. Data is kept for a later installation unless
--delete-data is given. To move apps to other machines without downtime, drain the cell first.`,
		Example: st.Program + " cell drain cell-2    # on any machine\nsudo lattice uninstall --delete-data",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().BoolVar(&deleteData, "delete-data", false, deleteDataHelp)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if os.Geteuid() != 0 {
			return app.Invalid("uninstalling needs root: use sudo")
		}
		return uninstall(context.WithoutCancel(cmd.Context()), st, deleteData)
	}
	return cmd
}

func uninstall(ctx context.Context, st *cmdutil.Streams, deleteData bool) error {
	if !install.Installed() {
		st.Info("Nothing to uninstall: %s doesn't exist.", install.Unit)
		return nil
	}

	cfg, err := (&nodeFlags{}).read()
	if err != nil {
		return err
	}

	common := cfg.Brain.Common
	common.LogLevel = max(common.LogLevel, slog.LevelWarn)
	offer, err := brain.Access(cfg.Brain) // before the data is gone
	if err != nil {
		return err
	}

	note := brainsNote(common)
	if err := install.Remove(ctx, st.Info); err != nil {
		return err
	}
	if err := cell.Down(ctx, common, deleteData, logger(common), st.Info); err != nil {
		return err
	}
	if err := forgetTargets(ctx, st, offer); err != nil {
		return err
	}

	_ = os.Remove(filepath.Dir(common.StateDir)) // fails if another installation uses it
	if err := install.RemoveBinary(); err != nil {
		return err
	}
	if deleteData {
		st.Info("Lattice was uninstalled completely.")
	} else {
		st.Info("Lattice was uninstalled. Its data is still in %s.", common.DataDir)
	}
	if note != "" {
		st.Info("%s", note)
	}
	return nil
}
