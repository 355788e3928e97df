package apps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app/sessions"
	"lattice/cli/cmdutil"
	"lattice/internal/tail"
	"lattice/internal/tarball"
)

func newCp(st *cmdutil.Streams) *cobra.Command {
	var archive bool
	cmd := &cobra.Command{
		Use:   "cp SOURCE DESTINATION",
		Short: "Copy files to or from an instance",
		Long: `Copy a file or directory to or from an instance of an app or a task. Write the remote
side as APP:PATH or APP/INDEX:PATH. If the destination is a directory, the source is
copied into it. If the source ends with /. only its content is copied. Use - for a tar stream on
standard input or output. The image needs neither a shell nor tar.

Copied files belong to the app's user in the container, and to you locally; --archive
preserves numeric owners.`,
		Example: st.Program + " cp web:/var/log/nginx ./logs\n" +
			st.Program + " cp ./site/. web/1:/usr/share/nginx/html\n" +
			st.Program + " cp db:/data - | gzip > data.tar.gz",
		Args: cmdutil.RangeArgs(2, 2, "SOURCE and DESTINATION"),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault
		},
	}

	index := indexFlag(cmd)
	cmd.Flags().BoolVarP(&archive, "archive", "a", false, "preserve owners and setuid bits")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		from, fromPath, away := parseRemotePath(args[0])
		to, toPath, there := parseRemotePath(args[1])
		if away == there {
			return cmdutil.UsageError(cmd, "either the source or the destination must be in an instance, written as APP:PATH")
		}

		name := from
		if there {
			name = to
		}

		in, err := findExecTarget(cmd, st.FullName(name), *index)
		if err != nil {
			return err
		}
		if there {
			return copyTo(cmd.Context(), st, in, args[0], sessions.Request{Kind: sessions.KindWrite, Path: toPath, KeepOwners: archive})
		}
		return copyFrom(cmd.Context(), st, in, sessions.Request{Kind: sessions.KindRead, Path: fromPath}, args[1], archive)
	}
	return cmd
}

// parseRemotePath splits APP:PATH. Paths that start with a dot or a slash are
// local, and so are Windows paths like C:\.
func parseRemotePath(text string) (name, path string, ok bool) {
	name, path, ok = strings.Cut(text, ":")
	if !ok || name == "" || strings.HasPrefix(name, ".") || strings.HasPrefix(name, "/") || strings.ContainsRune(name, '\\') ||
		(runtime.GOOS == "windows" && len(name) == 1) {
		return "", "", false
	}
	if path == "" {
		path = "."
	}
	return name, path, true
}

// skipWarner returns a function that warns about files that can't be copied.
func skipWarner(st *cmdutil.Streams) func(name, why string) {
	return func(name, why string) { st.Warn("skipped %s: %s", name, why) }
}

// copyTo copies a local file or directory to an instance, in a session of sessions.KindWrite.
func copyTo(ctx context.Context, st *cmdutil.Streams, in execTarget, from string, r sessions.Request) error {
	if from != "-" {
		if _, err := os.Lstat(from); err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, err)
		}
	}

	l, err := in.open(ctx, r)
	if err != nil {
		return fmt.Errorf("copy to %s: %w", in, err)
	}
	defer l.Abort()
	defer context.AfterFunc(ctx, l.Abort)()

	read := make(chan error, 1)
	go func() {
		var err error
		switch {
		case from == "-":
			_, err = io.Copy(linkWriter{l, sessions.ChanStdin}, st.In)
		case r.KeepLink:
			err = tarball.WriteLink(linkWriter{l, sessions.ChanStdin}, from, skipWarner(st))
		default:
			err = tarball.Write(linkWriter{l, sessions.ChanStdin}, from, skipWarner(st))
		}

		if err != nil && !errors.Is(err, errLink) {
			l.Abort() // a partial file must not look complete
			read <- err
			return
		}

		_ = l.Send(sessions.ChanStdin, nil) // fails only if the session is over
		read <- nil
	}()

	err = receiveCopy(st, in, l, io.Discard)
	select {
	case readErr := <-read:
		if readErr != nil {
			return cmdutil.Fail(cmdutil.ExitFile, readErr)
		}
	default: // still blocked in sending to the ended session
	}
	return err
}

