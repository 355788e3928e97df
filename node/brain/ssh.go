package brain

import (
	"context"
	"errors"
	"fmt"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/exec/sshd"
	"lattice/node/config"
	"lattice/node/run"
)

// execAPI serves the API for sessions in containers.
type execAPI struct {
	*exec.Broker
	l *leader
}

func (e execAPI) FindInstance(name string, index int) (app.Instance, error) {
	st, err := e.l.sched.Status(name)
	if err != nil {
		return app.Instance{}, err
	}
	return exec.FindInstance(st, index)
}

func (e execAPI) FindTask(name string) (app.Instance, error) {
	t, err := e.l.sched.Task(name)
	if err != nil {
		return app.Instance{}, err
	}
	return exec.FindTask(t)
}

func (e execAPI) Open(ctx, in context.Context, o sessions.Spec) (sessions.Conn, error) {
	if err := e.l.store.Confirm(ctx); err != nil { // an SSH connection may be older than the next leader's term
		return nil, err
	}

	who := app.PrincipalFromContext(ctx)
	if err := who.CheckEdit(app.ProjectOf(o.Target.App)); err != nil {
		return nil, err
	}
	if who.Deploy != nil { // the hooks of a commit run in this container
		project := e.l.sched.Project(who.Deploy.Project)
		if err := project.CheckDeploy(*who.Deploy, e.specOf(o.Target)); err != nil {
			return nil, err
		}
	}
	if cf := e.l.cloudFoundry.Load(); cf != nil && o.Target.Task == nil && !who.IsAdmin() {
		if err := cf.CheckSession(o.Target.App); err != nil {
			return nil, err
		}
	}
	if err := e.l.checkEntry(ctx, o.Target.App, e.specOf(o.Target)); err != nil {
		return nil, err
	}

	s, err := e.Broker.Open(ctx, in, o)
	if err != nil {
		return nil, err // s would be a non-nil interface with a nil pointer
	}
	return s, nil
}

// specOf returns the spec that a container runs, or the zero value if that is no longer known. The spec may be an
// earlier revision of the app.
func (e execAPI) specOf(in app.Instance) app.App {
	if in.Task != nil {
		t, _ := e.l.sched.Task(in.App)
		return t.App
	}

	revisions, _ := e.l.sched.Revisions(in.App)
	for _, r := range revisions {
		if r.App.Revision == in.Revision {
			return r.App
		}
	}
	return app.App{}
}

// sshKeys are the keys of the SSH server.
type sshKeys struct {
	hostKey *sshd.HostKey // nil if it is damaged
	keys    *sshd.AuthorizedKeys
}

// openSSHKeys loads the keys of the SSH server. Unusable keys are left out.
func (l *leader) openSSHKeys() (err error) {
	if l.ssh.keys, err = sshd.OpenAuthorizedKeys(l.store); err != nil {
		return err
	}

	l.leaveOut(l.ssh.keys.Damaged())
	if hostKey, err := sshd.OpenHostKey(l.store); err != nil {
		l.leaveOut(fmt.Errorf("plain ssh is disabled: %w", err))
	} else {
		l.ssh.hostKey = &hostKey
	}
	return nil
}

// listenSSH opens the port of the SSH server. If no port is configured it tries 2222; if that is in use there is no
// SSH server, and a note tells the user.
func (b *brain) listenSSH() (err error) {
	switch b.cfg.SSH {
	case config.SSHOff:
	case "":
		if b.sshLn, err = b.sockets.Listen("ssh", ":2222"); err != nil {
			b.sshLn = nil
			note := "port 2222 is in use, so plain ssh is disabled (`ltc ssh APP` still works); choose another port with --ssh"
			if b.ingress.Note != "" {
				note = b.ingress.Note + "\n" + note
			}
			b.ingress.Note = note
		}
	default:
		if b.sshLn, err = b.sockets.Listen("ssh", b.cfg.SSH); err != nil {
			b.sshLn = nil
			return fmt.Errorf("can't serve SSH on %s: %w", b.cfg.SSH, err)
		}
	}

	return nil
}

// sshInfo describes the SSH server to clients, or returns nil if it is disabled.
func (l *leader) sshInfo() *api.SSH {
	if l.sshLn == nil || l.ssh.hostKey == nil {
		return nil
	}
	return &api.SSH{Port: run.Port(l.sshLn), HostKey: l.ssh.hostKey.Public(), Fingerprint: l.ssh.hostKey.Fingerprint()}
}

func (l *leader) serveSSH(ctx context.Context) error {
	_, ln := l.peers.Lead()
	return sshd.New(sshd.Config{
		HostKey:     *l.ssh.hostKey,
		Keys:        l.ssh.keys,
		UserByToken: l.sshUserByToken,
		UserByKey:   l.directory.SSHUserByKey,
		FindTarget:  l.sshTarget,
		Open:        l.openSSHSession,
		Git:         l.pushes.Serve,
		Log:         l.log.With("part", "ssh"),
		CheckClient: func(address string) error { return l.checkClient(l.cfg, address) },
	}).Serve(ctx, ln)
}

// openSSHSession is sshd.Config.Open.
func (l *leader) openSSHSession(ctx, in context.Context, o sessions.Spec) (sessions.Conn, error) {
	who := l.directory.Account(o.Actor)
	return execAPI{l.broker, l}.Open(app.WithPrincipal(ctx, who), in, o)
}

// sshTarget is sshd.Config.FindTarget.
func (l *leader) sshTarget(user, name string, index int) (app.Instance, error) {
	who, ok := l.directory.Caller(user)
	if !ok {
		return app.Instance{}, app.Unauthorized("user %s was removed", user)
	}
	if cf := l.cloudFoundry.Load(); cf != nil {
		var err error
		if name, err = cf.AppBySSHUser(name, who.Sees); err != nil {
			return app.Instance{}, err
		}
	}
	if !who.Sees(name) {
		return app.Instance{}, who.NotFound(name)
	}

	e := execAPI{l.broker, l}
	target, err := e.FindInstance(name, index)
	if errors.Is(err, app.ErrNotFound) && index == app.NoIndex {
		if t, taskErr := l.sched.Task(name); taskErr == nil && who.CheckSession(t) != nil {
			return app.Instance{}, who.CheckSession(t)
		}
		if task, taskErr := e.FindTask(name); !errors.Is(taskErr, app.ErrNotFound) {
			return task, taskErr
		}
	}
	return target, err
}

// sshUserByToken also accepts the one-time codes of cf ssh.
func (l *leader) sshUserByToken(token string) (sshd.User, error) {
	if cf := l.cloudFoundry.Load(); cf != nil {
		if name, ok := cf.UserBySSHCode(token); ok {
			return l.directory.SSHUserByName(name)
		}
	}
	return l.directory.SSHUserByToken(token)
}
