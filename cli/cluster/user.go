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

func newUser(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "user",
		Short: "Manage users",
		Long: `Manage the users of the cluster. The admin token works independently of them.

An admin can do everything. An editor can change apps, tasks and volumes, but nothing that
concerns the whole cluster. A viewer can see everything except secrets, and change nothing.
Editors and viewers can be limited to projects; they then can't see other projects.

Each user has a token for ltc and the dashboard, and can add more with 'token add'. A password is
only for the dashboard. Users can change their own password and token.`,
		Example: st.Program + " user invite ann --project shop\n" +
			st.Program + " user update ann --role viewer\n" +
			st.Program + " user list\n" +
			st.Program + " user passwd\n" +
			st.Program + " user remove ann",
	}
	cmd.AddCommand(newUserInvite(st), newUserAdd(st), newUserUpdate(st), newUserList(st))
	cmd.AddCommand(newUserPasswd(st), newUserToken(st), newUserRemove(st))
	return cmd
}

func newUserAdd(st *cmdutil.Streams) *cobra.Command {
	var f rightsFlags
	var stdin bool
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a user and print their token",
		Long: `Add a user and print their token. It is only shown once, because the brain stores just a
hash. For a person, 'user invite' is usually better, because you never see their token or password.

With --password-stdin the user can also log in to the dashboard with name and password.`,
		Example: st.Program + " user add ann --project shop > ann-token\n" +
			"pass show lattice | " + st.Program + " user add bob --role admin --password-stdin",
		Args: cmdutil.RangeArgs(1, 1, "NAME"),
	}

	f.register(cmd, "(default: viewer, or editor with --project)")
	cmd.Flags().BoolVar(&stdin, "password-stdin", false, "also set a password for the dashboard, read from standard input")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		password, err := passwordFrom(st, stdin)
		if err != nil {
			return err
		}

		r := f.rights()
		r.Role = cmp.Or(r.Role, api.InvitationRequest{Projects: r.Projects}.DefaultRole())
		u, err := c.AddUser(ctx, api.UserRequest{Name: args[0], Role: r.Role, Projects: r.Projects, Password: password})
		if err != nil {
			return fmt.Errorf("add the user %s: %w", args[0], err)
		}
		warnOfLeftovers(ctx, st, c, u.UserStatus)
		return printUserToken(ctx, st, c, *out, u)
	})
	return cmd
}

// rightsFlags choose a user's role and projects.
type rightsFlags struct {
	role     string
	projects []string
}

func (f *rightsFlags) register(cmd *cobra.Command, byDefault string) {
	cmd.Flags().StringVar(&f.role, "role", "", "the user's `ROLE`: admin, editor or viewer "+byDefault)
	cmd.Flags().StringArrayVar(&f.projects, "project", nil, "limit the user to `PROJECT`; may be repeated; '*' means all projects")
}

// rights returns the rights given by the flags. Projects is nil if not given, and empty for all projects.
func (f *rightsFlags) rights() api.UserRights {
	r := api.UserRights{Role: f.role, Projects: f.projects}
	if slices.Contains(f.projects, "*") {
		r.Projects = []string{}
	}
	return r
}

func rightsText(u api.UserStatus) string { return cmdutil.RightsText(u.Role, u.Projects) }

func newUserUpdate(st *cmdutil.Streams) *cobra.Command {
	var f rightsFlags
	cmd := &cobra.Command{
		Use:   "update NAME",
		Short: "Change a user's role and projects",
		Long: `Change a user's role, or the projects they are limited to. Their token and password stay the same,
			but their open sessions end immediately. So does what they have set up and no longer have the rights for,
			as with 'user remove'.`,
		Example: st.Program + " user update ann --role viewer\n" + st.Program +
			" user update ann --project shop --project blog\n" + st.Program + " user update ann --project '*'",
		Args: cmdutil.RangeArgs(1, 1, "NAME"),
	}

	f.register(cmd, "(default: unchanged)")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would end and what would stay")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		r := f.rights()
		if r.Role == "" && r.Projects == nil {
			return cmdutil.UsageError(cmd, "nothing to change: add --role or --project")
		}

		change := c.ChangeUser
		result := "%s is now %s."
		if *dryRun {
			change = c.DryRunChangeUser
			result = "%s would become %s."
		}

		u, err := change(ctx, args[0], api.UserChange{Rights: &r})
		if err != nil {
			return userError(st, err)
		}

		st.Success(u.Name, result, u.Name, rightsText(u.UserStatus))
		printWork(st, u.Work)
		warnOfLeftovers(ctx, st, c, u.UserStatus)
		return nil
	})
	return cmd
}

