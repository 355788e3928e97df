package server

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/api/wsconn"
	"lattice/app"
	"lattice/app/sessions"
)

// ExecSessions opens sessions in containers, for exec, ssh, file copy and
// port forwarding. All methods can be called concurrently.
type ExecSessions interface {
	// FindInstance returns the container of an instance, or of any running instance for app.NoIndex; FindTask returns a
	// task's container. Both return ErrConflict if the container isn't running.
	FindInstance(app string, index int) (app.Instance, error)
	FindTask(name string) (app.Instance, error)

	// Open opens a session and returns the connection to the cell. The session ends when parent does, and Receive then
	// returns the cause of parent.
	Open(ctx, parent context.Context, o sessions.Spec) (sessions.Conn, error)

	// Pending returns the sessions that wait for the cell to connect.
	// PendingChanged returns a channel that is closed at the next change, or
	// earlier.
	Pending(cell string) []sessions.Pending
	PendingChanged(cell string) <-chan struct{}

	// CheckPending returns ErrNotFound unless the session waits for the
	// cell. Connect hands the cell's connection to the session and returns
	// when the session or parent ends.
	CheckPending(cell, id string) error
	Connect(parent context.Context, cell, id string, l sessions.Conn) error
}

// sessionRequestTimeout is how long a client may take to send its
// sessions.Request.
const sessionRequestTimeout = 15 * time.Second

func (s *server) execApp(c *gin.Context) {
	index, err := indexQuery(c)
	if err != nil {
		s.respondError(c, err)
		return
	}

	place, err := s.cfg.ExecSessions.FindInstance(c.Param("name"), index)
	s.serveSession(c, place, err)
}

// indexQuery returns the index of an instance from the query, or app.NoIndex.
func indexQuery(c *gin.Context) (int, error) {
	text, ok := c.GetQuery("index")
	if !ok {
		return app.NoIndex, nil
	}

	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, app.Invalid("invalid query parameter index=%.40q: use 0 or a higher number", text)
	}
	return int(n), nil
}

func (s *server) execTask(c *gin.Context) {
	place, err := s.findTaskContainer(callerOf(c), c.Param("name"))
	s.serveSession(c, place, err)
}

// findTaskContainer returns the container of a task, if who may open a session in it.
func (s *server) findTaskContainer(who app.Principal, name string) (app.Instance, error) {
	t, err := s.cfg.Tasks.Task(name)
	if err != nil {
		return app.Instance{}, err
	}
	if err := who.CheckSession(t); err != nil {
		return app.Instance{}, err
	}
	return s.cfg.ExecSessions.FindTask(t.Name)
}

// serveSession runs a session. Once the WebSocket is established, errors are
// sent over it, because browsers can't see any others.
func (s *server) serveSession(c *gin.Context, place app.Instance, err error) {
	if err != nil {
		s.respondError(c, err)
		return
	}

	readTurnOf(c).end()
	in, release := s.sessionContext(c)
	defer release()

	client, err := wsconn.Accept(c.Writer, c.Request, 0)
	if err != nil {
		c.Abort() // accept has sent the response
		return
	}
	defer client.Abort()

	o := sessions.Spec{Actor: callerOf(c).Actor(), Target: place}
	if o.Request, err = s.readSessionRequest(client); err == nil {
		var cell sessions.Conn
		if cell, err = s.cfg.ExecSessions.Open(app.WithPrincipal(in, callerOf(c)), in, o); err == nil {
			proxySession(client, cell)
			return
		}
	}
	if sessions.SendEnd(client, failedSessionEnd(err)) == nil {
		_ = client.Close() // ignore errors: the client may be gone
	}
}

// sessionContext returns a context that ends when the caller loses access or
// the server stops. The request's own context is useless after the upgrade
// to a WebSocket.
func (s *server) sessionContext(c *gin.Context) (in context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	stopped := context.AfterFunc(s.cfg.Done, func() { cancel(errStopping) })
	who := callerContext(c)
	left := context.AfterFunc(who, func() { cancel(context.Cause(who)) })
	return ctx, func() {
		stopped()
		left()
		cancel(nil)
	}
}

// readSessionRequest reads the client's first frame.
func (s *server) readSessionRequest(client *wsconn.Conn) (sessions.Request, error) {
	late := time.AfterFunc(sessionRequestTimeout, client.Abort)
	defer late.Stop()

	ch, data, err := client.Receive()
	if err != nil {
		return sessions.Request{}, err
	}
	if ch != sessions.ChanControl {
		return sessions.Request{}, app.Invalid("the first frame of a session must be its request on channel %d", sessions.ChanControl)
	}
	return sessions.ParseRequest(data)
}

