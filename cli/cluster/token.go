package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newToken(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage tokens for CI, scripts and other computers",
		Long: `Manage your named tokens, such as one for CI or for a second computer. Admins also see everybody's
tokens, and the join tokens that 'cell token' and 'brain token' create.`,
		Example: st.Program + " token add ci --project shop --ttl 90d\n" + st.Program + " token list\n" + st.Program + " token remove ci",
	}
	cmd.AddCommand(newTokenAdd(st), newTokenList(st), newTokenRemove(st))
	return cmd
}

func newTokenAdd(st *cmdutil.Streams) *cobra.Command {
	var join joinFlags
	var r api.NamedTokenRequest
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Create a named token and print it",
		Long: `Create a named token and print it. It is only shown once. In CI, set LATTICE_TARGET to the brain's URL
and LATTICE_TOKEN to the token, and choose the project with LATTICE_PROJECT. No CA file is needed.

The token never has more rights than you, and is at most an editor. It can't manage passwords, SSH keys or
tokens, and acts as USER/NAME. When it expires or is removed, what it has set up ends as with 'user remove'.`,
		Example: st.Program + " token add ci --project shop --ttl 90d > ci-token\n" +
			st.Program + " token add pull-requests --project shop --previews\n" + st.Program + " token add prometheus --role viewer",
		Args: cmdutil.RangeArgs(0, 1, "NAME"),
	}

	join.register(cmd, "never")
	cmd.Flags().StringArrayVar(&r.Projects, "project", nil, "limit the token to `PROJECT`; may be repeated")
	cmd.Flags().StringVar((*string)(&r.Role), "role", "", "limit the token to `ROLE`: editor or viewer")
	cmd.Flags().BoolVar(&r.Previews, "previews", false, "limit the token to the project's previews, which it can deploy and remove")
	cmd.Flag("uses").Hidden = true
	cmdutil.AdviseOnFlags(cmd, "d description name scope", "name the token: 'ltc token add ci --project PROJECT --ttl 90d'")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.Name = strings.Join(args, "")
		given := cmd.Flags().Changed

		// 'token create' is the former name of 'cell token'. With a long life, a token for CI is more likely to be meant.
		isFormerName := cmd.CalledAs() == "create" && time.Duration(join.ttl) <= api.DefaultJoinTokenTTL
		isForMachines := isFormerName || given("brain") || given("uses")
		isLimited := given("project") || given("role") || r.Previews
		switch {
		case r.Name == "" && isForMachines && !isLimited:
			return join.create(cmd, st)
		case r.Name == "" && !isLimited:
			return cmdutil.UsageError(cmd, "a token needs a NAME, such as ci; '%s cell token' creates one with which machines join", st.Program)
		case r.Name == "":
			return cmdutil.UsageError(cmd, "a token for a project or a role needs a NAME, such as ci")
		case given("brain") || given("uses"):
			return cmdutil.UsageError(cmd, "--brain and --uses are for join tokens, which have no name")
		case given("ttl") && join.ttl <= 0:
			return cmdutil.UsageError(cmd, "--ttl must be a positive duration, such as 90d")
		}

		r.TTL = app.Duration(join.ttl)
		return addNamedToken(cmd.Context(), st, r, *join.out)
	}
	return cmd
}

func addNamedToken(ctx context.Context, st *cmdutil.Streams, r api.NamedTokenRequest, out cmdutil.Format) error {
	c, err := cmdutil.Client()
	if err != nil {
		return err
	}

	t, err := c.AddNamedToken(ctx, r)
	if errors.Is(err, app.ErrExists) {
		return &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  err,
			Hint: "choose another name, or first run '" + st.Program + " token remove " + r.Name + "'",
		}
	}
	if err != nil {
		return fmt.Errorf("create the token: %w", err)
	}
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, t)
	}

	fmt.Fprintln(st.Out, t.Token)
	info, _ := c.Info(ctx) // without it, the address is the target's
	expiry := "never expires"
	if !t.ExpiresAt.IsZero() {
		expiry = "expires at " + cmdutil.LocalTime(t.ExpiresAt)
	}
	st.Info("The token %s has %s, and %s.", t.FullName(), tokenRightsText(t.NamedToken), expiry)

	variables := "LATTICE_TARGET=" + addressForOthers(c, info)
	if len(t.Projects) == 1 {
		variables += " and LATTICE_PROJECT=" + app.ProjectOfEntry(t.Projects[0])
	}
	st.Info("In CI, put it into LATTICE_TOKEN, and set %s.", variables)
	cmdutil.NoteLocalOnly(st, info.IsLocalOnly)
	return nil
}

