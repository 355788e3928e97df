// Package exec is the brain's side of 'ltc exec', 'ltc ssh', file copies and port forwarding, all of which are sessions
// in a container. The brain can't connect to cells, so a Broker announces a session to the cell, and the cell connects
// back. The Broker joins the two connections, ends sessions whose user or cell is gone, and emits events.
//
// Start reading at Broker.Open. Package cells/exec is the other end, and exec/sshd serves SSH clients. The connections
// themselves are set up by package api.
package exec

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/notify"
)

const (
	maxSessions    = 256 // for each user: half of what a cell serves
	maxRecentConns = 1000
	connectTimeout = 15 * time.Second // for the cell to connect
	maxDuration    = 24 * time.Hour
)

// Config of a Broker. All fields but Emit are required.
type Config struct {
	// Cells returns all cells. CellsChanged returns a channel that is closed at the next change; get the channel before
	// calling Cells.
	Cells        func() []app.Cell
	CellsChanged func() <-chan struct{}
	Emit         func(app.Event) // may be nil
	Log          *slog.Logger
}

// A Broker manages the open sessions. All methods may be called concurrently.
type Broker struct {
	cfg            Config
	pendingChanged notify.Broadcasts // by cell

	mu          sync.Mutex // guards the fields below
	open        map[string]*Session
	stopErr     error                // if not nil, no new sessions are accepted
	recentConns map[string]time.Time // when an event was emitted for a forwarded connection, by user and target
	running     sync.WaitGroup
}

// New returns a Broker.
func New(cfg Config) *Broker {
	return &Broker{cfg: cfg, open: map[string]*Session{}, recentConns: map[string]time.Time{}}
}

// Errors that end sessions.
var (
	errStopping = fmt.Errorf("the brain is stopping: %w", app.ErrUnavailable)
	errTooLong  = fmt.Errorf("the session reached the limit of %v; open another one", maxDuration)
)

