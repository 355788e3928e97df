package apps

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply/database"
	"lattice/cli/cmdutil"
	"lattice/internal/atomicfile"
)

// A databaseTarget is a running database: a managed database, or any app with a known engine.
type databaseTarget struct {
	*database.Server
	execTarget
}

// onDatabase completes a command whose first argument is a database. do gets the other arguments.
func onDatabase(st *cmdutil.Streams, cmd *cobra.Command, do func(context.Context, databaseTarget, []string) error) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		db, err := findDatabase(cmd, args[0])
		if err != nil {
			return err
		}

		db.Database, _ = cmd.Flags().GetString("database") // not every command has it
		db.Note = func(text string) { fmt.Fprintln(st.Err, text) }
		return do(cmd.Context(), db, args[1:])
	}
	return cmd
}

func databaseFlag(cmd *cobra.Command) {
	cmd.Flags().String("database", "", "use the database `NAME` in the server (default: the one that its variables name)")
}

func findDatabase(cmd *cobra.Command, name string) (db databaseTarget, err error) {
	ctx := cmd.Context()
	c, err := cmdutil.Client()
	if err != nil {
		return db, err
	}
	service, _ := databaseNoun.lookUpService(ctx, c, name) // it may be an app instead
	if service.App != "" {
		name = app.JoinName(service.App, app.ProjectOf(name))
	}

	db.execTarget, err = findExecTarget(cmd, name, app.NoIndex)
	if errors.Is(err, app.ErrNotFound) && service.Name != "" && service.App == "" {
		return db, app.Invalid("%s runs outside Lattice: use your own client with 'ltc service show %[1]s --show-credentials'", name)
	}
	if errors.Is(err, app.ErrNotFound) && service.Name == "" {
		hint := "'" + cmd.Root().DisplayName() + " database list' lists the databases"
		return db, &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: fmt.Errorf("database %q %w", name, app.ErrNotFound), Hint: hint}
	}
	if err != nil {
		return db, err
	}

	status, err := c.App(ctx, db.name)
	isUp := slices.ContainsFunc(status.Instances, func(in app.Instance) bool { return in.Index == db.index && in.Up() })
	switch {
	case err != nil:
		return db, err
	case status.App.Maintenance() != "":
		busy := fmt.Errorf("%s is %s: try again when that's done", name, status.App.Maintenance().Passive())
		return db, cmdutil.Fail(cmdutil.ExitCommand, busy)
	case !isUp:
		return db, cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s isn't running: 'ltc explain %s' says why", name, db.name))
	}

	db.Server = &database.Server{App: status.App, Open: db.open}
	return db, db.Detect(ctx)
}

func newDatabaseShell(st *cmdutil.Streams) *cobra.Command {
	var tty ttyFlags
	cmd := &cobra.Command{
		Use:     "shell [DATABASE|APP] [-- ARGS…]",
		Aliases: []string{"connect", "console", "psql", "mysql", "redis-cli"},
		Short:   "Open a database's command line",
		Long: `Open psql, mariadb or redis-cli in a database, logged in as its administrator. ARGS go to that program.
The default is the project's only database, and an app stands for the one that it is bound to.
Like dump, import and tunnel, this also works for your own apps and Compose services with such an image.`,
		Example: st.Program + " database shell db\n" + st.Program + " database shell db.shop -- -c 'SELECT count(*) FROM orders'",
		Args:    cobra.ArbitraryArgs,
	}

	tty.register(cmd)
	databaseFlag(cmd)
	open := onDatabase(st, cmd, func(ctx context.Context, db databaseTarget, args []string) (err error) {
		r := db.Shell(args...)
		if r.TTY, err = tty.wanted(cmd, st); err != nil {
			return err
		}
		return attach(ctx, st, db.execTarget, r)
	}).RunE

	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if len(args) == 0 || cmd.ArgsLenAtDash() == 0 {
			args = slices.Insert(args, 0, "")
		}
		if args[0], err = databaseMeant(cmd, st, args[0]); err != nil {
			return err
		}
		return open(cmd, args)
	}
	return cmd
}

