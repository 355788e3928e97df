package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// When an instance's listeners are looked at.
const (
	listenersDelay    = time.Second     // after it became healthy; the delay then doubles
	listenersInterval = time.Minute     // at most
	listenersPause    = 2 * time.Second // while its checks fail
	portsGrace        = 3 * time.Second // how long a healthy instance may take to open its other ports
)

// watchListeners keeps the reported listeners of a healthy instance up to date until ctx is done.
// delay is the time until the first look.
func (in *instance) watchListeners(ctx context.Context, delay time.Duration) {
	for ; backoff.Sleep(ctx, delay) && in.awaitAwake(ctx); delay = min(2*delay, listenersInterval) {
		in.updateListeners(ctx, 0)
	}
}

// explainFailure returns what is wrong with an instance whose check failed with err: err, or where
// it listens if that isn't where the check connects to.
func (in *instance) explainFailure(ctx context.Context, c app.Check, err error) error {
	if ctx.Err() != nil || c.Type != app.CheckPort && c.Type != app.CheckHTTP {
		return err
	}
	port := probePort(c, in.rec.Attachment)
	in.mu.Lock()
	closed, due := in.status.ClosedPorts, time.Since(in.listenersAt) >= listenersPause
	in.mu.Unlock()
	if due {
		dialing, stop := context.WithTimeout(ctx, app.DefaultCheckTimeout)
		defer stop()
		refused := port
		if in.agent.prober.probeTCP(dialing, in.rec.Attachment.IP, port) == nil {
			refused = 0
		}
		closed = in.updateListeners(ctx, refused)
	}
	if i := slices.IndexFunc(closed, func(p app.ClosedPort) bool { return p.Port == port }); i >= 0 {
		return errors.New(closed[i].String())
	}
	return err
}

// updateListeners looks where the instance listens, reports it, and returns the ports on which it
// should listen and doesn't. refused is one that refuses connections, or 0.
func (in *instance) updateListeners(ctx context.Context, refused int) []app.ClosedPort {
	all, err := in.agent.cfg.Runtime.Listeners(ctx, in.rec.GUID)
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, app.ErrNotFound) {
			in.agent.cfg.Log.Warn("can't find out where an instance listens", "guid", in.rec.GUID, "err", err)
		}
		return nil
	}
	closed := in.assignment().App.ClosedPorts(in.rec.Attachment.Ports[0].Container, all)
	i := slices.IndexFunc(all, func(l app.Listener) bool {
		return int(l.Address.Port()) == refused && l.Address.Addr() == netip.IPv6Unspecified()
	})
	if i >= 0 && refused != 0 { // such a socket has both, unless the program says otherwise
		closed = append(closed, app.ClosedPort{Port: refused, Instead: all[i]})
	}
	in.mu.Lock()
	old := in.status
	in.setListeners(all, closed, time.Now())
	now := in.status
	in.mu.Unlock()
	if now.Reason != old.Reason && now.Cause == app.CauseClosedPort {
		in.logEvent(app.SourceHealth, now.Reason)
	}
	if now.Reason != old.Reason || !slices.Equal(now.Listeners, old.Listeners) || !slices.Equal(now.ClosedPorts, old.ClosedPorts) {
		in.agent.changed()
	}
	return closed
}

// setListeners changes the status to what is known now. The caller must hold in.mu.
func (in *instance) setListeners(all []app.Listener, closed []app.ClosedPort, now time.Time) {
	in.listenersAt = now
	v := &in.status
	healthy := v.State == app.Running && !v.Unready
	if healthy && len(closed) > 0 && now.Sub(v.Since) < portsGrace {
		return
	}
	v.Listeners, v.ClosedPorts = all, closed
	switch {
	case healthy && len(closed) > 0:
		texts := make([]string, len(closed))
		for i, c := range closed {
			texts[i] = c.String()
		}
		v.Reason, v.Cause = strings.Join(texts, "; "), app.CauseClosedPort
	case v.Cause == app.CauseClosedPort:
		v.Reason, v.Cause = in.rec.Reason, in.rec.Cause
	}
}
