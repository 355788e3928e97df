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

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

// databaseFlags describe a new managed service.
type databaseFlags struct {
	image  string
	memory cmdutil.Megabytes
	wait   cmdutil.WaitFlags
	out    *cmdutil.Format
}

func (f *databaseFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.image, "image", "", "run `IMAGE` instead of the template's official image")
	cmd.Flags().VarP(&f.memory, "memory-mb", "m", "memory limit of the database, in MiB or with a unit, such as 2G (default: none)")
	f.wait.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	f.out = cmdutil.FormatFlag(cmd)
}

// create creates a managed service from TEMPLATE[:VERSION], and waits until it's ready.
func (f *databaseFlags) create(cmd *cobra.Command, st *cmdutil.Streams, name, template string, tags []string) error {
	template, version, _ := strings.Cut(template, ":")
	switch {
	case slices.ContainsFunc([]string{"credentials", "app", "port"}, cmd.Flags().Changed):
		return cmdutil.UsageError(cmd, "a TEMPLATE brings its own app and credentials: leave out --credentials, --app and --port")
	case version != "" && f.image != "":
		return cmdutil.UsageError(cmd, "--image already has a version: leave out :%s", version)
	case version != "" && !strings.ContainsAny(version[:1], "0123456789"):
		return cmdutil.UsageError(cmd, "%q isn't a version: leave it out, or give a number, as in postgres:17", version)
	}

	c, err := cmdutil.Client()
	if err := cmp.Or(f.wait.Check(cmd), err); err != nil {
		return err
	}

	ctx := cmd.Context()
	volumes, _ := c.Volumes(ctx) // only for a note
	r := api.DatabaseRequest{Template: template, Image: cmp.Or(f.image, version), Tags: tags, MemoryMB: int(f.memory)}
	s, err := c.CreateDatabase(ctx, name, r)
	if err != nil {
		return fmt.Errorf("create the database %s: %w", name, err)
	}
	if s.Server == nil {
		return fmt.Errorf("%s was removed while it was being created", name)
	}

	st.Info("Creating %s from %s…", name, s.Server.Image)
	if key := s.Server.Key(name); slices.ContainsFunc(volumes, func(v app.VolumeStatus) bool { return v.VolumeKey == key && !v.Removing }) {
		st.Info("It gets back the data that was kept in the volume %s.", key)
	}
	if !f.wait.NoWait {
		status, err := await.Ready(ctx, newEngine(st, c, f.wait), name, app.Status{})
		if err != nil {
			return err
		}
		s.Server.State = status.ServerState()
	}

	if *f.out != cmdutil.AsTable {
		return f.out.Encode(st.Out, s)
	}
	st.Success(name, "%s is %s.", name, s.Server.State)
	st.Info("\nWhat next:")
	var t cmdutil.Table
	t.Row("", fmt.Sprintf("%s service bind %s %s", st.Program, app.JoinName("APP", app.ProjectOf(name)), name), "give an app "+s.URLVariable)
	t.Row("", fmt.Sprintf("%s service shell %s", st.Program, name), "open its command line")
	t.Row("", fmt.Sprintf("%s service import %s FILE", st.Program, name), "load a dump")
	t.Write(st.InfoOutput())
	return nil
}

func newServiceTemplates(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "templates",
		Aliases: []string{"marketplace", "plans"},
		Short:   "List the databases that Lattice can create",
		Example: st.Program + " service templates",
	}
	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.DatabaseTemplate]{
		Items: "templates",
		Fetch: (*client.Client).DatabaseTemplates,
		Name:  func(t app.DatabaseTemplate) string { return t.Name },
		Table: func(all []app.DatabaseTemplate) *cmdutil.Table {
			var t cmdutil.Table
			t.Header("Template", "Image", "Description")
			for _, template := range all {
				t.Row(cmdutil.Styled(template.Name, cmdutil.Bold), template.Image, template.Description)
			}
			return &t
		},
	})
}

func newServiceShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show SERVICE",
		Short:   "Show a service, and its password on request",
		Example: st.Program + " service show db\n" + st.Program + " service show db --show-credentials",
		Args:    cmdutil.RangeArgs(1, 1, "SERVICE"),
	}
	reveal := cmd.Flags().Bool("show-credentials", false, "also print the credentials, including the password")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		s, err := findService(ctx, c, args[0])
		if err == nil && *reveal {
			s, err = c.Service(ctx, s.Name)
			s.Credentials = s.AllCredentials()
		}
		if err != nil {
			return withServiceHint(st, err)
		}

		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, s)
		}
		serviceDetails(s).Write(st.Out)
		return nil
	})
	return cmd
}

// findService returns a service without its credentials, which viewers can't read.
func findService(ctx context.Context, c *client.Client, name string) (app.Service, error) {
	all, err := c.Services(ctx)
	if i := slices.IndexFunc(all, func(s app.Service) bool { return s.Name == name }); i >= 0 {
		return all[i], nil
	}
	if err != nil {
		return app.Service{}, err
	}
	return app.Service{}, fmt.Errorf("service %q %w", name, app.ErrNotFound)
}

