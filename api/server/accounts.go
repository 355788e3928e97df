package server

import (
	"context"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Accounts is the part of Users that concerns invitations and tokens.
type Accounts interface {
	Invite(api.InvitationRequest) (api.Invitation, error)

	// Invited and AcceptInvitation return ErrUnauthorized for a code that doesn't work.
	Invited(code string) (app.Principal, error)
	AcceptInvitation(api.Acceptance) (api.NewUser, error)

	// AddLogin returns a new token for a user who has just given their password. EndLogin revokes such a token, and ignores others.
	AddLogin(who app.Principal) (token string, err error)
	EndLogin(who app.Principal, token string) error

	NamedTokens() []app.NamedToken // of all users
	AddNamedToken(user app.Principal, r api.NamedTokenRequest) (api.NewNamedToken, error)
	RemoveNamedToken(ctx context.Context, t app.NamedToken) error

	ReplaceAdminToken(ctx context.Context) (api.NewUser, error)
}

func (s *server) invite(c *gin.Context, r api.InvitationRequest) (api.Invitation, error) {
	auditOf(c).subject = r.Name
	r.Owner = callerOf(c).Owner()
	defer s.endAccessIfChanged(r.Name)()
	return s.cfg.Users.Invite(r)
}

// acceptInvitation is open to anyone, so its attempts count as logins.
func (s *server) acceptInvitation(c *gin.Context, r api.Acceptance) (api.NewUser, error) {
	who, err := s.loginLimiter.try(c.Request.Context(), c.Request.RemoteAddr, api.LoginRequest{}, func() (app.Principal, error) {
		return s.cfg.Users.Invited(r.Code)
	})
	if err != nil {
		return api.NewUser{}, err
	}
	defer s.endAccessIfChanged(who.Name)()

	user, err := s.cfg.Users.AcceptInvitation(r)
	if err == nil {
		s.emit(app.Event{Kind: app.EventAudit + ".login", Actor: who.Name, Message: "accepted an invitation from " + c.Request.RemoteAddr})
	}
	return user, err
}

// checkOwnCredentials returns an ErrForbidden if who is a named token, which could otherwise outlast its expiry or shed its limits.
func checkOwnCredentials(who app.Principal) error {
	if who.IsNamedToken() {
		return app.Forbidden("%s is a named token, which can't manage passwords, keys or tokens: use the main token of %s, or the dashboard",
			who.Name, who.User())
	}
	return nil
}

func (s *server) hasPassword(who app.Principal) bool {
	isCallerWithOne := func(u api.UserStatus) bool { return u.Name == who.Name && u.Password }
	return s.cfg.Users != nil && slices.ContainsFunc(s.cfg.Users.Users(), isCallerWithOne)
}

func (s *server) changeAccount(c *gin.Context, r api.AccountChange) (api.NewUser, error) {
	who := callerOf(c)
	if err := checkOwnCredentials(who); err != nil {
		return api.NewUser{}, err
	}

	switch {
	case r.NewToken == (r.Password != ""):
		return api.NewUser{}, app.Invalid("ask for either a new password or a new token")
	case who.Name == app.AdminName && !r.NewToken:
		return api.NewUser{}, app.Invalid("the admin token has no account: give yourself one with 'ltc user invite NAME --role admin'")
	case who.Name == app.AdminName && c.GetString(sessionTokenKey) != "":
		return api.NewUser{}, app.Forbidden("a browser can't replace the admin token: run 'ltc user token admin'")
	case c.GetString(sessionTokenKey) != "" && s.hasPassword(who): // an unattended browser must not lock the user out
		if err := s.confirmPassword(c, who, r.CurrentPassword); err != nil {
			return api.NewUser{}, err
		}
	}

	defer s.endAccessIfChanged(who.Name)()
	if who.Name == app.AdminName {
		return s.cfg.Users.ReplaceAdminToken(c.Request.Context())
	}
	return s.cfg.Users.ChangeUser(c.Request.Context(), who.Name, api.UserChange{Password: r.Password}, false)
}

// confirmPassword returns an ErrForbidden unless password is who's. Attempts count as logins.
func (s *server) confirmPassword(c *gin.Context, who app.Principal, password string) error {
	attempt := api.LoginRequest{Name: who.Name, Password: password}
	_, err := s.loginLimiter.try(c.Request.Context(), c.Request.RemoteAddr, attempt, func() (app.Principal, error) {
		if _, err := s.cfg.Users.Login(who.Name, password); err != nil {
			return who, app.Forbidden("the current password is wrong")
		}
		return who, nil
	})
	return err
}

// listNamedTokens returns the tokens that the caller may see and remove: all for admins, and for others their own.
func (s *server) listNamedTokens(c *gin.Context) ([]app.NamedToken, error) {
	who := callerOf(c)
	return slices.DeleteFunc(s.cfg.Users.NamedTokens(), func(t app.NamedToken) bool {
		return !who.IsAdmin() && t.UserID != who.ID && t.ID != who.ID
	}), nil
}

func (s *server) addNamedToken(c *gin.Context, r api.NamedTokenRequest) (api.NewNamedToken, error) {
	auditOf(c).subject = r.Name
	if err := checkOwnCredentials(callerOf(c)); err != nil {
		return api.NewNamedToken{}, err
	}
	return s.cfg.Users.AddNamedToken(callerOf(c), r)
}

func (s *server) removeNamedToken(c *gin.Context) error {
	all, _ := s.listNamedTokens(c)
	i := slices.IndexFunc(all, func(t app.NamedToken) bool { return t.ID == c.Param("id") })
	if i < 0 {
		return app.WithRemedies(api.Errorf(app.ErrNotFound, "there is no token %.100q", c.Param("id")),
			app.NewRemedy("lists the tokens", "token", "list"))
	}

	name := all[i].FullName()
	auditOf(c).subject = name
	defer s.userContexts.cancel(name, app.Unauthorized("the token %s was removed", name))
	return s.cfg.Users.RemoveNamedToken(c.Request.Context(), all[i])
}