func tokenRightsText(t app.NamedToken) string {
	switch {
	case t.Role != "":
		return "the rights of " + cmdutil.RightsText(string(t.Role), t.Projects)
	case len(t.Projects) > 0:
		return "access to " + strings.Join(t.Projects, " and ")
	}
	return "its user's rights, at most as an editor"
}

func expiryText(at time.Time) string {
	if at.IsZero() {
		return "never"
	}
	return cmdutil.LocalTime(at)
}

// allTokens returns the named tokens and the join tokens that the caller may see.
func allTokens(ctx context.Context, c *client.Client) ([]app.NamedToken, []api.JoinTokenStatus, error) {
	named, err := c.NamedTokens(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list the tokens: %w", err)
	}

	join, err := c.JoinTokens(ctx)
	if err != nil && !errors.Is(err, app.ErrForbidden) {
		return nil, nil, fmt.Errorf("list the tokens: %w", err)
	}
	return named, join, nil
}

func newTokenList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List named tokens and join tokens, without their secrets",
		Example: st.Program + " token list",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		named, join, err := allTokens(ctx, c)
		if err != nil {
			return err
		}

		all, ids := []any{}, []string{}
		for _, t := range named {
			all, ids = append(all, t), append(ids, t.ID)
		}
		for _, t := range join {
			all, ids = append(all, t), append(ids, t.ID)
		}

		switch {
		case *out != cmdutil.AsTable:
			return out.Encode(st.Out, all)
		case st.Quiet || len(all) == 0:
			return cmdutil.PrintList(st, *out, ids, func(id string) string { return id }, nil, "No tokens. Add one: "+st.Program+" token add NAME")
		}

		if len(named) > 0 {
			namedTokenTable(named).Write(st.Out)
		}
		if len(named) > 0 && len(join) > 0 {
			fmt.Fprintln(st.Out, "\nJoin tokens:")
		}
		if len(join) > 0 {
			joinTokenTable(join).Write(st.Out)
		}
		return nil
	})
	return cmd
}

func namedTokenTable(all []app.NamedToken) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Token", "User", "Role", "Projects", "Created", "Expires")
	for _, token := range all {
		expires := cmdutil.Styled(expiryText(token.ExpiresAt), cmdutil.Plain)
		if token.HasExpired(time.Now()) {
			expires = cmdutil.Styled(expires.Text+" (expired)", cmdutil.Yellow)
		}
		t.Row(cmdutil.Styled(token.Name, cmdutil.Bold), token.User, cmp.Or(string(token.Role), "the user's"),
			cmp.Or(strings.Join(token.Projects, ", "), "the user's"), cmdutil.LocalTime(token.CreatedAt), expires)
	}
	return &t
}

func newTokenRemove(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "remove TOKEN…",
		Short: "Revoke tokens",
		Long: `Revoke tokens. TOKEN is a token's name or ID; for another user's token, write USER/NAME. Cells that have
already joined with a token aren't affected.`,
		Example: st.Program + " token remove ci\n" + st.Program + " token remove ann/ci\n" + st.Program + " token remove 1a2b3c4d",
		Args:    cmdutil.RangeArgs(1, -1, "at least one TOKEN"),
		RunE:    cmdutil.RemoveEach(st, "tokens", removeToken, "Token %s revoked."),
	}
}

func removeToken(c *client.Client, ctx context.Context, name string) error {
	if strings.HasPrefix(name, "lat1.") { // it would be repeated in the error
		return app.Invalid("name the token as 'ltc token list' does, not by its secret")
	}

	who, err := c.Session(ctx)
	if err != nil {
		return err
	}
	named, _, err := allTokens(ctx, c)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(named, func(t app.NamedToken) bool {
		return t.ID == name || t.FullName() == name || (t.Name == name && t.User == app.UserOf(who.Name))
	})
	switch {
	case i >= 0:
		return c.RemoveNamedToken(ctx, named[i].ID)
	case who.Role != string(app.RoleAdmin) || strings.Contains(name, "/"):
		return fmt.Errorf("token %q %w", name, app.ErrNotFound)
	}
	return c.RevokeJoinToken(ctx, name)
}