func serviceDetails(s app.Service) *cmdutil.Table {
	var t cmdutil.Table
	t.Row("Service", cmdutil.Styled(s.Name, cmdutil.Bold))
	if server := s.Server; server != nil {
		t.Row("State", server.State)
		t.Row("Database", strings.TrimSpace(s.Template+" "+server.Major))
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
	cmd := &cobra.Command{
		Use:   "remove SERVICE…",
		Short: "Remove services that no app is bound to",
		Long: `Remove services that no app is bound to. A database's data and password are kept unless you pass
--delete-data, and a new database with the same name gets them back.`,
		Example: st.Program + " service remove db\n" + st.Program + " service remove db --delete-data",
		Args:    cmdutil.RangeArgs(1, -1, "at least one SERVICE"),
	}
	deleteData := cmd.Flags().Bool("delete-data", false, "also delete a database's volumes, even if it was removed earlier")
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")

	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if !*deleteData {
			return cmdutil.RemoveEach(st, "services", func(c *client.Client, ctx context.Context, name string) error {
				s, _ := findService(ctx, c, name) // the removal reports the error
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
		return cmdutil.RemoveEach(st, "services", (*client.Client).RemoveServiceAndData, "%s removed.")(cmd, names)
	}
	return cmd
}

func noteKeptData(st *cmdutil.Streams, s app.Service) {
	st.Info("The data is kept: '%s service create %s %s' brings it back, and '%[1]s service remove %[2]s --delete-data' deletes it.",
		st.Program, s.Name, s.Template)
}

func newServiceUpgrade(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade SERVICE VERSION|IMAGE",
		Short: "Move a database to another major version",
		Long: `Move a database to another major version. The new version first tries the schema. Then the data is
dumped, and loaded into a new volume, and apps can't connect until that's done. The old volume is
kept for 'service rollback'. If the upgrade fails or is interrupted, the old version runs again.`,
		Example: st.Program + " service upgrade db 18\n" + st.Program + " service upgrade db pgvector/pgvector:pg18",
		Args:    cmdutil.RangeArgs(2, 2, "SERVICE, and a VERSION such as 18 or an IMAGE"),
	}
	return versionCommand(st, cmd, func(ctx context.Context, c *client.Client, args []string, step func(string)) (app.Database, error) {
		return c.UpgradeDatabase(ctx, args[0], args[1], step)
	})
}

func newServiceRollback(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollback SERVICE",
		Short: "Undo a database's upgrade or restore",
		Long: `Return a database to the version and the data from before its upgrade or restore. What was written
since then stays in the newer volume, and a second rollback returns to that. The command asks first.`,
		Example: st.Program + " service rollback db",
		Args:    cmdutil.RangeArgs(1, 1, "SERVICE"),
	}
	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	to := cmd.Flags().String("to", "", "return to the kept `VOLUME`, such as data-2 (default: the one that was last replaced)")

	return versionCommand(st, cmd, func(ctx context.Context, c *client.Client, args []string, step func(string)) (app.Database, error) {
		s, _ := findService(ctx, c, args[0]) // the brain says why there is nothing to return to
		kept := cmp.Or(s.Server, &app.Database{}).Kept
		i := slices.IndexFunc(kept, func(v app.DatabaseVersion) bool { return *to == "" || v.Volume == *to })
		if i >= 0 && !*yes {
			effect := fmt.Sprintf("return %s to the data in %s, and set aside all that was written since", s.Name, kept[i].Key(s.Name))
			if err := st.ConfirmEffect(effect, "confirm it with --yes"); err != nil {
				return app.Database{}, err
			}
		}

		if *to != "" {
			return c.RollBackDatabaseTo(ctx, args[0], *to, step)
		}
		return c.RollBackDatabase(ctx, args[0], step)
	})
}

func newServicePassword(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "password SERVICE",
		Aliases: []string{"rotate"},
		Short:   "Give a database a new password",
		Long: `Give a database a new, random password. The database restarts, and then the apps that are bound to it,
with the new URL. Its data keeps this password after a restore or a rollback.`,
		Example: st.Program + " service password db",
		Args:    cmdutil.RangeArgs(1, 1, "SERVICE"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			name := args[0]
			if _, err := c.ChangeDatabasePassword(ctx, name, func(step string) { st.Info("%s…", step) }); err != nil {
				return withServiceHint(st, err)
			}

			st.Success(name, "%s accepts its new password, and its apps have that.", name)
			st.Info("Forks and other copies of the URL keep the old one. '%s service show %s --show-credentials' prints it.", st.Program, name)
			return nil
		}),
	}
}

type versionChange func(ctx context.Context, c *client.Client, args []string, step func(string)) (app.Database, error)

// versionCommand completes a command that gives a managed service another image and volume.
func versionCommand(st *cmdutil.Streams, cmd *cobra.Command, change versionChange) *cobra.Command {
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		name := args[0]
		server, err := change(ctx, c, args, func(step string) { st.Info("%s…", step) })
		if ctx.Err() != nil || errors.Is(err, app.ErrUnavailable) {
			st.Info("No data is lost, and the database starts again by itself. '%s service show %s' shows its version.", st.Program, name)
		}
		if errors.Is(err, app.ErrConflict) {
			return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: noHint}
		}
		if err != nil {
			return err
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, server)
		}

		st.Success(name, "%s now runs %s, with the data in %s.", name, server.Image, server.Key(name))
		if len(server.Kept) > 0 {
			kept := server.Kept[0]
			st.Info("The data of %s is kept: '%s service rollback %s' returns to it, and '%[2]s volume remove %[4]s' deletes it.",
				kept.Image, st.Program, name, kept.Key(name))
		}
		return nil
	})
	return cmd
}
