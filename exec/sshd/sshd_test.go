package sshd_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec/sshd"
	"lattice/store/storetest"
	"lattice/test/exectest"
)

// A testServer is a Server on loopback; play handles its sessions.
type testServer struct {
	addr    string
	host    sshd.HostKey
	keys    *sshd.AuthorizedKeys
	revoked atomic.Bool // the user must go
	play    func(r sessions.Request, cell sessions.Conn)
}

// startServer runs a server until the end of the test.
func startServer(t *testing.T, play func(sessions.Request, sessions.Conn)) *testServer {
	t.Helper()
	db := storetest.Open(t)
	p := &testServer{play: play}
	var err, err2 error
	p.host, err = sshd.OpenHostKey(db)
	p.keys, err2 = sshd.OpenAuthorizedKeys(db)
	ln, err3 := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, err2, err3); err != nil {
		t.Fatal(err)
	}

	p.addr = ln.Addr().String()
	user := sshd.User{Name: "ann", CheckAccess: func() error {
		if p.revoked.Load() {
			return errors.New("ann was removed")
		}
		return nil
	}}

	s := sshd.New(sshd.Config{
		HostKey: p.host, Keys: p.keys, Log: slog.New(slog.DiscardHandler),
		UserByToken: func(token string) (sshd.User, error) {
			if token != "right" {
				return sshd.User{}, app.Unauthorized("the token is not known here")
			}
			return user, nil
		},
		UserByKey: func(sshd.Key) (sshd.User, error) { return user, user.CheckAccess() },
		FindTarget: func(_, name string, index int) (app.Instance, error) {
			if name != "web" || index > 2 {
				return app.Instance{}, fmt.Errorf("there is no %s: %w", name, app.ErrNotFound)
			}
			return app.Instance{App: name, Index: index}, nil
		},
		Git: func(_ context.Context, g sshd.GitSession) error {
			if g.Repository == "/refused" {
				return errors.New("no access")
			}
			_, err := fmt.Fprint(g.Stdout, g.User, " ", g.Push, " ", g.Repository)
			return err
		},
		Open: func(_, in context.Context, o sessions.Spec) (sessions.Conn, error) {
			if o.Actor != "ann" {
				t.Errorf("actor %q", o.Actor)
			}
			brain, cell := exectest.Pair()
			context.AfterFunc(in, brain.Abort)
			go p.play(o.Request, cell)
			return brain, nil
		},
	})

	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, ln) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return p
}

// dial logs in. said is the banner of the server.
func (p *testServer) dial(user string, auth ...ssh.AuthMethod) (c *ssh.Client, said string, err error) {
	var banner strings.Builder
	c, err = ssh.Dial("tcp", p.addr, &ssh.ClientConfig{
		User: user, Auth: auth, Timeout: 30 * time.Second,
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			if ssh.FingerprintSHA256(key) != p.host.Fingerprint() {
				return errors.New("wrong host key")
			}
			return nil
		},
		BannerCallback: func(text string) error { banner.WriteString(text); return nil },
	})
	return c, banner.String(), err
}

