package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newToken(st *cmdutil.Streams) *cobra.Command {
	cmd := newTokenCreate(st)
	cmd.Use = "token"
	cmd.Args = cmdutil.OnlySubcommands
	cmd.Short = "Manage the join tokens for new cells and brains"
	cmd.Long = `Create a token that lets cells join the cluster, and print it.

It is only shown once, because Lattice stores just a hash. A cell needs it only to join, and
then has its own certificate. A token expires after 24 hours unless --ttl is given.

A brain needs another kind of token, which --brain creates. It works once and for 10 minutes,
because it gives access to every secret of the cluster.`
	cmd.Example = st.Program + " token > join-token\n" +
		st.Program + " token create --ttl 10m --uses 1\n" +
		st.Program + " token create --brain\n" +
		st.Program + " token list\n" +
		st.Program + " token revoke 1a2b3c4d"
	cmd.AddCommand(newTokenCreate(st), newTokenList(st), newTokenRevoke(st))
	return cmd
}

func newTokenCreate(st *cmdutil.Streams) *cobra.Command {
	var ttl time.Duration
	var uses int
	var brain bool

	cmd := &cobra.Command{
		Use:     "create",
		Short:   "Create a join token and print it",
		Example: st.Program + " token create --ttl 30m --uses 3 > join-token",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().DurationVar(&ttl, "ttl", api.DefaultJoinTokenTTL, "let the token expire after `DURATION`, such as 30m or 24h")
	cmd.Flags().IntVar(&uses, "uses", 0, "allow at most `N` cells to join (default: any number)")
	cmd.Flags().BoolVar(&brain, "brain", false, "create a token for one brain instead of cells, valid for 10 minutes")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if ttl <= 0 {
			return cmdutil.UsageError(cmd, "--ttl %v: must be more than 0", ttl)
		}

		who := "Cells"
		if brain {
			who = "One brain"
			if !cmd.Flags().Changed("ttl") {
				ttl = api.BrainTokenTTL
			}
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		t, err := c.CreateJoinToken(cmd.Context(), api.JoinTokenRequest{TTL: app.Duration(ttl), Uses: uses, Brain: brain})
		if err != nil {
			return fmt.Errorf("create a token: %w", err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, t)
		}

		fmt.Fprintln(st.Out, t.Token)
		st.Info("%s can join with it until %s. '%s token revoke %s' revokes it.", who, cmdutil.LocalTime(t.ExpiresAt), st.Program, t.ID)
		return nil
	}
	return cmd
}

func newTokenList(st *cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(st, &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List join tokens, without their secrets",
		Example: st.Program + " token list",
	}, cmdutil.List[api.JoinTokenStatus]{
		Items: "tokens", Fetch: (*client.Client).JoinTokens, Table: tokenTable,
		Name: func(t api.JoinTokenStatus) string { return t.ID },
		None: "No tokens. Create one: " + st.Program + " token",
	})
}

func tokenTable(tokens []api.JoinTokenStatus) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("ID", "State", "Created", "Expires", "Used", "Cells")
	for _, token := range tokens {
		state := cmdutil.Styled(token.State, cmdutil.Green)
		if token.State != "valid" {
			state.Style = cmdutil.Yellow
		}

		used := fmt.Sprint(token.Used)
		if token.Uses > 0 {
			used += fmt.Sprintf("/%d", token.Uses)
		}
		if token.Brain {
			used += " (brain)"
		}
		t.Row(cmdutil.Styled(token.ID, cmdutil.Bold), state, cmdutil.LocalTime(token.CreatedAt),
			cmdutil.LocalTime(token.ExpiresAt), used, cmdutil.OrDash(strings.Join(token.Cells, " ")))
	}

	return &t
}

func newTokenRevoke(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "revoke ID…",
		Short:   "Revoke join tokens, without affecting joined cells",
		Example: st.Program + " token revoke ID",
		Args:    cmdutil.RangeArgs(1, -1, "the ID of at least one token"),
		RunE:    cmdutil.RemoveEach(st, "tokens", (*client.Client).RevokeJoinToken, "Token %s revoked."),
	}
}
