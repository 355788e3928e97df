package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"net/http"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
)

const (
	sessionCookie      = "__Host-lattice" // the prefix binds it to this host, TLS and the path /
	sessionTTL         = 24 * time.Hour   // after login
	sessionIdleTimeout = 8 * time.Hour    // after the last request
	loginLinkTTL       = time.Minute
	maxLoginSessions   = 500 // for each user
	maxLoginLinks      = 20  // for each user
)

// loginSessions holds the sessions of logged-in browsers and unused login
// links. They are only in memory, so restarting the brain logs everyone out.
// Secrets are stored as hashes.
type loginSessions struct {
	now func() time.Time

	mu    sync.Mutex // guards open and links
	open  map[[sha256.Size]byte]*loginSession
	links map[[sha256.Size]byte]loginLink
}

// A loginSession is the session of a logged-in browser.
type loginSession struct {
	caller    Caller
	expiresAt time.Time
	lastUsed  time.Time
	ctx       context.Context
	cancel    context.CancelCauseFunc
	timer     *time.Timer
}

// A loginLink logs a browser in once.
type loginLink struct {
	caller    Caller
	expiresAt time.Time
}

func newLoginSessions() *loginSessions {
	return &loginSessions{now: time.Now, open: map[[sha256.Size]byte]*loginSession{}, links: map[[sha256.Size]byte]loginLink{}}
}

// create starts a session and returns the value of its cookie. The session
// ends when parent does.
func (ss *loginSessions) create(who Caller, parent context.Context) (secret string, ends time.Time) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	now := ss.now()
	ss.evict(who.Name, now)
	secret = rand.Text() + rand.Text()
	key := sha256.Sum256([]byte(secret))
	s := &loginSession{caller: who, lastUsed: now, expiresAt: now.Add(sessionTTL)}
	s.ctx, s.cancel = context.WithCancelCause(parent)
	s.timer = time.AfterFunc(sessionTTL, func() { ss.close(key, errSessionExpired) })
	ss.open[key] = s
	return secret, s.expiresAt
}

var errSessionExpired = app.Unauthorized("your session has expired: log in again")

// get returns the session of a cookie and records its use.
func (ss *loginSessions) get(secret string) (*loginSession, bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	key, now := sha256.Sum256([]byte(secret)), ss.now()
	s, ok := ss.open[key]
	if !ok || s.expired(now) {
		return nil, false
	}
	s.lastUsed = now
	return s, true
}

func (s *loginSession) expired(now time.Time) bool {
	return s.ctx.Err() != nil || !now.Before(s.expiresAt) || now.Sub(s.lastUsed) > sessionIdleTimeout
}

// delete ends the session of a cookie.
func (ss *loginSessions) delete(secret string) {
	ss.close(sha256.Sum256([]byte(secret)), errSessionExpired)
}

func (ss *loginSessions) close(key [sha256.Size]byte, why error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s, ok := ss.open[key]; ok {
		s.stop(why)
		delete(ss.open, key)
	}
}

func (s *loginSession) stop(why error) {
	s.timer.Stop()
	s.cancel(why)
}

// evict deletes expired sessions and, if the user is at the limit, the one
// of theirs that has been idle for longest.
func (ss *loginSessions) evict(user string, now time.Time) {
	var oldest [sha256.Size]byte
	own := 0
	for key, s := range ss.open {
		if s.expired(now) {
			s.stop(errSessionExpired)
			delete(ss.open, key)
		} else if s.caller.Name == user {
			own++
			if o := ss.open[oldest]; o == nil || s.lastUsed.Before(o.lastUsed) {
				oldest = key
			}
		}
	}
	if s := ss.open[oldest]; own >= maxLoginSessions {
		s.stop(errSessionExpired)
		delete(ss.open, oldest)
	}
}

// createLink returns a code that logs a browser in once as the given caller.
func (ss *loginSessions) createLink(who Caller) (code string, ends time.Time, err error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	now, own := ss.now(), 0
	for key, l := range ss.links {
		if !now.Before(l.expiresAt) {
			delete(ss.links, key)
		} else if l.caller.Name == who.Name {
			own++
		}
	}
	if own >= maxLoginLinks {
		return "", ends, api.Errorf(api.ErrTooManyRequests, "%s has %d unused login links: try again in a minute", who.Name, own)
	}
	code, ends = rand.Text(), now.Add(loginLinkTTL)
	ss.links[sha256.Sum256([]byte(code))] = loginLink{who, ends}
	return code, ends, nil
}

// redeemLink uses up the login link with the given code.
func (ss *loginSessions) redeemLink(code string) (Caller, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	key := sha256.Sum256([]byte(code))
	l, ok := ss.links[key]
	delete(ss.links, key)
	if !ok || !ss.now().Before(l.expiresAt) {
		return Caller{},
			app.Unauthorized("the login link was already used or is older than %s: run 'ltc dashboard' to get a new one", loginLinkTTL)
	}
	return l.caller, nil
}

// newSessionCookie returns the cookie of a session; an empty secret deletes
// it.
func newSessionCookie(secret string, ends time.Time) *http.Cookie {
	c := &http.Cookie{
		Name: sessionCookie, Value: secret, Path: "/", Expires: ends,
		Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
	if secret == "" {
		c.MaxAge = -1
	}
	return c
}