func (p *testServer) mustDial(t *testing.T) *ssh.Client {
	t.Helper()
	c, said, err := p.dial("web/1", ssh.Password("right"))
	if err != nil {
		t.Fatal(err, said)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// echoRequest sends back the request of a session, and then its input.
func echoRequest(r sessions.Request, cell sessions.Conn) {
	_ = sessions.SendControl(cell, sessions.Control{Opened: &sessions.Opened{}})
	_ = cell.Send(sessions.ChanStdout, fmt.Appendf(nil, "%s %q %v %q %v %q\n", r.Kind, r.ShellLine, r.TTY, r.Term, r.Size, r.Env))
	for {
		ch, data, err := cell.Receive()
		switch {
		case err != nil:
			return
		case ch == sessions.ChanControl:
			_ = cell.Send(sessions.ChanStderr, data)
		case ch == sessions.ChanStdin && len(data) == 0:
			_ = sessions.SendEnd(cell, sessions.End{Code: 7})
			return
		case ch == sessions.ChanStdin:
			_ = cell.Send(sessions.ChanStdout, data)
		}
	}
}

func TestLogin(t *testing.T) {
	p := startServer(t, echoRequest)
	for _, tt := range []struct{ user, password, says string }{
		{"web", "right", ""},
		{"web/2", "right", ""},
		{"web/3", "right", "there is no web"},
		{"none", "right", "there is no none"},
		{"web/x", "right", "APP/INDEX"},
		{"web", "wrong", "unable to authenticate"},
		{"none", "wrong", "unable to authenticate"},
	} {
		c, said, err := p.dial(tt.user, ssh.Password(tt.password))
		if (tt.says == "" && err != nil) || (tt.says != "" && (err == nil || !strings.Contains(said+err.Error(), tt.says))) {
			t.Errorf("%s with %s: %q %v", tt.user, tt.password, said, err)
		}
		if tt.password == "wrong" && strings.Contains(said, "none") {
			t.Errorf("a stranger learns which apps there are: %q", said)
		}
		if err == nil {
			c.Close()
		}
	}
}

func TestLoginThrottle(t *testing.T) {
	p := startServer(t, echoRequest)
	for range 5 {
		if _, said, err := p.dial("web", ssh.Password("wrong")); err == nil || said != "" {
			t.Fatalf("%q %v", said, err)
		}
	}
	if _, said, err := p.dial("web", ssh.Password("right")); err == nil || !strings.Contains(said, "Too many failed logins") {
		t.Errorf("after five failures: %q %v", said, err)
	}
}

func TestLoginWithKey(t *testing.T) {
	t.Parallel()
	p := startServer(t, echoRequest)
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := p.dial("web", ssh.PublicKeys(signer)); err == nil {
		t.Error("a key that is not known lets in")
	}
	if _, err := p.keys.Add("laptop", app.Owner{ID: "1", Name: "ann"}, string(ssh.MarshalAuthorizedKey(signer.PublicKey()))); err != nil {
		t.Fatal(err)
	}

	c, _, err := p.dial("web", ssh.PublicKeys(signer))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	if err := p.keys.Remove("laptop", "ann"); err != nil {
		t.Fatal(err)
	}

	over := make(chan error, 1)
	go func() { over <- c.Wait() }()
	select {
	case <-over:
	case <-time.After(60 * time.Second):
		t.Error("a connection outlives its key")
	}
}

func TestSessions(t *testing.T) {
	c := startServer(t, echoRequest).mustDial(t)
	s, err := c.NewSession()
	if err != nil {
		t.Fatal(err)
	}

	var out, errs bytes.Buffer
	s.Stdout = &out
	s.Stderr = &errs

	in, err := s.StdinPipe()
	for _, err := range []error{err, s.Setenv("A", "b"), s.RequestPty("vt100", 40, 100, nil), s.Start("ls -l")} {
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(s.WindowChange(41, 101), s.Signal(ssh.SIGTERM)); err != nil {
		t.Error(err)
	}
	if _, err := io.WriteString(in, "x"); err != nil {
		t.Fatal(err)
	}

	in.Close()
	var exit *ssh.ExitError
	if err := s.Wait(); !errors.As(err, &exit) || exit.ExitStatus() != 7 {
		t.Errorf("got %v, want exit status 7", err)
	}
	if want := `shell "ls -l" true "vt100" {100 40} ["A=b"]` + "\n" + "x"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
	if want := `{"resize":{"cols":101,"rows":41}}{"signal":"TERM"}`; errs.String() != want && !strings.HasPrefix(want, errs.String()) {
		t.Errorf("controls: %q, want %q", errs.String(), want)
	}

	s, err = c.NewSession()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.RequestSubsystem("netconf"); err == nil {
		t.Error("an unknown subsystem starts")
	}
	if b, err := s.Output("x"); err == nil || (len(b) > 0 && !strings.HasPrefix(string(b), "shell")) {
		t.Errorf("after an unknown subsystem: %q %v", b, err)
	}
}

func TestConcurrentSessions(t *testing.T) {
	c := startServer(t, echoRequest).mustDial(t)
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			s, err := c.NewSession()
			if err != nil {
				t.Error(err)
				return
			}

			text := strings.Repeat(fmt.Sprint(i), 10_000)
			s.Stdin = strings.NewReader(text)
			if b, err := s.Output("cat"); err == nil || !strings.HasSuffix(string(b), "\n"+text) {
				t.Errorf("%d: %d bytes, %v", i, len(b), err)
			}
		})
	}
	all.Wait()
}

