package server

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/ratelimit"
)

// Limits on the concurrent requests of each editor or viewer. Admins and cells have no limits. Anonymous requests are
// limited together with their connections, see NewConnLimiter.
const (
	maxRequests    = 512 // including streams and sessions
	maxLargeBodies = 8
	maxReads       = 4 // responses that are being made or sent, see readTurn; more wait
	maxLogSearches = 8 // more wait for their turn
	maxCopies      = 4 // backups, restores and moves of volumes; more wait
	maxGitCalls    = 4 // requests for which the brain calls a Git server; more wait

	largeBody = 32 << 10 // bytes; a body of unknown length is large, too
)

// NewConnLimiter returns the limiter for connections to the API's port. The server tells the limiter who owns each
// connection. cells returns the number of enrolled cells, which all connect at once after a restart of the brain, and
// are anonymous until their handshakes are done.
func NewConnLimiter(cells func() int) *ratelimit.ConnLimiter {
	const perCell = 8
	return &ratelimit.ConnLimiter{PerAddress: 256, Anonymous: 1024, PerUser: 2 * maxRequests, Extra: func() int { return perCell * cells() }}
}

// userLimits has the slots of each user, by name.
type userLimits struct {
	requests, largeBodies, reads, logSearches, copies, imports, gitCalls, dryRuns ratelimit.Slots[string]
}

func newUserLimits() *userLimits {
	return &userLimits{
		requests:    ratelimit.Slots[string]{PerKey: maxRequests},
		largeBodies: ratelimit.Slots[string]{PerKey: maxLargeBodies},
		reads:       ratelimit.Slots[string]{PerKey: maxReads},
		logSearches: ratelimit.Slots[string]{PerKey: maxLogSearches},
		copies:      ratelimit.Slots[string]{PerKey: maxCopies},
		imports:     ratelimit.Slots[string]{PerKey: maxCopies}, // apart, because they wait for copies while they have a slot
		gitCalls:    ratelimit.Slots[string]{PerKey: maxGitCalls},
		dryRuns:     ratelimit.Slots[string]{PerKey: 1}, // each can keep a core busy for seconds
	}
}

// isLimited reports whether the caller is a user to whom limits apply.
func isLimited(who app.Principal) bool {
	return who.Role == app.RoleEditor || who.Role == app.RoleViewer
}

// limit refuses a request, before reading the body, if the user has too many open requests. limit runs after authorize,
// so every path has these limits.
func (s *server) limit(c *gin.Context) {
	who := callerOf(c)
	if !isLimited(who) {
		return
	}

	release, ok := s.limits.requests.TryAcquire(who.User())
	if !ok {
		s.respondError(c, api.Errorf(api.ErrTooManyRequests,
			"%s has %d requests, streams and sessions open, which is the limit for each user: close some", who.Name, maxRequests))
		return
	}
	defer release()

	streamed := slices.Contains([]string{api.UploadSource.Pattern, api.UploadDeploy.Pattern, api.ImportVolume.Pattern}, c.FullPath())
	if n := c.Request.ContentLength; (n < 0 || n > largeBody) && !streamed {
		release, ok := s.limits.largeBodies.TryAcquire(who.User())
		if !ok {
			s.respondError(c, api.Errorf(api.ErrTooManyRequests,
				"%s is sending %d large requests, which is the limit for each user: send fewer at a time", who.Name, maxLargeBodies))
			return
		}
		defer release()
	}

	if c.Request.Method == http.MethodGet && c.Request.TLS != nil { // package cloudfoundry calls without TLS, and has its own turns
		turn := &readTurn{slots: &s.limits.reads, user: who.User()}
		if turn.take(c.Request.Context()) != nil {
			c.Abort() // the client has gone
			return
		}
		defer turn.end()
		c.Set(readTurnKey, turn)
		_ = http.NewResponseController(c.Writer).SetWriteDeadline(time.Now().Add(streamStallTimeout)) // streams set their own
	}
	c.Next()
}

// A readTurn lets a GET request hold a response in memory, where many megabytes can remain until the client has
// finished reading. Requests that stay open end their turn, and take a new turn for each large value sent. Only the
// handler's goroutine may use a readTurn. The nil readTurn never waits.
type readTurn struct {
	slots   *ratelimit.Slots[string]
	user    string
	release func() // nil: it isn't the request's turn
}

const readTurnKey = "turn"

func readTurnOf(c *gin.Context) *readTurn {
	t, _ := c.Value(readTurnKey).(*readTurn)
	return t
}

// take waits for a turn. It only fails if ctx ends.
func (t *readTurn) take(ctx context.Context) (err error) {
	if t != nil && t.release == nil {
		t.release, err = t.slots.Acquire(ctx, t.user)
	}
	return err
}

// end ends the turn, if the request has one.
func (t *readTurn) end() {
	if t != nil && t.release != nil {
		t.release()
		t.release = nil
	}
}

// waitForSlot acquires a slot for a user, waiting if necessary, and only fails if ctx ends.
func waitForSlot(ctx context.Context, slots *ratelimit.Slots[string], who app.Principal) (release func(), err error) {
	if !isLimited(who) {
		return func() {}, nil
	}
	return slots.Acquire(ctx, who.User())
}

// inTurn calls run as soon as one of the caller's slots is free.
func inTurn[T any](c *gin.Context, slots *ratelimit.Slots[string], run func(context.Context) (T, error)) (result T, err error) {
	release, err := waitForSlot(c.Request.Context(), slots, callerOf(c))
	if err != nil {
		return result, err
	}
	defer release()
	return run(c.Request.Context())
}

// claimConn charges the connection of a request to the caller instead of the remote address.
func claimConn(r *http.Request, who app.Principal) {
	conn := ratelimit.ConnFromContext(r.Context())
	switch {
	case isLimited(who):
		conn.SetUser(who.User())
	case who.IsAdmin(), who.Role == app.RoleCell:
		conn.Exempt()
	}
}

// claimRegistryConn is claimConn for the registry, which authorizes its requests itself.
func (s *server) claimRegistryConn(r *http.Request) {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		if _, _, err := s.cfg.Auth.Cell(r.TLS.VerifiedChains[0][0]); err == nil {
			claimConn(r, app.Principal{Role: app.RoleCell})
		}
		return
	}

	_, token, ok := r.BasicAuth()
	if !ok {
		token = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	}
	if who, err := s.callerByToken(token); err == nil {
		claimConn(r, who)
	}
}
