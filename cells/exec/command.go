package exec

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"sync"

	"lattice/app/sessions"
	"lattice/cells"
)

// runCommand runs a command until it ends or the link breaks.
func (s *Server) runCommand(ctx context.Context, link sessions.Conn, w sessions.Pending) sessions.End {
	start, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	p, err := s.startProcess(start, w)
	if err != nil {
		return startFailure(err)
	}
	if w.Request.Detach {
		go runDetached(p)
		return sessions.End{}
	}
	defer s.running.Go(func() { // in the background, because it may take long if child processes still write output
		if err := p.Close(); err != nil {
			s.cfg.Log.Warn("can't clean up session", "app", w.App, "err", err)
		}
	})

	if err := sessions.SendControl(link, sessions.Control{Opened: &sessions.Opened{}}); err != nil {
		return sessions.End{Code: sessions.FailedCode, Reason: err.Error()}
	}

	broken := make(chan struct{})
	go func() {
		defer close(broken)
		handleFrames(link, p, w.Request.TTY && w.Request.Kind != sessions.KindAttach) // a service must not end with a client's input
	}()

	// When the link breaks, there is no client anymore, so the command must
	// end.
	over := make(chan struct{})
	defer close(over)

	go func() {
		select {
		case <-broken:
			p.Close()
		case <-over:
		}
	}()

	var out sync.WaitGroup
	for ch, r := range map[sessions.Channel]io.Reader{sessions.ChanStdout: p.Stdout(), sessions.ChanStderr: p.Stderr()} {
		out.Go(func() {
			if sessions.SendStream(link, ch, r) != nil {
				link.Abort() // ends handleFrames, and thereby the command
			}
		})
	}
	out.Wait()
	code, err := p.Wait()
	if err != nil {
		return sessions.End{Code: sessions.FailedCode, Reason: err.Error()}
	}
	return sessions.End{Code: code}
}

// startProcess starts the command of a session, or attaches to the main process.
func (s *Server) startProcess(ctx context.Context, w sessions.Pending) (cells.Process, error) {
	if w.Request.Kind != sessions.KindAttach {
		cmd := buildCommand(w.Request)
		switch {
		case s.cfg.Sleepers == nil:
			return s.cfg.Runtime.Exec(ctx, w.GUID, cmd)
		case w.Request.Background:
			return s.cfg.Sleepers.ExecInBackground(ctx, w.GUID, cmd)
		}
		return s.cfg.Sleepers.Exec(ctx, w.GUID, cmd)
	}

	p, err := s.cfg.Runtime.AttachProcess(ctx, w.GUID)
	if err == nil && w.Request.Size != (sessions.TerminalSize{}) {
		_ = p.Resize(w.Request.Size) // it may have ended
	}
	return p, err
}

// runDetached discards the output of a command until it ends. Nobody waits for that.
func runDetached(p cells.Process) {
	defer p.Close()
	p.Stdin().Close()
	go io.Copy(io.Discard, p.Stderr())
	_, _ = io.Copy(io.Discard, p.Stdout())
	_, _ = p.Wait()
}

// buildCommand returns the command for a session request.
func buildCommand(r sessions.Request) cells.Command {
	c := cells.Command{Args: r.Command, Env: r.Env, User: r.User, Dir: r.Dir, TTY: r.TTY, Size: r.Size, Helper: r.Kind != sessions.KindExec}
	c.Launch = r.Kind == sessions.KindExec || r.Kind == sessions.KindShell
	if r.TTY && r.Term != "" {
		c.Env = append(c.Env, "TERM="+r.Term)
	}

	switch r.Kind {
	case sessions.KindShell:
		c.Args = []string{"shell"}
		if r.ShellLine != "" {
			c.Args = append(c.Args, r.ShellLine)
		}
	case sessions.KindSFTP:
		c.Args = []string{"sftp"}
	case sessions.KindRead:
		c.Args = []string{"read", r.Path}
		if r.KeepLink {
			c.Args = []string{"read", "-link", r.Path}
		}
	case sessions.KindTop:
		c.Args = []string{"top"}
	case sessions.KindWrite:
		c.Args = []string{"write", r.Path}
		if r.KeepOwners {
			c.Args = []string{"write", "-owners", r.Path}
		} else if r.Changes {
			c.Args = []string{"sync"}
		}
	}

	return c
}

// Exit codes for commands that can't be started, like in shells.
const (
	codeNotExecutable = 126
	codeNoProgram     = 127
)

func startFailure(err error) sessions.End {
	end := sessions.End{Code: sessions.FailedCode, Reason: err.Error()}
	if errors.Is(err, cells.ErrCommand) {
		end.Code = codeNoProgram
		end.Reason = strings.TrimPrefix(end.Reason, cells.ErrCommand.Error()+": ")
		if errors.Is(err, cells.ErrNotExecutable) {
			end.Code = codeNotExecutable
		}
	}
	return end
}

// endOfText signals the end of the input to a terminal.
const endOfText = "\x04"

// handleFrames processes input and control frames until the link breaks.
func handleFrames(link sessions.Conn, p cells.Process, tty bool) {
	in := p.Stdin()
	for {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
			return
		case ch == sessions.ChanStdin && len(data) == 0 && tty:
			_, err = io.WriteString(in, endOfText)
		case ch == sessions.ChanStdin && len(data) == 0:
			err = in.Close()
		case ch == sessions.ChanStdin:
			_, err = in.Write(data) // fails if the program no longer reads its input, which is fine
		case ch == sessions.ChanControl:
			handleControl(data, p)
		}
		_ = err
	}
}

func handleControl(data []byte, p cells.Process) {
	var c sessions.Control
	if json.Unmarshal(data, &c) != nil {
		return // from a newer brain
	}

	// Errors are ignored: the program may have just ended.
	if c.Resize != nil {
		_ = p.Resize(*c.Resize)
	}
	if c.Signal != "" {
		_ = p.Signal(c.Signal)
	}
}
