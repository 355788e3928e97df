package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newLogin(st *cmdutil.Streams) *cobra.Command {
	var f targetFlags
	var invitation, user, fingerprint string
	var passwordStdin bool
	cmd := &cobra.Command{
		Use:   "login [HOST]",
		Short: "Log in to a cluster",
		Long: `Log in to the cluster at HOST, or to the current target, with a password, a token or an invitation.
HOST can also be a URL, or an invitation's link. Other clusters that you have logged in to are kept,
and 'target use' switches between them.

Passwords and tokens are never taken from the command line, where other users could see them. A password
is only sent if this machine trusts the cluster's certificate, or you have confirmed its fingerprint.`,
		Example: st.Program + " login lattice.example.com\n" + st.Program + " login 10.0.0.5 --invitation CODE\n" +
			"pass show lattice | " + st.Program + " login --user ann --password-stdin",
		Args: cmdutil.RangeArgs(0, 1, "HOST"),
	}

	f.registerToken(cmd)
	cmd.Flags().StringVarP(&user, "user", "u", "", "log in with the password of the user `NAME`")
	cmd.Flags().BoolVar(&passwordStdin, "password-stdin", false, "read your password, or with an invitation your new one, from standard input")
	cmd.Flags().StringVar(&fingerprint, "fingerprint", "", "only send the password to the cluster with this `SHA256`, which 'target' shows")
	cmd.Flags().StringVar(&invitation, "invitation", "", "accept the invitation with this `CODE`, which 'user invite' has printed")
	cmdutil.AdviseOnFlags(cmd, "p password", "others can see a command line: leave the password out to be asked, or use --password-stdin")
	cmdutil.AdviseOnFlags(cmd, "t token", "others can see a command line: leave the token out to be asked, or use --token-stdin")
	cmdutil.AdviseOnFlags(cmd, "a api", "the address is an argument: 'ltc login HOST'")

	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := cmdutil.MutuallyExclusive(cmd, "token-file", "token-stdin", "invitation", "user"); err != nil {
			return err
		}

		if len(args) == 1 && strings.HasPrefix(args[0], "lat1.") {
			return cmdutil.UsageError(cmd, "the argument is the brain's URL; a token belongs in a file, not on the command line")
		}

		address, inLink, _ := strings.Cut(strings.Join(args, ""), "#invite=")
		invitation = cmp.Or(invitation, inLink)
		if passwordStdin && invitation == "" && user == "" {
			return cmdutil.UsageError(cmd, "--password-stdin needs --user or an invitation")
		}

		hasToken := f.tokenStdin || f.tokenFile != "" || os.Getenv("LATTICE_TOKEN") != ""
		if fingerprint != "" && user == "" && (hasToken || invitation != "") {
			return cmdutil.UsageError(cmd, "--fingerprint is for a password: a token or an invitation identifies the cluster by itself")
		}

		l := login{st: st}
		if err := l.chooseTarget(cmd.Context(), address); err != nil {
			return err
		}
		if invitation != "" {
			return l.accept(cmd.Context(), invitation, passwordStdin)
		}

		var pasted string
		if user == "" && !hasToken {
			if !st.CanPrompt() {
				return &cmdutil.Failure{
					Code: cmdutil.ExitBadTarget,
					Err:  errors.New("can't ask who you are without a terminal"),
					Hint: "use --user NAME with --password-stdin, or --token-stdin",
				}
			}
			if user = l.askForUser(); strings.HasPrefix(user, "lat1.") {
				pasted, user = user, ""
			}
		}
		if user != "" {
			return l.withPassword(cmd.Context(), user, fingerprint, passwordStdin)
		}

		if l.target.Token, err = readToken(st, f, pasted); err != nil {
			return err
		}
		if err := learnCA(cmd.Context(), &l.target, l.target.Token); err != nil {
			return err
		}
		return l.finish(cmd.Context())
	}
	return cmd
}

// A login is one run of login.
type login struct {
	st     *cmdutil.Streams
	name   string // under which the target is saved
	target cmdutil.Target
}

