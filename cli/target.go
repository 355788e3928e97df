package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/internal/usertext"
)

type targetFlags struct {
	tokenFile  string
	tokenStdin bool
	caFile     string
	domain     bool
}

func newTarget(st *cmdutil.Streams) *cobra.Command {
	var f targetFlags
	cmd := &cobra.Command{
		Use:     "target [URL]",
		Aliases: []string{"ta"},
		Short:   "Show or set the brain to connect to",
		Long: `Show or set the brain that commands connect to. Its address and a token are enough, because
the token also identifies the brain's certificate.

Targets are stored in .lattice/config.json in your home directory, or in $LATTICE_CLI_HOME.
The variables LATTICE_TARGET (a name or URL), LATTICE_TOKEN and LATTICE_CA (a file) take
precedence.

With --project, the target remembers a project: commands then look up names in that project.
LATTICE_PROJECT and --project take precedence. 'target --project default' forgets it.`,
		Example: st.Program + " target\n" +
			st.Program + " target https://10.0.0.5:7443 --token-file token\n" +
			st.Program + " target --project shop\n" +
			"ssh brain cat token | " + st.Program + " target https://10.0.0.5:7443 --token-stdin",
		Args: cmdutil.RangeArgs(0, 1, "only one URL"),
	}

	cmd.AddCommand(targetCommands(st)...)
	f.register(cmd)
	cmd.Flags().BoolVarP(&f.domain, "domain", "d", false, "only print the apps' domain")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			if f.tokenFile != "" || f.tokenStdin || f.caFile != "" {
				return cmdutil.UsageError(cmd, "--token-file, --token-stdin and --ca need the URL of the brain")
			}
			if st.Project != "" {
				return setProject(cmd.Context(), st)
			}
			return showTarget(st, f.domain, *out)
		}

		if err := cmdutil.MutuallyExclusive(cmd, "token-file", "token-stdin"); err != nil {
			return err
		}
		if f.domain || *out != cmdutil.AsTable {
			return cmdutil.UsageError(cmd, "--domain and --output show a target, so they can't be used with a URL")
		}

		ts, err := cmdutil.LoadTargets()
		if err != nil {
			return err
		}
		if _, isName := ts.Targets[args[0]]; isName {
			return cmdutil.UsageError(cmd, "%q is the name of a target: select it with '%s use %s'", args[0], cmd.CommandPath(), args[0])
		}
		return setTarget(cmd, st, ts.Current, args[0], f, true)
	}
	return cmd
}

// register adds the flags that define a target.
func (f *targetFlags) register(cmd *cobra.Command) {
	f.registerToken(cmd)
	cmd.Flags().StringVar(&f.caFile, "ca", "", "trust the CA certificates in `FILE` (PEM) instead of the CA that the token names")
}

func (f *targetFlags) registerToken(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "read the token from `FILE`")
	cmd.Flags().BoolVar(&f.tokenStdin, "token-stdin", false, "read the token from standard input")
}

// showTarget prints the current target without its token.
func showTarget(st *cmdutil.Streams, domain bool, as cmdutil.Format) error {
	t, err := cmdutil.CurrentTarget()
	if err != nil {
		return err
	}
	if domain {
		fmt.Fprintln(st.Out, t.Domain)
		return nil
	}
	if as != cmdutil.AsTable {
		return as.Encode(st.Out, map[string]any{
			"url": t.URL, "domain": t.Domain, "token": t.Token != "", "ca": t.CA != "", "project": cmp.Or(st.CurrentProject(), app.DefaultProject),
			"brains": append([]string{}, t.Brains()...),
		})
	}
	if st.Quiet {
		fmt.Fprintln(st.Out, t.URL)
		return nil
	}

	var tab cmdutil.Table
	tab.Row("Target:", cmdutil.Styled(t.URL, cmdutil.Bold))
	if brains := t.Brains(); len(brains) > 0 {
		tab.Row("Brains:", strings.Join(brains, ", "))
	}

	tab.Row("Domain:", cmp.Or(t.Domain, "unknown"))
	if p := st.CurrentProject(); p != "" {
		tab.Row("Project:", p)
	}

	tab.Row("Token:", map[bool]string{true: "set", false: "none"}[t.Token != ""])
	tab.Row("CA:", map[bool]string{true: "pinned", false: "the system's"}[t.CA != ""])
	if t.CA != "" {
		tab.Row("", client.Fingerprint(t.CA))
	}
	tab.Write(st.Out)
	return nil
}

