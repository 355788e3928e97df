package apps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newProjectsAddDomain(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "add-domain PROJECT DOMAIN…",
		Short: "Let a project's editors add routes in a domain",
		Long: `Let a project's editors add routes for a domain and all names below it. Without a domain, users who
are limited to projects only get hosts such as NAME-PROJECT in the cluster's domain.

Several projects can have the same domain. Each host then belongs to the first project that uses it. If
you name the cluster's own domain, the project can also use hosts there that don't end in a project's name.`,
		Example: st.Program + " project add-domain shop example.com",
		Args:    cmdutil.RangeArgs(2, -1, "PROJECT and at least one DOMAIN"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := (app.Project{Name: args[0], Domains: args[1:]}).Validate(); err != nil {
				return cmdutil.AsSyntaxError(err)
			}
			return changeDomains(ctx, st, c, args[0], api.ProjectChange{AddDomains: args[1:]})
		}),
	}
}

func newProjectsRemoveDomain(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "remove-domain PROJECT DOMAIN…",
		Short: "Stop a project's editors from adding routes in a domain",
		Long: "Stop a project's editors from adding routes in a domain. Apps keep their existing routes, and '" + st.Program +
			" doctor' lists them.",
		Example: st.Program + " project remove-domain shop example.com",
		Args:    cmdutil.RangeArgs(2, -1, "PROJECT and at least one DOMAIN"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			all, err := c.Projects(ctx)
			if err != nil {
				return fmt.Errorf("get the domains of the project %s: %w", args[0], err)
			}

			for _, domain := range args[1:] {
				if !slices.ContainsFunc(all, func(p app.Project) bool { return p.Name == args[0] && slices.Contains(p.Domains, domain) }) {
					err := fmt.Errorf("domain %q %w in the project %s", domain, app.ErrNotFound, args[0])
					return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "'" + st.Program + " projects' lists the domains"}
				}
			}
			return changeDomains(ctx, st, c, args[0], api.ProjectChange{RemoveDomains: args[1:]})
		}),
	}
}

func changeDomains(ctx context.Context, st *cmdutil.Streams, c *client.Client, project string, change api.ProjectChange) error {
	p, err := c.ChangeProject(ctx, project, change)
	if err != nil {
		return fmt.Errorf("change the project %s: %w", project, err)
	}
	st.Info("Domains of the project %s: %s", project, cmp.Or(strings.Join(p.Domains, ", "), "none"))
	return nil
}
