// Command helper provides shells, file copies and SFTP inside containers. The helper is mounted read-only into every
// container and needs no files of the image, which may be empty apart from the app. It starts a shell if the image has
// any, copies files as tar streams, and serves SFTP.
//
//	lattice-helper shell [LINE]
//	lattice-helper launch COMMAND…
//	lattice-helper read PATH | read -link PATH
//	lattice-helper write PATH | write -owners PATH
//	lattice-helper sftp
//	lattice-helper sync
//	lattice-helper copy FROM TO UID:GID
//	lattice-helper size DIR RESULT
//	lattice-helper top
//	lattice-helper idle
//	lattice-helper buildpacks
//	lattice-helper serve DIR
//
// The last two subcommands are different, because they run as a container's main process: buildpacks builds an image, and serve
// serves a static site.
//
// The helper must stay small, because it runs within the memory limit of the app.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/pkg/sftp"

	"lattice/internal/tarball"
)

// Exit codes, like in shells.
const (
	codeFailed   = 1
	codeUsage    = 2
	codeNotFound = 127
)

func main() {
	runtime.GOMAXPROCS(2)
	debug.SetGCPercent(50)
	if len(os.Args) == 2 && os.Args[1] == "buildpacks" {
		os.Exit(buildpacksMain())
	}

	err := run(os.Args[1:])
	if err == nil {
		return
	}

	fmt.Fprintln(os.Stderr, err)
	var none *notFoundError
	switch {
	case errors.Is(err, errUsage):
		os.Exit(codeUsage)
	case errors.As(err, &none):
		os.Exit(codeNotFound)
	}
	os.Exit(codeFailed)
}

var errUsage = errors.New("lattice-helper is started by lattice, not by hand: see `ltc ssh --help`")

func run(args []string) error {
	switch {
	case len(args) == 1 && args[0] == "shell":
		return shell("", false)
	case len(args) == 2 && args[0] == "shell":
		return shell(args[1], true)
	case len(args) > 1 && args[0] == "launch":
		return launch(args[1:])
	case len(args) > 3 && args[0] == "launched":
		return launched(args[1], args[2], args[3:])
	case len(args) == 2 && args[0] == "read":
		return read(args[1], tarball.Write)
	case len(args) == 3 && args[0] == "read" && args[1] == "-link":
		return read(args[2], tarball.WriteLink)
	case len(args) == 1 && args[0] == "idle": // the main process while files of a stopped container are copied
		time.Sleep(math.MaxInt64)
	case len(args) == 1 && args[0] == "top":
		return top(os.Stdout)
	case len(args) == 2 && args[0] == "write":
		return write(args[1], false)
	case len(args) == 3 && args[0] == "write" && args[1] == "-owners":
		return write(args[2], true)
	case len(args) == 1 && args[0] == "sync":
		return tarball.ApplyChanges(bufio.NewReaderSize(os.Stdin, 64<<10), func(kept string) { fmt.Fprintln(os.Stderr, kept) })
	case len(args) == 4 && args[0] == "copy":
		return runCopy(args[1], args[2], args[3])
	case len(args) == 3 && args[0] == "size":
		return runSize(args[1], args[2])
	case len(args) == 2 && args[0] == "serve":
		return serveSite(args[1])
	case len(args) == 1 && args[0] == "sftp":
		return serveFiles()
	}

	return errUsage
}

func skipped(name, why string) { fmt.Fprintf(os.Stderr, "left out %s: %s\n", name, why) }

func read(path string, write func(io.Writer, string, func(name, why string)) error) error {
	out := bufio.NewWriterSize(os.Stdout, 64<<10)
	return errors.Join(write(out, path, skipped), out.Flush())
}

func write(path string, owners bool) error {
	return tarball.Extract(bufio.NewReaderSize(os.Stdin, 64<<10), path, tarball.Options{KeepOwners: owners, Skipped: skipped})
}

// serveFiles runs an SFTP server. Relative paths start in the user's home.
func serveFiles() error {
	var opts []sftp.ServerOption
	if home := os.Getenv("HOME"); home != "" {
		opts = append(opts, sftp.WithServerWorkingDirectory(home))
	}

	s, err := sftp.NewServer(stdio{}, opts...)
	if err != nil {
		return err
	}
	if err := s.Serve(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// stdio combines standard input and output.
type stdio struct{}

func (stdio) Read(p []byte) (int, error)  { return os.Stdin.Read(p) }
func (stdio) Write(p []byte) (int, error) { return os.Stdout.Write(p) }
func (stdio) Close() error                { return os.Stdout.Close() }