// warnOfLeftovers warns if an editor gets a project that others have used and left. It says nothing if that can't be told.
func warnOfLeftovers(ctx context.Context, st *cmdutil.Streams, c *client.Client, u api.UserStatus) {
	if app.Role(u.Role) != app.RoleEditor || len(u.Projects) == 0 {
		return
	}

	apps, appsErr := c.Apps(ctx)
	variables, variablesErr := c.Variables(ctx)
	releases, releasesErr := c.Releases(ctx)
	if cmp.Or(appsErr, variablesErr, releasesErr) != nil {
		return
	}

	for _, project := range u.Projects {
		hasApps := slices.ContainsFunc(apps, func(s app.Status) bool { return app.ProjectOf(s.App.Name) == project && s.App.Image != "" })
		hasVariables := slices.ContainsFunc(variables, func(v app.Variable) bool { return v.Project == project && v.User != u.Name })
		hasReleases := slices.ContainsFunc(releases, func(d app.Release) bool { return d.Project == project && d.User != u.Name })
		if !hasApps && (hasVariables || hasReleases) {
			st.Warn("the project %s has no apps, but variables or releases of other users, which its editors can use: "+
				"if they aren't meant for this team, 'ltc env purge %[1]s' deletes them", project)
		}
	}
}

// printUserToken prints a new token and how to use it.
func printUserToken(ctx context.Context, st *cmdutil.Streams, c *client.Client, as cmdutil.Format, u api.NewUser) error {
	if as != cmdutil.AsTable {
		return as.Encode(st.Out, u)
	}
	fmt.Fprintln(st.Out, u.Token)
	info, _ := c.Info(ctx) // without it, the address is the target's
	st.Info("%s is %s, and can log in with this token: ltc login %s", u.Name, rightsText(u.UserStatus), addressForOthers(c, info))
	cmdutil.NoteLocalOnly(st, info.IsLocalOnly)
	return nil
}

// passwordFrom reads a password from standard input if wanted is set.
func passwordFrom(st *cmdutil.Streams, wanted bool) (string, error) {
	if !wanted {
		return "", nil
	}
	return st.ReadPassword("", true)
}

func newUserList(st *cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(st, &cobra.Command{
		Use:     "list",
		Short:   "List users",
		Example: st.Program + " user list",
	}, cmdutil.List[api.UserStatus]{
		Items: "users",
		Fetch: (*client.Client).Users,
		Table: userTable,
		Name:  func(u api.UserStatus) string { return u.Name },
		None:  "No users besides the admin token. Add one: " + st.Program + " user invite NAME",
	})
}

func userTable(users []api.UserStatus) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Name", "Role", "Projects", "Login", "Created")
	for _, u := range users {
		by := "token"
		if u.Password {
			by = "token, password"
		}
		if u.Pending && time.Now().Before(u.InvitedUntil) {
			by = "invited until " + cmdutil.LocalTime(u.InvitedUntil)
		} else if u.Pending {
			by = "invitation expired"
		}
		t.Row(cmdutil.Styled(u.Name, cmdutil.Bold), u.Role, cmp.Or(strings.Join(u.Projects, ", "), "all"), by, cmdutil.LocalTime(u.CreatedAt))
	}
	return &t
}

func newUserPasswd(st *cmdutil.Streams) *cobra.Command {
	var stdin bool
	cmd := &cobra.Command{
		Use:     "passwd [NAME]",
		Aliases: []string{"password"},
		Short:   "Change your password, or a user's, and end the sessions",
		Example: st.Program + " user passwd\n" + st.Program + " user passwd ann",
		Args:    cmdutil.RangeArgs(0, 1, "NAME"),
	}

	cmd.Flags().BoolVar(&stdin, "password-stdin", false, "read the password from standard input instead of prompting")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		password, err := passwordFrom(st, stdin)
		if !stdin {
			password, err = st.PromptNewPassword("password")
		}
		if err == nil && password == "" {
			err = app.Invalid("the password can't be empty")
		}
		if err != nil {
			return err
		}

		u, own, err := changeCredentials(ctx, c, args, password)
		if err != nil {
			return userError(st, err)
		}
		st.Success(u.Name, "Password of %s changed.", u.Name)
		if !own {
			return nil
		}
		return stayLoggedIn(ctx, c, api.PasswordLogin{Name: u.Name, Password: password})
	})
	return cmd
}

// stayLoggedIn replaces the saved token if that has ended with the user's former password.
func stayLoggedIn(ctx context.Context, c *client.Client, login api.PasswordLogin) error {
	if _, err := c.Session(ctx); !errors.Is(err, app.ErrUnauthorized) || !cmdutil.HasSavedTarget() {
		return nil
	}

	given, err := c.LogInWithPassword(ctx, login)
	if err != nil {
		return fmt.Errorf("log in with the new password: %w", err)
	}
	return cmdutil.ChangeSavedTarget(func(t *cmdutil.Target) { t.Token = given.Token })
}

