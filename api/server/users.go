package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Users manages user accounts, which don't include the admin token. All methods can be called concurrently.
type Users interface {
	Users() []api.UserStatus // sorted by name

	// AddUser returns the user's token, which can't be retrieved again.
	AddUser(api.UserRequest) (api.NewUser, error)

	// ChangeUser changes the rights or the password, or replaces the token. The
	// server then ends the user's sessions and streams.
	ChangeUser(ctx context.Context, name string, r api.UserChange, dryRun bool) (api.NewUser, error)
	RemoveUser(ctx context.Context, name string) error
	DryRunRemoveUser(name string) (api.RemovedUser, error)

	// Login returns ErrUnauthorized if name or password is wrong. The check must take the same time for unknown names.
	Login(name, password string) (app.Principal, error)

	// UserByToken returns ErrUnauthorized if no user has the token.
	UserByToken(token string) (app.Principal, error)

	// UserByName returns the current state of a user, a named token or the admin token.
	UserByName(name string) (app.Principal, bool)

	Accounts
}

func (s *server) listUsers(*gin.Context) ([]api.UserStatus, error) {
	return s.cfg.Users.Users(), nil
}

func (s *server) addUser(c *gin.Context, r api.UserRequest) (api.NewUser, error) {
	auditOf(c).subject = r.Name
	return s.cfg.Users.AddUser(r)
}

func (s *server) changeUser(c *gin.Context, r api.UserChange) (api.NewUser, error) {
	defer s.endAccessIfChanged(c.Param("name"))()
	return s.cfg.Users.ChangeUser(c.Request.Context(), c.Param("name"), r, isDryRun(c))
}

func (s *server) removeUser(c *gin.Context) error {
	defer s.endAccessIfChanged(c.Param("name"))()
	return s.cfg.Users.RemoveUser(c.Request.Context(), c.Param("name"))
}

func (s *server) dryRunRemoveUser(c *gin.Context) (api.RemovedUser, error) {
	return s.cfg.Users.DryRunRemoveUser(c.Param("name"))
}

// endAccessIfChanged returns a function that ends a user's requests and streams if the account has changed in the
// meantime. The accounts are compared because a change can fail after the new account was stored.
func (s *server) endAccessIfChanged(name string) func() {
	before, existed := s.cfg.Users.UserByName(name)
	return func() {
		after, exists := s.cfg.Users.UserByName(name)
		switch {
		case existed && !exists:
			s.userContexts.cancel(name, app.Unauthorized("the user %s was deleted", name))
		case !after.CredentialsSince.Equal(before.CredentialsSince):
			s.userContexts.cancel(name, app.Unauthorized("the password, token or rights of %s were changed: log in again", name))
		}
	}
}
