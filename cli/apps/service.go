package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/internal/usertext"
)

// A noun is one of the two words for what the API calls a service. The commands that both nouns have accept either kind, because
// scripts use 'service' for databases.
type noun struct{ word, example string }

var (
	databaseNoun = noun{"database", "db"}
	serviceNoun  = noun{"service", "mail"}
)

func newService(st *cmdutil.Streams) *cobra.Command {
	name := func(s app.Service) string { return s.Name }
	list := cmdutil.List[app.Service]{
		Items: "services",
		Fetch: (*client.Client).Services,
		Table: servicesTable,
		Name:  name,
		App:   name,
		None:  "No outside services or databases. Add one: " + st.Program + " service add mail --credentials FILE",
	}
	cmd := &cobra.Command{
		Use:   "service",
		Short: "Give apps the credentials of outside services",
		Long: `Store the credentials of a service that runs elsewhere, such as a mail server. Apps that are bound to
it find them in VCAP_SERVICES, as in Cloud Foundry. To have Lattice run a database, see 'database'.`,
		Example: st.Program + " service add mail --credentials mail.json\n" + st.Program + " service bind web mail",
	}

	listCommand := &cobra.Command{
		Use:     "list",
		Short:   "List what apps can be bound to: outside services and databases",
		Example: st.Program + " service list",
	}
	cmd.AddCommand(
		newServiceAdd(st), newServiceBind(st), newServiceUnbind(st), cmdutil.ListCommand(st, listCommand, list), serviceNoun.newShow(st),
		newServiceUpdate(st), newServiceRemove(st),
	)
	return cmd
}

func servicesTable(all []app.Service) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Name", "Address", "Image", "State", "Changed", "Used by")
	for _, s := range all {
		t.Row(serviceRow(s)...)
	}
	return &t
}

func serviceRow(s app.Service) []any {
	address := s.Problem
	if s.App != "" {
		address = fmt.Sprintf("%s:%d", s.App, s.Port)
	}
	server := cmp.Or(s.Server, &app.Database{})
	return []any{
		cmdutil.Styled(s.Name, cmdutil.Bold), cmdutil.OrDash(address), cmdutil.OrDash(server.Image), cmdutil.OrDash(server.State),
		cmdutil.LocalTime(s.ChangedAt), cmdutil.OrDash(strings.Join(s.UsedBy, ", ")),
	}
}

// hideFlags keeps the flags that are for the other noun out of the help of cmd.
func hideFlags(cmd *cobra.Command, names ...string) *cobra.Command {
	for _, name := range names {
		cmd.Flags().Lookup(name).Hidden = true
	}
	return cmd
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
func (f *serviceFlags) applyTo(s *app.Service, cmd *cobra.Command, st *cmdutil.Streams) error {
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
	}

	text, err := st.ReadText(f.file, usertext.JSON)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the credentials: %w", err))
	}

	s.Credentials = nil
	if len(text) > app.MaxServiceBytes || json.Unmarshal([]byte(text), &s.Credentials) != nil { // the error would quote the credentials
		return cmdutil.Fail(cmdutil.ExitSyntax,
			fmt.Errorf(`the credentials must be a JSON object of at most %s, such as {"password": "…"}`, human.Size(app.MaxServiceBytes)))
	}
	return nil
}

func newServiceAdd(st *cmdutil.Streams) *cobra.Command {
	cmd := addCommand(st, &cobra.Command{
		Use:   "add SERVICE",
		Short: "Store the credentials of an outside service",
		Long: `Store the credentials of a service that already exists. With --app, that is an app in the project, and
the credentials include a host name that stays the same wherever it runs.`,
		Example: st.Program + " service add mail --credentials mail.json\n" + st.Program + " service add cache --app redis --port 6380",
		Args:    cmdutil.RangeArgs(1, 2, "a name for the SERVICE"),
	})
	return hideFlags(cmd, "image", "memory-mb", "output", "timeout", "no-wait")
}

// addCommand completes a command that creates a database from a template, or else stores credentials.
func addCommand(st *cmdutil.Streams, cmd *cobra.Command) *cobra.Command {
	var f serviceFlags
	var managed databaseFlags
	f.register(cmd)
	managed.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 2 {
			return managed.create(cmd, st, args[0], args[1], f.Tags)
		}
		if !f.areGiven(cmd) || slices.ContainsFunc([]string{"image", "memory-mb", "output"}, cmd.Flags().Changed) {
			return cmdutil.UsageError(cmd, "give a name and a TEMPLATE, as in '%s database create db postgres', or for an outside service, "+
				"--credentials or --app", st.Program)
		}

		s := app.Service{Name: args[0]}
		if err := f.applyTo(&s, cmd, st); err != nil {
			return err
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		existing, err := c.Service(cmd.Context(), s.Name)
		if err == nil && existing.IsDatabase() {
			return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s is the name of a database: choose another one", s.Name))
		}
		if err == nil {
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
		Short: "Change the credentials of an outside service",
		Long: `Change an outside service. Apps that are bound to it get new containers, a few at a time. If they don't
start with the new credentials, they are rolled back.`,
		Example: st.Program + " service update mail --credentials mail.json",
		Args:    cmdutil.RangeArgs(1, 1, "SERVICE"),
	}

	cmdutil.AdviseOnFlags(cmd, "image version", "'ltc database upgrade DATABASE IMAGE' moves a database to another major version")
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
			return serviceNoun.explain(st, err)
		}
		if err := f.applyTo(&s, cmd, st); err != nil {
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

// explain adds advice to an error that says that something wasn't found.
func (n noun) explain(st *cmdutil.Streams, err error) error {
	if !errors.Is(err, app.ErrNotFound) {
		return err
	}

	hint := fmt.Sprintf("'%s %s list' lists the %[2]ss", st.Program, n.word)
	if own, ok := errors.AsType[ownServerError](err); ok {
		hint = fmt.Sprintf("%[2]s is an app with volumes, not a managed database: '%[1]s volume snapshots %[2]s' and "+
			"'%[1]s volume backups' list the data that it can go back to", st.Program, own.name)
	}
	return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: hint}
}

// An ownServerError says that no database was found, although an app with volumes has the name.
type ownServerError struct {
	error
	name string
}

func (e ownServerError) Unwrap() error { return e.error }

func (n noun) newShow(st *cmdutil.Streams) *cobra.Command {
	show := st.Program + " " + n.word + " show " + n.example
	cmd := &cobra.Command{
		Use:     "show " + strings.ToUpper(n.word),
		Short:   "Show a " + n.word + ", and its password on request",
		Example: show + "\n" + show + " --show-credentials",
		Args:    cmdutil.RangeArgs(1, 1, strings.ToUpper(n.word)),
	}
	reveal := cmd.Flags().Bool("show-credentials", false, "also print the credentials, including the password")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		s, err := n.lookUpService(ctx, c, args[0])
		if err == nil && *reveal {
			s, err = c.Service(ctx, s.Name)
			s.Credentials = s.AllCredentials()
		}
		if err != nil {
			return n.explain(st, err)
		}

		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, s)
		}
		serviceDetails(s).Write(st.Out)
		return nil
	})
	return cmd
}

