package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

// This file has what commands mean without the name of an app, or with the name of a project, as on other platforms.

// showProjectHere is 'status' without a name.
func showProjectHere(cmd *cobra.Command, st *cmdutil.Streams) error {
	if project := st.DirectoryProject(); project != "" {
		return cmdutil.RunInstead(cmd, "project", "show", project)
	}
	return cmdutil.RunInstead(cmd, "list")
}

// appsToRestart returns the apps that 'restart' means without a name: the project's only one, or the processes of its Procfile.
// Databases and apps that don't run don't count.
func appsToRestart(cmd *cobra.Command, st *cmdutil.Streams, c *client.Client) (names []string, _ error) {
	missing := cmdutil.UsageError(cmd, "restart needs APP or APP/INDEX")
	project := st.ProjectHere()
	if project == "" {
		return nil, missing
	}
	all, err := c.Apps(cmd.Context())
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}

	areProcesses := true
	for _, s := range all {
		hasEnded := !slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return !in.Succeeded() })
		if app.ProjectOf(s.App.Name) == project && !s.App.IsDatabase() && !s.App.Stopped && !hasEnded {
			names = append(names, s.App.Name)
			areProcesses = areProcesses && source.IsFromProcfile(s.App.AppliedFrom)
		}
	}

	switch {
	case len(names) == 0:
		return nil, missing
	case len(names) > 1 && !areProcesses:
		hint := fmt.Sprintf("'%s restart %s' restarts them all", st.Program, strings.Join(names, " "))
		return nil, &cmdutil.Failure{Code: cmdutil.ExitSyntax, Err: fmt.Errorf("the project %s has several apps", project), Hint: hint}
	}
	return names, nil
}

// clientEngines are the templates that a database's own client is for.
var clientEngines = map[string][]string{"psql": {"postgres"}, "mysql": {"mariadb"}, "redis-cli": {"redis", "valkey"}}

// databaseMeant returns the database for 'database shell': the only one that the app with a name is bound to, or without a name the only
// one of the project. Any other name is returned as it is.
func databaseMeant(cmd *cobra.Command, st *cmdutil.Streams, name string) (string, error) {
	c, err := cmdutil.Client()
	if err != nil {
		return "", err
	}
	all, err := c.Services(cmd.Context())
	if err != nil {
		return "", fmt.Errorf("list the databases: %w", err)
	}

	project := app.ProjectOf(name)
	if name == "" {
		project = cmp.Or(st.ProjectHere(), app.DefaultProject)
	} else if isOwnServer(cmd.Context(), c, name) {
		return name, nil
	}

	var found []string
	engines, isForEngine := clientEngines[cmd.CalledAs()]
	for _, s := range all {
		fits := s.IsDatabase() && app.ProjectOf(s.Name) == project && (!isForEngine || slices.Contains(engines, s.Template))
		if fits && (name == "" || slices.Contains(s.UsedBy, name)) {
			found = append(found, s.Name)
		}
	}

	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		hint := fmt.Sprintf("name one, as in '%s database shell %s'", st.Program, found[0])
		return "", &cmdutil.Failure{Code: cmdutil.ExitSyntax, Err: errors.New("this could mean " + strings.Join(found, " or ")), Hint: hint}
	case name == "":
		hint := fmt.Sprintf("'%s database list' lists the databases, and '%[1]s database shell APP' opens a server of your own", st.Program)
		return "", &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: fmt.Errorf("the project %s has no such database", project), Hint: hint}
	}
	return name, nil
}

// isOwnServer reports whether a name may belong to a database server, because it isn't an app that is bound to anything.
func isOwnServer(ctx context.Context, c *client.Client, name string) bool {
	s, err := c.App(ctx, name)
	return err != nil || len(s.App.Services) == 0
}

// forOneApp gives a command of 'env' Heroku's flag --app. If that names one of several apps of a project, the command line from instead
// runs. Otherwise it names the project, as an app of Heroku is one in Lattice.
func forOneApp(st *cmdutil.Streams, cmd *cobra.Command, instead func(name string, args []string) []string) *cobra.Command {
	typed := cmd.Flags().StringP("app", "a", "", "as in Heroku, the `NAME` of an app or a project")
	cmd.Flag("app").Hidden = true

	forProject := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("app") {
			return forProject(cmd, args)
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		all, err := c.Apps(cmd.Context())
		if err != nil {
			return fmt.Errorf("list the apps: %w", err)
		}

		name := app.JoinName(*typed, cmp.Or(st.CurrentProject(), st.DirectoryProject(), app.DefaultProject))
		isApp := slices.ContainsFunc(all, func(s app.Status) bool { return s.App.Name == name })
		isProject := slices.ContainsFunc(all, func(s app.Status) bool { return app.ProjectOf(s.App.Name) == *typed })
		if isProject && st.Project == "" && (!isApp || app.ProjectOf(name) == *typed) {
			st.Project = *typed
			return forProject(cmd, args)
		}

		cmd.Flag("app").Changed = false
		return cmdutil.RunInstead(cmd, instead(*typed, args)...)
	}
	return cmd
}

// updateWith returns the function that makes an 'update' with a flag for each argument.
func updateWith(flag string) func(string, []string) []string {
	return func(name string, args []string) []string {
		line := []string{"update", name}
		for _, arg := range args {
			line = append(line, flag+"="+arg)
		}
		return line
	}
}
