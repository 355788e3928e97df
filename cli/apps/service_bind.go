package apps

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

func newDatabaseBind(st *cmdutil.Streams) *cobra.Command {
	return databaseNoun.bindCommand(st, &cobra.Command{
		Short: "Give an app the URL of a database",
		Long: `Give an app the URL of a database in its project, in DATABASE_URL or REDIS_URL. The app gets new
containers, a few at a time, and starts once the database is ready. You can bind it before the app's
first deploy.`,
		Example: st.Program + " database bind web db\n" + st.Program + " database bind web redis --as cache",
	})
}

func newServiceBind(st *cmdutil.Streams) *cobra.Command {
	return serviceNoun.bindCommand(st, &cobra.Command{
		Short: "Give an app the credentials of an outside service",
		Long: `Give an app the credentials of a service in its project. The app gets new containers, a few at a
time. NAME can also be another app, which then becomes a service with its host name and port.`,
		Example: st.Program + " service bind web mail\n" + st.Program + " service bind web redis --as cache",
	})
}

func (n noun) bindCommand(st *cmdutil.Streams, cmd *cobra.Command) *cobra.Command {
	cmd.Use = "bind APP NAME"
	cmd.Aliases = []string{"link", "attach"}
	as := cmd.Flags().String("as", "", "`name` under which the app finds the "+n.word+" (default: its own name)")

	return n.bindingCommand(st, cmd, func(ctx context.Context, c *client.Client, name, service string) (api.BindingResult, error) {
		if err := n.serviceFromApp(ctx, c, name, service); err != nil {
			return api.BindingResult{}, err
		}
		return c.BindService(ctx, name, app.ServiceBinding{Service: service, Name: *as})
	})
}

// serviceFromApp makes an app a service for an existing client, unless there is a service with its name.
func (n noun) serviceFromApp(ctx context.Context, c *client.Client, clientName, service string) error {
	full := app.JoinName(service, app.ProjectOf(clientName))
	_, missing := n.lookUpService(ctx, c, full)
	if !errors.Is(missing, app.ErrNotFound) {
		return missing
	}
	if s, err := c.App(ctx, clientName); err != nil || s.App.IsDatabase() {
		s.App.Bind(app.ServiceBinding{Service: service})
		return cmp.Or(s.App.CheckDatabase(), missing)
	}

	_, err := c.SetService(ctx, full, app.ServiceSpec{App: service})
	if errors.Is(err, app.ErrNotFound) { // no such app either
		return missing
	}
	return err
}

func newDatabaseUnbind(st *cmdutil.Streams) *cobra.Command {
	return databaseNoun.unbindCommand(st, &cobra.Command{
		Short: "Take a database's URL away from an app",
		Long: `Take a database's URL away from an app. The app gets new containers, a few at a time.

Its other databases keep their variables. If this one had DATABASE_URL or REDIS_URL, and a single
database of the same kind is left, that one also gets that variable.`,
		Example: st.Program + " database unbind web db",
	})
}

func newServiceUnbind(st *cmdutil.Streams) *cobra.Command {
	return serviceNoun.unbindCommand(st, &cobra.Command{
		Short:   "Remove an outside service's credentials from an app",
		Long:    "Remove an outside service's credentials from an app. The app gets new containers, a few at a time.",
		Example: st.Program + " service unbind web mail",
	})
}

func (n noun) unbindCommand(st *cmdutil.Streams, cmd *cobra.Command) *cobra.Command {
	cmd.Use = "unbind APP NAME"
	cmd.Aliases = []string{"unlink", "detach"}
	return n.bindingCommand(st, cmd, func(ctx context.Context, c *client.Client, name, service string) (api.BindingResult, error) {
		return c.UnbindService(ctx, name, service)
	})
}

type bindingChange func(ctx context.Context, c *client.Client, name, service string) (api.BindingResult, error)

// bindingCommand completes a command that changes the bindings of an app, and waits for its rollout.
func (n noun) bindingCommand(st *cmdutil.Streams, cmd *cobra.Command, change bindingChange) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd.Args = cmdutil.RangeArgs(2, 2, "APP and the NAME of a "+n.word)
	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}

		name, project := args[0], app.ProjectOf(args[0])
		service := strings.TrimSuffix(args[1], "."+project)
		if strings.Contains(service, ".") {
			return cmdutil.UsageError(cmd, "%s can only use %ss of its project %s", name, n.word, project)
		}

		result, err := change(ctx, c, name, service)
		if err == nil && result.Heir != "" {
			st.Warn("%s now gets the URL of %s in %s, beside its own variable for that database", name, result.Heir, result.Variable)
			result.Variable = ""
		}

		switch {
		case err != nil:
			return n.explain(st, err)
		case result.Deferred && result.Variable != "":
			warnOfProjectVariable(ctx, st, c, project, result.Variable)
			st.Success(name, "There is no app %s yet. It will get %s when you deploy it.", name, result.Variable)
			warnOfSingleApp(ctx, st, c, name, service)
			return nil
		case result.Deferred:
			st.Success(name, "A future app %s won't be bound to %s.", name, service)
			return nil
		}
		return awaitBinding(ctx, st, c, name, result, w)
	})
	return cmd
}

func awaitBinding(ctx context.Context, st *cmdutil.Streams, c *client.Client, name string, r api.BindingResult, w cmdutil.WaitFlags) error {
	now, err := c.App(ctx, name)
	if err != nil {
		return err
	}

	if _, isSet := now.App.Env[r.Variable]; isSet {
		warnOfProjectVariable(ctx, st, c, app.ProjectOf(name), r.Variable)
		st.Warn("%s keeps its own %s: remove that where you set it, or with '%s update %[1]s --unset-env %[2]s'", name, r.Variable, st.Program)
	} else if r.Variable != "" {
		st.Info("%s gets the database's URL in %s.", name, r.Variable)
	}
	if !r.Changed {
		st.Success(name, "%s unchanged.", name)
		return nil
	}

	return awaitRollout(ctx, st, c, now.App, w, func(_ app.Status, text string) error {
		st.Success(name, "%s", cmp.Or(text, name+" is changing."))
		apps, _ := c.Apps(ctx) // the binding has been changed anyway
		if others := source.ProcessesBehind(now.App, apps); len(others) > 0 {
			st.Info("note: this change only reaches %s with the next deploy: run '%s deploy --project %s', or push again",
				strings.Join(others, ", "), st.Program, app.ProjectOf(now.App.Name))
		}
		return nil
	})
}

// warnOfSingleApp warns if a binding awaits the app web, although the project's directory was deployed under the project's name.
func warnOfSingleApp(ctx context.Context, st *cmdutil.Streams, c *client.Client, name, service string) {
	short, project := app.SplitName(name)
	if short != source.WebProcess {
		return
	}
	single := app.JoinName(project, project)
	if s, err := c.App(ctx, single); err == nil && !slices.Contains(s.App.BoundServices(), app.JoinName(service, project)) {
		st.Warn("%s doesn't get the database: if you meant that app, run '%s database bind %[1]s %[3]s'", single, st.Program, service)
	}
}

// warnOfProjectVariable warns if a project has a variable with the name in which an app is to get a database's URL.
func warnOfProjectVariable(ctx context.Context, st *cmdutil.Streams, c *client.Client, project, name string) {
	all, _ := c.Variables(ctx) // the binding has been made anyway
	if slices.ContainsFunc(all, func(v app.Variable) bool { return v.Project == project && v.Name == name }) {
		st.Warn("the project's variable %s replaces the database's URL: '%s env unset --project %s %[1]s' removes it", name, st.Program, project)
	}
}
