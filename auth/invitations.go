package auth

import (
	"crypto/subtle"
	"time"

	"lattice/app"
)

// InvitationLife is how long an invitation works.
const InvitationLife = 7 * 24 * time.Hour

// ErrBadInvitation is the ErrUnauthorized for an invitation that is unknown, used or expired.
var ErrBadInvitation = app.Unauthorized("this invitation was already used, has expired, or was replaced: ask an admin for a new one")

// Invite creates a user who has neither a token nor a password until they accept the invitation, whose secret it returns.
// by is the admin who gets that secret.
func (u *Users) Invite(by app.Owner, name string, role app.Role, projects []string) (User, Secret, error) {
	secret := newSecret()
	user, err := u.add(name, role, projects, func(a *account) { a.invite(by, secret) })
	return user, Secret(secret), err
}

// InviteAgain replaces the invitation of an existing user. Their password and token work until it is accepted.
func (u *Users) InviteAgain(by app.Owner, name string) (User, Secret, error) {
	secret := newSecret()
	user, err := u.updateOne(name, func(a *account) error {
		a.invite(by, secret)
		return nil
	})
	return user, Secret(secret), err
}

func (a *account) invite(by app.Owner, secret string) {
	a.InvitedBy = by
	a.Invitation = digest(secret)
	a.InvitedUntil = time.Now().UTC().Add(InvitationLife)
}

func (a *account) endInvitation() {
	a.Invitation = nil
	a.InvitedUntil = time.Time{}
	a.InvitedBy = app.Owner{}
}

// Invitations returns the invitations that still work. The admin who created one knows its code.
func (u *Users) Invitations() (all []app.Work) {
	for name, a := range u.accounts.Each {
		if time.Now().Before(a.InvitedUntil) {
			all = append(all, app.Work{Kind: app.WorkInvitation, Name: name, Owner: a.InvitedBy, NeedsAdmin: true})
		}
	}
	return all
}

// EndInvitation ends a user's invitation, if there is one. The error is ErrNotFound if there is no such user.
func (u *Users) EndInvitation(name string) error {
	_, err := u.updateOne(name, func(a *account) error {
		a.endInvitation()
		return nil
	})
	return err
}

func (a account) isInvitedBy(code string) bool {
	return subtle.ConstantTimeCompare(digest(secretOf(code)), a.Invitation) == 1 && time.Now().Before(a.InvitedUntil)
}

// Invited returns the user of an invitation that still works, or ErrBadInvitation.
func (u *Users) Invited(code string) (found User, err error) {
	for _, a := range u.accounts.Each {
		if a.isInvitedBy(code) {
			found = a.user()
		}
	}
	if found.Name == "" {
		return User{}, ErrBadInvitation
	}
	return found, nil
}

// Accept uses up an invitation. The user gets a new token, and the password unless that is empty. An earlier token and
// password stop working. After an error, such as an ErrInvalid for the password, the invitation is as it was.
func (u *Users) Accept(code string, password Secret) (User, Secret, error) {
	user, err := u.Invited(code)
	if err != nil {
		return User{}, "", err
	}
	if err := validPassword(user.Name, password); err != nil {
		return User{}, "", err
	}

	secret := newSecret()
	user, err = u.updateOne(user.Name, func(a *account) error {
		if !a.isInvitedBy(code) { // another request was faster
			return ErrBadInvitation
		}
		a.endInvitation()
		a.Token = digest(secret)
		a.Hash = nil
		a.Logins = nil
		u.setPassword(a, password)
		return nil
	})
	return user, Secret(secret), err
}
