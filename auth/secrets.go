package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/notify"
	"lattice/internal/table"
)

const (
	secretSize    = 24 // bytes
	gossipKeySize = 32 // AES-256
)

// Secrets stores the admin secret, the gossip keys, the join tokens and the enrolled cells of a cluster. Changes are
// durable by the time a method returns. Secrets is safe for concurrent use and masked when printed.
type Secrets struct {
	store   table.Store
	damaged error // see Damaged

	writeMu sync.Mutex // held while a change is made and written; locked before mu
	state   atomic.Pointer[state]

	mu       sync.Mutex // guards what follows
	changed  notify.Broadcast
	sessions map[string]*cellSession // by cell ID
}

// state is the stored content of Secrets, which is copied for each change and never modified in place. The strings are
// plain, as a Secret would be written masked.
type state struct {
	Admin      string
	AdminSince time.Time // when Admin was last replaced; zero: never
	Gossip     Keyring
	Tokens     []JoinToken           // oldest first
	Cells      map[string]enrollment // by ID
}

// OpenSecrets returns the secrets in the store, creating any that are missing. A damaged admin token or keyring is an
// error, and is left unchanged.
func OpenSecrets(store table.Store) (*Secrets, error) {
	st, damaged, err := loadState(store)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's secrets: %w", err)
	}

	s := &Secrets{store: store, damaged: damaged, sessions: map[string]*cellSession{}}
	s.state.Store(&st)
	if st.Admin != "" && st.Gossip.valid() {
		return s, nil
	}

	return s, s.update(func(st *state) error {
		st.Admin = cmp.Or(st.Admin, newSecret())
		if !st.Gossip.valid() {
			st.Gossip = newKeyring()
		}
		return nil
	})
}

// Damaged returns an error if some tokens or cells could not be read. The affected tokens and cells have no access.
func (s *Secrets) Damaged() error { return s.damaged }

// Admin returns the secret of app.RoleAdmin.
func (s *Secrets) Admin() Secret { return Secret(s.state.Load().Admin) }

// AdminSince returns when ReplaceAdmin last succeeded, or zero if it never has.
func (s *Secrets) AdminSince() time.Time { return s.state.Load().AdminSince }

// ReplaceAdmin replaces the secret of app.RoleAdmin, and returns the new one.
func (s *Secrets) ReplaceAdmin() (Secret, error) {
	secret := newSecret()
	return Secret(secret), s.update(func(st *state) error {
		// Sessions end when this time changes, so it must advance even if the clock doesn't.
		st.AdminSince = slices.MaxFunc([]time.Time{time.Now().UTC(), st.AdminSince.Add(time.Nanosecond)}, time.Time.Compare)
		st.Admin = secret
		return nil
	})
}

// Role returns the role of a complete token or a bare secret. If the token is invalid, the error is app.ErrUnauthorized
// and gives the reason. Secrets are compared in constant time.
func (s *Secrets) Role(token string) (app.Role, error) {
	st := s.state.Load()
	secret := secretOf(token)
	if subtle.ConstantTimeCompare([]byte(secret), []byte(st.Admin)) == 1 {
		return app.RoleAdmin, nil
	}
	if _, err := st.findToken(secret, time.Now()); err != nil {
		return "", err
	}
	return app.RoleJoin, nil
}

// secretOf returns the secret part of a complete token, and token itself if it
// is only a secret.
func secretOf(token string) string {
	if t, err := ParseToken(token); err == nil {
		return string(t.Secret)
	}
	return token
}

// Changed returns a channel that is closed when the gossip keys, tokens or cells change. Get the channel before reading
// the state, so that no change is missed.
func (s *Secrets) Changed() <-chan struct{} { return s.changed.Changed() }

// update applies fn to a copy of the state, stores what has changed and then
// makes it the current state. An error of fn cancels the update.
func (s *Secrets) update(fn func(*state) error) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	next := s.state.Load().clone()
	if err := fn(&next); err != nil {
		return err
	}

	next.prune(time.Now())
	b, err := s.state.Load().changes(&next)
	if err == nil && len(b) > 0 {
		err = s.store.Write(b)
	}
	if err != nil {
		return fmt.Errorf("save the cluster's secrets: %w", err)
	}

	s.apply(&next)
	return nil
}

// apply puts a new state into effect. The caller must hold s.writeMu.
func (s *Secrets) apply(next *state) {
	s.state.Store(next)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelRevoked()
	s.changed.Notify()
}

// clone returns a copy whose slices and maps can be modified. The elements are shared with the original, and must not
// be modified.
func (st *state) clone() state {
	c := *st
	c.Tokens = slices.Clone(st.Tokens)
	c.Cells = maps.Clone(st.Cells)
	c.Gossip.Keys = slices.Clone(st.Gossip.Keys)
	return c
}

// prune deletes tokens and cells that ended long ago.
func (st *state) prune(now time.Time) {
	st.Tokens = pruneTokens(st.Tokens, now)
	if len(st.Cells) > maxKeptCells {
		maps.DeleteFunc(st.Cells, func(_ string, a enrollment) bool { return now.After(a.Until.Add(LateRenewalPeriod)) })
	}
}

// String returns a mask.
func (*Secrets) String() string { return masked }

// GoString is the same as String.
func (*Secrets) GoString() string { return masked }

// validSecret reports whether secret is well-formed and long enough.
func validSecret(secret string) bool {
	b, err := encoding.DecodeString(secret)
	return err == nil && len(b) >= minSecretSize
}

func newSecret() string {
	b := make([]byte, secretSize)
	for {
		rand.Read(b)                                      // never fails
		if s := encoding.EncodeToString(b); s[0] != '-' { // cf would take it for a flag
			return s
		}
	}
}

// A cellSession is the time during which a cell's certificate is accepted. All
// open requests of the cell depend on its context.
type cellSession struct {
	join   string // ID of its enrollment
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer // fires when the certificate expires
}

// cellContext returns a context that is canceled when this enrollment of the
// cell ends. Its cause gives the reason.
func (s *Secrets) cellContext(id, join string) (context.Context, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	a, err := s.state.Load().allowed(id, join, time.Now())
	if err != nil {
		return nil, err
	}

	v := s.sessions[id]
	if v == nil {
		v = &cellSession{join: join, timer: time.AfterFunc(time.Until(a.Until), s.cancelExpired)}
		v.ctx, v.cancel = context.WithCancelCause(context.Background())
		s.sessions[id] = v
	}
	return v.ctx, nil
}

// endSession cancels the context of a cell if it is no longer allowed. Timers don't notice when the clock jumps past
// the end of a certificate, and a cell that counts as gone must not be told to stop its instances.
func (s *Secrets) endSession(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions[id] != nil {
		s.cancelRevoked()
	}
}

// cancelExpired is called when a certificate may have expired.
func (s *Secrets) cancelExpired() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelRevoked()
}

// cancelRevoked cancels the contexts of cells that are no longer allowed. The
// caller must hold s.mu.
func (s *Secrets) cancelRevoked() {
	st := s.state.Load()
	now := time.Now()
	for id, v := range s.sessions {
		a, err := st.allowed(id, v.join, now)
		if err == nil {
			v.timer.Reset(a.Until.Sub(now) + time.Millisecond)
			continue
		}
		v.timer.Stop()
		v.cancel(err)
		delete(s.sessions, id)
	}
}