// Run ends the sessions of dead cells until ctx is done, and then all others.
func (b *Broker) Run(ctx context.Context) error {
	defer b.stop()
	for {
		changed := b.cfg.CellsChanged()
		b.endOnDeadCells()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func (b *Broker) stop() {
	b.mu.Lock()
	b.stopErr = errStopping
	for _, s := range b.open {
		s.end(errStopping)
	}
	b.mu.Unlock()
	b.running.Wait()
}

func (b *Broker) endOnDeadCells() {
	b.mu.Lock()
	defer b.mu.Unlock()

	if len(b.open) == 0 {
		return
	}

	alive := map[string]bool{}
	for _, c := range b.cfg.Cells() {
		alive[c.ID] = c.State != app.CellDead
	}

	for _, s := range b.open {
		if !alive[s.order.Target.Cell] {
			s.end(fmt.Errorf("cell %s is gone, so the session ended: %w", s.order.Target.Cell, app.ErrUnavailable))
		}
	}
}

// Open starts a session and returns once the cell has connected. ctx bounds only the start. The context in bounds the
// whole session, which ends with that context's cause as the error. The caller must close the session.
func (b *Broker) Open(ctx, in context.Context, o sessions.Spec) (*Session, error) {
	if kind := o.Request.Kind; o.Target.AtRest() && kind != sessions.KindRead && kind != sessions.KindWrite {
		return nil, notRunningError(o.Target)
	}

	s, err := b.register(in, o)
	if err != nil {
		return nil, err
	}

	late := time.NewTimer(connectTimeout)
	defer late.Stop()

	select {
	case <-s.connected:
	case <-s.ctx.Done():
		err = context.Cause(s.ctx)
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-late.C:
		err = b.lateError(o.Target)
	}
	if err != nil && b.abandon(s, err) {
		return nil, err
	}

	s.quiet = o.NoEvents || b.connectedRecently(o, time.Now())
	b.emit(app.EventSessionOpened, s, o.Request.Summary())
	if o.Request.IsDump() {
		b.emit(app.EventAuditRead, s, "dumped the database "+o.Target.App)
	}
	return s, nil
}

// lateError explains why the cell of an instance hasn't connected in time.
func (b *Broker) lateError(target app.Instance) error {
	why := "it may be overloaded"
	if slices.ContainsFunc(b.cfg.Cells(), func(c app.Cell) bool { return c.ID == target.Cell && c.IsDisconnected() }) {
		why = "it's disconnected, and 'ltc explain " + target.Cell + "' says what to do"
	}
	return fmt.Errorf("cell %s, which runs %s, did not connect within %v; %s: %w",
		target.Cell, target.Name(), connectTimeout, why, app.ErrUnavailable)
}

// connectedRecently reports whether an event was emitted for a similar connection in the
// last minute. A browser opens many, which would flood the journal.
func (b *Broker) connectedRecently(o sessions.Spec, now time.Time) bool {
	if o.Request.Kind != sessions.KindDial && o.Request.Kind != sessions.KindAccept {
		return false
	}

	key := strings.Join([]string{o.Actor, o.Target.GUID, o.Request.Summary()}, " ")
	b.mu.Lock()
	defer b.mu.Unlock()

	maps.DeleteFunc(b.recentConns, func(_ string, at time.Time) bool { return now.Sub(at) > time.Minute })
	_, ok := b.recentConns[key]
	if !ok && len(b.recentConns) < maxRecentConns {
		b.recentConns[key] = now
	}
	return ok
}

func (b *Broker) register(in context.Context, o sessions.Spec) (*Session, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.stopErr != nil {
		return nil, b.stopErr
	}
	if b.sessionsOf(o.Actor) >= maxSessions {
		return nil, fmt.Errorf("%s has %d sessions open, which is the limit for each user: %w", o.Actor, maxSessions, app.ErrUnavailable)
	}
	if err := context.Cause(in); err != nil {
		return nil, err
	}

	s := &Session{broker: b, order: o, id: rand.Text(), startedAt: time.Now(), connected: make(chan struct{}), closed: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(context.WithoutCancel(in))
	s.stopWatching = context.AfterFunc(in, func() { s.end(context.Cause(in)) })
	s.timer = time.AfterFunc(maxDuration, func() { s.end(errTooLong) })
	b.open[s.id] = s
	b.running.Add(1)
	b.pendingChanged.Notify(o.Target.Cell)
	return s, nil
}

// sessionsOf counts the open sessions of a user. The caller holds b.mu.
func (b *Broker) sessionsOf(actor string) (n int) {
	for _, s := range b.open {
		if s.order.Actor == actor {
			n++
		}
	}
	return n
}

// abandon removes a session whose cell did not connect. It returns false if the cell
// just has.
func (b *Broker) abandon(s *Session, err error) bool {
	b.mu.Lock()
	if s.link != nil {
		b.mu.Unlock()
		return false
	}
	s.cancel(err)
	b.pendingChanged.Notify(s.order.Target.Cell)
	b.mu.Unlock()
	s.Close()
	return true
}

// Pending returns the sessions that the cell should connect to, sorted by ID.
func (b *Broker) Pending(cell string) []sessions.Pending {
	b.mu.Lock()
	defer b.mu.Unlock()

	wanted := []sessions.Pending{}
	for _, id := range slices.Sorted(maps.Keys(b.open)) {
		if s := b.open[id]; s.link == nil && s.order.Target.Cell == cell && s.ctx.Err() == nil {
			w := sessions.Pending{ID: id, App: s.order.Target.App, GUID: s.order.Target.GUID, Request: s.order.Request}
			if s.order.Target.AtRest() {
				w.Stopped = s.order.Target.ID
			}
			wanted = append(wanted, w)
		}
	}
	return wanted
}

// PendingChanged returns a channel that is closed when Pending changes, or earlier.
func (b *Broker) PendingChanged(cell string) <-chan struct{} { return b.pendingChanged.Changed(cell) }

// CheckPending returns app.ErrNotFound unless the session is waiting for the cell.
func (b *Broker) CheckPending(cell, id string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s, ok := b.open[id]; ok && s.link == nil && s.order.Target.Cell == cell && s.ctx.Err() == nil {
		return nil
	}
	return fmt.Errorf("no session is waiting for this connection: %w", app.ErrNotFound)
}

// Connect hands the cell's connection to the session and returns when the session is over. When the context in is done,
// the session ends with that context's cause as the error.
func (b *Broker) Connect(in context.Context, cell, id string, link sessions.Conn) error {
	b.mu.Lock()
	s, ok := b.open[id]
	if !ok || s.link != nil || s.order.Target.Cell != cell || s.ctx.Err() != nil {
		b.mu.Unlock()
		link.Abort()
		return fmt.Errorf("no session is waiting for this connection: %w", app.ErrNotFound)
	}
	s.link = link
	close(s.connected)
	b.pendingChanged.Notify(cell)
	b.mu.Unlock()

	if s.ctx.Err() != nil { // it was ended before link was set
		link.Abort()
	}
	defer context.AfterFunc(in, func() { s.end(context.Cause(in)) })()
	<-s.closed
	return nil
}

func (b *Broker) emit(kind string, s *Session, message string) {
	o := s.order
	e := app.Event{
		Kind:     kind,
		App:      o.Target.App,
		Cell:     o.Target.Cell,
		Instance: o.Target.ID,
		Index:    o.Target.Index,
		GUID:     o.Target.GUID,
		Actor:    o.Actor,
		Message:  message,
	}
	if o.Target.Task != nil {
		e.App = ""
		e.Task = o.Target.App
		e.Index = app.NoIndex
	}
	if s.quiet {
		b.cfg.Log.Debug(kind, "app", o.Target.Name(), "cell", o.Target.Cell, "user", o.Actor, "reason", message)
		return
	}

	b.cfg.Log.Info(kind, "app", o.Target.Name(), "cell", o.Target.Cell, "user", o.Actor, "reason", message)
	if b.cfg.Emit != nil {
		b.cfg.Emit(e)
	}
}
