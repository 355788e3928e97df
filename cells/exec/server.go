// Package exec runs sessions inside containers: commands and shells (ltc exec, ltc ssh), file copies, and port
// forwarding.
//
// This is the cell's side. The brain sends the list of requested sessions; the cell connects back for each session and
// carries out the request in the container. A session ends when either side closes the connection.
//
// Start reading at Server.Run.
package exec

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/backoff"
)

// Brain is the part of the brain's API that a Server uses.
type Brain interface {
	// WatchPendingSessions calls fn with all sessions that wait for the cell: once
	// immediately, then on every change, until ctx is done or the connection
	// breaks.
	WatchPendingSessions(ctx context.Context, cell string, fn func([]sessions.Pending) error) error
	// ConnectSession connects to a session. It returns app.ErrNotFound if the client is
	// gone.
	ConnectSession(ctx context.Context, cell, id string) (sessions.Conn, error)
}

// Runtime runs commands in containers.
type Runtime interface {
	Exec(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error)
	AttachProcess(ctx context.Context, guid string) (cells.Process, error) // attaches to the container's main process
	NetNS(ctx context.Context, guid string) (cells.NetNS, error)
	Wait(ctx context.Context, guid string) (cells.Exit, error)
}

// StoppedContainers gives access to the files of containers that have no process.
type StoppedContainers interface {
	// VisitFiles calls use with a running container that has the files of the placement id. ctx limits the wait for the
	// container.
	VisitFiles(ctx context.Context, id string, use func(guid string)) error
}

// Network opens connections from inside a container.
type Network interface {
	Dial(ctx context.Context, in cells.NetNS, host string, port int) (net.Conn, error)
	Listen(ctx context.Context, in cells.NetNS, host string, port int) (net.Listener, error)
}

// Sleepers wakes containers for sessions.
type Sleepers interface {
	// KeepAwake waits until the container is awake, and keeps the container from sleeping until done is called. ctx
	// limits the wait.
	KeepAwake(ctx context.Context, guid string) (done func(), err error)

	// Exec is Runtime.Exec, but waits while Lattice has paused the container.
	Exec(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error)

	// ExecInBackground is Exec for sessions.Request.Background, and takes the place of KeepAwake.
	ExecInBackground(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error)
}

// Config configures a Server. All fields but Sleepers are required.
type Config struct {
	Cell    string
	Brain   Brain
	Runtime Runtime
	Network Network
	Volumes Volumes
	Backups Backups
	Stopped StoppedContainers
	Copies  Copies
	Log     *slog.Logger

	Snapshots Snapshots
	Sleepers  Sleepers
}

const (
	maxSessions   = 512
	startTimeout  = 30 * time.Second // for starting a command or connecting
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 3 * time.Second
)

// A Server handles a cell's sessions.
type Server struct {
	cfg Config

	mu           sync.Mutex // guards the fields below
	sessions     map[string]bool
	pendingConns map[string]pendingConn // by connection ID
	running      sync.WaitGroup
}

// New returns a Server, which does nothing until Run is called.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, sessions: map[string]bool{}, pendingConns: map[string]pendingConn{}}
}

// Run handles sessions until ctx is done, and then ends the sessions that are still open.
func (s *Server) Run(ctx context.Context) error {
	defer s.running.Wait()
	retry := backoff.Backoff{First: minRetryDelay, Longest: maxRetryDelay}
	for ctx.Err() == nil {
		err := s.cfg.Brain.WatchPendingSessions(ctx, s.cfg.Cell, func(wanted []sessions.Pending) error {
			retry.Reset()
			s.startPending(ctx, wanted)
			return nil
		})
		s.cfg.Log.Debug("lost connection to the brain", "err", err)
		retry.Sleep(ctx)
	}
	return nil
}