// lookUpService returns a database or an outside service without its credentials, which viewers can't read.
func (n noun) lookUpService(ctx context.Context, c *client.Client, name string) (app.Service, error) {
	all, err := c.Services(ctx)
	if i := slices.IndexFunc(all, func(s app.Service) bool { return s.Name == name }); i >= 0 {
		return all[i], nil
	}
	if err != nil {
		return app.Service{}, err
	}

	missing := fmt.Errorf("%s %q %w", n.word, name, app.ErrNotFound)
	if s, err := c.App(ctx, name); err == nil && s.App.WritesData() {
		return app.Service{}, ownServerError{missing, name}
	}
	return app.Service{}, missing
}

func serviceDetails(s app.Service) *cmdutil.Table {
	var t cmdutil.Table
	label := "Service"
	if s.IsDatabase() {
		label = "Database"
	}
	t.Row(label, cmdutil.Styled(s.Name, cmdutil.Bold))
	if server := s.Server; server != nil {
		t.Row("State", server.State)
		t.Row("Engine", strings.TrimSpace(s.Template+" "+server.Major))
		t.Row("Image", server.Image)
		t.Row("Volume", server.Key(s.Name).String())
		addRecoveryRows(&t, s.Name, *server)
		if len(server.Awaited) > 0 {
			t.Row("Also bound", strings.Join(server.Awaited, ", ")+" (not deployed)")
		}
		for _, v := range server.Kept {
			t.Row("Kept", fmt.Sprintf("%s, for %s", v.Key(s.Name), v.Image))
		}
	}
	if s.App != "" {
		t.Row("Address", fmt.Sprintf("%s:%d", s.Host(), s.Port))
	}
	if s.Problem != "" {
		t.Row("Problem", s.Problem)
	}
	t.Row("Tags", cmdutil.OrDash(strings.Join(s.Tags, ", ")))
	t.Row("Used by", cmdutil.OrDash(strings.Join(s.UsedBy, ", ")))

	for _, key := range slices.Sorted(maps.Keys(s.Credentials)) {
		text := string(s.Credentials[key])
		_ = json.Unmarshal(s.Credentials[key], &text) // anything but a string stays JSON
		t.Row(key, text)
	}
	return &t
}

func newServiceRemove(st *cmdutil.Streams) *cobra.Command {
	cmd := removeCommand(st, serviceNoun, &cobra.Command{
		Use:     "remove SERVICE…",
		Short:   "Remove the credentials of services that no app is bound to",
		Example: st.Program + " service remove mail",
		Args:    cmdutil.RangeArgs(1, -1, "at least one SERVICE"),
	})
	return hideFlags(cmd, "delete-data")
}

// removeCommand completes a command that removes databases or outside services.
func removeCommand(st *cmdutil.Streams, n noun, cmd *cobra.Command) *cobra.Command {
	deleteData := cmd.Flags().Bool("delete-data", false, "also delete a database's volumes, even if it was removed earlier")
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")

	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if !*deleteData {
			return cmdutil.RemoveEach(st, n.word+"s", func(c *client.Client, ctx context.Context, name string) error {
				s, _ := n.lookUpService(ctx, c, name) // the removal reports the error
				err := c.RemoveService(ctx, name)
				if err == nil && s.Server != nil {
					noteKeptData(st, s)
				}
				return err
			}, "%s removed.")(cmd, names)
		}

		if !*yes {
			if err := st.ConfirmDeletion("all data of " + strings.Join(names, ", ")); err != nil {
				return err
			}
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		noteKept, err := st.WatchDeletions(cmd.Context(), c, cmdutil.ProjectsOf(names)...)
		if err != nil {
			return err
		}
		defer noteKept()
		return cmdutil.RemoveEach(st, n.word+"s", (*client.Client).RemoveServiceAndData, "%s removed.")(cmd, names)
	}
	return cmd
}

func noteKeptData(st *cmdutil.Streams, s app.Service) {
	st.Info("The data is kept: '%s database create %s %s' brings it back, and '%[1]s database remove %[2]s --delete-data' deletes it.",
		st.Program, s.Name, s.Template)
}
