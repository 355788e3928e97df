// Package access says who a token, a password, a certificate or an SSH key belongs to, in the terms of the API, the
// registry and the SSH server.
package access

import (
	"cmp"
	"context"
	"crypto/x509"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
)

// A Directory implements server.Auth and server.Users. It is safe for concurrent use.
type Directory struct {
	secrets *auth.Secrets
	users   *auth.Users
	ca      *auth.CA
}

// New returns the directory of a cluster's tokens, cells and users.
func New(secrets *auth.Secrets, users *auth.Users, ca *auth.CA) Directory {
	return Directory{secrets, users, ca}
}

// Caller returns the user with a name, which may be app.AdminName.
func (d Directory) Caller(name string) (app.Principal, bool) {
	if name == app.AdminName {
		return app.AdminToken(), true
	}
	return d.UserByName(name)
}

// EditedProjects returns the projects to which editors are limited.
func (d Directory) EditedProjects() []string {
	var all []string
	for _, user := range d.users.List() {
		if user.Role == auth.RoleEditor {
			all = append(all, user.Projects...)
		}
	}
	return all
}

func (d Directory) Role(token string) (app.Role, error) {
	switch role, err := d.secrets.Role(token); {
	case err != nil:
		return "", err
	case role == auth.RoleAdmin:
		return app.RoleAdmin, nil
	}
	return app.RoleJoin, nil
}

func (d Directory) Cell(cert *x509.Certificate) (string, context.Context, error) {
	return d.secrets.Cell(cert)
}

func (d Directory) Users() []api.UserStatus {
	var all []api.UserStatus
	for _, user := range d.users.List() {
		all = append(all, userStatus(user))
	}
	return all
}

func userStatus(u auth.User) api.UserStatus {
	return api.UserStatus{
		Name: u.Name, Role: string(u.Role), Projects: u.Projects, Password: u.Password, CreatedAt: u.Created, ChangedAt: u.Changed,
	}
}

func (d Directory) AddUser(r api.UserRequest) (api.NewUser, error) {
	user, secret, err := d.users.Add(r.Name, auth.Role(r.Role), r.Projects, auth.Secret(r.Password))
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: d.fullToken(secret)}, nil
}

// fullToken returns the text of a token with this secret.
func (d Directory) fullToken(secret auth.Secret) string {
	return auth.Token{CA: d.ca.Hash(), Secret: secret}.Reveal()
}

func (d Directory) ChangeUser(name string, r api.UserChange) (api.NewUser, error) {
	if r.Rights != nil {
		now, _ := d.users.Find(name) // SetRights reports that there is none
		role, projects := cmp.Or(auth.Role(r.Rights.Role), now.Role, auth.RoleViewer), r.Rights.Projects
		if projects == nil && role != auth.RoleAdmin {
			projects = now.Projects
		}
		user, err := d.users.SetRights(name, role, projects)
		return api.NewUser{UserStatus: userStatus(user)}, err
	}
	if r.Password != "" {
		user, err := d.users.SetPassword(name, auth.Secret(r.Password))
		return api.NewUser{UserStatus: userStatus(user)}, err
	}
	user, secret, err := d.users.NewToken(name)
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: d.fullToken(secret)}, nil
}

func (d Directory) RemoveUser(name string) error { return d.users.Remove(name) }

func (d Directory) Login(name, password string) (app.Principal, error) {
	user, err := d.users.Login(name, password)
	return toCaller(user), err
}

func (d Directory) UserByToken(token string) (app.Principal, error) {
	user, err := d.users.ByToken(token)
	return toCaller(user), err
}

func (d Directory) UserByName(name string) (app.Principal, bool) {
	user, ok := d.users.Find(name)
	return toCaller(user), ok
}

func toCaller(u auth.User) app.Principal {
	return app.Principal{Name: u.Name, Role: app.Role(u.Role), Projects: u.Projects, CredentialsSince: u.Changed}
}
