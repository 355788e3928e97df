package serve

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/diagnose/doctor"
	"lattice/node/cell"
	"lattice/node/host/systemd"
)

// newFirewallRules returns the command of the service that install adds beside a brain, which may
// not change firewalls itself.
func newFirewallRules(*cmdutil.Streams) *cobra.Command {
	var f nodeFlags
	cmd := &cobra.Command{
		Use:    "firewall-rules",
		Hidden: true,
		Short:  "Keep the rules that a brain needs in the firewalls of this machine",
		Args:   cmdutil.RangeArgs(0, 0, ""),
	}
	f.register(cmd.Flags())

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := f.read()
		if err != nil {
			return err
		}

		k := cell.NewDelegateFirewall(cfg.Brain.Common, logger(cfg.Brain.Common))
		if k == nil {
			return errors.New("changing firewalls needs root: use sudo")
		}

		k.ServeDelegate()
		if err := systemd.Ready(); err != nil {
			return err
		}
		return k.Run(cmd.Context())
	}
	return cmd
}

// printFirewall says which ports other firewalls keep closed, and how to open them.
func printFirewall(st *cmdutil.Streams, f app.Firewall) {
	if problem := doctor.FirewallProblem(f); problem != "" {
		st.Warn("%s", problem)
	}
	if len(f.Closed) == 0 {
		return
	}

	st.Info("\nThis machine's firewall (%s) keeps other machines out. To let them in, run as root:", strings.Join(f.Names, ", "))
	for _, c := range f.Closed {
		st.Info("  %s  # for %s", c.Command, c.For)
	}
}
