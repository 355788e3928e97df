package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/backoff"
)

const (
	// tapPause is the time between two looks at the packets to an instance that is awake, so that a busy one costs little.
	tapPause = 100 * time.Millisecond
	// checksDelay is the time from waking to the first check or scan. Until then, the app needs the CPU and the disk more.
	checksDelay = 500 * time.Millisecond
)

// use records that something from outside of its group has used the instance. That wakes it. by is a noun.
func (in *instance) use(by string) {
	in.mu.Lock()
	a := &in.activity
	a.usedAt, a.usedBy = time.Now(), by
	idle := a.state != "" && a.state != app.SleepAwake || in.rec.isAsleep()
	in.mu.Unlock()
	if idle {
		in.group.changed.Notify()
	}
}

// KeepAwake wakes the instance with a container if it sleeps, and returns when the container runs. It stays awake until done is
// called. The only errors are those of ctx.
func (a *Agent) KeepAwake(ctx context.Context, guid string) (done func(), err error) {
	a.mu.Lock()
	var found *instance
	for _, in := range a.instances {
		in.mu.Lock()
		if in.rec.GUID == guid {
			found = in
		}
		in.mu.Unlock()
	}
	a.mu.Unlock()
	if found == nil {
		return func() {}, nil
	}
	return found.keepAwake(ctx, "a session")
}

// keepAwake is Agent.KeepAwake. by is a noun.
func (in *instance) keepAwake(ctx context.Context, by string) (done func(), err error) {
	count := func(n int) {
		in.mu.Lock()
		in.activity.sessions += n
		in.activity.usedAt, in.activity.usedBy = time.Now(), by
		in.mu.Unlock()
		in.group.changed.Notify()
	}
	count(1)
	if in.awaitWaking(ctx); ctx.Err() != nil {
		count(-1)
		return nil, ctx.Err()
	}
	return func() { count(-1) }, nil
}

// wakeForOrders is keepAwake for the orders after taken, if they need a running process. It gives up when changed is closed: waking
// may take long, and a stop must not wait for it.
func (in *instance) wakeForOrders(ctx context.Context, o app.Orders, taken uint64, changed <-chan struct{}) (done func(), ok bool) {
	if in.assignment().App.Stopped || o.Pause <= taken && (o.Kill <= taken || o.Signal == "SIGKILL") {
		return func() {}, true
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	done, err := in.keepAwake(ctx, "a signal or a pause")
	return done, err == nil
}

func (in *instance) isAsleep() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.rec.isAsleep()
}

// awaitWaking returns once the instance doesn't sleep, or ctx is done. It reports whether it had to wait.
func (in *instance) awaitWaking(ctx context.Context) (waited bool) {
	for in.isAsleep() && ctx.Err() == nil {
		if changed := in.group.changed.Changed(); in.isAsleep() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		waited = true
	}
	return waited
}

// awaitAwake is awaitWaking for checks and scans. It returns false if ctx is done.
func (in *instance) awaitAwake(ctx context.Context) bool {
	for in.awaitWaking(ctx) && backoff.Sleep(ctx, checksDelay) {
	}
	return ctx.Err() == nil
}

// readTap records the use of the instance until the tap is closed.
func (in *instance) readTap(tap cells.Tap) {
	for {
		from, lost, err := tap.Read()
		if errors.Is(err, os.ErrClosed) {
			return
		}
		if err != nil {
			in.agent.cfg.Log.Warn("can't tell whether an instance is in use", "app", in.status.App, "err", err)
			time.Sleep(time.Second)
		}
		if lost || err != nil {
			in.use("heavy traffic")
		}
		for _, ip := range from {
			if by, member := in.identify(ip); member == "" || in.countsAsUse() {
				in.use(by)
			}
		}
		for pause := time.After(tapPause); pause != nil; {
			changed := in.group.changed.Changed()
			if in.isAsleep() {
				break
			}
			select {
			case <-changed:
			case <-pause:
				pause = nil
			}
		}
	}
}

// countsAsUse records a packet from the instance's own group, and reports whether it shows that the group has woken on another
// cell. The brain would also say so, but later, and there may be none.
func (in *instance) countsAsUse() bool {
	in.mu.Lock()
	a, order := &in.activity, in.rec.Assignment.Sleep
	a.peerAt = time.Now()
	spread := in.rec.isAsleep() && order != nil && order.Elsewhere != ""
	settled := a.peerAt.After(a.settled)
	in.mu.Unlock()
	if spread {
		in.group.changed.Notify()
	}
	return spread && settled
}

// identify returns a noun for what comes from an address, and the name of its app if that is in the same group.
func (in *instance) identify(ip netip.Addr) (by, member string) {
	as, private := in.assignment(), in.agent.cfg.PrivateNetwork
	if ip.IsLoopback() || ip.String() == in.snapshot().IP {
		return "itself", as.App.Name
	}
	name := private.AppAt(ip, app.ProjectOf(as.App.Name))
	if name == "" && as.Sleep != nil { // the routes don't have it yet
		others := in.others(as.Sleep)
		if i := slices.IndexFunc(others, func(v app.Instance) bool { return v.IP == ip.String() }); i >= 0 {
			name = others[i].App
		}
	}
	switch machine := netip.PrefixFrom(ip, app.CellSubnetBits).Masked().Addr().Next(); {
	case as.Sleep != nil && slices.Contains(as.Sleep.Group, name):
		return "a connection from " + name, name
	case name != "" && app.ProjectOf(name) == app.ProjectOf(as.App.Name):
		return "a connection from " + name, ""
	case name != "": // its users may not know that app
		return "a connection from another project", ""
	case private.Contains(ip) && ip != machine:
		return "a connection from a task or a starting app at " + ip.String(), ""
	}
	return "a request or connection through a router", ""
}

// openUse returns a noun for something that uses the instance although it sends nothing, or "". It also sets s.clients.
func (s *sleeper) openUse(ctx context.Context) (string, error) {
	if name := s.sharerOutside(); name != "" {
		return name + ", which shares its network", nil
	}
	ns, err := s.agent.cfg.Freezer.NetNS(ctx, s.rec.GUID)
	if err != nil {
		return "", err
	}
	open, err := s.agent.cfg.Traffic.Accepted(ns)
	if errors.Is(err, os.ErrNotExist) {
		return "", app.ErrNotFound // it has just ended
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return "", errors.New("the kernel can't list open connections: it needs CONFIG_INET_TCP_DIAG")
	}
	s.clients = map[string]bool{}
	for _, c := range open {
		if c.ClientClosed && !c.Unanswered && !c.Sending { // such as a port check's
			continue
		}
		by, member := s.identify(c.Client.Addr())
		if member == "" {
			return by + " that is still open", nil
		}
		s.clients[member] = true
	}
	return "", err
}

// sharerOutside returns an app that has the same network as the instance, and doesn't sleep with it, or "". They reach each
// other at localhost, which no tap sees.
func (in *instance) sharerOutside() (name string) {
	order, network := in.assignment().Sleep, cmp.Or(in.rec.Attachment.NetworkOf, in.rec.GUID)
	in.agent.mu.Lock()
	defer in.agent.mu.Unlock()
	for _, other := range in.agent.instances {
		other.mu.Lock()
		if other != in && cmp.Or(other.rec.Attachment.NetworkOf, other.rec.GUID) == network &&
			(order == nil || !slices.Contains(order.Group, other.status.App)) {
			name = other.status.App
		}
		other.mu.Unlock()
	}
	return name
}
