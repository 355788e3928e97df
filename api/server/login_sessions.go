package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/table"
)

const (
	sessionTTL         = 24 * time.Hour // after login
	sessionIdleTimeout = 8 * time.Hour  // after the last request
	saveUseInterval    = time.Hour      // a session in use is written no more often
	loginLinkTTL       = time.Minute
	maxLoginSessions   = 500 // for each user
	maxLoginLinks      = 20  // for each user
)

// KindLogins is the kind of the rows in Config.Logins. Deleting these rows logs everybody out at the next start.
const KindLogins = "logins"

// loginSessions holds the sessions of logged-in browsers and of cf, which are also in a store, and unused login links,
// which are only in memory. It has only hashes of their secrets.
type loginSessions struct {
	now func() time.Time
	log *slog.Logger

	writeMu sync.Mutex // held while a row is written, so that a deleted row can't come back; locked before mu
	stored  *table.Table[storedLogin]

	mu    sync.Mutex               // guards open, links, and the times of use in the sessions
	open  map[string]*loginSession // by hashOf
	links map[string]loginLink     // by hashOf
}

// Logins are the sessions that were open when the previous server stopped. A Logins value must not be shared between
// servers.
type Logins struct{ stored *table.Table[storedLogin] }

// OpenLogins reads the sessions in a store.
func OpenLogins(store table.Store) (Logins, error) {
	stored, err := table.Open[storedLogin](store, KindLogins)
	return Logins{stored}, err
}

// A storedLogin is the row of a session.
type storedLogin struct {
	Caller    app.Principal `json:"caller"`
	ExpiresAt time.Time     `json:"expires_at"`
	LastUsed  time.Time     `json:"last_used"` // up to saveUseInterval too early
}

// A loginSession is the session of a logged-in browser.
type loginSession struct {
	caller    app.Principal
	expiresAt time.Time
	lastUsed  time.Time
	savedUse  time.Time // lastUsed as it was last written
	ctx       context.Context
	cancel    context.CancelCauseFunc
	timer     *time.Timer
}

// A loginLink logs a browser in once.
type loginLink struct {
	caller    app.Principal
	expiresAt time.Time
}

// newLoginSessions continues the stored sessions. Each ends when the context of its user does.
func newLoginSessions(logins Logins, users *userContexts, log *slog.Logger) *loginSessions {
	if logins.stored == nil {
		logins, _ = OpenLogins(&table.Memory{}) // can't fail
	}
	ss := &loginSessions{now: time.Now, log: log, stored: logins.stored, open: map[string]*loginSession{}, links: map[string]loginLink{}}
	for key, row := range ss.stored.Each {
		ss.open[key] = startSession(row, users.get(row.Caller))
	}
	return ss
}

func hashOf(secret string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(secret))) }

func startSession(row storedLogin, parent context.Context) *loginSession {
	s := &loginSession{caller: row.Caller, expiresAt: row.ExpiresAt, lastUsed: row.LastUsed, savedUse: row.LastUsed}
	s.ctx, s.cancel = context.WithCancelCause(parent)
	s.timer = time.AfterFunc(time.Until(row.ExpiresAt), func() { s.cancel(errSessionExpired) })
	return s
}

// create starts a session and returns its token. The session ends when parent does. On a full disk it
// isn't stored, because people have to log in to make room.
func (ss *loginSessions) create(who app.Principal, parent context.Context) (secret string, ends time.Time, err error) {
	ss.writeMu.Lock()
	defer ss.writeMu.Unlock()

	secret = api.SessionTokenPrefix + rand.Text() + rand.Text()
	now := ss.now()
	key := hashOf(secret)
	row := storedLogin{Caller: who, ExpiresAt: now.Add(sessionTTL), LastUsed: now}

	err = ss.stored.Change(func(changes map[string]*storedLogin) error {
		for _, old := range ss.evict(who.User(), now) {
			changes[old] = nil
		}
		changes[key] = &row
		return nil
	})
	if errors.Is(err, app.ErrDiskFull) {
		ss.log.Warn("can't save a login, so it ends when the brain restarts", "err", err)
	} else if err != nil {
		return "", ends, err
	}

	ss.mu.Lock()
	defer ss.mu.Unlock()
	ss.open[key] = startSession(row, parent)
	return secret, row.ExpiresAt, nil
}

