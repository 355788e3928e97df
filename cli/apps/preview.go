package apps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newPreview(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "preview",
		Short:   "Give branches their own forks",
		Long:    "A preview is a fork that runs the files of a branch. 'preview' is short for 'fork preview'.",
		Example: st.Program + " fork preview enable shop 'feature/*'\n" + st.Program + " fork preview list",
	}
	cmd.AddCommand(newPreviewEnable(st), newPreviewDisable(st), newPreviewList(st), newPreviewDeploy(st), newPreviewRemove(st))
	return cmd
}

func newPreviewEnable(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "enable PROJECT [PATTERN…]",
		Short: "Give each matching branch a preview",
		Long: `Give a preview to each branch that matches a PATTERN, if it's pushed to the cluster or is in the repository
that PROJECT follows. New commits update the preview, and it ends with its branch. The patterns replace the
earlier ones, and settings that you leave out stay as they are.

Previews start with new databases, and only get the variables of 'fork settings'. With --data, they get the
project's data, variables and secrets, and so does everybody who can push a branch.`,
		Example: st.Program + " fork preview enable shop '*'\n" + st.Program + " fork preview enable shop 'feature/*' 'fix/*' --max 5 --data",
		Args:    cmdutil.RangeArgs(1, -1, "a PROJECT"),
	}

	var data, public *bool
	fl := cmd.Flags()
	limit := fl.Int("max", 0, "allow `N` previews at a time (default: 10)")
	fl.BoolFunc("data", "give previews the project's data, variables and secrets; --data=false ends that", optionalBool(&data))
	fl.BoolFunc("public", "ask the visitors of new previews for no password; --public=false asks again", optionalBool(&public))

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		if len(args) == 1 && data == nil && public == nil && *limit == 0 {
			return cmdutil.UsageError(cmd, "name the branches with a PATTERN, such as 'feature/*', or '*' for all")
		}
		before, err := forkSettings(ctx, c, args[0])
		if err != nil {
			return err
		}

		s := before.Previews
		s.Max = cmp.Or(*limit, s.Max)
		s.Data = *cmp.Or(data, &s.Data)
		s.Public = *cmp.Or(public, &s.Public)
		if len(args) > 1 {
			s.Branches = args[1:]
		}
		if _, err := c.ChangeForkSettings(ctx, args[0], app.ForkSettingsChange{Previews: &s}); err != nil {
			return err
		}
		reportPreviewSettings(st, args[0], before.Previews, s)
		return nil
	})
	return cmd
}

func reportPreviewSettings(st *cmdutil.Streams, project string, before, s app.PreviewSettings) {
	st.Success(project, "Branches of %s that get a preview: %s (at most %d at a time).", project,
		cmp.Or(strings.Join(s.Branches, ", "), "those of 'preview deploy'"), s.Limit())
	if s.Data {
		st.Warn("everybody who can push such a branch can read the data, variables and secrets of %s: "+
			"'%s fork settings %[1]s' scrubs the data and replaces variables", project, st.Program)
	} else {
		st.Info("They get none of its data, variables and secrets. Give them variables with '%s fork settings %s --env NAME=VALUE'.",
			st.Program, project)
	}
	if s.Data != before.Data {
		st.Info("note: any previews that already exist keep their data until their next deploy, which creates them again")
	}
}

func newPreviewDisable(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "disable PROJECT",
		Short:   "Stop giving branches previews",
		Long:    "Stop giving branches previews, and reset the settings for them. Existing previews expire after 7 days without use.",
		Example: st.Program + " fork preview disable shop",
		Args:    cmdutil.RangeArgs(1, 1, "a PROJECT"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			if _, err := forkSettings(ctx, c, args[0]); err != nil {
				return err
			}
			if _, err := c.ChangeForkSettings(ctx, args[0], app.ForkSettingsChange{Previews: &app.PreviewSettings{}}); err != nil {
				return err
			}
			st.Success(args[0], "Previews of %s are off. Existing ones expire after 7 days without use; "+
				"'%s fork preview remove %[1]s BRANCH' removes one now.", args[0], st.Program)
			return nil
		}),
	}
}

func newPreviewList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [PROJECT]",
		Short:   "List the previews, and the branches that didn't get one",
		Example: st.Program + " fork preview list shop",
		Args:    cmdutil.RangeArgs(0, 1, "a PROJECT"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		all, err := previewsOf(ctx, c, cmp.Or(strings.Join(args, ""), st.CurrentProject()))
		if err != nil {
			return fmt.Errorf("list the previews: %w", err)
		}

		none := "No previews. Turn them on: " + st.Program + " fork preview enable PROJECT PATTERN"
		err = cmdutil.PrintList(st, *out, all, func(p app.Preview) string { return p.Branch }, previewsTable, none)
		for i, p := range all {
			isRepeated := slices.ContainsFunc(all[:i], func(other app.Preview) bool { return other.Problem == p.Problem })
			if p.Problem != "" && !isRepeated && *out == cmdutil.AsTable {
				st.Info("%s: %s", p.Branch, p.Problem)
			}
		}
		return err
	})
	return cmd
}

// previewsOf returns the previews of a project, or for "" of all projects.
func previewsOf(ctx context.Context, c *client.Client, project string) ([]app.Preview, error) {
	if project != "" {
		return c.Previews(ctx, project)
	}

	all := []app.Preview{}
	projects, err := c.Projects(ctx)
	for _, p := range projects {
		hasForks := slices.ContainsFunc(projects, func(other app.Project) bool { return other.Fork != nil && other.Fork.Parent == p.Name })
		if err == nil && (hasForks || len(p.Forks.Previews.Branches) > 0) {
			var some []app.Preview
			some, err = c.Previews(ctx, p.Name)
			all = append(all, some...)
		}
	}
	return all, err
}

func previewsTable(all []app.Preview) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Branch", "Project", "Fork", "State", "Commit", "Expires", "URL")
	for _, p := range all {
		expires := "–"
		if !p.ExpiresAt.IsZero() {
			expires = cmdutil.LocalTime(p.ExpiresAt)
		}
		t.Row(cmdutil.Styled(p.Branch, cmdutil.Bold), p.Project, cmdutil.OrDash(p.Fork), string(p.State),
			cmdutil.OrDash(app.ShortCommit(p.Commit)), expires, cmdutil.OrDash(cmp.Or(p.URLs...)))
	}
	return &t
}

func newPreviewRemove(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove PROJECT BRANCH…",
		Short: "Remove previews with their data",
		Long: `Remove previews with their data. It's no error if a branch has none. A branch that matches a pattern
gets a new preview with its next commit.`,
		Example: st.Program + " fork preview remove shop feature/cart --yes",
		Args:    cmdutil.RangeArgs(2, -1, "a PROJECT and a BRANCH"),
	}

	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		all, err := c.Previews(ctx, args[0])
		if err != nil {
			return err
		}

		var names []string
		for _, branch := range args[1:] {
			if name := findPreview(all, branch).Fork; name != "" {
				names = append(names, name)
			} else {
				st.Info("%s has no preview of %s.", args[0], branch)
			}
		}
		if len(names) > 0 && !*yes {
			if err := st.ConfirmDeletion("the apps and data of " + strings.Join(names, ", ")); err != nil {
				return err
			}
		}
		return removeForks(ctx, st, c, names)
	})
	return cmd
}

// findPreview returns the preview of a branch, or the zero value.
func findPreview(all []app.Preview, branch string) app.Preview {
	if i := slices.IndexFunc(all, func(p app.Preview) bool { return p.Branch == branch }); i >= 0 {
		return all[i]
	}
	return app.Preview{}
}
