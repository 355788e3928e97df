package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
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
	listenersPause    = 2 * time.Second // while its checks fail
)

// watchListeners keeps the reported listeners up to date until ctx is done. isNew says that the process has just started.
func (in *instance) watchListeners(ctx context.Context, s *lifecycle.State, isNew bool) error {
	if isNew && s.Assignment.App.Compose {
		health.AwaitListener(ctx, in.target(s), app.ListenTimeout)
		in.scanListeners(ctx, s, 0)
		in.send(lifecycle.Listening{})
	}

	delay := listenersDelay
	if !isNew {
		delay += health.RandomOffset(listenersInterval - listenersDelay)
	}
	for ; backoff.Sleep(ctx, delay) && in.awaitAwake(ctx); delay = min(2*delay, listenersInterval) {
		in.scanListeners(ctx, s, 0)
	}
	return ctx.Err()
}

// Explain says where the container listens, if that isn't where the check connects to.
func (t *target) Explain(ctx context.Context, c app.Check, err error) error {
	connects := c.Type == app.CheckPort || c.Type == app.CheckHTTP
	if ctx.Err() != nil || !connects {
		return err
	}

	port := health.Port(c, t.s.Attachment)
	if time.Since(t.scannedAt) >= listenersPause {
		dialing, stop := context.WithTimeout(ctx, app.DefaultCheckTimeout)
		defer stop()

		refused := port
		if t.in.agent.prober.ProbeTCP(dialing, t.s.Attachment.IP, port) == nil {
			refused = 0
		}
		t.closed = t.in.scanListeners(ctx, t.s, refused)
		t.scannedAt = time.Now()
	}

	if i := slices.IndexFunc(t.closed, func(p app.ClosedPort) bool { return p.Port == port }); i >= 0 {
		return errors.New(t.closed[i].String())
	}
	return err
}

// Listens looks for a listener on one of the app's ports, or on any port if the app names no ports.
func (t *target) Listens(ctx context.Context) bool {
	return slices.ContainsFunc(t.in.agent.containersInNetwork(t.s.GUID), func(guid string) bool {
		all, _ := t.in.agent.cfg.Runtime.Listeners(ctx, guid) // scanListeners reports errors
		return hasPublicListener(all, t.s.Assignment.App.Ports)
	})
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
	i := slices.IndexFunc(all, func(l app.Listener) bool {
		return int(l.Address.Port()) == refused && l.Address.Addr() == netip.IPv6Unspecified()
	})
	if i >= 0 && refused != 0 { // such a socket also accepts IPv4, unless the program says otherwise
		closed = append(closed, app.ClosedPort{Port: refused, Instead: all[i]})
	}

	in.send(lifecycle.Scanned{Listeners: all, Closed: closed})
	return closed
}
