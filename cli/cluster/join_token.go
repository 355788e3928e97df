package cluster

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

// joinFlags describe a join token.
type joinFlags struct {
	ttl   cmdutil.LongDuration
	uses  int
	brain bool
	out   *cmdutil.Format
}

func (f *joinFlags) register(cmd *cobra.Command, ttlDefault string) {
	cmd.Flags().Var(&f.ttl, "ttl", "let the token expire after `DURATION`, such as 30m or 90d (default: "+ttlDefault+")")
	cmd.Flags().IntVar(&f.uses, "uses", 0, "allow at most `N` cells to join (default: any number)")
	cmd.Flags().BoolVar(&f.brain, "brain", f.brain, "create a token for one brain instead of cells")
	cmd.Flag("brain").Hidden = true // 'brain token' does that
	f.out = cmdutil.FormatFlag(cmd)
}

func newCellToken(st *cmdutil.Streams) *cobra.Command {
	var f joinFlags
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create a token with which cells join, and print it",
		Long: `Create a token that lets cells join the cluster, and print it.

It is only shown once, because Lattice stores just a hash. A cell needs it only to join, and
then has its own certificate. 'token list' and 'token remove' also cover join tokens.`,
		Example: st.Program + " cell token > join-token\n" + st.Program + " cell token --ttl 10m --uses 1",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	f.register(cmd, "24h")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return f.create(cmd, st) }
	return cmd
}

func newBrainToken(st *cmdutil.Streams) *cobra.Command {
	f := joinFlags{brain: true}
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create a token with which another brain joins, and print it",
		Long: `Create a token that lets one brain join the cluster, and print it. It works once and for 10 minutes,
because it gives access to every secret of the cluster.`,
		Example: st.Program + " brain token > brain-token",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	f.register(cmd, "10m")
	cmd.Flag("uses").Hidden = true
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return f.create(cmd, st) }
	return cmd
}

// create creates a join token and prints it.
func (f *joinFlags) create(cmd *cobra.Command, st *cmdutil.Streams) error {
	who, ttl := "Cells", api.DefaultJoinTokenTTL
	if f.brain {
		who, ttl = "One brain", api.BrainTokenTTL
	}
	if cmd.Flags().Changed("ttl") {
		ttl = time.Duration(f.ttl)
	}
	if ttl <= 0 {
		return cmdutil.UsageError(cmd, "--ttl %v: must be more than 0", ttl)
	}

	c, err := cmdutil.Client()
	if err != nil {
		return err
	}

	t, err := c.CreateJoinToken(cmd.Context(), api.JoinTokenRequest{TTL: app.Duration(ttl), Uses: f.uses, Brain: f.brain})
	if err != nil {
		return fmt.Errorf("create a join token: %w", err)
	}
	if t.Note != "" {
		st.Info("%s", t.Note)
	}
	if *f.out != cmdutil.AsTable {
		return f.out.Encode(st.Out, t)
	}

	fmt.Fprintln(st.Out, t.Token)
	st.Info("%s can join with it until %s. '%s token remove %s' revokes it.", who, cmdutil.LocalTime(t.ExpiresAt), st.Program, t.ID)
	if st.Out.TTY {
		f.adviseOnJoining(cmd.Context(), st, c)
	}
	return nil
}

func (f *joinFlags) adviseOnJoining(ctx context.Context, st *cmdutil.Streams, c *client.Client) {
	info, _ := c.Info(ctx) // without it, the address is the target's
	u, err := url.Parse(addressForOthers(c, info))
	if err != nil {
		return
	}

	command := "sudo ./lattice install cell --join %s --token-file join-token"
	if f.brain {
		command = "sudo ./lattice install up --join %s --token-file join-token"
	}
	st.Info("Save it as join-token on the new machine, and run there:\n  "+command, strings.TrimSuffix(u.Host, ":7443"))
}

func joinTokenTable(tokens []api.JoinTokenStatus) *cmdutil.Table {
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
