package apps

import (
	"cmp"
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
		Items: "services",
		Fetch: (*client.Client).Services,
		Table: servicesTable,
		Name:  name,
		App:   name,
		None:  "No services. Add one: " + st.Program + " service create db postgres",
	}
	cmd := &cobra.Command{
		Use:   "service",
		Short: "Create databases, and connect apps to them",
		Long: `Create PostgreSQL, MariaDB, Valkey or Redis databases, or store the credentials of a service that
runs elsewhere.

A service belongs to a project. Apps that are bound to it find it in DATABASE_URL or REDIS_URL, and
in VCAP_SERVICES, as in Cloud Foundry.`,
		Example: st.Program + " service create db postgres\n" + st.Program + " service bind web db\n" + st.Program + " service shell db",
	}

	listCommand := &cobra.Command{Use: "list", Short: "List services, without their credentials", Example: st.Program + " service list"}
	cmd.AddCommand(
		newServiceCreate(st), newServiceBind(st), newServiceUnbind(st), cmdutil.ListCommand(st, listCommand, list), newServiceShow(st),
		newServiceShell(st), newServiceTunnel(st), newServiceDump(st), newServiceImport(st), newServicePrune(st),
		newServiceRestore(st), newServiceRecovery(st), newServiceUpgrade(st), newServiceRollback(st), newServicePassword(st),
		newServiceUpdate(st), newServiceRemove(st), newServiceTemplates(st),
	)
	return cmd
}

func servicesTable(all []app.Service) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Service", "App", "Image", "State", "Changed", "Used by")
	for _, s := range all {
		target := s.Problem
		if s.App != "" {
			target = fmt.Sprintf("%s:%d", s.App, s.Port)
		}
		server := cmp.Or(s.Server, &app.Database{})
		t.Row(cmdutil.Styled(s.Name, cmdutil.Bold), cmdutil.OrDash(target), cmdutil.OrDash(server.Image), cmdutil.OrDash(server.State),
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

func (*serviceFlags) areGiven(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"credentials", "app", "port", "tag"}, cmd.Flags().Changed)
}

// applyTo applies the given flags to s.
func (f *serviceFlags) applyTo(s *app.Service, cmd *cobra.Command, in io.Reader) error {
	changed := cmd.Flags().Changed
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
	var managed databaseFlags
	cmd := &cobra.Command{
		Use:   "add SERVICE [TEMPLATE[:VERSION]]",
		Short: "Create a database, or add another service",
		Long: `Create a database from a TEMPLATE: postgres, mariadb, valkey or redis. It's an app with a volume, a
generated password and a health check, and only apps in its project can reach it.

Without a TEMPLATE, store the credentials of a service that already exists. With --app, that is an
app in the project, and the credentials include a host name that stays the same wherever it runs.`,
		Example: st.Program + " service create db postgres\n" + st.Program + " service create db postgres:17 --project shop\n" +
			st.Program + " service create vectors postgres --image pgvector/pgvector:pg18\n" +
			st.Program + " service add mail --credentials mail.json",
		Args: cmdutil.RangeArgs(1, 2, "a name for the SERVICE, and a TEMPLATE such as postgres"),
	}

	f.register(cmd)
	managed.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 2 {
			return managed.create(cmd, st, args[0], args[1], f.Tags)
		}
		if !f.areGiven(cmd) || slices.ContainsFunc([]string{"image", "memory-mb", "output"}, cmd.Flags().Changed) {
			return cmdutil.UsageError(cmd, "give a name and a TEMPLATE, as in '%s service create db postgres', or else --credentials or --app",
				st.Program)
		}

		s := app.Service{Name: args[0]}
		if err := f.applyTo(&s, cmd, st.In); err != nil {
			return err
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if _, err = c.Service(cmd.Context(), s.Name); err == nil {
			return &cmdutil.Failure{
				Code: cmdutil.ExitCommand,
				Err:  fmt.Errorf("service %s already exists", s.Name),
				Hint: "'" +
					st.Program + " service update " + s.Name + "' changes it",
			}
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

	cmdutil.AdviseOnFlags(cmd, "image version", "'ltc service upgrade SERVICE IMAGE' moves a database to another major version")
	cmdutil.AdviseOnFlags(cmd, "memory memory-mb m", "a database is an app: use 'ltc update APP --memory-mb 1024'")
	f.register(cmd)
	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}
		if !f.areGiven(cmd) {
			return cmdutil.UsageError(cmd, "service update needs --credentials, --app, --port or --tag")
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
