package serve

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/node/host/install"
	"lattice/node/run"
)

func newRecover(st *cmdutil.Streams) *cobra.Command {
	var f nodeFlags
	var yes, rotateKeys bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Make this the only brain, after the others were lost or stolen",
		Long: `Make the brain of this machine the only one of its cluster, when so many brains are lost for
good that the rest have no majority. If they may come back, wait instead: apps keep running.

The brain continues with its own copy of the state, which can lack the last changes. The command
says when that copy was last changed, and which images are missing. Cells refuse the former brains
from then on. Running apps aren't affected. An installed service is stopped and started again.

If a brain's machine or disk was stolen, add --rotate-keys. It works on any brain that you still
have, with or without a majority. It replaces the store's key, both CAs, the admin token, all join
tokens, the gossip key and the SSH host key, and ends all logins. All other machines must then
join again. It can't replace your apps' secrets, and lists what else to change.`,
		Example: "sudo " + st.Program + " brain recover\nsudo " + st.Program + " brain recover --rotate-keys",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	f.register(cmd.Flags())
	cmd.Flags().BoolVar(&rotateKeys, "rotate-keys", false, "also replace the cluster's keys and tokens, because a brain was stolen")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := f.read()
		if err != nil {
			return err
		}
		if err := brain.CheckRecovery(cmd.Context(), cfg.Brain.Common, rotateKeys); err != nil {
			return err
		}

		question := "Make this the only brain of the cluster? This can't be undone."
		if rotateKeys {
			question = "Make this the only brain, and replace the cluster's keys? All other machines will have to join again."
		}
		if !yes && !st.CanPrompt() {
			return cmdutil.UsageError(cmd, "a recovery can't be undone: confirm it with --yes")
		}
		if !yes && !st.Confirm(question) {
			return cmdutil.Fail(cmdutil.ExitFailed, errors.New("nothing was changed"))
		}
		return recoverBrain(context.WithoutCancel(cmd.Context()), st, cfg.Brain, rotateKeys)
	}
	return cmd
}

func recoverBrain(ctx context.Context, st *cmdutil.Streams, cfg config.BrainConfig, rotateKeys bool) error {
	if err := run.CheckDataDir(cfg.DataDir); err != nil {
		return err
	}

	pid := run.LockOwner(cfg.DataDir)
	installed, err := (&nodeFlags{}).read()
	isService := err == nil && install.Installed() && installed.Brain.DataDir == cfg.DataDir && (pid == 0 || install.Active(ctx))
	if pid != 0 && !isService {
		return app.Invalid("Lattice is running: stop it with `kill %d`, which leaves apps running, and try again", pid)
	}

	if isService {
		st.Info("stopping lattice; apps keep running")
		if err := install.Stop(ctx); err != nil {
			return err
		}
	}

	done, err := brain.Recover(ctx, cfg.Common, rotateKeys)
	if err == nil {
		printRecovery(st, done, rotateKeys, filepath.Join(cfg.DataDir, "brain"))
	}
	if !isService {
		if err == nil {
			st.Info("\nNext: start Lattice as before.")
		}
		return err
	}
	if err := errors.Join(err, install.Start(ctx)); err != nil || !rotateKeys {
		return err
	}

	r, err := brain.Access(cfg)
	if err != nil {
		return err
	}
	return errors.Join(logIn(ctx, st, cmdutil.ClientProgram(), localTarget(r)), install.SaveClientAccess(r.Token, r.CA))
}

func printRecovery(st *cmdutil.Streams, r brain.Recovery, rotatedKeys bool, dir string) {
	st.Success("recovered", "This is now the only brain of its cluster.")
	if !r.LastChange.IsZero() {
		st.Warn("it has %s, as of the last change that it stored, at %s: any changes after that are missing; "+
			"'%[3]s list --strays' shows what they left running, and '%[3]s cluster adopt' adopts it",
			human.Count(r.Apps, "app"), cmdutil.LocalTime(r.LastChange), st.Program)
	}
	if len(r.MissingImages) > 0 {
		st.Warn("these images and files are missing, and must be pushed or built again:\n  %s", strings.Join(r.MissingImages, "\n  "))
	} else if !r.LastChange.IsZero() {
		st.Info("No images are missing.")
	}
	if len(r.Others) > 0 && !rotatedKeys {
		st.Info("No longer brains: %s. If they return, cells refuse them.", strings.Join(r.Others, ", "))
	}

	if rotatedKeys {
		st.Info(`
The cluster has new keys, and nothing that the stolen machine has gives access to it. Now:
  1. Let each cell join again, with a new token.
  2. On each other brain, stop Lattice, run 'mv %[1]s %[1]s.old', and let it join again.
  3. Give users new passwords or tokens with '%[2]s user', and clients the new CA.
  4. Change what the thief can read: apps' secrets and environment variables, services, registry
     logins, and credentials of log drains and S3. Revoke the former ACME certificates.`, dir, st.Program)
	}
}

// brainsNote returns a note for a user who stops a brain in a cluster with several brains, or "". Call brainsNote
// before the brain's data is deleted.
func brainsNote(c config.Common) string {
	self, others := brain.OtherBrains(c)
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("The other brains (%s) still depend on this one. If it won't be back, run 'ltc brain remove %s' on one of them, "+
		"or 'lattice brain recover' if they have no majority.", strings.Join(others, ", "), self)
}
