package auth_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/table"
)

// loginFixture has the user ann with her own token and two logins.
type loginFixture struct {
	*testing.T
	db                 *table.Memory
	own, laptop, stale auth.Secret
}

func newLoginFixture(t *testing.T) loginFixture {
	f := loginFixture{T: t, db: &table.Memory{}}
	users := f.open()
	ann, own, err := users.Add("ann", app.RoleEditor, nil, "")
	f.check(err)

	f.own = own
	f.laptop, err = users.AddLogin("ann", ann.Changed)
	f.check(err)
	f.stale, err = users.AddLogin("ann", ann.Changed)
	f.check(err)
	return f
}

func (f loginFixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// open reads the users again, as after a restart.
func (f loginFixture) open() *auth.Users {
	users, err := auth.OpenUsers(f.db)
	f.check(err)
	return users
}

func (f loginFixture) expect(what string, token auth.Secret, want error) {
	f.Helper()
	if _, err := f.open().ByToken(string(token)); !errors.Is(err, want) {
		f.Errorf("%s: got %v, want %v", what, err, want)
	}
}

func TestLoginEndsWithoutUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoginFixture(t)
		for range 3 {
			time.Sleep(29 * day)
			f.expect("a login in use", f.laptop, nil)
		}
		f.expect("an unused login", f.stale, app.ErrTokenEnded)
		f.expect("the same again", f.stale, app.ErrTokenEnded)

		time.Sleep(31 * day)
		f.expect("a login that is no longer used", f.laptop, app.ErrTokenEnded)
		f.expect("her own token", f.own, nil)
	})
}
