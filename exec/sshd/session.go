package sshd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/app/sessions"
)

// The payloads of requests, RFC 4254.
type (
	ptyRequest struct {
		Term                   string
		Cols, Rows, Wide, Tall uint32
		Modes                  string
	}
	windowChange struct{ Cols, Rows, Wide, Tall uint32 }
	envRequest   struct{ Name, Value string }
	textRequest  struct{ Text string } // exec, subsystem and signal
	exitStatus   struct{ Code uint32 }
)

// A session is a channel with a program: a shell, a command or sftp.
type session struct {
	conn *clientConn
	ch   ssh.Channel

	request sessions.Request // collected from the requests before the program starts

	mu   sync.Mutex    // guards the fields below
	link sessions.Conn // nil until the program has started
	size sessions.TerminalSize
}

// serveSession serves a channel until the program exits or the client closes the channel.
func (c *clientConn) serveSession(ctx context.Context, n ssh.NewChannel) {
	ch, requests, err := n.Accept()
	if err != nil {
		return // the client is gone
	}
	defer ch.Close()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(errors.New("the client disconnected"))

	s := &session{conn: c, ch: ch}
	var program sync.WaitGroup
	for r := range requests { // ends with the channel
		ok, start := s.handleRequest(r)
		if r.WantReply {
			_ = r.Reply(ok, nil) // fails only if the client is gone
		}
		if ok && start {
			request := s.request
			program.Go(func() { s.run(ctx, request) })
		}
	}
	cancel(errors.New("the client disconnected"))
	program.Wait()
}

// handleRequest handles a request of the channel. start is true if it starts the program.
func (s *session) handleRequest(r *ssh.Request) (ok, start bool) {
	s.mu.Lock()
	link := s.link
	s.mu.Unlock()

	begun := s.request.Kind != ""
	switch r.Type {
	case "pty-req":
		var p ptyRequest
		if begun || ssh.Unmarshal(r.Payload, &p) != nil {
			return false, false
		}
		s.request.TTY = true
		s.request.Term = p.Term
		s.request.Size = terminalSize(p.Cols, p.Rows)
		s.resize(s.request.Size)
	case "env":
		var e envRequest
		if begun || ssh.Unmarshal(r.Payload, &e) != nil || len(s.request.Env) >= sessions.MaxArgs {
			return false, false
		}
		s.request.Env = append(s.request.Env, e.Name+"="+e.Value)
	case "window-change":
		var w windowChange
		if ssh.Unmarshal(r.Payload, &w) != nil {
			return false, false
		}
		s.resize(terminalSize(w.Cols, w.Rows))
	case "signal":
		var t textRequest
		return link != nil && ssh.Unmarshal(r.Payload, &t) == nil && sessions.SendControl(link, sessions.Control{Signal: t.Text}) == nil, false
	case "shell", "exec", "subsystem":
		if begun {
			return false, false
		}
		return s.setProgram(r), true
	default:
		return false, false
	}

	return true, false
}

// setProgram records what to run.
func (s *session) setProgram(r *ssh.Request) bool {
	var t textRequest
	if r.Type != "shell" && ssh.Unmarshal(r.Payload, &t) != nil {
		return false
	}

	s.request.Kind = sessions.KindShell
	s.request.ShellLine = t.Text
	if r.Type == "subsystem" {
		if t.Text != "sftp" {
			s.request.Kind = ""
			return false
		}
		s.request.Kind = sessions.KindSFTP
		s.request.ShellLine = ""
		s.request.TTY = false
	}
	return true
}

func terminalSize(cols, rows uint32) sessions.TerminalSize {
	return sessions.TerminalSize{Cols: int(min(cols, sessions.MaxTerminalSize)), Rows: int(min(rows, sessions.MaxTerminalSize))}
}

// resize passes on the size of the terminal, or remembers it until the program runs.
func (s *session) resize(now sessions.TerminalSize) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size = now
	if s.link != nil {
		_ = sessions.SendControl(s.link, sessions.Control{Resize: &now}) // if it fails, so does Receive
	}
}

// setLink sets the connection to the program, and resizes its terminal if the size has
// changed in the meantime.
func (s *session) setLink(link sessions.Conn, told sessions.TerminalSize) {
	s.mu.Lock()
	s.link = link
	now := s.size
	s.mu.Unlock()
	if now != told {
		s.resize(now)
	}
}

// run starts the program and waits until it exits.
func (s *session) run(ctx context.Context, request sessions.Request) {
	end := sessions.End{Code: sessions.FailedCode}
	var link sessions.Conn
	var err error
	if service, repository := parseGitCommand(request.ShellLine); service != "" && s.conn.index == app.NoIndex {
		if err = s.serveGit(ctx, service, repository); err == nil {
			end.Code = 0
		}
	} else if link, err = s.conn.openSession(ctx, request); err == nil {
		s.setLink(link, request.Size)
		end, err = s.proxy(link)
		_ = link.Close() // it has ended
	}
	if err != nil {
		end.Reason = err.Error()
	}
	if end.Reason != "" {
		fmt.Fprintf(s.ch.Stderr(), "lattice: %s\r\n", end.Reason)
	}

	// These fail if the client is gone, which doesn't matter.
	_ = s.ch.CloseWrite()
	_, _ = s.ch.SendRequest("exit-status", false, ssh.Marshal(exitStatus{uint32(end.Code)}))
	_ = s.ch.Close()
}

// proxy copies input and output until the program exits.
func (s *session) proxy(link sessions.Conn) (sessions.End, error) {
	go func() { _ = sessions.SendStream(link, sessions.ChanStdin, s.ch) }() // ends with the channel
	for {
		ch, data, err := link.Receive()
		if err != nil {
			return sessions.End{Code: sessions.FailedCode}, err
		}

		switch ch {
		case sessions.ChanStdout:
			_, err = s.ch.Write(data)
		case sessions.ChanStderr:
			_, err = s.ch.Stderr().Write(data)
		case sessions.ChanEnd:
			var end sessions.End
			if err := json.Unmarshal(data, &end); err != nil {
				return sessions.End{Code: sessions.FailedCode}, err
			}
			return end, nil
		}
		if err != nil {
			link.Abort()
			return sessions.End{Code: sessions.FailedCode}, err
		}
	}
}