func newDatabaseDump(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "dump DATABASE|APP [FILE]",
		Aliases: []string{"export"},
		Short:   "Save a database to a file",
		Long: `Save a database to a file while it runs. The file only appears once the dump is complete, and is
compressed if its name ends in .gz. Without FILE, the dump goes to standard output, or, at a
terminal, to a file that is named after the database and the time.`,
		Example: st.Program + " database dump db db.sql\n" + st.Program + " database dump db.shop --database reports reports.sql.gz",
		Args:    cmdutil.RangeArgs(1, 2, "DATABASE, and optionally a FILE"),
	}

	replace := cmd.Flags().Bool("replace", false, "replace FILE if it exists")
	inexact := cmd.Flags().Bool("inexact", false, "go on although MariaDB's dump rounds FLOAT values to 6 digits")
	databaseFlag(cmd)
	return onDatabase(st, cmd, func(ctx context.Context, db databaseTarget, args []string) error {
		db.Inexact = *inexact
		file := strings.Join(args, "")
		if file == "" && st.Out.TTY {
			file = db.name + time.Now().Format("-2006-01-02-150405") + db.Template.Extension
		}
		if file == "" || file == "-" {
			if err := db.Dump(ctx, st.Out); err != nil {
				return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("the dump of %s failed, so don't use its output: %w", db.name, err))
			}
			return nil
		}

		switch info, err := os.Lstat(file); {
		case err == nil && !info.Mode().IsRegular():
			return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("%s isn't a regular file: name a new file, or - for standard output", file))
		case err == nil && !*replace:
			return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: fmt.Errorf("%s already exists", file), Hint: "add --replace to replace it"}
		}
		return dumpToFile(ctx, st, db, file)
	})
}

func dumpToFile(ctx context.Context, st *cmdutil.Streams, db databaseTarget, file string) error {
	meter := st.Meter("received")
	var failure error // without the file's name, which atomicfile adds
	err := atomicfile.Write(file, 0o600, func(w io.Writer) error {
		if strings.HasSuffix(file, ".gz") {
			z := gzip.NewWriter(w)
			failure = cmp.Or(db.Dump(ctx, io.MultiWriter(z, meter)), z.Close())
		} else {
			failure = db.Dump(ctx, io.MultiWriter(w, meter))
		}
		return failure
	})
	meter.Clear()
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("the dump of %s failed, so nothing was saved: %w", db.name, cmp.Or(failure, err)))
	}

	st.Success(file, "Saved %s to %s (%s).", db.name, file, human.Size(meter.Bytes))
	return nil
}

func newDatabaseImport(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import DATABASE|APP [FILE]",
		Short: "Replace a database's data with a dump",
		Long: `Replace a database's data with a dump from FILE or standard input, which may be gzipped. The dump is
loaded beside the current data, and only takes its place if all of it has loaded. The data that it
replaces stays in the server until you run 'database prune'. FILE can also be a directory from
pg_dump. The command says what it has left out, such as a provider's own extensions.

To run SQL on the existing data instead, pipe it to 'database shell'.`,
		Example: st.Program + " database import db db.sql\n" + st.Program + " database import db --undo",
		Args:    cmdutil.RangeArgs(1, 2, "DATABASE and a FILE"),
	}

	undo := cmd.Flags().Bool("undo", false, "return to the data that the last import has replaced")
	inexact := cmd.Flags().Bool("inexact", false, "go on although MariaDB exchanges the latitudes and longitudes in MySQL's dump")
	databaseFlag(cmd)
	return onDatabase(st, cmd, func(ctx context.Context, db databaseTarget, args []string) error {
		r := api.DatabaseImport{Database: db.Database, Index: db.index, Undo: *undo, Inexact: *inexact}
		var kept string
		var err error
		switch {
		case *undo && len(args) > 0, !*undo && len(args) == 0 && readsTerminal(st):
			return cmdutil.UsageError(cmd, "database import needs either a FILE or --undo")
		case *undo:
			st.Info("Returning to the earlier data of %s…", db.name)
			kept, err = db.brain.ImportDatabase(ctx, db.name, r, nil)
		default:
			kept, err = importDump(ctx, st, db, r, cmp.Or(strings.Join(args, ""), "-"))
		}
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitCommand, err)
		}

		selection := db.name
		if db.Database != "" {
			selection += " " + human.Command([]string{"--database", db.Database})
		}
		if *undo {
			st.Success(db.name, "Returned %s to its earlier data.", db.name)
		} else {
			st.Success(db.name, "Imported the data into %s.", db.name)
		}
		st.Info("The previous data is kept as %s: '%s database import %s --undo' brings it back, and '%[2]s database prune %[4]s' deletes it.",
			kept, st.Program, selection, db.name)
		return nil
	})
}

