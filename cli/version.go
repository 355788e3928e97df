package cli

import (
	"cmp"
	"errors"
	"fmt"

	"lattice/api"
	"lattice/app"
	"lattice/cli/cmdutil"

	"github.com/spf13/cobra"
)

func newVersion(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Aliases: []string{"vr"},
		Short:   "Show the versions of this program and the brain",
		Example: st.Program + " version",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		v := struct {
			Client string `json:"client"`
			Server string `json:"server,omitempty"`
		}{Client: cmdutil.CurrentVersion()}
		var info api.Info
		b, err := cmdutil.Client()
		if err == nil {
			info, err = b.Info(cmd.Context())
			v.Server = info.Version
		}

		switch {
		case *out != cmdutil.AsTable:
			if err := out.Encode(st.Out, v); err != nil {
				return err
			}
		case st.Quiet:
			fmt.Fprintln(st.Out, v.Client)
		default:
			var t cmdutil.Table
			t.Row("Client:", v.Client)
			t.Row("Server:", cmp.Or(v.Server, "unknown"))
			t.Write(st.Out)
		}

		switch {
		case err == nil:
			warnSkew(st, info)
		case errors.Is(err, cmdutil.ErrNoTarget): // the client's version is still useful
			st.Info("You aren't logged in to any cluster.")
			return nil
		}
		return err
	}
	return cmd
}

// warnSkew warns if the brain's version differs from this program's, and says which of them to upgrade.
func warnSkew(st *cmdutil.Streams, brain api.Info) {
	own := cmdutil.CurrentVersion()
	if own == brain.Version {
		return
	}

	advice := "'" + st.Program + " sync' updates this program"
	if brain.Protocol.Lacks(app.CurrentProtocol) {
		advice = "upgrade the brain"
	}
	st.Warn("%s is version %s, but the brain is %s: %s", st.Program, own, brain.Version, advice)
}