func failedSessionEnd(err error) sessions.End {
	return sessions.End{Code: sessions.FailedCode, Reason: err.Error()}
}

// proxySession copies frames in both directions until the session ends or
// the client disconnects.
func proxySession(client, cell sessions.Conn) {
	var up sync.WaitGroup
	up.Go(func() {
		for {
			ch, data, err := client.Receive()
			if err == nil && (ch == sessions.ChanStdin || ch == sessions.ChanControl) {
				err = cell.Send(ch, data)
			}
			if err != nil {
				_ = cell.Close() // ends the other direction, too
				return
			}
		}
	})

	for over := false; !over; {
		ch, data, err := cell.Receive()
		if err != nil {
			ch = sessions.ChanEnd
			data, _ = json.Marshal(failedSessionEnd(err)) // can't fail
		}
		over = ch == sessions.ChanEnd
		if client.Send(ch, data) != nil {
			break
		}
	}

	_ = cell.Close()
	_ = client.Close() // ignore errors: the client may be gone
	up.Wait()
}

// pendingSessionsInterval is the minimum average time between updates of a cell's pending sessions. The interval is
// short because users wait for the update.
const pendingSessionsInterval = 2 * time.Millisecond

func (s *server) watchPendingSessions(c *gin.Context) {
	id := c.Param("id")
	s.watch(c, s.cellStream, watchSource{
		changed:  func() <-chan struct{} { return s.cfg.ExecSessions.PendingChanged(id) },
		get:      func() (any, error) { return s.cfg.ExecSessions.Pending(id), nil },
		interval: pendingSessionsInterval,
	})
}

func (s *server) connectSession(c *gin.Context) {
	cell, id := c.Param("id"), c.Param("session")
	if err := s.cfg.ExecSessions.CheckPending(cell, id); err != nil {
		s.respondError(c, err)
		return
	}

	in, release := s.sessionContext(c)
	defer release()

	l, err := wsconn.Accept(c.Writer, c.Request, wsconn.IdleTimeout)
	if err != nil {
		c.Abort()
		return
	}
	defer l.Abort()

	if err := s.cfg.ExecSessions.Connect(in, cell, id, l); err != nil {
		s.cfg.Log.Debug("session not started", "cell", cell, "err", err)
	}
}

// SSHKeys manages the public keys for the SSH port. All methods can be
// called concurrently.
type SSHKeys interface {
	SSHKeys() []api.SSHKey
	// AddSSHKey adds a key in OpenSSH format, or returns ErrExists if the name or the key exists.
	AddSSHKey(api.SSHKeyRequest) (api.SSHKey, error)
	RemoveSSHKey(name, user string) error
}

func (s *server) listSSHKeys(c *gin.Context) ([]api.SSHKey, error) {
	return s.sshKeysFor(callerOf(c)), nil
}

// sshKeysFor returns the keys that the caller may see and remove: all for admins, and for others
// their own.
func (s *server) sshKeysFor(who app.Principal) []api.SSHKey {
	return slices.DeleteFunc(slices.Clone(s.cfg.SSHKeys.SSHKeys()), func(k api.SSHKey) bool {
		return !who.IsAdmin() && k.User != who.Name
	})
}

func (s *server) addSSHKey(c *gin.Context, r api.SSHKeyRequest) (api.SSHKey, error) {
	if err := checkOwnCredentials(callerOf(c)); err != nil {
		return api.SSHKey{}, err
	}
	r.Owner = callerOf(c).Owner()
	return s.cfg.SSHKeys.AddSSHKey(r)
}

// removeSSHKey removes the key NAME or USER:NAME. If several users have a key NAME, it is the caller's own.
func (s *server) removeSSHKey(c *gin.Context) error {
	name := c.Param("name")
	who := callerOf(c)
	keys := slices.DeleteFunc(s.sshKeysFor(who), func(k api.SSHKey) bool { return k.Name != name && k.User+":"+k.Name != name })
	if own := slices.IndexFunc(keys, func(k api.SSHKey) bool { return k.User == who.Name }); own >= 0 {
		keys = keys[own : own+1]
	}

	switch len(keys) {
	case 0:
		return app.WithRemedies(api.Errorf(app.ErrNotFound, "there is no key %.100q", name),
			app.NewRemedy("lists the keys", "ssh-key", "list"))
	case 1:
		return s.cfg.SSHKeys.RemoveSSHKey(keys[0].Name, keys[0].User)
	default:
		return app.Invalid("several users have a key %s: name one, such as 'ltc ssh-key remove %s:%[1]s'", name, keys[0].User)
	}
}
