package router

import (
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"lattice/app"
)

// A Balancer chooses instances for HTTP requests and TCP connections, and ejects instances that can't be reached
// (ejection.go). A Balancer tracks the instances of all routes.
type Balancer struct {
	log           *slog.Logger
	onUnreachable func(b *app.Backend, times int)
	startedAt     time.Time // times are stored as durations since then, which clock changes don't affect

	retries, connectFailures, ejections atomic.Uint64 // counts since the start

	mu        sync.Mutex             // guards the fields below
	upstreams map[string][]*Upstream // by Backend.Instance
	draining  map[*Upstream]bool     // no longer in a route, but with open requests
}

// NewBalancer returns a Balancer without instances. log and onUnreachable may be nil; see
// Options for onUnreachable.
func NewBalancer(log *slog.Logger, onUnreachable func(b *app.Backend, times int)) *Balancer {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if onUnreachable == nil {
		onUnreachable = func(*app.Backend, int) {}
	}
	return &Balancer{
		log:           log,
		onUnreachable: onUnreachable,
		startedAt:     time.Now(),
		upstreams:     map[string][]*Upstream{},
		draining:      map[*Upstream]bool{},
	}
}

// Now returns the time since the balancer was created.
func (b *Balancer) Now() time.Duration { return time.Since(b.startedAt) }

// Retain returns the upstreams for the instances of a new route.
func (b *Balancer) Retain(backends []*app.Backend) []*Upstream {
	b.mu.Lock()
	defer b.mu.Unlock()
	ups := make([]*Upstream, len(backends))
	for i, backend := range backends {
		ups[i] = b.upstreamOf(backend)
		ups[i].refs++
	}
	return ups
}

// upstreamOf returns the upstream of a backend, and adds it if necessary. The caller holds b.mu.
func (b *Balancer) upstreamOf(backend *app.Backend) *Upstream {
	known := b.upstreams[backend.Instance]
	for _, up := range known {
		if *up.backend == *backend {
			return up
		}
	}
	up := &Upstream{backend: backend, addedAt: b.Now()}
	b.upstreams[backend.Instance] = append(known, up)
	return up
}

// Release is called with the upstreams of removed routes, and returns the upstreams that no other route has.
func (b *Balancer) Release(ups []*Upstream) (unused []*Upstream) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, up := range ups {
		up.refs--
		if up.refs == 0 {
			id := up.backend.Instance
			b.upstreams[id] = slices.DeleteFunc(b.upstreams[id], func(u *Upstream) bool { return u == up })
			if len(b.upstreams[id]) == 0 {
				delete(b.upstreams, id)
			}
			up.Removed.Store(true)
			b.draining[up] = true
			unused = append(unused, up)
		}
	}

	maps.DeleteFunc(b.draining, func(up *Upstream, _ bool) bool { return up.inFlight.Load() == 0 })
	return unused
}

// OpenRequests returns the open requests and connections of an instance (Backend.Instance), whether in a route or
// draining. UDP sessions don't count: nothing tells when a session is over, so waiting would be pointless.
func (b *Balancer) OpenRequests(instance string) (open app.OpenRequests) {
	b.mu.Lock()
	defer b.mu.Unlock()

	add := func(up *Upstream) {
		if up.backend.Instance == instance && up.backend.Protocol != app.UDP {
			open = open.Add(up.openRequests())
		}
	}

	for _, up := range b.upstreams[instance] {
		add(up)
	}
	for up := range b.draining {
		add(up)
	}
	return open
}

// Draining returns the open requests and connections of each instance that is no longer in a
// route, by Backend.Instance, without UDP sessions.
func (b *Balancer) Draining() map[string]app.OpenRequests {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := map[string]app.OpenRequests{}
	for up := range b.draining {
		if up.inFlight.Load() > 0 && up.backend.Protocol != app.UDP {
			all[up.backend.Instance] = all[up.backend.Instance].Add(up.openRequests())
		}
	}
	return all
}

// Statuses returns the instances of all routes.
func (b *Balancer) Statuses() []app.BackendStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]app.BackendStatus, 0, len(b.upstreams))
	for _, ups := range b.upstreams {
		for _, up := range ups {
			all = append(all, up.Status())
		}
	}
	return all
}