var errSessionExpired = app.Unauthorized("your session has expired: log in again")

// get returns the session of a token and records its use.
func (ss *loginSessions) get(secret string) (*loginSession, bool) {
	key := hashOf(secret)
	now := ss.now()
	ss.mu.Lock()
	s, ok := ss.open[key]
	if !ok || s.expired(now) {
		ss.mu.Unlock()
		return nil, false
	}
	s.lastUsed = now
	save := now.Sub(s.savedUse) > saveUseInterval
	if save {
		s.savedUse = now
	}
	ss.mu.Unlock()

	if save {
		ss.saveUse(key, now)
	}
	return s, true
}

func (ss *loginSessions) saveUse(key string, now time.Time) {
	ss.writeMu.Lock()
	defer ss.writeMu.Unlock()
	if row, ok := ss.stored.Get(key); ok {
		row.LastUsed = now
		if err := ss.stored.Put(key, row); err != nil {
			ss.log.Warn("can't save that a login is in use, so it may end early after a restart", "err", err)
		}
	}
}

func (s *loginSession) expired(now time.Time) bool {
	return s.ctx.Err() != nil || !now.Before(s.expiresAt) || now.Sub(s.lastUsed) > sessionIdleTimeout
}

// delete ends the session of a token. After an error, it may be open again when the brain has restarted.
func (ss *loginSessions) delete(secret string) error {
	ss.writeMu.Lock()
	defer ss.writeMu.Unlock()
	key := hashOf(secret)
	ss.mu.Lock()
	if s, ok := ss.open[key]; ok {
		s.stop()
	}
	ss.mu.Unlock()
	return ss.stored.Delete(key)
}

func (s *loginSession) stop() {
	s.timer.Stop()
	s.cancel(errSessionExpired)
}

// release stops the timers, which would keep the sessions in memory after their server.
func (ss *loginSessions) release() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, s := range ss.open {
		s.timer.Stop()
	}
}

// evict ends expired sessions and, if the user is at the limit, the user's longest-idle session. The result is the keys
// of up to maxLoginSessions rows that have no session.
func (ss *loginSessions) evict(user string, now time.Time) (unused []string) {
	ss.mu.Lock()
	defer ss.mu.Unlock()

	oldest := ""
	own := 0
	for key, s := range ss.open {
		if s.expired(now) {
			s.stop()
			delete(ss.open, key)
		} else if s.caller.User() == user {
			own++
			if o := ss.open[oldest]; o == nil || s.lastUsed.Before(o.lastUsed) {
				oldest = key
			}
		}
	}

	if own >= maxLoginSessions {
		ss.open[oldest].stop()
		delete(ss.open, oldest)
	}

	unused = ss.stored.Damaged()
	for key := range ss.stored.Each {
		if ss.open[key] == nil {
			unused = append(unused, key)
		}
	}
	return unused[:min(len(unused), maxLoginSessions)]
}

// createLink returns a code that logs a browser in once as the given caller.
func (ss *loginSessions) createLink(who app.Principal) (code string, ends time.Time, err error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()

	now := ss.now()
	own := 0
	for key, l := range ss.links {
		if !now.Before(l.expiresAt) {
			delete(ss.links, key)
		} else if l.caller.User() == who.User() {
			own++
		}
	}
	if own >= maxLoginLinks {
		return "", ends, api.Errorf(api.ErrTooManyRequests, "%s has %d unused login links: try again in a minute", who.Name, own)
	}

	code = rand.Text()
	ends = now.Add(loginLinkTTL)
	ss.links[hashOf(code)] = loginLink{who, ends}
	return code, ends, nil
}

// redeemLink uses up the login link with the given code.
func (ss *loginSessions) redeemLink(code string) (app.Principal, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()

	key := hashOf(code)
	l, ok := ss.links[key]
	delete(ss.links, key)
	if !ok || !ss.now().Before(l.expiresAt) {
		return app.Principal{},
			app.Unauthorized("the login link was already used or is older than %s: run 'ltc dashboard' to get a new one", loginLinkTTL)
	}
	return l.caller, nil
}
