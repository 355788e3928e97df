package forks

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"lattice/app"
	"lattice/app/fork"
)

// A fork's password opens its URLs without an account, and a refresh puts new data behind them. So the record says who has seen the
// password, and the password is replaced when one of them loses access to the fork.

func newPassword() string { return strings.ToLower(rand.Text()) }

// basicAuth returns app.Fork.BasicAuth for a password, which is short enough for bcrypt, and too random to need a higher cost.
func basicAuth(password string) []string {
	hash, _ := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	return []string{app.ForkUser + ":" + string(hash)}
}

// mayEnter reports whether who may see a fork's data.
func (m *Manager) mayEnter(who app.Principal, p app.Project) bool {
	return who.CheckEdit(p.Name) == nil && fork.CheckAccess(who, m.parentOf(p), p.Fork.Data) == nil
}

// showPassword returns a fork's password, after it has recorded that who knows it. It's empty for a principal without an account.
func (m *Manager) showPassword(who app.Principal, name string) (password string, err error) {
	if who.ID == "" || who.Deploy != nil {
		return "", nil
	}

	rec, _ := m.records.Get(name)
	if slices.Contains(rec.KnownTo, who.Owner()) {
		return rec.Password, nil
	}

	err = m.records.Change(func(changes map[string]*record) error {
		rec, exists := m.records.Get(name)
		if exists {
			rec.KnownTo = append(slices.Clip(rec.KnownTo), who.Owner())
			changes[name] = &rec
			password = rec.Password
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return password, nil
}

// Work returns an entry for each fork and each user or token that knows its password.
func (m *Manager) Work() (all []app.Work) {
	for name, rec := range m.records.Each {
		for _, owner := range rec.KnownTo {
			all = append(all, app.Work{Kind: app.WorkForkPassword, Name: name, Project: name, Owner: owner})
		}
	}
	return all
}

// ReleaseWork replaces the password that an entry of Work stands for, or returns ErrNotFound if that has happened.
// It doesn't wait for Serve.
func (m *Manager) ReleaseWork(_ context.Context, w app.Work) error {
	m.requests.Lock()
	defer m.requests.Unlock()

	// A user and each of their tokens have an entry, and one new password is enough for all of them.
	if rec, _ := m.records.Get(w.Name); !slices.Contains(rec.KnownTo, w.Owner) {
		return fmt.Errorf("%s: %w", w, app.ErrNotFound)
	}
	return m.replacePassword(w.Name)
}

// replacePassword gives a fork a new password, which also ends its visitors' logins. The caller holds m.requests.
func (m *Manager) replacePassword(name string) error {
	password := newPassword()

	// The routers come first. After a crash in between, the record still names who knew the old password, so it's replaced again.
	_, err := m.edit(name, func(p *app.Project) {
		if len(p.Fork.BasicAuth) > 0 {
			p.Fork.BasicAuth = basicAuth(password)
		}
	})
	if err != nil {
		return err
	}

	return m.editRecord(name, func(rec *record) {
		rec.Password = password
		rec.KnownTo = []app.Owner{}
	})
}
