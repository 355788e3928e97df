package cli

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
)

// fakeUsers are the users of a fake brain.
type fakeUsers struct {
	server.Accounts // nil: the end-to-end tests cover invitations and named tokens

	mu  sync.Mutex
	all []api.UserStatus
	n   int // tokens made
}

func (u *fakeUsers) Users() []api.UserStatus {
	u.mu.Lock()
	defer u.mu.Unlock()
	return append([]api.UserStatus{}, u.all...)
}

func (u *fakeUsers) NamedTokens() []app.NamedToken { return nil }

func (u *fakeUsers) find(name string) (int, error) {
	for i, one := range u.all {
		if one.Name == name {
			return i, nil
		}
	}
	return 0, fmt.Errorf("user %q %w", name, app.ErrNotFound)
}

func (u *fakeUsers) token() string {
	u.n++
	return fmt.Sprintf("lat1.hash.token-%d", u.n)
}

func (u *fakeUsers) AddUser(r api.UserRequest) (api.NewUser, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, err := u.find(r.Name); err == nil {
		return api.NewUser{}, fmt.Errorf("user %s %w", r.Name, app.ErrExists)
	}
	s := api.UserStatus{Name: r.Name, Role: r.Role, Projects: r.Projects, Password: r.Password != ""}
	u.all = append(u.all, s)
	return api.NewUser{UserStatus: s, Token: u.token()}, nil
}

func (u *fakeUsers) ChangeUser(_ context.Context, name string, r api.UserChange, _ bool) (api.NewUser, error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	i, err := u.find(name)
	if err != nil {
		return api.NewUser{}, err
	}

	if r.Rights != nil {
		u.all[i].Role = cmp.Or(r.Rights.Role, u.all[i].Role)
		if r.Rights.Projects != nil {
			u.all[i].Projects = r.Rights.Projects
		}
		return api.NewUser{UserStatus: u.all[i]}, nil
	}

	if r.Password != "" {
		u.all[i].Password = true
		return api.NewUser{UserStatus: u.all[i]}, nil
	}
	return api.NewUser{UserStatus: u.all[i], Token: u.token()}, nil
}

func (u *fakeUsers) RemoveUser(_ context.Context, name string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	i, err := u.find(name)
	if err == nil {
		u.all = append(u.all[:i], u.all[i+1:]...)
	}
	return err
}

func (u *fakeUsers) Login(string, string) (app.Principal, error) {
	return app.Principal{}, app.Unauthorized("nobody has a password here")
}

// UserByToken knows the newest token, which belongs to the newest user.
func (u *fakeUsers) UserByToken(token string) (app.Principal, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.all) == 0 || token != fmt.Sprintf("lat1.hash.token-%d", u.n) {
		return app.Principal{}, app.Unauthorized("not known")
	}
	newest := u.all[len(u.all)-1]
	who := app.Principal{ID: newest.Name, Name: newest.Name, Role: app.Role(newest.Role), Projects: newest.Projects}
	who.CredentialsSince = time.Unix(1, 0)
	return who, nil
}

func (u *fakeUsers) UserByName(name string) (app.Principal, bool) {
	return app.Principal{}, name == app.AdminName
}

func (u *fakeUsers) DryRunRemoveUser(name string) (api.RemovedUser, error) {
	return api.RemovedUser{Name: name}, nil
}
