package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newService(st *cmdutil.Streams) *cobra.Command {
	name := func(s app.Service) string { return s.Name }
	list := cmdutil.List[app.Service]{
		Items: "services", Fetch: (*client.Client).Services, Table: servicesTable, Name: name, App: name,
		None: "No services. Add one: " + st.Program + " service add NAME --credentials FILE",
	}
	cmd := &cobra.Command{
		Use:   "service",
		Short: "Give apps the address and password of a database",
		Long: `Give apps the address and password of a database, or of another service.

A service belongs to a project, and is stored encrypted. Apps that are bound to it find it in the
variable VCAP_SERVICES, as in Cloud Foundry.`,
		Example: st.Program + " service add db --credentials db.json\n" + st.Program + " service bind web db",
	}

	cmd.AddCommand(newServiceCreate(st), newServiceUpdate(st), newServiceBind(st), newServiceUnbind(st), &cobra.Command{
		Use:     "remove SERVICE…",
		Short:   "Remove services that no app is bound to",
		Example: st.Program + " service remove db",
		Args:    cmdutil.RangeArgs(1, -1, "at least one SERVICE"),
		RunE:    cmdutil.RemoveEach(st, "services", (*client.Client).RemoveService, "%s removed."),
	}, cmdutil.ListCommand(st,
		&cobra.Command{Use: "list", Short: "List services, without their credentials", Example: st.Program + " service list"}, list))
	return cmd
}

func servicesTable(all []app.Service) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Service", "App", "Tags", "Changed", "Used by")
	for _, s := range all {
		target := s.Problem
		if s.App != "" {
			target = fmt.Sprintf("%s:%d", s.App, s.Port)
		}
		t.Row(cmdutil.Styled(s.Name, cmdutil.Bold), cmdutil.OrDash(target), cmdutil.OrDash(strings.Join(s.Tags, ", ")),
			cmdutil.LocalTime(s.ChangedAt), cmdutil.OrDash(strings.Join(s.UsedBy, ", ")))
	}
	return &t
}

// serviceFlags describe a service.
type serviceFlags struct {
	app.ServiceSpec
	file string
}

func (f *serviceFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.file, "credentials", "", "`file` with a JSON object, or - for standard input")
	fl.StringVar(&f.App, "app", "", "`name` of the app that is the service; adds its host and port to the credentials")
	fl.IntVar(&f.Port, "port", 0, "`port` of that app (default: its primary port)")
	fl.StringSliceVar(&f.Tags, "tag", nil, "`tag` that libraries use to find the service; may be repeated")
}

// applyTo applies the given flags to s.
func (f *serviceFlags) applyTo(s *app.Service, cmd *cobra.Command, in io.Reader) error {
	changed := cmd.Flags().Changed
	if !slices.ContainsFunc([]string{"credentials", "app", "port", "tag"}, changed) {
		return cmdutil.UsageError(cmd, "service %s needs --credentials, --app, --port or --tag", cmd.Name())
	}
	if changed("app") {
		_, project := app.SplitName(s.Name)
		s.App = strings.TrimSuffix(f.App, "."+project)
		s.Port = 0
	}
	if changed("port") {
		s.Port = f.Port
	}
	if changed("tag") {
		s.Tags = f.Tags
	}

	switch {
	case f.file == "":
		return nil
	case strings.HasPrefix(f.file, "{"):
		return cmdutil.UsageError(cmd, "--credentials takes a file, or - for standard input: others can see a command line")
	case f.file != "-":
		file, err := os.Open(f.file)
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, err)
		}
		defer file.Close()
		in = file
	}

	data, err := io.ReadAll(io.LimitReader(in, app.MaxServiceBytes))
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the credentials: %w", err))
	}

	s.Credentials = nil
	if json.Unmarshal(data, &s.Credentials) != nil { // the error would quote the credentials
		return cmdutil.Fail(cmdutil.ExitSyntax,
			fmt.Errorf(`the credentials must be a JSON object of at most %s, such as {"password": "…"}`, human.Size(app.MaxServiceBytes)))
	}
	return nil
}

func newServiceCreate(st *cmdutil.Streams) *cobra.Command {
	var f serviceFlags
	cmd := &cobra.Command{
		Use:   "add SERVICE",
		Short: "Add a service",
		Long: `Add a service. With --app, the service is an app in the project, and its credentials
include a host name that stays
the same wherever that app runs.`,
		Example: st.Program + " service add mail --credentials mail.json\n" +
			st.Program + " service add db --app postgres --credentials - < login.json",
		Args: cmdutil.RangeArgs(1, 1, "SERVICE"),
	}

	f.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s := app.Service{Name: args[0]}
		if err := f.applyTo(&s, cmd, st.In); err != nil {
			return err
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if _, err = c.Service(cmd.Context(), s.Name); err == nil {
			return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: fmt.Errorf("service %s already exists", s.Name), Hint: "'" +
				st.Program + " service update " + s.Name + "' changes it"}
		}
		if errors.Is(err, app.ErrNotFound) {
			_, err = c.SetService(cmd.Context(), s.Name, s.ServiceSpec)
		}
		if err != nil {
			return fmt.Errorf("create the service %s: %w", s.Name, err)
		}

		st.Success(s.Name, "%s created.", s.Name)
		return nil
	}
	return cmd
}

