package cli

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/internal/atomicfile"
)

func newSync(st *cmdutil.Streams) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "sync",
		Short: "Update this program to the brain's version",
		Long: `Replace this program with the version that the brain runs. The download is verified with the
brain's checksum first.

A brain offers the program for its own platform. For other platforms, an administrator can put
binaries in the clients subdirectory of its data directory, with names such as lattice-darwin-arm64 or
lattice-windows-amd64.exe.`,
		Example: st.Program + " sync\n" + st.Program + " sync --to ./ltc",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().StringVar(&to, "to", "", "write to `FILE` instead of replacing this program")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if to == "" {
			if to, err = ownProgram(); err != nil {
				return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("find this program: %w", err))
			}
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		d := &download{to: to}
		defer d.cleanup()

		if err := d.run(cmd.Context(), c); err != nil {
			return syncError(st, err)
		}
		if d.file == nil {
			st.Success(to, "%s is up to date.", to)
			return nil
		}

		st.Success(to, "Installed the version of the brain as %s (%s).", to, human.Size(d.size))
		return nil
	}
	return cmd
}

// ownProgram returns the path of this program, with links resolved.
func ownProgram() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// syncError adds hints to errors of sync.
func syncError(st *cmdutil.Streams, err error) error {
	switch {
	case errors.Is(err, os.ErrPermission):
		return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: err, Hint: "use sudo, or write elsewhere with --to FILE"}
	case errors.Is(err, app.ErrNotFound):
		return &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  err,
			Hint: "build Lattice for " +
				runtime.GOOS + "/" + runtime.GOARCH + " yourself, or ask the brain's administrator to add it",
		}
	}
	return err
}

// A download replaces a file by the brain's program.
type download struct {
	to   string
	size int64
	file *os.File // temporary file beside to; nil: to is up to date
	sum  string   // expected checksum
	hash hash.Hash
}

func (d *download) run(ctx context.Context, c *client.Client) error {
	if err := c.DownloadCLI(ctx, runtime.GOOS, runtime.GOARCH, d.open); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	if d.file == nil {
		return nil
	}
	if got := hex.EncodeToString(d.hash.Sum(nil)); got != d.sum {
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("sync: checksum mismatch: got %s, expected %s; nothing was replaced", got, d.sum))
	}
	if err := errors.Join(d.file.Chmod(d.mode()), d.file.Sync(), d.file.Close(), replaceProgram(d.file.Name(), d.to)); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("sync: %w", err))
	}
	return nil
}

// mode returns the mode of the replaced file, made executable.
func (d *download) mode() os.FileMode {
	if info, err := os.Stat(d.to); err == nil {
		return info.Mode().Perm() | 0o100
	}
	return 0o755
}

// open creates the temporary file, unless the file to replace is already up to date.
func (d *download) open(size int64, sum string) (io.Writer, error) {
	d.size = size
	d.sum = sum
	d.hash = sha256.New()
	if have, err := atomicfile.SHA256(d.to); err == nil && have == sum {
		return nil, nil
	}

	f, err := os.CreateTemp(filepath.Dir(d.to), ".lattice-sync-*")
	if err != nil {
		return nil, cmdutil.Fail(cmdutil.ExitFile, err)
	}

	d.file = f
	return io.MultiWriter(f, d.hash), nil
}

// cleanup deletes the temporary file if it wasn't moved into place.
func (d *download) cleanup() {
	if d.file != nil {
		d.file.Close()
		os.Remove(d.file.Name()) // already renamed on success
	}
}

// replaceProgram moves a file into the place of a program that may be running.
func replaceProgram(from, to string) error {
	if runtime.GOOS == "windows" { // running programs can be renamed but not replaced
		old := to + ".old"
		_ = os.Remove(old) // left by an earlier sync
		if err := os.Rename(to, old); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return os.Rename(from, to)
}