// A BalancePolicy says how a route chooses instances.
type BalancePolicy struct {
	Algorithm   app.LoadBalancing
	slowStart   time.Duration
	maxInFlight int64         // open requests per instance; 0: no limit
	MaxRetries  int           // -1: until all instances were tried
	RetryWindow time.Duration // after the request arrived
}

// An Assignment selects an instance for a request or connection, and another instance if the first can't be reached.
// Call Pick first, and Done at the end.
type Assignment struct {
	balancer    *Balancer
	balance     *BalancePolicy // nil: round robin over all instances
	Arrived     time.Duration  // since Balancer.startedAt
	waitedUntil time.Duration  // the end of the wait for an instance that stops when idle; 0 if there was no wait
	turn        uint64         // for round robin
	hashKey     string         // for consistent hashing
	sticky      string         // value of the sticky cookie

	Tried    []*Upstream  // initially backed by triedBuf
	triedBuf [2]*Upstream // saves an allocation
	Upstream *Upstream    // the upstream assigned last; nil before the first Pick
	Backend  *app.Backend // the backend of Upstream
	counted  bool         // in upstream.inFlight
	kind     RequestKind  // see SetKind
}

// NewAssignment returns an assignment for a connection. turn is for round robin, and
// hashKey for consistent hashing.
func (b *Balancer) NewAssignment(p *BalancePolicy, turn uint64, hashKey string) Assignment {
	return Assignment{balancer: b, balance: p, Arrived: b.Now(), turn: turn, hashKey: hashKey}
}

// Pick assigns the request to an instance that wasn't tried before. It returns false if no instance is available,
// because of connection limits for example, or if the policy allows no further attempt.
func (a *Assignment) Pick(from []*Upstream) bool {
	a.Done()
	now := a.balancer.Now()
	again := len(a.Tried) > 0
	if again && !a.canRetry(now) {
		return false
	}

	for {
		i := a.choose(from, now)
		if i < 0 {
			return false
		}
		if a.assign(from[i], now) {
			break
		}
	}

	if again {
		a.balancer.retries.Add(1)
	}
	return true
}

// canRetry reports whether the policy allows another attempt.
func (a *Assignment) canRetry(now time.Duration) bool {
	if p := a.balance; p != nil {
		return a.Age(now) <= p.RetryWindow && (p.MaxRetries < 0 || len(a.Tried) <= p.MaxRetries)
	}
	return a.Age(now) <= DefaultRetryWindow
}

// assign returns false if up has reached its connection limit.
func (a *Assignment) assign(up *Upstream, now time.Duration) bool {
	if a.Tried == nil {
		a.Tried = a.triedBuf[:0]
	}
	a.Tried = append(a.Tried, up)
	if n := up.inFlight.Add(1); a.balance != nil && a.balance.maxInFlight > 0 && n > a.balance.maxInFlight {
		up.inFlight.Add(-1)
		return false
	}

	a.Upstream = up
	a.Backend = up.backend
	a.counted = true
	up.startProbe(now)
	return true
}

// Done ends the assignment to the current instance, if any.
func (a *Assignment) Done() {
	if a.counted {
		a.SetKind(OtherRequest)
		a.Upstream.inFlight.Add(-1)
		a.counted = false
	}
}

// Connected must be called when the current instance has accepted a connection.
func (a *Assignment) Connected() { a.Upstream.connectSucceeded() }

// Failed must be called when connecting to the current instance has failed with err. The instance is ejected, unless
// the error was caused by this host.
func (a *Assignment) Failed(err error) {
	b := a.balancer
	b.connectFailures.Add(1)
	for _, localErr := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL} {
		if errors.Is(err, localErr) {
			return
		}
	}

	ejected, report := a.Upstream.connectFailed(b.Now())
	if ejected {
		b.ejections.Add(1)
	}
	if report {
		b.log.Warn("instance unreachable", "app", a.Backend.App, "instance", a.Backend.Index, "addr", a.Backend.Addr, "err", err)
		b.onUnreachable(a.Backend, int(a.Upstream.connectFailures.Load()))
	}
}

// isDialError reports whether connecting has failed, so that nothing was sent.
func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// IsTimeout reports whether the instance took too long. The result is false for ETIMEDOUT on an established connection,
// which means that the host is unresponsive.
func IsTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout() && (isDialError(err) || !errors.Is(err, syscall.ETIMEDOUT))
}