// startPending starts the new sessions. If there are too many, the rest waits
// until others end or the brain gives up.
func (s *Server) startPending(ctx context.Context, wanted []sessions.Pending) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, w := range wanted {
		switch {
		case s.sessions[w.ID]:
			continue
		case len(s.sessions) >= maxSessions:
			s.cfg.Log.Warn("a session has to wait: too many are open", "app", w.App)
			return
		}

		s.sessions[w.ID] = true
		s.running.Go(func() {
			s.serve(ctx, w)
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.sessions, w.ID)
		})
	}
}

// serve handles a session from start to end.
func (s *Server) serve(life context.Context, w sessions.Pending) {
	link, err := s.cfg.Brain.ConnectSession(life, s.cfg.Cell, w.ID)
	if err != nil {
		s.cfg.Log.Debug("can't start session", "app", w.App, "err", err)
		return
	}
	defer context.AfterFunc(life, link.Abort)()

	end := s.handle(life, link, w)
	if err := sessions.SendEnd(link, end); err != nil {
		s.cfg.Log.Debug("can't report the end of a session", "app", w.App, "err", err)
	}
	if err := link.Close(); err != nil {
		s.cfg.Log.Debug("can't close session", "app", w.App, "err", err)
	}
}

func (s *Server) handle(ctx context.Context, link sessions.Conn, w sessions.Pending) sessions.End {
	if w.GUID != "" && s.cfg.Sleepers != nil && !w.Request.Background {
		waking, cancel := context.WithTimeout(ctx, app.DefaultStartTimeout)
		defer cancel()
		done, err := s.cfg.Sleepers.KeepAwake(waking, w.GUID)
		if err != nil {
			return sessions.End{Code: sessions.FailedCode, Reason: err.Error()}
		}
		defer done()
	}

	var err error
	switch r := w.Request; r.Kind {
	case sessions.KindDial:
		err = s.dial(ctx, link, w)
	case sessions.KindListen:
		err = s.listen(ctx, link, w)
	case sessions.KindAccept:
		err = s.acceptPending(link, w)
	case sessions.KindSendVolume:
		err = s.sendVolume(ctx, link, *r.Volume)
	case sessions.KindReceiveVolume:
		err = s.cfg.Volumes.ReceiveVolume(ctx, *r.Volume, sessions.ReadStream(link, sessions.ChanStdin))
	case sessions.KindBackUp:
		err = s.cfg.Backups.BackUp(ctx, link, *r.Backup)
	case sessions.KindFork:
		err = s.cfg.Backups.Fork(ctx, link, *r.Backup)
	case sessions.KindRestore:
		err = s.cfg.Backups.Restore(ctx, link, *r.Volume, *r.Backup)
	case sessions.KindMeasureVolume:
		err = s.measureVolume(ctx, link, *r.Volume)
	case sessions.KindRenameVolume:
		err = s.cfg.Volumes.RenameVolume(*r.Volume)
	case sessions.KindSyncVolumes:
		err = s.syncVolumes(ctx, link, *r.Sync)
	case sessions.KindSnapshots:
		err = s.orderSnapshots(ctx, link, *r.Snapshots)
	case sessions.KindMakeRoom:
		if err := s.cfg.Volumes.MakeRoom(ctx, *r.Volume); err != nil {
			return sessions.End{Code: sessions.NoRoomCode, Reason: err.Error()}
		}
	case sessions.KindCheckConnections:
		err = s.checkConnections(ctx, link)
	default:
		if w.Stopped == "" {
			return s.runCommand(ctx, link, w)
		}
		var end sessions.End
		waiting, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		err = s.cfg.Stopped.VisitFiles(waiting, w.Stopped, func(guid string) { w.GUID = guid; end = s.runCommand(ctx, link, w) })
		if err == nil {
			return end
		}
	}
	if err != nil {
		return sessions.End{Code: sessions.FailedCode, Reason: err.Error()}
	}
	return sessions.End{}
}

// waitUntilBroken ignores what the client sends, and returns why the link broke.
func waitUntilBroken(link sessions.Conn) error {
	for {
		if _, _, err := link.Receive(); err != nil {
			return err
		}
	}
}
