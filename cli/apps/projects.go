package apps

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

// A project is a set of apps that find each other by name.
type project struct {
	Name string   `json:"name"`
	Apps []string `json:"apps"` // unique names

	ForkOf      string `json:"fork_of,omitempty"`      // its parent, if it is a fork
	AppliedFrom string `json:"applied_from,omitempty"` // see app.App

	Conflicts []string `json:"conflicts,omitempty"` // see app.FileConflicts

	Allowed  []app.Permission `json:"allowed,omitempty"`  // see app.Project
	Domains  []string         `json:"domains,omitempty"`  // see app.Project
	Networks []string         `json:"networks,omitempty"` // see app.Project
	Follow   app.Follow       `json:"follow,omitzero"`    // see app.Project

	Quota app.Quota      `json:"quota,omitzero"`
	Usage app.QuotaUsage `json:"usage"`

	SleepAfter app.Duration  `json:"sleep_after,omitzero"` // see app.Project
	SleepMode  app.SleepMode `json:"sleep_mode,omitempty"` // see app.Project

	Repositories map[string][]app.Permission `json:"repository_permissions,omitempty"` // see app.Project
}

func newProject(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "project",
		Short: "Manage projects, which group apps",
		Long: `Manage projects. A project is a set of apps that find each other by name,
such as the services in a Compose file. The app db in the project shop is called db.shop. Apps in the
default project have no suffix.

Use --project to choose where names are looked up, and 'project use' to make that choice permanent.
'update --project NAME --follow' keeps all apps of a project up to date, and
'update --project NAME --sleep-after 10m' lets them sleep while nobody uses them.`,
		Example: st.Program + " projects\n" + st.Program + " --project shop logs db\n" +
			st.Program + " logs db.shop\n" + st.Program + " project allow shop ports",
	}

	cmd.AddCommand(newProjectsAllow(st), newProjectsDisallow(st), newProjectsEgress(st), newProjectsQuota(st))
	cmd.AddCommand(newProjectsAddDomain(st), newProjectsRemoveDomain(st), newDiff(st))
	cmd.AddCommand(newProjectList(st), newProjectShow(st), newProjectStop(st), newProjectStart(st), newProjectRemove(st))
	return cmd
}

func newProjectList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List projects and their apps", Example: st.Program + " projects"}
	return cmdutil.ListCommand(st, cmd, cmdutil.List[project]{
		Items: "projects",
		Fetch: listProjects,
		Table: projectsTable,
		Name:  func(p project) string { return p.Name },
		None:  "No apps.",
	})
}