func newServiceUpdate(st *cmdutil.Streams) *cobra.Command {
	var f serviceFlags
	var w cmdutil.WaitFlags
	cmd := &cobra.Command{
		Use:   "update SERVICE",
		Short: "Change a service",
		Long: `Change a service. Apps that are bound to it get new containers, a few at a time. If they don't
start with the new credentials, they are rolled back.`,
		Example: st.Program + " service update db --credentials db.json",
		Args:    cmdutil.RangeArgs(1, 1, "SERVICE"),
	}

	f.register(cmd)
	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		s, err := c.Service(cmd.Context(), args[0])
		if err != nil {
			return withServiceHint(st, err)
		}
		if err := f.applyTo(&s, cmd, st.In); err != nil {
			return err
		}

		change, err := c.SetService(cmd.Context(), s.Name, s.ServiceSpec)
		if err != nil {
			return fmt.Errorf("update the service %s: %w", s.Name, err)
		}
		return awaitSecret(cmd.Context(), st, c, s.Name, change, w)
	}
	return cmd
}

func withServiceHint(st *cmdutil.Streams, err error) error {
	if errors.Is(err, app.ErrNotFound) {
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "'" + st.Program + " service list' lists the services"}
	}
	return err
}

func newServiceBind(st *cmdutil.Streams) *cobra.Command {
	var as string
	cmd := bindingCommand(st, func(ctx context.Context, c *client.Client, a *app.App, service string) error {
		a.Bind(app.ServiceBinding{Service: service, Name: as})
		_, project := app.SplitName(a.Name)
		full := app.JoinName(service, project)
		_, missing := c.Service(ctx, full)
		if !errors.Is(missing, app.ErrNotFound) {
			return missing
		}

		_, err := c.SetService(ctx, full, app.ServiceSpec{App: service})
		if errors.Is(err, app.ErrNotFound) { // no such app either
			return withServiceHint(st, missing)
		}
		return err
	})

	cmd.Flags().StringVar(&as, "as", "", "`name` under which the app finds the service (default: the service's name)")
	cmd.Use = "bind APP NAME"
	cmd.Short = "Give an app the credentials of a service"
	cmd.Long = `Give an app the credentials of a service in its project. The app gets new containers, a few at a
time. NAME can also be another app, which then becomes a service with its host name and port.`
	cmd.Example = st.Program + " service bind web db\n" + st.Program + " service bind web redis --as cache"
	return cmd
}

func newServiceUnbind(st *cmdutil.Streams) *cobra.Command {
	cmd := bindingCommand(st, func(_ context.Context, _ *client.Client, a *app.App, service string) error {
		before := len(a.Services)
		a.Unbind(service)
		if len(a.Services) == before {
			return withServiceHint(st, fmt.Errorf("binding of %s to %s %w", a.Name, service, app.ErrNotFound))
		}
		return nil
	})

	cmd.Use = "unbind APP NAME"
	cmd.Short = "Remove a service's credentials from an app"
	cmd.Long = "Remove a service's credentials from an app. The app gets new containers, a few at a time."
	cmd.Example = st.Program + " service unbind web db"
	return cmd
}

// bindingCommand returns a command that changes the bindings of an app, and waits for its rollout.
func bindingCommand(st *cmdutil.Streams, change func(
	ctx context.Context, c *client.Client, a *app.App, service string,
) error) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd := &cobra.Command{Args: cmdutil.RangeArgs(2, 2, "APP and the NAME of a service")}
	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}

		_, project := app.SplitName(args[0])
		service := strings.TrimSuffix(args[1], "."+project)
		if strings.Contains(service, ".") {
			return cmdutil.UsageError(cmd, "%s can only use services of its project %s", args[0], project)
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		ctx := cmd.Context()
		now, err := c.App(ctx, args[0])
		if err != nil {
			return err
		}
		if err := change(ctx, c, &now.App, service); err != nil {
			return err
		}

		a, err := c.UpdateApp(ctx, now.App, app.RolloutOptions{}, false)
		if err != nil {
			return fmt.Errorf("update %s: %w", args[0], err)
		}
		if a.Revision == now.App.Revision {
			st.Success(a.Name, "%s unchanged.", a.Name)
			return nil
		}

		return awaitRollout(ctx, st, c, a, w, func(_ app.Status, text string) error {
			st.Success(a.Name, "%s", cmp.Or(text, a.Name+" is changing."))
			return nil
		})
	}
	return cmd
}
