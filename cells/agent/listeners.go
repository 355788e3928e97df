package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// When an instance's listeners are looked at.
const (
	listenersDelay    = time.Second     // after it became healthy; the delay then doubles
	listenersInterval = time.Minute     // at most
	listenersPause    = 2 * time.Second // at most, while its checks fail
)

// watchListeners keeps the reported listeners up to date until ctx is done. isNew says that the process has just started.
func (in *instance) watchListeners(ctx context.Context, s *lifecycle.State, isNew bool) error {
	isStarting := s.OnTrial || (isNew && s.Assignment.App.Compose)
	t := in.target(s)
	if isStarting && in.awaitBaseline(ctx, s) != nil {
		return ctx.Err()
	}

	var settling sync.WaitGroup
	defer settling.Wait()
	if s.Settling() {
		settling.Go(func() { in.settle(ctx, s, t.began) })
	}
	if isStarting {
		t.awaitListener(ctx)
	}

	delay := listenersDelay
	if !isNew {
		delay += health.RandomOffset(listenersInterval - listenersDelay)
	}

	wereClosed := 0
	for ; backoff.Sleep(ctx, backoff.Aligned(delay)) && in.awaitAwake(ctx); delay = min(2*delay, listenersInterval) {
		closed := len(in.scanListeners(ctx, s, 0))
		if closed > wereClosed { // look again soon, so that a server that only reloads raises no alert
			delay = listenersDelay
		}
		wereClosed = closed
	}
	return ctx.Err()
}

// awaitListener lets a new Compose service have requests once it listens, or after app.ListenTimeout.
func (t *target) awaitListener(ctx context.Context) {
	for ctx.Err() == nil && t.Age() < app.ListenTimeout {
		if health.AwaitListener(ctx, t, min(t.Age()+listenersDelay, app.ListenTimeout)) {
			break
		}
		t.scanSometimes(ctx)
	}

	t.in.send(lifecycle.Listening{})
	t.in.scanListeners(ctx, t.s, 0)
}

// scanSometimes reports where a starting container listens, at most once in listenersDelay, so that a wrong port is named early.
func (t *target) scanSometimes(ctx context.Context) {
	if min(t.Age(), time.Since(t.scannedAt)) >= listenersDelay {
		t.scannedAt = time.Now()
		t.in.scanListeners(ctx, t.s, 0)
	}
}

// settle confirms that a Compose service still runs some time after its start. It asks the runtime, because on a busy machine,
// the news of an exit can be late.
func (in *instance) settle(ctx context.Context, s *lifecycle.State, started time.Time) {
	wait := app.SettleTime
	if s.OnTrial {
		wait = app.UpdateSettleTime
	}

	for wait -= time.Since(started); backoff.Sleep(ctx, wait); wait = app.SettleTime {
		if _, err := in.agent.cfg.Runtime.Listeners(ctx, s.GUID); !errors.Is(err, app.ErrNotFound) {
			in.scanListeners(ctx, s, 0) // 'up --wait' is about to end
			in.send(lifecycle.Settled{})
			return
		}
	}
}

// Explain says where the container listens, if that isn't where the check connects to.
func (t *target) Explain(ctx context.Context, c app.Check, err error) error {
	connects := c.Type == app.CheckPort || c.Type == app.CheckHTTP
	if ctx.Err() != nil || !connects {
		return err
	}

	port := health.Port(c, t.s.Attachment)
	pause := min(t.Age()/10, listenersPause) // a young process may be about to listen, and its start timeout may be short
	if time.Since(t.scannedAt) >= pause {
		dialing, stop := context.WithTimeout(ctx, app.DefaultCheckTimeout)
		defer stop()

		refused := 0
		if t.in.agent.prober.Refuses(dialing, t.s.Attachment.IP, port) {
			refused = port
		}
		t.closed = t.in.scanListeners(ctx, t.s, refused)
		t.scannedAt = time.Now()
	}

	i := slices.IndexFunc(t.closed, func(p app.ClosedPort) bool { return p.Port == port })
	if i < 0 {
		return err
	}

	closed := t.closed[i]
	if !closed.IsMisplaced() {
		return errors.New(closed.String())
	}
	return health.ClosedPortError(closed, t.in.state().Baseline(), t.s.Attachment.Ports[0].Container, t.listeners(ctx))
}

// Listens looks for a listener on one of the app's ports, or on any port if the app names no ports.
func (t *target) Listens(ctx context.Context) bool {
	return hasPublicListener(t.listeners(ctx), t.s.Assignment.App.Ports)
}

// listeners returns the listeners of all containers in the target's network.
func (t *target) listeners(ctx context.Context) (all []app.Listener) {
	for _, guid := range t.in.agent.containersInNetwork(t.s.GUID) {
		found, _ := t.in.agent.cfg.Runtime.Listeners(ctx, guid) // scanListeners reports errors
		all = append(all, found...)
	}
	return all
}

// hasPublicListener reports whether others can connect to one of the ports, or to any if there are none.
func hasPublicListener(all []app.Listener, ports []int) bool {
	return slices.ContainsFunc(all, func(l app.Listener) bool {
		return l.IsPublic() && (len(ports) == 0 || slices.Contains(ports, int(l.Address.Port())))
	})
}

// scanListeners reports where the container listens, and returns the ports on which it should listen but doesn't.
// refused is a port that refuses connections, or 0.
func (in *instance) scanListeners(ctx context.Context, s *lifecycle.State, refused int) []app.ClosedPort {
	all, err := in.agent.cfg.Runtime.Listeners(ctx, s.GUID)
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, app.ErrNotFound) {
			in.agent.cfg.Log.Warn("can't find out where an instance listens", "guid", s.GUID, "err", err)
		}
		return nil
	}

	closed := in.state().Assignment.App.ClosedPorts(s.Attachment.Ports[0].Container, all)
	if len(closed) > 0 && len(in.agent.containersInNetwork(s.GUID)) > 1 { // a VPN client publishes the ports of the services behind it
		shared := in.target(s).listeners(ctx)
		closed = slices.DeleteFunc(closed, func(c app.ClosedPort) bool { return hasPublicListener(shared, []int{c.Port}) })
	}

	i := slices.IndexFunc(all, func(l app.Listener) bool {
		return int(l.Address.Port()) == refused && l.Address.Addr() == netip.IPv6Unspecified()
	})
	if i >= 0 && refused != 0 { // such a socket also accepts IPv4, unless the program says otherwise
		closed = append(closed, app.ClosedPort{Port: refused, Instead: all[i]})
	}

	in.send(lifecycle.Scanned{Listeners: all, Closed: closed})
	return closed
}