func importDump(ctx context.Context, st *cmdutil.Streams, db databaseTarget, r api.DatabaseImport, file string) (kept string, err error) {
	unreadable := func(err error) error { return fmt.Errorf("the import failed, so %s is unchanged: %w", db.name, err) }
	dump := st.In
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", unreadable(err)
		}
		defer f.Close()
		dump = f

		if info, err := f.Stat(); err == nil && info.IsDir() {
			if _, err := os.Stat(filepath.Join(file, "toc.dat")); err != nil {
				return "", unreadable(fmt.Errorf("%s is a directory, but not one from pg_dump: name a file", file))
			}
			archive := packed(file)
			defer archive.Close()
			dump = archive
		}
	}
	if dump, err = cmdutil.Decompressed(dump); err != nil {
		return "", unreadable(err)
	}

	st.Info("Loading the dump beside the current data of %s…", db.name)
	meter := st.Meter("sent")
	defer meter.Clear()
	return db.brain.ImportDatabase(ctx, db.name, r, io.TeeReader(dump, meter))
}

// packed returns a tar stream of a directory.
func packed(dir string) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		archive := tar.NewWriter(w)
		if err := archive.AddFS(os.DirFS(dir)); err != nil {
			w.CloseWithError(err)
			return
		}
		w.CloseWithError(archive.Close())
	}()
	return r
}

func newDatabasePrune(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "prune DATABASE|APP",
		Short:   "Delete the data that imports have replaced",
		Example: st.Program + " database prune db",
		Args:    cmdutil.RangeArgs(1, 1, "DATABASE"),
	}

	yes := cmd.Flags().BoolP("force", "f", false, "don't ask for confirmation")
	return onDatabase(st, cmd, func(ctx context.Context, db databaseTarget, _ []string) error {
		kept, err := db.Kept(ctx)
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("list the kept data of %s: %w", db.name, err))
		}

		what := strings.Join(kept, ", ") + " from " + db.name
		if !*yes && len(kept) > 0 {
			if err := st.ConfirmDeletion(what); err != nil {
				return err
			}
		}
		if err := db.Prune(ctx, kept); err != nil {
			return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("prune %s: %w", db.name, err))
		}

		if len(kept) == 0 {
			st.Success(db.name, "%s has no data from before an import.", db.name)
		} else {
			st.Success(db.name, "Deleted %s.", what)
		}
		return nil
	})
}

func newDatabaseTunnel(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "tunnel DATABASE|APP [PORT]",
		Aliases: []string{"proxy", "forward"},
		Short:   "Reach a database from this computer",
		Long: `Reach a database at localhost, until you press Ctrl-C. The default PORT is the database's own, or a
free one if that is in use. 'database show --show-credentials' prints the password.`,
		Example: st.Program + " database tunnel db\n" + st.Program + " database tunnel db.shop 15432",
		Args:    cmdutil.RangeArgs(1, 2, "DATABASE, and optionally a local PORT"),
	}

	return onDatabase(st, cmd, func(ctx context.Context, db databaseTarget, args []string) (err error) {
		f := forward{listen: hostPort{"localhost", db.Template.Port}, connect: hostPort{db.Host(db.index), db.Port()}}
		if len(args) > 0 {
			if f.listen.port, err = forwardPort(args[0], 0); err != nil {
				return cmdutil.UsageError(cmd, "%w", err)
			}
		}

		f.original = f.listen.String()
		run, err := forwardLocal(ctx, st, db.execTarget, f)
		if err != nil && len(args) == 0 {
			f.listen.port = 0
			run, err = forwardLocal(ctx, st, db.execTarget, f)
		}
		if err != nil {
			return err
		}

		if db.App.IsDatabase() {
			st.Info("'%s database show %s --show-credentials' prints the password. Press Ctrl-C to close the tunnel.", st.Program, db.name)
		}
		err = run()
		if ctx.Err() != nil { // Ctrl-C is the normal way to end it
			return nil
		}
		return err
	})
}
