package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newSecret(st *cmdutil.Streams) *cobra.Command {
	list := cmdutil.List[app.Secret]{
		Items: "secrets",
		Fetch: (*client.Client).Secrets,
		Table: secretsTable,
		Name:  func(s app.Secret) string { return s.Name },
		App:   func(s app.Secret) string { return s.Name },
		None:  "No secrets. Add one: " + st.Program + " secret set SECRET < FILE",
	}

	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Manage passwords and keys for apps",
		Long: `Manage passwords and keys that apps read from files.

A secret belongs to a project. Its apps find it at /run/secrets/SECRET if they were created with
--secret SECRET. It is stored encrypted, and only their containers can read it.`,
		Example: "pass show db | " + st.Program + " secret set db-password\n" +
			st.Program + " create db postgres:17 --secret db-password -e POSTGRES_PASSWORD_FILE=/run/secrets/db-password\n" +
			st.Program + " secret list",
	}

	cmd.AddCommand(newSecretSet(st), newSecretRemove(st),
		cmdutil.ListCommand(st,
			&cobra.Command{Use: "list", Short: "List secrets, without their content", Example: st.Program + " secret list"}, list))
	return cmd
}

func secretsTable(all []app.Secret) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Secret", "Changed", "Used by")
	for _, s := range all {
		t.Row(cmdutil.Styled(s.Name, cmdutil.Bold), cmdutil.LocalTime(s.ChangedAt), cmdutil.OrDash(strings.Join(s.UsedBy, ", ")))
	}
	return &t
}

func newSecretSet(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd := &cobra.Command{
		Use:     "set SECRET",
		Aliases: []string{"add", "create"},
		Short:   "Add or change a secret",
		Long: `Add or change a secret. Its content is read from standard input, or from a prompt on a terminal.
Apps that use it get new containers, a few at a time, as with 'update'. If they don't start with the
new content, they are rolled back.`,
		Example: st.Program + " secret set tls-key < key.pem\n" + st.Program + " secret set db-password.shop",
		Args:    secretSetArgs,
	}

	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmdutil.AdviseOnFlags(cmd, "a app body from-file from-literal", secretAdvice)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}

		content, err := readSecret(st)
		if err != nil {
			return err
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		return setSecret(cmd.Context(), st, c, args[0], content, w)
	}
	return cmd
}

const secretAdvice = "run 'ltc secret set NAME < FILE', and mount it as a file with 'ltc update APP --secret NAME'; " +
	"for a variable, use 'ltc update APP -e NAME=VALUE'"

// secretSetArgs refuses anything but a name, without repeating what may be the content.
func secretSetArgs(cmd *cobra.Command, got []string) error {
	if len(got) > 1 || (len(got) == 1 && strings.Contains(got[0], "=")) {
		return &cmdutil.Failure{
			Code: cmdutil.ExitSyntax,
			Err:  errors.New("a secret's content comes from standard input, not from the command line"),
			Hint: secretAdvice,
		}
	}
	return cmdutil.RangeArgs(1, 1, "SECRET")(cmd, got)
}

// readSecret reads the content of a secret from the user.
func readSecret(st *cmdutil.Streams) ([]byte, error) {
	if st.CanPrompt() {
		text, err := st.PromptNewPassword("secret")
		return []byte(text), err
	}

	content, err := io.ReadAll(io.LimitReader(st.In, app.MaxSecretBytes+1))
	switch {
	case err != nil:
		return nil, cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the secret: %w", err))
	case len(content) == 0:
		return nil, cmdutil.Fail(cmdutil.ExitSyntax, errors.New("standard input is empty"))
	case len(content) > app.MaxSecretBytes:
		return nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("the secret has more than %s", human.Size(app.MaxSecretBytes)))
	}
	return content, nil
}

// setSecret sets a secret, and waits until the affected apps have the new content.
func setSecret(ctx context.Context, st *cmdutil.Streams, c *client.Client, name string, content []byte, wait cmdutil.WaitFlags) error {
	change, err := c.SetSecret(ctx, name, content, false)
	if err != nil {
		return fmt.Errorf("set the secret %s: %w", name, err)
	}
	return awaitSecret(ctx, st, c, name, change, wait)
}

// awaitSecret reports the change of a secret or service, and waits until the affected apps are updated.
func awaitSecret(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, name string, change api.SecretChange, wait cmdutil.WaitFlags,
) error {
	if !change.Changed {
		st.Success(name, "%s unchanged.", name)
		return nil
	}

	st.Success(name, "%s set.", name)
	all := cmdutil.Batch{St: st, Items: "apps", Done: "changed"}
	all.Each(change.Apps, func(name string) error {
		s, err := c.App(ctx, name)
		if err != nil {
			return fmt.Errorf("get the status of %s: %w", name, err)
		}
		return awaitRollout(ctx, st, c, s.App, wait, func(s app.Status, text string) error {
			st.Info("%s", cmp.Or(text, s.App.Name+" is changing."))
			return nil
		})
	})
	return all.Outcome(len(change.Apps))
}

func newSecretRemove(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "remove SECRET…",
		Short:   "Remove unused secrets",
		Long:    "Remove secrets that no app, task or schedule uses.",
		Example: st.Program + " secret remove db-password.shop",
		Args:    cmdutil.RangeArgs(1, -1, "at least one SECRET"),
		RunE:    cmdutil.RemoveEach(st, "secrets", (*client.Client).RemoveSecret, "%s removed."),
	}
}
