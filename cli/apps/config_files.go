package apps

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/cli/cmdutil"
	"lattice/registry/archive"
)

// newConfigFiles returns the command that shows the config files of an app.
func newConfigFiles(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config-files APP [PATH]",
		Short: "List an app's config files, or print one",
		Long: `List an app's config files, or print the one at PATH in its containers. Viewers can't
read them.

'create', 'update' and 'run' copy files to an app with --config-file, and 'apply' copies the ones
listed in app files.`,
		Example: st.Program + " app config-files web\n" + st.Program + " app config-files web /etc/nginx/nginx.conf",
		Args:    cmdutil.RangeArgs(1, 2, "APP, and optionally a PATH"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		s, err := b.App(ctx, args[0])
		if err != nil {
			return err
		}
		if len(args) == 1 {
			return cmdutil.PrintList(st, *out, s.App.ConfigFiles,
				func(f app.ConfigFile) string { return f.Path }, configFilesTable, s.App.Name+" has no config files.")
		}
		return printConfigFile(ctx, st, b, s.App, path.Clean(args[1]))
	})
	return cmd
}

func configFilesTable(files []app.ConfigFile) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Path", "Mode", "Owner", "Writable", "Content")
	for _, f := range files {
		t.Row(cmdutil.Styled(f.Path, cmdutil.Bold), cmp.Or(f.Mode, "as copied"), cmp.Or(f.User, "the app's user"),
			map[bool]string{true: "yes", false: "no"}[f.Writable], human.ShortDigest(f.Digest))
	}
	return &t
}

// printConfigFile prints the file at a path in the containers of an app, or lists the files if the path is a directory.
func printConfigFile(ctx context.Context, st *cmdutil.Streams, b *client.Client, a app.App, wanted string) error {
	for _, f := range a.ConfigFiles {
		rest, in := strings.CutPrefix(wanted+"/", strings.TrimSuffix(f.Path, "/")+"/")
		if !in {
			continue
		}

		content, err := archive.OpenFiles(ctx, apply.Registry(b), f.Digest)
		if err != nil {
			return fmt.Errorf("read %s of %s: %w", wanted, a.Name, err)
		}
		defer content.Close()

		found, err := printEntries(st.Out, content, path.Join("content", rest))
		if err != nil || found {
			return err
		}
	}

	return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s has no config file %s", a.Name, wanted))
}

// printEntries prints the content of the file called name in a tar stream, or the names of the files
// in the directory with that name.
func printEntries(w io.Writer, stream io.Reader, name string) (found bool, err error) {
	for r := tar.NewReader(stream); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return found, nil
		}
		if err != nil {
			return found, err
		}

		switch entry := path.Clean(h.Name); {
		case entry == name && h.Typeflag == tar.TypeReg:
			_, err := io.Copy(w, r)
			return true, err
		case entry == name:
			found = true
		case strings.HasPrefix(entry, name+"/") && h.Typeflag != tar.TypeDir:
			fmt.Fprintln(w, strings.TrimPrefix(entry, name+"/"))
		}
	}
}
