package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newFork(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "fork",
		Short: "Copy a project with its data, for staging and previews",
		Long: `A fork is a new project with another one's apps, variables, secrets and data. It can't change its parent,
and has no outgoing connections until you allow some. 'fork PARENT FORK' is short for 'fork add'.`,
		Example: st.Program + " fork shop staging\n" + st.Program + " fork refresh staging\n" + st.Program + " fork remove staging",
	}

	list := cmdutil.ListCommand(st, &cobra.Command{Use: "list", Short: "List the forks", Example: st.Program + " fork list"},
		cmdutil.List[app.ForkStatus]{
			Items: "forks",
			Fetch: (*client.Client).Forks,
			Table: forksTable,
			Name:  func(f app.ForkStatus) string { return f.Name },
			None:  "No forks. Create one: " + st.Program + " fork add PARENT FORK",
		})
	cmd.AddCommand(newForkAdd(st), list, newForkShow(st), newForkUpdate(st), newForkRefresh(st), newForkRemove(st), newForkSettings(st))
	cmd.AddCommand(newPreview(st))
	return cmd
}

func newForkAdd(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add PARENT FORK",
		Short: "Fork a project",
		Long: `Create the project FORK with the apps, variables, secrets and current data of PARENT, and print its URLs.
Volumes with snapshots share their blocks with the parent's; other data is copied.

A fork's routes have a password. It sleeps when idle, and expires after 7 days without use. If you are
limited to projects, it's called FORK-PARENT.`,
		Example: st.Program + " fork add shop test\n" + st.Program + " fork add shop staging --ttl never --allow 192.0.2.7:443\n" +
			st.Program + " fork add shop yesterday --backup latest",
		Args: cmdutil.RangeArgs(2, 2, "a PARENT project and a name for the FORK"),
	}

	var r app.ForkRequest
	forkSourceFlags(cmd, &r.Source)
	cmdutil.AtFlag(cmd, &r.Source.At, "take the data as of `TIME`, such as 14:01 or \"2h ago\", or from the last snapshot or backup before")
	cmd.Flags().BoolVar(&r.Source.NoData, "no-data", false, "start with empty volumes")
	forkChangeFlags(cmd, &r.ForkChange)
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		r.Name = args[1]
		f, err := c.CreateFork(ctx, args[0], r)
		if err != nil {
			return err
		}
		return awaitFork(ctx, st, c, f.Name, *out)
	})
	return cmd
}

func forkSourceFlags(cmd *cobra.Command, s *app.ForkSource) {
	cmd.Flags().StringVar(&s.Snapshot, "snapshot", "", "take the data from the parent's `SNAPSHOT`")
	cmd.Flags().StringVar(&s.Backup, "backup", "", "take the data from `BACKUP` and those made with it, or from the latest")
}

func forkChangeFlags(cmd *cobra.Command, c *app.ForkChange) {
	fl := cmd.Flags()
	const usage = "delete the fork after `DURATION`, such as 12h or 30d, or never; default means after 7 days without use"
	fl.Func("ttl", usage, func(text string) (err error) {
		c.TTL = nil
		c.DefaultTTL = text == "default"
		if c.DefaultTTL {
			return nil
		}

		var ttl cmdutil.LongDuration
		if text != "never" {
			err = ttl.Set(text)
		}
		c.TTL = new(app.Duration(ttl))
		return err
	})
	fl.BoolFunc("public", "ask visitors for no password; --public=false asks again", optionalBool(&c.Public))
	fl.Func("allow", "allow only these outgoing connections: a `RULE` as in 'project egress', or none; may be repeated",
		optionalList(&c.Allow, app.ParseEgressRule))
}

// awaitFork shows the progress of a fork until it's ready, and then the fork.
func awaitFork(ctx context.Context, st *cmdutil.Streams, c *client.Client, name string, out cmdutil.Format) error {
	f, err := c.AwaitFork(ctx, name, func(text string) { st.Info("%s…", text) })
	if err != nil {
		isCancelled := client.IsInterrupted(ctx) && cancelFork(ctx, st, c, name)
		if !errors.Is(err, app.ErrNotFound) && !isCancelled {
			st.Info("The brain may still be working on it: see '%s fork show %s'.", st.Program, name)
		}
		return err
	}

	if f.State != app.ForkFailed {
		err = printFork(st, f, out)
	}
	if f.Error != "" {
		return cmdutil.Fail(cmdutil.ExitCommand, errors.New(f.Error))
	}
	return err
}

