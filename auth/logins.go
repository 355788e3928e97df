package auth

import (
	"bytes"
	"crypto/subtle"
	"slices"
	"time"

	"lattice/app"
)

// maxLogins is how many login tokens a user has. Another one replaces the oldest.
const maxLogins = 20

// AddLogin returns another token with all rights of a user, who has given their password when User.Changed was since. The token works
// until EndLogin, or until the user's password or main token changes. The error is app.ErrUnauthorized if the user has changed since then.
func (u *Users) AddLogin(name string, since time.Time) (Secret, error) {
	secret := newSecret()
	err := u.accounts.Change(func(changes map[string]*account) error {
		a, exists := u.accounts.Get(name)
		if !exists || !a.Changed.Equal(since) {
			return app.Unauthorized("your account has just been changed: log in again")
		}

		kept := a.Logins[max(0, len(a.Logins)-maxLogins+1):]
		a.Logins = append(slices.Clone(kept), digest(secret))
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

func (a account) hasLogin(hash []byte) bool {
	return slices.ContainsFunc(a.Logins, func(other []byte) bool { return subtle.ConstantTimeCompare(hash, other) == 1 })
}
