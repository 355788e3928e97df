package cli

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/exec/sshd"
	"lattice/internal/table"
	"lattice/internal/tarball"
	"lattice/test/exectest"
)

// fakeExecs plays sessions in the instances of a fakeBrain. They know these
// commands: cat, which copies its input; exit CODE; args, which prints what it
// was called with; break, of which the connection breaks. Files are in a directory.
type fakeExecs struct {
	*fakeBrain
	dir  string
	keys *sshd.AuthorizedKeys
}

func newFakeExecs(t testing.TB, b *fakeBrain) fakeExecs {
	t.Helper()
	dir := t.TempDir()
	keys, err := sshd.OpenAuthorizedKeys(&table.Memory{})
	if err != nil {
		t.Fatal(err)
	}
	return fakeExecs{b, dir, keys}
}

func (f fakeExecs) FindInstance(name string, index int) (app.Instance, error) {
	st, err := f.Status(name)
	if err != nil {
		return app.Instance{}, err
	}
	return exec.FindInstance(st, index)
}

func (fakeExecs) FindTask(string) (app.Instance, error) {
	return app.Instance{}, app.ErrNotFound
}

func (fakeExecs) Pending(string) []sessions.Pending     { return nil }
func (fakeExecs) PendingChanged(string) <-chan struct{} { return nil }
func (fakeExecs) CheckPending(string, string) error     { return app.ErrNotFound }
func (fakeExecs) Connect(context.Context, string, string, sessions.Conn) error {
	return app.ErrNotFound
}

func (f fakeExecs) Open(_, _ context.Context, o sessions.Spec) (sessions.Conn, error) {
	brain, cell := exectest.Pair()
	go func() {
		if end, ok := f.play(o, cell); ok {
			_ = sessions.SendEnd(cell, end)
		} else {
			cell.Abort()
		}
	}()
	return brain, nil
}

func (f fakeExecs) play(o sessions.Spec, cell sessions.Conn) (end sessions.End, ok bool) {
	switch r := o.Request; r.Kind {
	case sessions.KindExec:
		return command(o, cell, r.Command)
	case sessions.KindShell:
		return command(o, cell, []string{"args", "shell", r.ShellLine})
	case sessions.KindRead:
		w := cellOutput{cell}
		if err := tarball.Write(w, filepath.Join(f.dir, r.Path), func(string, string) {}); err != nil {
			_ = cell.Send(sessions.ChanStderr, []byte("no such file"))
			return sessions.End{Code: 1}, true
		}
		return sessions.End{}, true
	case sessions.KindWrite:
		in := input(cell)
		if err := tarball.Extract(bytes.NewReader(in), filepath.Join(f.dir, r.Path), tarball.Options{}); err != nil {
			_ = cell.Send(sessions.ChanStderr, []byte("permission denied"))
			return sessions.End{Code: 1}, true
		}
		return sessions.End{}, true
	}

	return sessions.End{Code: sessions.FailedCode, Reason: "not here"}, true
}

func command(o sessions.Spec, cell sessions.Conn, args []string) (sessions.End, bool) {
	switch args[0] {
	case "cat":
		_ = cell.Send(sessions.ChanStdout, input(cell))
	case "exit":
		n, _ := strconv.Atoi(args[1])
		return sessions.End{Code: n}, true
	case "args":
		_ = cell.Send(sessions.ChanStdout, fmt.Appendf(nil, "%s %q %q\n", o.Target.Name(), args[1:], o.Request.Env))
	case "break":
		input(cell) // closing a connection with unread data would reset it, and the client could lose the output
		_ = cell.Send(sessions.ChanStderr, []byte("so far\n"))
		return sessions.End{}, false
	default:
		return sessions.End{Code: 127, Reason: args[0] + " is not in the image's PATH"}, true
	}

	return sessions.End{}, true
}

// input returns all of it.
func input(cell sessions.Conn) (all []byte) {
	for {
		ch, data, err := cell.Receive()
		if err != nil || (ch == sessions.ChanStdin && len(data) == 0) {
			return all
		}
		if ch == sessions.ChanStdin {
			all = append(all, data...)
		}
	}
}

func (f fakeExecs) SSHKeys() (all []api.SSHKey) {
	for _, k := range f.keys.List() {
		all = append(all, api.SSHKey{Name: k.Name, Fingerprint: k.Fingerprint(), Type: k.Type(), User: k.User, CreatedAt: k.Created})
	}
	return all
}

func (f fakeExecs) AddSSHKey(r api.SSHKeyRequest) (api.SSHKey, error) {
	if _, err := f.keys.Add(r.Name, r.Owner, r.Key); err != nil {
		return api.SSHKey{}, err
	}
	all := f.SSHKeys()
	return all[slices.IndexFunc(all, func(k api.SSHKey) bool { return k.User == r.Owner.Name })], nil
}

func (f fakeExecs) RemoveSSHKey(name, user string) error { return f.keys.Remove(name, user) }

// cellOutput sends what is written to it as standard output of a session.
type cellOutput struct{ link sessions.Conn }

func (o cellOutput) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), sessions.MaxFrame)
		if err := o.link.Send(sessions.ChanStdout, rest[:n]); err != nil {
			return 0, err
		}
		rest = rest[n:]
	}
	return len(p), nil
}
