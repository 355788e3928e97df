package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/cli/cmdutil"
)

func newUserInvite(st *cmdutil.Streams) *cobra.Command {
	var f rightsFlags
	cmd := &cobra.Command{
		Use:   "invite NAME",
		Short: "Invite somebody, with a command and a link that work once",
		Long: `Add a user, and print their invitation as a command and as a link. It works once, within a week, and
lets them choose their own password. Anyone who has it can log in as that user, so send it privately.

Inviting somebody again replaces an invitation that they haven't used. With --reset, a user who has lost
their token and password gets one, too.`,
		Example: st.Program + " user invite ann --project shop\n" + st.Program + " user invite bob --role admin\n" +
			st.Program + " user invite ann --reset",
		Args: cmdutil.RangeArgs(1, 1, "NAME"),
	}

	f.register(cmd, "(default: viewer, or editor with --project)")
	reset := cmd.Flags().Bool("reset", false, "invite an existing user; accepting replaces their token and password")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		info, err := c.Info(ctx)
		if err != nil {
			return err
		}

		rights := f.rights()
		invitation, err := c.Invite(ctx, api.InvitationRequest{Name: args[0], Role: rights.Role, Projects: rights.Projects, Reset: *reset})
		if err != nil {
			return userError(st, fmt.Errorf("invite %s: %w", args[0], err))
		}
		warnOfLeftovers(ctx, st, c, invitation.UserStatus)

		address := addressForOthers(c, info)
		command := "ltc login " + address + " --invitation " + invitation.Code
		link := cmp.Or(info.DashboardURL, address) + "/#invite=" + invitation.Code
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, struct {
				api.Invitation
				Command string `json:"command"`
				Link    string `json:"link"`
			}{invitation, command, link})
		}

		st.Info("%s is invited as %s. The invitation expires at %s. Send them this command:\n",
			invitation.Name, rightsText(invitation.UserStatus), cmdutil.LocalTime(invitation.InvitedUntil))
		fmt.Fprintln(st.Out, command)
		if st.Quiet {
			return nil
		}

		st.Info("\nor this link. Only one of them can be used, once.\n")
		fmt.Fprintln(st.Out, link)
		if info.DashboardURL == "" {
			st.Info("\nBrowsers will warn about the link's certificate until the cluster has ACME or your own certificate: see "+
				"'%s cluster set --help'. The command needs neither.", st.Program)
		}
		cmdutil.NoteLocalOnly(st, info.IsLocalOnly)
		return nil
	})
	return cmd
}

// addressForOthers returns the URL at which other people reach the API: the client's own, unless that only works on this machine.
func addressForOthers(c *client.Client, info api.Info) string {
	own := c.URL()
	if t, err := cmdutil.CurrentTarget(); err == nil { // the client may have switched from a name or floating address to a brain
		own = t.URL
	}

	u, err := url.Parse(own)
	if err != nil {
		return own
	}
	if ip, _ := netip.ParseAddr(u.Hostname()); ip.IsLoopback() || strings.HasSuffix("."+u.Hostname(), ".localhost") {
		return cmp.Or(info.APIURL, own)
	}
	return own
}