// cancelFork cancels the creation or the refresh of a fork after ctx has ended, and reports whether it has said what that has left.
func cancelFork(ctx context.Context, st *cmdutil.Streams, c *client.Client, name string) bool {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), client.CancelPatience)
	defer stop()

	f, err := c.Fork(ctx, name)
	if err != nil || f.Operation == "" || c.CancelOperation(ctx, f.Operation) != nil {
		return false
	}

	st.Info("\nCancelling…")
	f, err = c.AwaitFork(ctx, name, func(string) {})
	if err != nil {
		return false
	}
	st.Info("The fork %s has the state %s: %s", name, f.State, cmp.Or(f.Error, "it was too late to cancel"))
	return true
}

// printFork prints everything about a fork but its error.
func printFork(st *cmdutil.Streams, f app.ForkStatus, out cmdutil.Format) error {
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, f)
	}
	if st.Quiet {
		fmt.Fprintln(st.Out, f.Name)
		return nil
	}

	var t cmdutil.Table
	addRows(&t, "Project", f.Name+", a "+string(f.Purpose)+" of "+f.Parent)
	addRows(&t, "Branch", f.Branch)
	addRows(&t, "State", forkState(f), f.Progress, f.Waiting)
	addRows(&t, "URLs", f.URLs...)
	switch {
	case f.Public:
		addRows(&t, "Login", "none: the fork is public")
	case f.Password != "":
		addRows(&t, "Login", "user "+app.ForkUser+", password "+f.Password)
	}

	addRows(&t, "Data", forkData(f))
	addRows(&t, "Outgoing", rulesText(f.Allow))
	expiry := forkExpiry(f)
	if !f.ExpiresAt.IsZero() && !f.FixedExpiry {
		expiry += ", unless it's used"
	}
	addRows(&t, "Expires", expiry)
	addRows(&t, "Left out", f.LeftOut...)
	t.Write(st.Out)

	for _, note := range f.Notes {
		st.Info("note: %s", note)
	}
	return nil
}

// addRows adds a row for each value that isn't empty. Only the first has the label.
func addRows(t *cmdutil.Table, label string, values ...string) {
	for _, value := range values {
		if value != "" {
			t.Row(cmdutil.Styled(label, cmdutil.Bold), value)
			label = ""
		}
	}
}

func rulesText(rules []app.EgressRule) string {
	var texts []string
	for _, r := range rules {
		texts = append(texts, r.String())
	}
	return cmp.Or(strings.Join(texts, " "), "no connections")
}

func forkState(f app.ForkStatus) string {
	switch {
	case f.State != app.ForkReady:
	case f.Error != "":
		return "has a problem"
	case f.Stopped:
		return "stopped"
	case f.Waiting != "":
		return "waiting"
	case f.Asleep:
		return "asleep"
	}
	return string(f.State)
}

func forkData(f app.ForkStatus) string {
	if f.DataAt.IsZero() {
		return "none"
	}
	return "from " + cmdutil.LocalTime(f.DataAt)
}

func forkExpiry(f app.ForkStatus) string {
	switch {
	case !f.ExpiresAt.IsZero():
		return fmt.Sprintf("%s (in %s)", cmdutil.LocalTime(f.ExpiresAt), human.Age(max(0, time.Until(f.ExpiresAt).Round(time.Minute))))
	case f.Purpose == app.ForkPreview:
		return "with its branch"
	}
	return "never"
}

func forksTable(all []app.ForkStatus) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Fork", "Parent", "Kind", "State", "Expires", "URL")
	for _, f := range all {
		t.Row(cmdutil.Styled(f.Name, cmdutil.Bold), f.Parent, string(f.Purpose), forkState(f), forkExpiry(f), cmdutil.OrDash(cmp.Or(f.URLs...)))
	}
	return &t
}

func newForkShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show FORK",
		Short:   "Show a fork's URLs, password and expiry",
		Example: st.Program + " fork show staging",
		Args:    cmdutil.RangeArgs(1, 1, "a FORK"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		f, err := c.Fork(ctx, args[0])
		if err != nil {
			return err
		}

		err = printFork(st, f, *out)
		if f.Error != "" {
			st.Warn("%s", f.Error)
		}
		return err
	})
	return cmd
}

