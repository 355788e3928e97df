package server

import (
	"errors"
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// csrfHeader is required for logins. Other sites can't make a browser send it.
const csrfHeader = "X-Lattice"

// sessionTokenKey has the token of the caller's session, if any, in the request's context.
const sessionTokenKey = "session"

// login creates a session. Anyone can call it, so attempts are rate-limited.
func (s *server) login(c *gin.Context) {
	if err := checkSameSite(c.Request); err != nil {
		s.respondError(c, err)
		return
	}

	var r api.LoginRequest
	if err := readStrict(c, &r); err != nil {
		s.respondError(c, err)
		return
	}

	who, err := s.tryLogin(c, r)
	if err != nil {
		s.respondError(c, err)
		return
	}

	secret, ends, err := s.loginSessions.create(who, s.userContexts.get(who))
	if err != nil {
		s.respondError(c, err)
		return
	}

	s.cfg.Log.Info("logged in", "user", who.Name, "addr", c.Request.RemoteAddr)
	s.emit(app.Event{Kind: app.EventAudit + ".login", Actor: who.Name, Message: "logged in from " + c.Request.RemoteAddr})
	session := api.LoginSession{Name: who.Name, Role: string(who.Role), Projects: who.Projects, ExpiresAt: ends, Token: secret}
	session.Password = s.hasPassword(who)
	s.writeJSON(c, http.StatusOK, session)
}

// logInWithPassword gives ltc a token. Anyone can call it, so attempts are rate-limited.
func (s *server) logInWithPassword(c *gin.Context, r api.PasswordLogin) (api.LoginToken, error) {
	if new(http.CrossOriginProtection).Check(c.Request) != nil {
		return api.LoginToken{}, errOtherSite
	}

	who, err := s.tryLogin(c, api.LoginRequest{Name: r.Name, Password: r.Password})
	if err != nil {
		return api.LoginToken{}, err
	}
	token, err := s.cfg.Users.AddLogin(who)
	if err != nil {
		return api.LoginToken{}, err
	}

	s.emit(app.Event{Kind: app.EventAudit + ".login", Actor: who.Name, Message: "logged in with ltc from " + c.Request.RemoteAddr})
	return api.LoginToken{Token: token}, nil
}

// tryLogin is authenticate within the limits on guessing.
func (s *server) tryLogin(c *gin.Context, r api.LoginRequest) (app.Principal, error) {
	return s.loginLimiter.try(c.Request.Context(), c.Request.RemoteAddr, r, func() (app.Principal, error) {
		who, err := s.authenticate(r)
		if err != nil {
			s.cfg.Log.Warn("login refused", "addr", c.Request.RemoteAddr, "reason", err)
		}
		if errors.Is(err, app.ErrUnauthorized) && r.Password != "" && s.cfg.OnWrongPassword != nil {
			s.cfg.OnWrongPassword(r.Name, c.RemoteIP())
		}
		return who, err
	})
}

// authenticate returns the user that r identifies.
func (s *server) authenticate(r api.LoginRequest) (app.Principal, error) {
	switch {
	case r.Code != "":
		return s.loginSessions.redeemLink(r.Code)
	case r.Token != "":
		who, err := s.callerByToken(r.Token)
		if err == nil && !who.CanView() {
			err = app.Unauthorized(joinTokenRefusal)
		}
		return who, err
	case r.Name == "" || r.Password == "":
		return app.Principal{}, app.Invalid("log in with your name and password, or with a token")
	case s.cfg.Users == nil:
		return app.Principal{}, app.Unauthorized("wrong user name or password")
	}

	return s.cfg.Users.Login(r.Name, r.Password)
}

// callerByToken returns the caller that a token identifies.
func (s *server) callerByToken(token string) (app.Principal, error) {
	role, err := s.cfg.Auth.Role(token)
	if err == nil {
		who := app.Principal{ID: app.AdminName, Name: app.AdminName, Role: role}
		if who.IsAdmin() && s.cfg.Users != nil {
			admin, _ := s.cfg.Users.UserByName(app.AdminName)
			who.CredentialsSince = admin.CredentialsSince
		}
		return who, nil
	}
	if s.cfg.Users == nil {
		return app.Principal{}, err
	}
	who, userErr := s.cfg.Users.UserByToken(token)
	if userErr == nil || errors.Is(userErr, app.ErrTokenEnded) {
		return who, userErr
	}
	return app.Principal{}, err
}

func (s *server) showSession(c *gin.Context) {
	who := callerOf(c)
	out := api.LoginSession{
		Name:      who.Name,
		Role:      string(who.Role),
		Projects:  who.Projects,
		ExpiresAt: who.ExpiresAt,
		Password:  s.hasPassword(who),
	}
	if sess, ok := s.loginSessions.get(c.GetString(sessionTokenKey)); ok {
		out.ExpiresAt = sess.expiresAt
	}
	s.writeJSON(c, http.StatusOK, out)
}

func (s *server) logout(c *gin.Context) {
	var err error
	if token := c.GetString(sessionTokenKey); token != "" {
		err = s.loginSessions.delete(token)
	} else if who := callerOf(c); s.hasPassword(who) {
		err = s.cfg.Users.EndLogin(who, bearerToken(c.GetHeader("Authorization")))
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	c.Status(http.StatusNoContent)
}

func (s *server) createLoginLink(c *gin.Context) {
	code, ends, err := s.loginSessions.createLink(callerOf(c))
	s.respond(c, http.StatusCreated, api.LoginLink{Code: code, ExpiresAt: ends}, err)
}

// sessionOf returns the session of the request's token, unless the
// user's rights or credentials have changed since the login.
func (s *server) sessionOf(r *http.Request) (*loginSession, bool) {
	token := sessionToken(r)
	if token == "" {
		return nil, false
	}

	sess, ok := s.loginSessions.get(token)
	if !ok || s.cfg.Users == nil {
		return sess, ok
	}

	now, known := s.cfg.Users.UserByName(sess.caller.Name)
	if !known || !now.CredentialsSince.Equal(sess.caller.CredentialsSince) {
		_ = s.loginSessions.delete(token) // if the row stays, the token is refused again
		return nil, false
	}
	return sess, true
}

// sessionToken returns the session token of a request, or "".
//
// A session must never be in a cookie: browsers send cookies to every port of a host, and so to apps.
func sessionToken(r *http.Request) string {
	offered := []string{bearerToken(r.Header.Get("Authorization"))}
	if offered[0] == "" {
		offered = strings.Split(r.Header.Get("Sec-WebSocket-Protocol"), ",")
	}

	for _, token := range offered {
		token = strings.TrimSpace(token)
		if strings.HasPrefix(token, api.SessionTokenPrefix) {
			return token
		}
	}
	return ""
}

var errOtherSite = api.Errorf(api.ErrForbidden, "refused: the request comes from a page of another site")

// checkSameSite rejects logins from the pages of other origins, which could use up the attempts of their visitors.
func checkSameSite(r *http.Request) error {
	if new(http.CrossOriginProtection).Check(r) != nil {
		return errOtherSite
	}
	if r.Header.Get(csrfHeader) == "" {
		return api.Errorf(api.ErrForbidden, "missing header: a login must have %s: 1", csrfHeader)
	}
	return nil
}

// sandbox keeps browsers from running a response in the dashboard's origin, where a script could read the session's
// token. Users choose some of the content served there, such as the manifests of images. The dashboard sets a separate
// policy.
func sandbox(h http.Header) {
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
}
