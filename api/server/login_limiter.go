package server

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/ratelimit"
)

// maxLimitedName is how many bytes of a name the limiter keeps. No user has a longer one.
const maxLimitedName = 100

// A loginLimiter throttles password guessing, and the work of hashing passwords.
type loginLimiter struct {
	turns     ratelimit.Slots[netip.Prefix]   // so that addresses take turns at the hashing, which is done one at a time
	passwords ratelimit.Limiter[netip.Prefix] // right or wrong
	byAddr    ratelimit.Limiter[netip.Prefix] // failures
	byName    ratelimit.Limiter[string]       // failures
	spare     ratelimit.Limiter[spareKey]     // failures to which byName doesn't apply, so that strangers can't lock a user out
}

// A spareKey is a user's name and the site of a client: an IPv4 address, or an IPv6 /48, which is what one customer can get.
type spareKey struct {
	name string
	site netip.Prefix
}

func newLoginLimiter() *loginLimiter {
	return &loginLimiter{
		turns:     ratelimit.Slots[netip.Prefix]{PerKey: 1},
		passwords: ratelimit.Limiter[netip.Prefix]{Burst: 100, Every: 500 * time.Millisecond},
		byAddr:    ratelimit.Limiter[netip.Prefix]{Burst: 10, Every: 10 * time.Second},
		byName:    ratelimit.Limiter[string]{Burst: 50, Every: 10 * time.Second},
		spare:     ratelimit.Limiter[spareKey]{Burst: 3, Every: time.Hour},
	}
}

// try calls authenticate for a login from addr, unless there were too many. A login counts as failed
// until it has succeeded, so that concurrent attempts don't get around the limits.
func (l *loginLimiter) try(
	ctx context.Context, addr string, r api.LoginRequest, authenticate func() (app.Principal, error),
) (app.Principal, error) {
	client := ratelimit.Client(addr)
	name := strings.Clone(r.Name[:min(len(r.Name), maxLimitedName)])
	release, err := l.turns.Acquire(ctx, client)
	if err != nil {
		return app.Principal{}, err
	}
	defer release()

	now := time.Now()
	wait := l.byAddr.Take(client, now)
	refund := func() {}
	if wait == 0 && name != "" {
		refund, wait = l.takeForName(name, client, now)
	}
	if wait > 0 {
		return app.Principal{}, api.Errorf(api.ErrTooManyRequests, "too many failed logins: try again in %s", wholeSeconds(wait))
	}

	var who app.Principal
	if r.Password != "" && l.passwords.Take(client, now) > 0 {
		err = api.Errorf(api.ErrTooManyRequests, "too many logins with a password from your address: wait a second, or use a token")
	} else if who, err = authenticate(); err != nil {
		return who, err
	}

	l.byAddr.Return(client)
	refund()
	return who, err
}

// takeForName counts an attempt for a name, and returns the function that takes it back, or how long the client has to wait.
func (l *loginLimiter) takeForName(name string, client netip.Prefix, now time.Time) (refund func(), wait time.Duration) {
	site, _ := client.Addr().Prefix(min(client.Bits(), 48)) // zero for an invalid address
	if key := (spareKey{name, site}); l.spare.Take(key, now) == 0 {
		return func() { l.spare.Return(key) }, 0
	}
	return func() { l.byName.Return(name) }, l.byName.Take(name, now)
}

func wholeSeconds(d time.Duration) time.Duration { return (d + time.Second - 1).Truncate(time.Second) }
