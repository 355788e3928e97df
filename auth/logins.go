package auth

import (
	"bytes"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

const (
	// maxLogins is how many login tokens a user has. Another one replaces the oldest.
	maxLogins = 20

	// maxLoginIdleDays is how long a login works after its last use.
	maxLoginIdleDays = 30

	// loginUseInterval is how often the use of a login is stored, so that most requests write nothing.
	loginUseInterval = time.Hour
)

// AddLogin returns another token with all rights of a user, who has given their password when User.Changed was since. The token works
// until EndLogin, until the user's password or main token changes, or until it hasn't been used for 30 days. The error is
// app.ErrUnauthorized if the user has changed since then.
func (u *Users) AddLogin(name string, since time.Time) (Secret, error) {
	secret := newSecret()
	err := u.accounts.Change(func(changes map[string]*account) error {
		a, exists := u.accounts.Get(name)
		if !exists || !a.Changed.Equal(since) {
			return app.Unauthorized("your account has just been changed: log in again")
		}

		kept := a.Logins[max(0, len(a.Logins)-maxLogins+1):]
		a.Logins = append(slices.Clone(kept), digest(secret))
		a.markUsed(digest(secret), time.Now())
		changes[name] = &a
		return nil
	})
	return Secret(secret), err
}

// EndLogin revokes a user's token if that is from AddLogin, and otherwise does nothing.
func (u *Users) EndLogin(name, token string) error {
	hash := digest(secretOf(token))
	return u.accounts.Change(func(changes map[string]*account) error {
		if a, _ := u.accounts.Get(name); a.hasLogin(hash) {
			a.Logins = slices.DeleteFunc(slices.Clone(a.Logins), func(other []byte) bool { return bytes.Equal(other, hash) })
			changes[name] = &a
		}
		return nil
	})
}

// useLogin extends one of a's logins, or returns an app.ErrTokenEnded if it has been idle for too long.
func (u *Users) useLogin(a account, hash []byte) error {
	last := a.lastUse(hash)
	if time.Since(last) > maxLoginIdleDays*24*time.Hour {
		return fmt.Errorf("%w: this login wasn't used for %d days, so log in again with your password", app.ErrTokenEnded, maxLoginIdleDays)
	}
	if time.Since(last) < loginUseInterval {
		return nil
	}

	// People must be able to log in to clean up a full disk, so a failure is ignored. The next request tries again.
	_ = u.accounts.Change(func(changes map[string]*account) error {
		if current, _ := u.accounts.Get(a.Name); current.hasLogin(hash) {
			current.markUsed(hash, time.Now())
			changes[a.Name] = &current
		}
		return nil
	})
	return nil
}

func (a account) hasLogin(hash []byte) bool {
	return slices.ContainsFunc(a.Logins, func(other []byte) bool { return subtle.ConstantTimeCompare(hash, other) == 1 })
}

// lastUse returns when a login was last used.
func (a account) lastUse(hash []byte) time.Time { return a.LoginsUsed[hex.EncodeToString(hash)] }

// markUsed makes now the last use of one login, and forgets the logins that are gone.
func (a *account) markUsed(used []byte, now time.Time) {
	times := map[string]time.Time{}
	for _, hash := range a.Logins {
		last := a.lastUse(hash)
		if bytes.Equal(hash, used) {
			last = now.UTC()
		}
		times[hex.EncodeToString(hash)] = last
	}
	a.LoginsUsed = times
}