func TestBrokenSessionIsReported(t *testing.T) {
	p := startServer(t, func(_ sessions.Request, cell sessions.Conn) {
		_ = sessions.SendEnd(cell, sessions.End{Code: sessions.FailedCode, Reason: "the cell c1 is gone"})
	})
	s, err := p.mustDial(t).NewSession()
	if err != nil {
		t.Fatal(err)
	}

	var errs bytes.Buffer
	s.Stderr = &errs
	var exit *ssh.ExitError
	if err := s.Run("x"); !errors.As(err, &exit) || exit.ExitStatus() != 255 || errs.String() != "lattice: the cell c1 is gone\r\n" {
		t.Errorf("got %v %q", err, errs.String())
	}
}

func TestForwards(t *testing.T) {
	var mu sync.Mutex
	var asked []sessions.Request
	listening := make(chan struct{})
	p := startServer(t, func(r sessions.Request, cell sessions.Conn) {
		mu.Lock()
		asked = append(asked, r)
		mu.Unlock()

		switch {
		case r.Kind == sessions.KindDial && r.Port == 1:
			_ = sessions.SendEnd(cell, sessions.End{Code: sessions.FailedCode, Reason: "nothing answers"})
		case r.Kind == sessions.KindListen:
			_ = sessions.SendControl(cell, sessions.Control{Opened: &sessions.Opened{Port: 4242}})
			<-listening // Go's client takes no connection before it knows that it listens
			_ = sessions.SendControl(cell, sessions.Control{Accepted: &sessions.Accepted{ConnID: "one", RemoteAddr: "10.0.0.9:5"}})
			_, _, _ = cell.Receive()
		default:
			echoRequest(r, cell)
		}
	})

	c := p.mustDial(t)
	conn, err := c.Dial("tcp", "db:5432")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, "hello"); err != nil {
		t.Fatal(err)
	}
	if err := conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Error(err)
	}
	if b, err := io.ReadAll(conn); err != nil || !strings.HasSuffix(string(b), "hello") {
		t.Errorf("got %q %v", b, err)
	}
	if _, err := c.Dial("tcp", "db:1"); err == nil || !strings.Contains(err.Error(), "nothing answers") {
		t.Errorf("refused: %v", err)
	}

	ln, err := c.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	close(listening)
	back, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if got := ln.Addr().(*net.TCPAddr).Port; got != 4242 {
		t.Errorf("listens on %d", got)
	}
	if from := back.RemoteAddr().String(); from != "10.0.0.9:5" {
		t.Errorf("comes from %s", from)
	}
	if _, err := back.Read(make([]byte, 1)); err != nil { // now the session has begun
		t.Error(err)
	}

	back.Close()
	if err := ln.Close(); err != nil {
		t.Error(err)
	}

	mu.Lock()
	defer mu.Unlock()

	if asked[0].Host != "db" || asked[0].Port != 5432 || asked[2].Kind != sessions.KindListen || asked[3].ConnID != "one" {
		t.Errorf("asked for %+v", asked)
	}
}

func TestRevokedUserIsDisconnected(t *testing.T) {
	t.Parallel()
	p := startServer(t, echoRequest)
	c := p.mustDial(t)
	p.revoked.Store(true)
	over := make(chan error, 1)
	go func() { over <- c.Wait() }()

	select {
	case <-over:
	case <-time.After(60 * time.Second):
		t.Error("the connection goes on")
	}
}

const goodKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIbN1gUMMlXK0v9YDPmoBdQbbBQ9Zp3wXlZZlF2nLw3l ann@laptop"

func TestMalformedInput(t *testing.T) {
	p := startServer(t, echoRequest)
	for _, text := range []string{"GET / HTTP/1.1\r\n\r\n", "SSH-2.0-x\r\n\x00\x00\xff\xff\xff\xff", strings.Repeat("x", 1<<16)} {
		conn, err := net.Dial("tcp", p.addr)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, text)
		conn.Close()
	}
	p.mustDial(t)
}

func TestUnfinishedLoginsLockNobodyOut(t *testing.T) {
	p := startServer(t, echoRequest)
	before := p.mustDial(t)
	if _, _, err := before.SendRequest("ping", true, nil); err != nil { // the server has seen the login now
		t.Fatal(err)
	}

	for range 120 {
		conn, err := net.Dial("tcp", p.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}

	for _, c := range []*ssh.Client{p.mustDial(t), before} {
		if _, err := c.NewSession(); err != nil {
			t.Error(err)
		}
	}
}
