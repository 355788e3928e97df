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

func (fakeExecs) Pending(string) []app.PendingSession   { return nil }
func (fakeExecs) PendingChanged(string) <-chan struct{} { return nil }
func (fakeExecs) CheckPending(string, string) error     { return app.ErrNotFound }
func (fakeExecs) Connect(context.Context, string, string, app.SessionConn) error {
	return app.ErrNotFound
}

func (f fakeExecs) Open(_, _ context.Context, o app.SessionSpec) (app.SessionConn, error) {
	brain, cell := exectest.Pair()
	go func() {
		if end, ok := f.play(o, cell); ok {
			_ = app.SendEnd(cell, end)
		} else {
			cell.Abort()
		}
	}()
	return brain, nil
}

func (f fakeExecs) play(o app.SessionSpec, cell app.SessionConn) (end app.SessionEnd, ok bool) {
	switch r := o.Request; r.Kind {
	case app.SessionExec:
		return command(o, cell, r.Command)
	case app.SessionShell:
		return command(o, cell, []string{"args", "shell", r.ShellLine})
	case app.SessionRead:
		w := cellOutput{cell}
		if err := tarball.Write(w, filepath.Join(f.dir, r.Path), func(string, string) {}); err != nil {
			_ = cell.Send(app.ChanStderr, []byte("no such file"))
			return app.SessionEnd{Code: 1}, true
		}
		return app.SessionEnd{}, true
	case app.SessionWrite:
		in := input(cell)
		if err := tarball.Extract(bytes.NewReader(in), filepath.Join(f.dir, r.Path), tarball.Options{}); err != nil {
			_ = cell.Send(app.ChanStderr, []byte("permission denied"))
			return app.SessionEnd{Code: 1}, true
		}
		return app.SessionEnd{}, true
	}
	return app.SessionEnd{Code: app.SessionFailedCode, Reason: "not here"}, true
}

func command(o app.SessionSpec, cell app.SessionConn, args []string) (app.SessionEnd, bool) {
	switch args[0] {
	case "cat":
		_ = cell.Send(app.ChanStdout, input(cell))
	case "exit":
		n, _ := strconv.Atoi(args[1])
		return app.SessionEnd{Code: n}, true
	case "args":
		_ = cell.Send(app.ChanStdout, fmt.Appendf(nil, "%s %q %q\n", o.Target.Name(), args[1:], o.Request.Env))
	case "break":
		input(cell) // closing a connection with unread data would reset it, and the client could lose the output
		_ = cell.Send(app.ChanStderr, []byte("so far\n"))
		return app.SessionEnd{}, false
	default:
		return app.SessionEnd{Code: 127, Reason: args[0] + " is not in the image's PATH"}, true
	}
	return app.SessionEnd{}, true
}

// input returns all of it.
func input(cell app.SessionConn) (all []byte) {
	for {
		ch, data, err := cell.Receive()
		if err != nil || ch == app.ChanStdin && len(data) == 0 {
			return all
		}
		if ch == app.ChanStdin {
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
type cellOutput struct{ link app.SessionConn }

func (o cellOutput) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), app.MaxFrame)
		if err := o.link.Send(app.ChanStdout, rest[:n]); err != nil {
			return 0, err
		}
		rest = rest[n:]
	}
	return len(p), nil
}
