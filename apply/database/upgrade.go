package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/tail"
)

// trialFiles is the start of the paths where a trial's container has its server's output, and marks its end.
const trialFiles = "/dev/shm/lattice-server"

// TrialTask returns a task that runs the server of a on empty, temporary data. command is the whole command line of a. The container
// outlasts its server, so that TrySchema can say why that has ended.
func TrialTask(name string, a app.App, command []string) app.Task {
	script := fmt.Sprintf(`"$@" >%[1]s.log 2>&1; touch %[1]s.ended; exec sleep %d`, trialFiles, int(app.MaxTaskTimeout.Seconds()))

	t := app.Task{Name: name}
	t.App.Command = slices.Concat([]string{"sh", "-c", script, "trial"}, command)
	t.App = t.RunAs(a)
	t.Timeout = app.Duration(app.MaxTaskTimeout)

	t.App.Volumes = slices.DeleteFunc(t.App.Volumes, func(v app.Volume) bool { return !v.ReadOnly && v.Source != app.NoVolume })
	t.App.ReadOnly = false

	// Whatever its variables say, the load can't reach the real server.
	t.App.HostNetwork = false
	t.App.NetworkOf = ""
	t.App.NoNetwork = true

	t.App.StopSignal = "SIGKILL"
	t.App.Restart = ""
	t.App.PreSnapshot = nil
	return t.WithDefaults()
}

// CanDump reports whether the tool of the major version next should dump a server of the version old.
func (t *Template) CanDump(next, old string) bool {
	return t.DumpsOlderVersions && old != "" && slices.Compare(numbersOf(next), numbersOf(old)) >= 0
}

// numbersOf returns the parts of a major version, such as 10.11.
func numbersOf(major string) (numbers []int) {
	for part := range strings.SplitSeq(major, ".") {
		n, _ := strconv.Atoi(part) // the templates' patterns only match digits
		numbers = append(numbers, n)
	}
	return numbers
}

// StartArgs returns the arguments that a new server needs to load the data of s.
func (s *Server) StartArgs(ctx context.Context) ([]string, error) {
	lines := tail.Buffer{Max: sessions.MaxRequestBytes / 8}
	err := s.run(ctx, s.request("start_args"), nil, &lines)
	return strings.FieldsFunc(lines.String(), func(r rune) bool { return r == '\n' }), err
}

// TrySchema loads the schema of s into the server of a TrialTask. tool is as for Export.
func (s *Server) TrySchema(ctx context.Context, trial, tool *Server) error {
	if s.Template.PrintsOwnSchema {
		tool = nil
	}
	return s.pipe(ctx, tool, "print_schema", func(schema io.Reader) error {
		return trial.run(ctx, trial.request("try_schema", trialFiles), schema, io.Discard)
	})
}

// Export writes all databases and users to an empty directory in the container. Unless tool is nil, its programs make the dump.
func (s *Server) Export(ctx context.Context, dir string, tool *Server) error {
	if tool == nil {
		return s.run(ctx, s.request("export_to", dir, "unload"), nil, io.Discard)
	}

	tool.Note = s.Note
	return s.pipe(ctx, tool, "print_all", func(dump io.Reader) error {
		return s.run(ctx, s.request("export_to", dir, "receive_all"), dump, io.Discard)
	})
}

// Load fills a new server from the directory of an Export, and returns when the data is on the disk.
func (s *Server) Load(ctx context.Context, dir string) error {
	return s.run(ctx, s.request("load_from", dir, s.Template.DataPath), nil, io.Discard)
}

// pipe gives read what a function prints about s. The function runs in tool, unless that is nil.
func (s *Server) pipe(ctx context.Context, tool *Server, function string, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	printer := cmp.Or(tool, s)
	request := printer.request(function)
	if tool != nil {
		listener, opened, err := tool.openAndWait(ctx, sessions.Request{Kind: sessions.KindListen, Host: "127.0.0.1"})
		if err != nil {
			return fmt.Errorf("connect the new version to the old one: %w", err)
		}
		running.Go(func() { s.relay(ctx, tool, listener) })
		request.Env = append(request.Env, fmt.Sprint("LATTICE_SOURCE_PORT=", opened.Port))
	}

	return stream(ctx, func(ctx context.Context, w io.Writer) error { return printer.run(ctx, request, nil, w) }, read)
}

// stream gives read what write writes. If both fail, it returns the error of a command that write has run, or else that of read.
func stream(ctx context.Context, write func(context.Context, io.Writer) error, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(ctx, w)
		w.CloseWithError(err)
		written <- err
	}()

	err := read(r)
	if err != nil {
		cancel()
		r.Close()
	}
	_, _ = io.Copy(io.Discard, r) // read may have left padding, and write reports its own errors
	if failure := <-written; err == nil || HasFailed(failure) {
		return failure
	}
	return err
}

// relay connects the clients of a listener in another container to s, until ctx is done. They arrive at the loopback address, which is
// the only one that a server has while it's closed to its apps.
func (s *Server) relay(ctx context.Context, other *Server, listener sessions.Conn) {
	var conns sync.WaitGroup
	defer conns.Wait()
	defer listener.Abort()
	defer context.AfterFunc(ctx, listener.Abort)()

	for {
		accepted, err := sessions.WaitAccepted(listener)
		if err != nil {
			return
		}
		conns.Go(func() { _ = s.serveClient(ctx, other, accepted.ConnID) }) // the client reports a broken connection
	}
}

func (s *Server) serveClient(ctx context.Context, other *Server, id string) error {
	client, _, err := other.openAndWait(ctx, sessions.Request{Kind: sessions.KindAccept, ConnID: id})
	if err != nil {
		return err
	}
	defer client.Abort()
	defer context.AfterFunc(ctx, client.Abort)()

	server, _, err := s.openAndWait(ctx, sessions.Request{Kind: sessions.KindDial, Host: "127.0.0.1", Port: s.Port()})
	if err != nil {
		return err
	}
	defer server.Abort()
	defer context.AfterFunc(ctx, server.Abort)()

	sent := make(chan error, 1)
	go func() { sent <- forward(client, server) }()
	received := forward(server, client)
	return errors.Join(received, <-sent)
}

// forward copies what arrives in one session to another, and closes that if either breaks.
func forward(from, to sessions.Conn) error {
	err := sessions.SendStream(to, sessions.ChanStdin, sessions.ReadStream(from, sessions.ChanStdout))
	if err == nil {
		return sessions.WaitEnd(from)
	}
	to.Abort()
	return err
}

func (s *Server) openAndWait(ctx context.Context, r sessions.Request) (sessions.Conn, sessions.Opened, error) {
	conn, err := s.Open(ctx, r)
	if err != nil {
		return nil, sessions.Opened{}, err
	}

	defer context.AfterFunc(ctx, conn.Abort)()
	opened, err := sessions.WaitOpened(conn)
	if err != nil {
		conn.Abort()
	}
	return conn, opened, err
}
