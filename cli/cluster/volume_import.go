package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply/compose"
	"lattice/cli/cmdutil"
	"lattice/internal/docker"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

func newVolumeImport(st *cmdutil.Streams) *cobra.Command {
	var r api.VolumeImport
	cmd := &cobra.Command{
		Use:   "import SOURCE [VOLUME]",
		Short: "Copy a Docker volume, a directory or a tar archive into a volume",
		Long: `Copy a Docker volume, a directory or a tar archive into a volume, with its owners and modes. The source
isn't changed.

SOURCE is the name of a Docker volume, which is read with your docker command and must not be in use. It
can also be a path such as ./data or ./data.tar.gz, or - for an archive on standard input.

VOLUME is NAME.PROJECT for a volume of a Compose project, or APP/NAME for an app's. For a Docker volume, the
default is the one that the same Compose file will mount here, so import before the first 'compose up'.`,
		Example: st.Program + " volume import shop_db-data\n" + st.Program + " volume import pgdata db/data\n" +
			st.Program + " volume import ./uploads.tar.gz uploads.shop --replace",
		Args: cmdutil.RangeArgs(1, 2, "SOURCE, and optionally a VOLUME"),
	}

	cmd.Flags().StringVar(&r.Cell, "cell", "", "put the volume on `CELL` (default: with the project's other volumes)")
	cmd.Flags().BoolVar(&r.Replace, "replace", false, "restart the apps of an existing volume on the imported data, and keep its old data")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		write, key, err := openImport(ctx, st, args[0])
		if err != nil {
			return err
		}
		if r.Volume, err = importedAs(cmd, st, key, args); err != nil {
			return err
		}

		result, err := importVolume(ctx, st, c, r, write)
		if err != nil {
			return err
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, struct {
				Volume string `json:"volume"`
				app.VolumeProgress
			}{r.Volume.String(), result})
		}

		st.Success(r.Volume.String(), "Imported %s as the volume %s, on cell %s.", args[0], r.Volume, result.Cell)
		for _, kept := range result.Kept {
			st.Info("Its previous data is kept as %s, until you run '%s volume remove %[1]s'.", kept, st.Program)
		}
		warnIfUnused(ctx, st, c, r.Volume)
		return nil
	})
	return cmd
}

// warnIfUnused says so if no app mounts a volume, which may be because of a typo.
func warnIfUnused(ctx context.Context, st *cmdutil.Streams, c *client.Client, key app.VolumeKey) {
	all, _ := c.Volumes(ctx) // the import has succeeded anyway
	if slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return v.VolumeKey == key && v.State == app.VolumeKept }) {
		user := "a Compose file in the project " + app.ProjectOf(key.Owner())
		if key.App != "" {
			user = "an app called " + key.App
		}
		st.Info("No app mounts it yet. It will be used once %s has a volume called %s.", user, key.Name)
	}
}

// openImport returns a function that writes a source as a tar stream, and the volume that Compose would look for, if that is known.
func openImport(ctx context.Context, st *cmdutil.Streams, source string) (write func(io.Writer) error, key app.VolumeKey, err error) {
	isPath := strings.ContainsAny(source, `/\`) || strings.HasPrefix(source, ".") || strings.Contains(source, ".tar") ||
		filepath.Ext(source) == ".tgz"
	switch info, err := os.Stat(source); {
	case source == "-":
		return func(w io.Writer) error { return copyArchive(w, st.In) }, key, nil
	case isPath && err != nil:
		return nil, key, cmdutil.Fail(cmdutil.ExitFile, err)
	case isPath && info.IsDir():
		return func(w io.Writer) error {
			return safefs.In(source, func(d *safefs.Dir) error { return tarball.WriteExact(w, d) })
		}, key, nil
	case isPath:
		return func(w io.Writer) error { return copyArchiveFile(w, source) }, key, nil
	}

	v, err := docker.FindUnusedVolume(ctx, source)
	if err != nil {
		return nil, key, &cmdutil.Failure{Code: cmdutil.ExitFile, Err: err, Hint: "for a directory or an archive, write ./" + source}
	}
	return func(w io.Writer) error { return v.WriteTar(ctx, w) }, compose.ImportedVolume(v.Name, v.Project(), v.Key()), nil
}

func copyArchiveFile(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return copyArchive(w, f)
}

// copyArchive copies a tar archive, which may be gzipped.
func copyArchive(w io.Writer, archive io.Reader) (err error) {
	if archive, err = cmdutil.Decompressed(archive); err != nil {
		return err
	}
	_, err = io.Copy(w, archive)
	return err
}

// importedAs returns the volume that args name, or else byDefault.
func importedAs(cmd *cobra.Command, st *cmdutil.Streams, byDefault app.VolumeKey, args []string) (app.VolumeKey, error) {
	name := ""
	switch {
	case len(args) == 2:
		name = st.FullName(args[1])
	case byDefault.Name == "":
		return byDefault, cmdutil.UsageError(cmd, "a directory or an archive needs a VOLUME, such as data.shop or db/data")
	case st.Project != "" || byDefault.Project == app.DefaultProject:
		name = st.FullName(byDefault.Name)
	default:
		name = byDefault.String()
	}

	if strings.Count(name, "/") == 1 {
		name += "/0"
	}
	return app.ParseVolumeKey(name)
}

func importVolume(
	ctx context.Context, st *cmdutil.Streams, c *client.Client, r api.VolumeImport, write func(io.Writer) error,
) (app.VolumeProgress, error) {
	st.Info("Importing %s…", r.Volume)
	meter := st.Meter("sent")
	defer meter.Clear()
	defer st.ReportWaits(ctx, c, app.OperationImport)()

	result, err := c.ImportVolume(ctx, r, func(w io.Writer) error { return write(io.MultiWriter(w, meter)) })
	if errors.Is(err, app.ErrExists) {
		return result, &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "--replace replaces it, and keeps its data under another name"}
	}
	if err != nil {
		return result, fmt.Errorf("import %s: %w", r.Volume, err)
	}
	return result, nil
}