func listProjects(c *client.Client, ctx context.Context) ([]project, error) {
	apps, err := c.Apps(ctx)
	if err != nil {
		return nil, err
	}

	settings, err := c.Projects(ctx)
	if err != nil {
		return nil, err
	}

	var all []project
	for _, p := range settings {
		all = append(all, project{
			Name:         p.Name,
			Apps:         []string{},
			Allowed:      p.Allowed,
			Domains:      p.Domains,
			Repositories: p.Repositories,
			Follow:       p.Follow,
			SleepAfter:   p.SleepAfter,
			SleepMode:    p.SleepMode,
			Quota:        p.Quota,
			Usage:        p.Usage,
			Networks:     p.Networks,
		})
		if p.Fork != nil {
			all[len(all)-1].ForkOf = p.Fork.Parent
		}
	}

	for _, s := range apps {
		_, name := app.SplitName(s.App.Name)
		i := slices.IndexFunc(all, func(p project) bool { return p.Name == name })
		if i < 0 { // it is newer than settings
			i = len(all)
			all = append(all, project{Name: name})
		}

		all[i].Apps = append(all[i].Apps, s.App.Name)
		if name != app.DefaultProject {
			all[i].AppliedFrom = cmp.Or(all[i].AppliedFrom, s.App.AppliedFrom)
		}
	}

	volumes, err := c.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	for i, p := range all {
		all[i].Conflicts = app.FileConflicts(volumes, p.Name)
	}

	slices.SortFunc(all, func(a, b project) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func projectsTable(all []project) *cmdutil.Table {
	var t cmdutil.Table
	columns := []string{"Project", "Apps", "Allowed", "Domains", "Applied from"}
	sleep := slices.ContainsFunc(all, func(p project) bool { return p.SleepAfter != 0 })
	if sleep {
		columns = append(columns, "Sleeps")
	}

	images := slices.ContainsFunc(all, func(p project) bool { return p.Quota.ImageMB != nil })
	if images {
		columns = append(columns, "Images")
	}

	conflicts := slices.ContainsFunc(all, func(p project) bool { return len(p.Conflicts) > 0 })
	if conflicts {
		columns = append(columns, "Conflicts")
	}

	t.Header(columns...)
	for _, p := range all {
		var names []string
		for _, full := range p.Apps {
			name, _ := app.SplitName(full)
			names = append(names, name)
		}

		apps := "0"
		if len(names) > 0 {
			apps = fmt.Sprintf("%d: %s", len(names), strings.Join(names, ", "))
		}

		allowed := permissionsText(p.Allowed, p.Networks...)
		for _, repository := range slices.Sorted(maps.Keys(p.Repositories)) {
			allowed += "; for " + repository + ": " + permissionsText(p.Repositories[repository])
		}

		if p.ForkOf != "" {
			p.AppliedFrom = "fork of " + p.ForkOf
		}
		row := []any{cmdutil.Styled(p.Name, cmdutil.Bold), apps,
			cmdutil.OrDash(strings.TrimPrefix(allowed, "; ")), cmdutil.OrDash(strings.Join(p.Domains, ", ")),
			cmdutil.OrDash(p.AppliedFrom)}
		if sleep {
			row = append(row, new(app.App).SleepPolicy(app.Project{SleepAfter: p.SleepAfter, SleepMode: p.SleepMode}).String())
		}
		if images {
			row = append(row, usedText(p.Usage.ImageMB, p.Quota.ImageMB, memoryText))
		}
		if conflicts {
			row = append(row, cmdutil.Styled(strings.Join(p.Conflicts, "; "), cmdutil.Yellow))
		}
		t.Row(row...)
	}

	return &t
}

func permissionsText(all []app.Permission, networks ...string) string {
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.String()
	}
	for _, network := range networks {
		names = append(names, "the network "+network)
	}
	return strings.Join(names, ", ")
}

func newProjectsAllow(st *cmdutil.Streams) *cobra.Command {
	cmd := permissionsCommand(st, "allow", func(given app.Project) api.ProjectChange {
		return api.ProjectChange{Allow: given.Allowed, AllowNetworks: given.Networks}
	})
	cmd.Short = "Grant a project's editors access to host resources"
	cmd.Long = `Grant a project's editors access to host resources. Admins don't need permissions.
PERMISSION is one of:

  ports         publish ports on the routers
  passthrough   get the connections to ports 80 and 443 for all hosts without a route
  directories   mount host directories, if the cell allows it, and NFS shares
  devices       use host devices
  host-network  use the host's network, if the cell allows it
  privileged    run containers as root on the host, if the cell allows it

A deploy from Git gets the last four only if they were also granted for its repository, even an admin's.
The error of a deploy that lacks one has the command, with the repository's name. A followed branch
also needs 'ports' and 'passthrough', for the project or the repository, no matter who added it.

With --network, the project's editors and deploys may let apps join a shared network, such as an external
network of a Compose file. They then reach other projects' apps in that network.`
	return cmd
}

func newProjectsDisallow(st *cmdutil.Streams) *cobra.Command {
	cmd := permissionsCommand(st, "disallow", func(given app.Project) api.ProjectChange {
		return api.ProjectChange{Disallow: given.Allowed, DisallowNetworks: given.Networks}
	})
	cmd.Short = "Revoke permissions from a project's editors"
	cmd.Long = "Revoke permissions from a project's editors. Existing apps keep what they already use."
	return cmd
}

// permissionsCommand returns a command that changes a project's permissions.
func permissionsCommand(st *cmdutil.Streams, verb string, change func(given app.Project) api.ProjectChange) *cobra.Command {
	var repository string
	var networks []string
	cmd := &cobra.Command{
		Use:     verb + " PROJECT [PERMISSION…]",
		Example: st.Program + " projects " + verb + " shop ports\n" + st.Program + " projects " + verb + " shop --network proxy",
		Args:    cmdutil.RangeArgs(1, -1, "PROJECT and at least one PERMISSION"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(networks) == 0 && len(args) == 1:
				return cmdutil.UsageError(cmd, "%s needs at least one PERMISSION, or --network", verb)
			case len(networks) > 0 && repository != "":
				return cmdutil.UsageError(cmd, "--network applies to the whole project: leave out --repository")
			}
			return nil
		},
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			given := app.Project{Name: args[0], Networks: networks}
			for _, name := range args[1:] {
				given.Allowed = append(given.Allowed, app.ParsePermission(name))
			}

			if err := given.Validate(); err != nil {
				return cmdutil.AsSyntaxError(err)
			}

			r := change(given)
			r.Repository = repository
			p, err := c.ChangeProject(ctx, args[0], r)
			if err != nil {
				return fmt.Errorf("change the project %s: %w", args[0], err)
			}
			if repository != "" {
				st.Info("In the project %s, deploys from %s may use: %s", args[0], repository,
					cmp.Or(permissionsText(p.Repositories[repository]), "no host resources"))
				return nil
			}

			allowed := permissionsText(p.Allowed, p.Networks...)
			st.Info("Editors of the project %s may use: %s", args[0], cmp.Or(allowed, "no host resources"))
			return nil
		}),
	}
	cmd.Flags().StringArrayVar(&networks, "network", nil, verb+" joining the shared `NETWORK`; may be repeated")
	cmd.Flags().StringVar(&repository, "repository", "", "change the permissions of deploys from `REPOSITORY` instead of the editors'")
	return cmd
}