// changeCredentials sets the password of the user in args or of the caller, or replaces their token if password is empty.
func changeCredentials(ctx context.Context, c *client.Client, args []string, password string) (u api.NewUser, own bool, err error) {
	who, err := c.Session(ctx)
	if err != nil {
		return u, false, err
	}

	own = len(args) == 0 || args[0] == who.Name
	if len(args) > 0 && (!own || (who.Role == string(app.RoleAdmin) && who.Name != app.AdminName)) {
		u, err = c.ChangeUser(ctx, args[0], api.UserChange{Password: password})
	} else {
		u, err = c.ChangeAccount(ctx, api.AccountChange{Password: password, NewToken: password == ""})
	}
	return u, own, err
}

func newUserToken(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token NAME",
		Short: "Replace a user's main token and print the new one",
		Long: `Replace a user's main token and print the new one. If it is your own, this ltc switches to the new one.
Named tokens and SSH keys keep working, so look at 'token list' and 'ssh-key list' if the old token was stolen.

With the admin token, the name admin replaces that token, ends its invitations, and replaces the passwords
of forks that it has seen. The machines stay in the cluster, but running builds fail. Install Lattice again on
each brain to update /etc/lattice/token.`,
		Example: st.Program + " user token ann > ann-token\n" + st.Program + " user token admin",
		Args:    cmdutil.RangeArgs(1, 1, "NAME"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		u, own, err := changeCredentials(ctx, c, args, "")
		if err != nil {
			return userError(st, err)
		}
		if err := printUserToken(ctx, st, c, *out, u); err != nil || !own {
			return err
		}
		if err := cmdutil.ChangeSavedTarget(func(t *cmdutil.Target) { t.Token = u.Token }); err != nil {
			return &cmdutil.Failure{
				Code: cmdutil.ExitFile,
				Err:  err,
				Hint: "your old token no longer works: keep the new one that was printed, and log in with it later: " + st.Program + " login",
			}
		}
		return nil
	})
	return cmd
}

func newUserRemove(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NAME…",
		Short: "Remove users and end their access",
		Long: `Remove users, and list what ends and what stays.

Their sessions, SSH keys, tokens, invitations, log drains, alert receivers and callbacks end, and the forks
whose passwords they have seen get new ones. Deploys from their repositories and their automatic updates pause
until somebody takes them over. Apps, volumes, schedules and backup plans stay with their project or the
cluster. A new user with the same name inherits nothing.`,
		Example: st.Program + " user remove ann --dry-run\n" + st.Program + " user remove ann",
		Args:    cmdutil.RangeArgs(1, -1, "the name of at least one user"),
	}

	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would end and what would stay")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, names []string) error {
		result := "User %s removed."
		if *dryRun {
			result = "User %s would be removed."
		}

		var all []api.RemovedUser
		for _, name := range names {
			removed, err := removeUser(ctx, c, name, *dryRun)
			if err != nil {
				return userError(st, err)
			}

			all = append(all, removed)
			if *out == cmdutil.AsTable {
				st.Success(name, result, name)
				st.Info("  %-7s  their password, their own token and their logins", app.OutcomeEnds)
				printWork(st, removed.Work)
				st.Info("Apps, volumes and backup plans stay with their project or the cluster.")
			}
		}

		if *out == cmdutil.AsTable {
			return nil
		}
		return out.Encode(st.Out, all)
	})
	return cmd
}

// removeUser returns the effects of the removal, which are unknown if the record is damaged.
func removeUser(ctx context.Context, c *client.Client, name string, dryRun bool) (api.RemovedUser, error) {
	removed, err := c.DryRunRemoveUser(ctx, name)
	isUnknown := errors.Is(err, app.ErrNotFound)
	if dryRun || (err != nil && !isUnknown) {
		return removed, err
	}

	removed.Name = name
	return removed, c.RemoveUser(ctx, name)
}

// printWork lists what becomes of the work that a user has lost the rights for.
func printWork(st *cmdutil.Streams, all []app.Work) {
	for _, outcome := range []app.Outcome{app.OutcomeEnds, app.OutcomeChanges, app.OutcomePauses, app.OutcomeStays} {
		for _, w := range all {
			switch {
			case w.Outcome != outcome:
			case w.Owner == app.Owner{}:
				st.Info("  %-7s  %s, whose owner is unknown: %s", outcome, w, w.Advice())
			case outcome == app.OutcomePauses:
				st.Info("  %-7s  %s: %s", outcome, w, w.Advice())
			default:
				st.Info("  %-7s  %s", outcome, w)
			}
		}
	}
}

func userError(st *cmdutil.Streams, err error) error {
	if errors.Is(err, app.ErrNotFound) {
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "'" + st.Program + " user list' lists the users"}
	}
	return err
}