// errLink means that the session is over; its end says why.
var errLink = errors.New("session over")

type linkWriter struct {
	link sessions.Conn
	ch   sessions.Channel
}

func (w linkWriter) Write(p []byte) (int, error) {
	for done := 0; done < len(p); {
		n := min(len(p)-done, sessions.MaxFrame)
		if err := w.link.Send(w.ch, p[done:done+n]); err != nil {
			return done, errLink
		}
		done += n
	}
	return len(p), nil
}

// copyFrom copies a file or directory from an instance, in a session of sessions.KindRead.
func copyFrom(ctx context.Context, st *cmdutil.Streams, in execTarget, from sessions.Request, to string, archive bool) error {
	l, err := in.open(ctx, from)
	if err != nil {
		return fmt.Errorf("copy from %s: %w", in, err)
	}
	defer l.Abort()
	defer context.AfterFunc(ctx, l.Abort)()

	if to == "-" {
		return receiveCopy(st, in, l, st.Out)
	}

	r, w := io.Pipe()
	unpacked := make(chan error, 1)
	go func() {
		err := tarball.Extract(r, to, tarball.Options{KeepOwners: archive, Skipped: skipWarner(st), Only: topName(from.Path)})
		r.CloseWithError(err)
		unpacked <- err
	}()

	err = receiveCopy(st, in, l, w)
	if err != nil {
		w.CloseWithError(errLink)
	} else {
		w.Close()
	}
	if local := <-unpacked; local != nil && !errors.Is(local, errLink) && (err == nil || errors.Is(err, errLocal)) {
		return cmdutil.Fail(cmdutil.ExitFile, local)
	}
	return err
}

// topName returns the name of a container path in the stream, or "" if only the container knows. A container can send
// anything, and must not replace files other than the requested file.
func topName(from string) string {
	name := path.Base(path.Clean(from))
	if strings.HasSuffix(from, "/.") || name == "." || name == ".." || name == "/" {
		return ""
	}
	return name
}

// errLocal means that the local side failed to accept data.
var errLocal = errors.New("local write failed")

// receiveCopy writes the data of a session to out and returns how it ended.
func receiveCopy(st *cmdutil.Streams, in execTarget, l sessions.Conn, out io.Writer) error {
	said := tail.Buffer{Max: 16 << 10}
	for {
		ch, data, err := l.Receive()
		switch {
		case err != nil:
			return sessionBroken(in, err)
		case ch == sessions.ChanStdout && len(data) > 0:
			if _, err := out.Write(data); err != nil {
				return errLocal
			}
		case ch == sessions.ChanStderr:
			_, _ = said.Write(data) // never fails
		case ch == sessions.ChanEnd:
			_ = l.Close() // the session is over
			return copyResult(st, in, data, strings.FieldsFunc(strings.TrimSpace(said.String()), func(r rune) bool { return r == '\n' }))
		}
	}
}

func copyResult(st *cmdutil.Streams, in execTarget, data []byte, said []string) error {
	var e sessions.End
	if err := json.Unmarshal(data, &e); err != nil {
		return cmdutil.Fail(exitSession, fmt.Errorf("read the end of the session: %w", err))
	}

	switch {
	case e.Reason != "":
		return &cmdutil.Failure{Code: exitSession, Err: errors.New(e.Reason), Hint: noHint}
	case e.Code != 0 && len(said) > 0:
		return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: fmt.Errorf("in %s: %s", in, said[0]), Details: said[1:], Hint: noHint}
	case e.Code != 0:
		return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: fmt.Errorf("in %s: the copy failed with exit code %d", in, e.Code), Hint: noHint}
	}

	for _, line := range said {
		st.Warn("%s: %s", in, line)
	}
	return nil
}
