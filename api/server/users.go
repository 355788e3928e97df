package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Users manages user accounts. The admin token isn't one of them. All
// methods can be called concurrently.
type Users interface {
	Users() []api.UserStatus // sorted by name

	// AddUser returns the user's token, which can't be retrieved again.
	AddUser(api.UserRequest) (api.NewUser, error)

	// ChangeUser changes the rights or the password, or replaces the token. The
	// server then ends the user's sessions and streams.
	ChangeUser(ctx context.Context, name string, r api.UserChange, dryRun bool) (api.NewUser, error)
	RemoveUser(ctx context.Context, name string, dryRun bool) (api.RemovedUser, error)

	// Login returns ErrUnauthorized if name or password is wrong. It must
	// take the same time for unknown names.
	Login(name, password string) (app.Principal, error)

	// UserByToken returns ErrUnauthorized if no user has the token.
	UserByToken(token string) (app.Principal, error)

	// UserByName returns the current state of a user.
	UserByName(name string) (app.Principal, bool)
}

func (s *server) listUsers(*gin.Context) ([]api.UserStatus, error) {
	return s.cfg.Users.Users(), nil
}

func (s *server) addUser(c *gin.Context, r api.UserRequest) (api.NewUser, error) {
	auditOf(c).subject = r.Name
	return s.cfg.Users.AddUser(r)
}

func (s *server) changeUser(c *gin.Context, r api.UserChange) (api.NewUser, error) {
	u, err := s.cfg.Users.ChangeUser(c.Request.Context(), c.Param("name"), r, false)
	if err == nil {
		s.userContexts.cancel(u.Name, app.Unauthorized("the password, token or rights of %s were changed: log in again", u.Name))
	}
	return u, err
}

func (s *server) removeUser(c *gin.Context) error {
	name := c.Param("name")
	if _, err := s.cfg.Users.RemoveUser(c.Request.Context(), name, false); err != nil {
		return err
	}
	s.userContexts.cancel(name, app.Unauthorized("the user %s was deleted", name))
	return nil
}