// setTarget connects to the brain and saves a target called name. The target becomes current if use is set or there is
// no current target.
func setTarget(cmd *cobra.Command, st *cmdutil.Streams, name, address string, f targetFlags, use bool) error {
	ts, err := cmdutil.LoadTargets()
	if err != nil {
		return err
	}

	t := cmdutil.Target{}
	if t.URL, err = ts.FindBrain(cmd.Context(), address); err != nil {
		return err
	}
	if old := ts.Targets[name]; old.URL == t.URL {
		t = old
	}
	if st.Project != "" {
		t.SetProject(st.Project)
	}
	if f.caFile != "" {
		if t.CA, err = cmdutil.ReadCA(f.caFile); err != nil {
			return err
		}
	}
	if t.Token, err = readToken(st, f, t.Token); err != nil {
		return err
	}
	if f.caFile == "" {
		if err := learnCA(cmd.Context(), &t, t.Token); err != nil {
			return err
		}
	}

	info, who, err := verifyTarget(cmd.Context(), &t)
	if err != nil {
		return err
	}

	ts.Targets[name] = t
	if _, ok := ts.Targets[ts.Current]; use || !ok {
		ts.Current = name
	}
	if err := cmdutil.SaveTargets(ts); err != nil {
		return err
	}

	if name == ts.Current {
		st.Success(name, "Target set to %s. Apps are at NAME.%s.", t.URL, t.Domain)
	} else {
		st.Success(name, "Target %s added (%s). Select it with '%s target use %s'.", name, t.URL, st.Program, name)
	}
	if len(who.Projects) > 0 {
		st.Info("%s has access to %s. Names without a project are looked up in %s.",
			who.Name, strings.Join(who.Projects, ", "), cmp.Or(t.Project, app.DefaultProject))
	}

	warnSkew(st, info)
	return nil
}

func newProjectUse(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "use PROJECT",
		Aliases: []string{"switch"},
		Short:   "Look up names in a project from now on",
		Example: st.Program + " project use shop\n" + st.Program + " project use default",
		Args:    cmdutil.RangeArgs(1, 1, "PROJECT"),
		RunE: func(cmd *cobra.Command, args []string) error {
			st.Project = args[0]
			return setProject(cmd.Context(), st)
		},
	}
}

// setProject makes the current target remember the project of --project.
func setProject(ctx context.Context, st *cmdutil.Streams) error {
	ts, err := cmdutil.LoadTargets()
	if err != nil {
		return err
	}

	t, ok := ts.Targets[ts.Current]
	if !ok {
		return cmdutil.ErrNoTarget
	}

	t.SetProject(st.Project)
	ts.Targets[ts.Current] = t
	if err := cmdutil.SaveTargets(ts); err != nil {
		return err
	}
	if t.Project == "" {
		st.Success(app.DefaultProject, "Cleared the target's project.")
		return nil
	}

	st.Success(t.Project, "Names without a project are now looked up in %s.", t.Project)
	if c, err := cmdutil.Dial(t); err == nil {
		all, err := c.Projects(ctx)
		if err == nil && !slices.ContainsFunc(all, func(p app.Project) bool { return p.Name == t.Project }) {
			st.Warn("there is no project %s yet: it is created with its first app", t.Project)
		}
	}
	return nil
}

// learnCA gives t the CA that a token names. A CA that t already has stays if that fails, since it may be a proxy's.
func learnCA(ctx context.Context, t *cmdutil.Target, token string) error {
	if err := t.LearnCA(ctx, token); err != nil && t.CA == "" {
		return cmdutil.Fail(cmdutil.ExitBadTarget, fmt.Errorf("target %s: %w", t.URL, err))
	}
	return nil
}

// verifyTarget connects to t's brain and stores its domain in t.
func verifyTarget(ctx context.Context, t *cmdutil.Target) (info api.Info, who api.LoginSession, err error) {
	b, err := cmdutil.Dial(*t)
	if err != nil {
		return info, who, err
	}
	if info, err = b.Info(ctx); err == nil {
		who, err = b.Session(ctx)
	}
	if err != nil {
		return info, who, cmdutil.Fail(cmdutil.ExitBadTarget, fmt.Errorf("target %s: %w", t.URL, err))
	}

	t.Domain = info.Domain
	if project := cmp.Or(t.Project, app.DefaultProject); len(who.Projects) > 0 && !slices.Contains(who.Projects, project) {
		t.SetProject(app.ProjectOfEntry(who.Projects[0])) // names of other projects lead nowhere
	}
	return info, who, nil
}

// readToken returns the token from the flags, the environment or old, in that order, and otherwise prompts the user.
func readToken(st *cmdutil.Streams, f targetFlags, old string) (string, error) {
	token := cmp.Or(os.Getenv("LATTICE_TOKEN"), old)
	var err error
	switch {
	case f.tokenStdin:
		token, err = st.ReadText("-", usertext.Decode)
	case f.tokenFile != "":
		token, err = cmdutil.ReadSmallFile(f.tokenFile)
	case token == "":
		token, err = promptToken(st)
	}
	if err != nil {
		return "", cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the token: %w", err))
	}

	token = strings.TrimSpace(token)
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", &cmdutil.Failure{
			Code: cmdutil.ExitBadTarget,
			Err:  errors.New("invalid token: it is empty or malformed"),
			Hint: "pass it with --token-file FILE; an admin can send you an invitation with 'ltc user invite NAME'",
		}
	}
	return token, nil
}

// promptToken asks for the token without echo. Without a terminal it returns "".
func promptToken(st *cmdutil.Streams) (string, error) {
	f, ok := st.In.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return "", nil
	}
	fmt.Fprint(st.Err, "Token: ")
	b, err := term.ReadPassword(int(f.Fd()))
	fmt.Fprintln(st.Err)
	return string(b), err
}