func newForkUpdate(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "update FORK",
		Short: "Change a fork's expiry, password or outgoing connections",
		Long: `Change a fork's expiry, password or outgoing connections. A fork has its parent's credentials, so whatever
you let it reach will take it for the parent. It can't be allowed more than the parent.`,
		Example: st.Program + " fork update staging --ttl never\n" + st.Program + " fork update staging --allow 192.0.2.7:443",
		Args:    cmdutil.RangeArgs(1, 1, "a FORK"),
	}

	var change app.ForkChange
	forkChangeFlags(cmd, &change)
	cmd.Flags().BoolVar(&change.NewPassword, "new-password", false, "replace the password, and end the visitors' logins")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		if change == (app.ForkChange{}) {
			return cmdutil.UsageError(cmd, "nothing to change: use --ttl, --public, --new-password or --allow")
		}
		f, err := c.ChangeFork(ctx, args[0], change)
		if err != nil {
			return err
		}
		return printFork(st, f, *out)
	})
	return cmd
}

func newForkRefresh(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "refresh FORK",
		Short: "Replace a fork's data with its parent's",
		Long: `Replace a fork's data with its parent's, and scrub it again. The fork keeps its own apps, variables and
URLs, and the volumes that the parent doesn't have. Its apps are down meanwhile. The replaced
data is kept for seven days: see 'volume kept'.`,
		Example: st.Program + " fork refresh staging\n" + st.Program + " fork refresh staging --backup latest --yes",
		Args:    cmdutil.RangeArgs(1, 1, "a FORK"),
	}

	var source app.ForkSource
	forkSourceFlags(cmd, &source)
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		f, err := c.Fork(ctx, args[0])
		if err != nil {
			return err
		}
		if !*yes {
			if err := st.ConfirmDeletion("the current data of the fork " + f.Name); err != nil {
				return err
			}
		}
		noteKept, err := st.WatchDeletions(ctx, c, f.Name)
		if err != nil {
			return err
		}
		defer noteKept()
		if _, err := c.RefreshFork(ctx, f.Name, source); err != nil {
			return err
		}
		return awaitFork(ctx, st, c, f.Name, *out)
	})
	return cmd
}

func newForkRemove(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove FORK…",
		Short: "Remove forks with their data",
		Long: `Remove forks with their data. For seven days, 'volume kept' shows the command that brings one back.

The name of a removed or expired fork stays reserved for forks, so that a late deploy to it can't make an
ordinary project with the parent's directories and connections.`,
		Example: st.Program + " fork remove staging",
		Args:    cmdutil.RangeArgs(1, -1, "a FORK"),
	}

	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	free := cmd.Flags().Bool("free-name", false, "let an ordinary project have the name of a fork that is already gone")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, names []string) error {
		if *free {
			return cmdutil.RemoveEach(st, "names", (*client.Client).FreeForkName, "The name %s is free.")(cmd, names)
		}

		for _, name := range names {
			if _, err := c.Fork(ctx, name); err != nil {
				return err
			}
		}
		if !*yes {
			if err := st.ConfirmDeletion("the apps and data of " + strings.Join(names, ", ")); err != nil {
				return err
			}
		}
		noteKept, err := st.WatchDeletions(ctx, c, names...)
		if err != nil {
			return err
		}
		defer noteKept()
		return removeForks(ctx, st, c, names)
	})
	return cmd
}

func removeForks(ctx context.Context, st *cmdutil.Streams, c *client.Client, names []string) error {
	for _, name := range names {
		if err := c.RemoveFork(ctx, name); err != nil && !errors.Is(err, app.ErrNotFound) {
			return err
		}
	}

	waiting, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
	defer cancel()
	for _, name := range names {
		_, err := c.AwaitFork(waiting, name, func(text string) { st.Info("%s: %s…", name, text) })
		if err != nil && !errors.Is(err, app.ErrNotFound) {
			return fmt.Errorf("the fork %s is still being removed, and '%s fork show %[1]s' shows the progress: %[3]w", name, st.Program, err)
		}
		st.Success(name, "Removed the fork %s.", name)
	}
	return nil
}
