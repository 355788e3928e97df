package brain

import (
	"cmp"

	"lattice/api"
	"lattice/api/server"
	"lattice/auth"
)

// usersAPI implements api.Users.
type usersAPI struct {
	users *auth.Users
	ca    *auth.CA
}

func (u usersAPI) Users() []api.UserStatus {
	var all []api.UserStatus
	for _, user := range u.users.List() {
		all = append(all, userStatus(user))
	}
	return all
}

func userStatus(u auth.User) api.UserStatus {
	return api.UserStatus{Name: u.Name, Role: string(u.Role), Projects: u.Projects, Password: u.Password, CreatedAt: u.Created, ChangedAt: u.Changed}
}

func (u usersAPI) AddUser(r api.UserRequest) (api.NewUser, error) {
	user, secret, err := u.users.Add(r.Name, auth.Role(r.Role), r.Projects, auth.Secret(r.Password))
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: u.fullToken(secret)}, nil
}

// fullToken returns the text of a token with this secret.
func (u usersAPI) fullToken(secret auth.Secret) string {
	return auth.Token{CA: u.ca.Hash(), Secret: secret}.Reveal()
}

func (u usersAPI) ChangeUser(name string, r api.UserChange) (api.NewUser, error) {
	if r.Rights != nil {
		now, _ := u.users.Find(name) // SetRights reports that there is none
		role, projects := cmp.Or(auth.Role(r.Rights.Role), now.Role, auth.RoleViewer), r.Rights.Projects
		if projects == nil && role != auth.RoleAdmin {
			projects = now.Projects
		}
		user, err := u.users.SetRights(name, role, projects)
		return api.NewUser{UserStatus: userStatus(user)}, err
	}
	if r.Password != "" {
		user, err := u.users.SetPassword(name, auth.Secret(r.Password))
		return api.NewUser{UserStatus: userStatus(user)}, err
	}
	user, secret, err := u.users.NewToken(name)
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: u.fullToken(secret)}, nil
}

func (u usersAPI) RemoveUser(name string) error { return u.users.Remove(name) }

func (u usersAPI) Login(name, password string) (server.Caller, error) {
	user, err := u.users.Login(name, password)
	return toCaller(user), err
}

func (u usersAPI) UserByToken(token string) (server.Caller, error) {
	user, err := u.users.ByToken(token)
	return toCaller(user), err
}

func (u usersAPI) UserByName(name string) (server.Caller, bool) {
	user, ok := u.users.Find(name)
	return toCaller(user), ok
}

func toCaller(u auth.User) server.Caller {
	role := server.RoleViewer
	switch u.Role {
	case auth.RoleAdmin:
		role = server.RoleAdmin
	case auth.RoleEditor:
		role = server.RoleEditor
	}
	return server.Caller{Name: u.Name, Role: role, Projects: u.Projects, CredentialsSince: u.Changed}
}