// chooseTarget picks the saved target with an address, or the current one, or else a new one. It never picks another cluster's,
// whose token may be the only copy.
func (l *login) chooseTarget(ctx context.Context, address string) error {
	ts, err := cmdutil.LoadTargets()
	if err != nil {
		return err
	}

	current, hasCurrent := ts.Targets[ts.Current]
	if address == "" && !hasCurrent {
		return cmdutil.ErrNoTarget
	}

	base, err := ts.FindBrain(ctx, cmp.Or(address, current.URL))
	if err != nil {
		return err
	}

	u, _ := url.Parse(base) // FindBrain has parsed it
	names := []string{ts.Current, cmdutil.DefaultTarget}
	for n := 1; ; n++ {
		for _, name := range names {
			if t, isTaken := ts.Targets[name]; name != "" && (!isTaken || t.URL == base) {
				l.name, l.target = name, t
				l.target.URL = base
				return nil
			}
		}
		names = []string{strings.TrimSuffix(strings.ReplaceAll(u.Hostname(), ":", "-")+"-"+strconv.Itoa(n), "-1")}
	}
}

// accept exchanges an invitation for a token. That comes before any question, because the code is on the command line.
func (l *login) accept(ctx context.Context, code string, passwordStdin bool) (err error) {
	r := api.Acceptance{Code: strings.TrimSpace(code)}
	if passwordStdin {
		if r.Password, err = l.st.ReadPassword("", true); err != nil {
			return err
		}
	}
	if err := learnCA(ctx, &l.target, r.Code); err != nil {
		return err
	}

	c, err := cmdutil.Dial(cmdutil.Target{URL: l.target.URL, CA: l.target.CA})
	if err != nil {
		return err
	}
	defer c.Close()

	if err := l.checkSaving(); err != nil {
		return err
	}
	user, err := c.AcceptInvitation(ctx, r)
	if err != nil {
		return &cmdutil.Failure{Code: cmdutil.ExitCode(err), Err: fmt.Errorf("accept the invitation: %w", err), Hint: " "}
	}

	if err := l.keepOtherUser(ctx, user.Name); err != nil {
		return err
	}
	l.target.Token = user.Token
	if err := cmdutil.SaveTarget(l.name, l.target); err != nil { // first, so that the token is saved even if the brain is gone
		return err
	}
	if err := l.finish(ctx); err != nil {
		return err
	}
	if !passwordStdin {
		r.Password = l.offerPassword(ctx)
	}
	if r.Password == "" {
		return nil
	}

	// The user's own token never ends, so a machine only keeps it if there is no password to log in with again.
	given, err := c.LogInWithPassword(ctx, api.PasswordLogin{Name: user.Name, Password: r.Password})
	if err != nil {
		l.st.Warn("you are logged in, but with a token that never ends: %v", err)
		return nil
	}
	l.target.Token = given.Token
	return cmdutil.SaveTarget(l.name, l.target)
}

// checkSaving returns an error if the target file can't be written, before an invitation is used up.
func (*login) checkSaving() error {
	ts, err := cmdutil.LoadTargets()
	if err != nil {
		return err
	}
	return cmdutil.SaveTargets(ts)
}

// keepOtherUser switches to a target named after the user if the chosen one has somebody else's working token, as it does when
// admins try their own invitation.
func (l *login) keepOtherUser(ctx context.Context, user string) error {
	if l.target.Token == "" {
		return nil
	}

	c, err := cmdutil.Dial(l.target)
	if err != nil {
		return err
	}
	defer c.Close()

	if who, err := c.Session(ctx); err == nil && who.Name != user {
		l.st.Info("The login as %s is kept: '%s target use %s' switches back to it.", who.Name, l.st.Program, l.name)
		l.name += "-" + user
		l.target = cmdutil.Target{URL: l.target.URL, CA: l.target.CA}
	}
	return nil
}

// finish verifies the token, and saves the target as the current one.
func (l *login) finish(ctx context.Context) error {
	if l.st.Project != "" {
		l.target.SetProject(l.st.Project)
	}
	info, who, err := verifyTarget(ctx, &l.target)
	if err != nil {
		return err
	}

	ts, err := cmdutil.LoadTargets()
	if err != nil {
		return err
	}
	ts.Current = l.name
	ts.Targets[l.name] = l.target
	if err := cmdutil.SaveTargets(ts); err != nil {
		return err
	}

	l.st.Success(l.name, "Logged in to %s as %s.", l.target.URL, nameAndRights(who))
	warnSkew(l.st, info)
	return nil
}

// nameAndRights describes a user as "ann (an editor of shop)". The admin token's name says it all.
func nameAndRights(who api.LoginSession) string {
	if who.Name == who.Role {
		return who.Name
	}
	return who.Name + " (" + cmdutil.RightsText(who.Role, who.Projects) + ")"
}

// offerPassword lets a new user choose a password. The login has succeeded whatever happens here. The result is the
// password if it was set.
func (l *login) offerPassword(ctx context.Context) (password string) {
	later := "'" + l.st.Program + " user passwd' sets a password, for the dashboard and other machines."
	if !l.st.CanPrompt() {
		l.st.Info("%s", later)
		return ""
	}

	l.st.Info("Choose a password for the dashboard and other machines, or press Enter twice to skip this.")
	password, err := l.st.PromptNewPassword("password")
	var c *client.Client
	if err == nil && password != "" {
		if c, err = cmdutil.Dial(l.target); err == nil {
			_, err = c.ChangeAccount(ctx, api.AccountChange{Password: password})
		}
	}

	switch {
	case err != nil:
		l.st.Warn("you are logged in, but have no password yet: %v. %s", err, later)
	case password == "":
		l.st.Info("%s", later)
	default:
		l.st.Info("Your password is set.")
		return password
	}
	return ""
}

func newLogout(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "logout",
		Short:   "Log out of the current target",
		Long:    "Delete the saved token of the current target. If you logged in with a password, the brain also revokes it.",
		Example: st.Program + " logout",
		Args:    cmdutil.RangeArgs(0, 0, ""),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ts, err := cmdutil.LoadTargets()
			if err != nil {
				return err
			}

			t, ok := ts.Targets[ts.Current]
			if !ok {
				return cmdutil.ErrNoTarget
			}

			if err := revokeLogin(cmd.Context(), t); err != nil {
				st.Info("The token is only deleted here, because the brain couldn't be told: %v", err)
			}

			t.Token = ""
			ts.Targets[ts.Current] = t
			if err := cmdutil.SaveTargets(ts); err != nil {
				return err
			}

			st.Success(ts.Current, "Logged out of %s.", cmp.Or(t.URL, ts.Current))
			return nil
		},
	}
}

// revokeLogin tells the brain that the token of t is given up. One that has already stopped working is no error.
func revokeLogin(ctx context.Context, t cmdutil.Target) error {
	if t.Token == "" {
		return nil
	}
	c, err := cmdutil.Dial(t)
	if err != nil {
		return err
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(ctx, cmdutil.GreetingTimeout)
	defer cancel()
	if err := c.LogOut(ctx); !errors.Is(err, app.ErrUnauthorized) {
		return err
	}
	return nil
}

func newWhoami(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "whoami",
		Short:   "Show who you are logged in as",
		Example: st.Program + " user whoami\n" + st.Program + " user whoami -o json",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		who, err := c.Session(ctx)
		if err != nil {
			return err
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, struct {
				api.LoginSession
				Target  string `json:"target"`
				Project string `json:"project"` // for names without one
			}{who, c.URL(), cmp.Or(st.CurrentProject(), app.DefaultProject)})
		}

		st.Success(who.Name, "%s at %s", nameAndRights(who), c.URL())
		if !who.ExpiresAt.IsZero() {
			st.Info("This token expires at %s.", cmdutil.LocalTime(who.ExpiresAt))
		}
		return nil
	})
	return cmd
}
