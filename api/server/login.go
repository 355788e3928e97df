package server

import (
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// csrfHeader is required for all browser requests that use the session
// cookie, except reads. Other sites can't make a browser send it.
const csrfHeader = "X-Lattice"

// login creates a session. Anyone can call it, so attempts are rate-limited.
func (s *server) login(c *gin.Context) {
	var r api.LoginRequest
	err := checkSameSite(c.Request)
	if err == nil {
		err = readStrict(c, &r)
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	who, err := s.loginLimiter.try(c.Request.Context(), c.Request.RemoteAddr, r, func() (app.Principal, error) {
		who, err := s.authenticate(r)
		if err != nil {
			s.cfg.Log.Warn("login refused", "addr", c.Request.RemoteAddr, "reason", err)
		}
		return who, err
	})
	if err != nil {
		s.respondError(c, err)
		return
	}
	secret, ends, err := s.loginSessions.create(who, s.userContexts.get(who.Name))
	if err != nil {
		s.respondError(c, err)
		return
	}
	http.SetCookie(c.Writer, newSessionCookie(secret, ends))
	s.cfg.Log.Info("logged in", "user", who.Name, "addr", c.Request.RemoteAddr)
	s.emit(app.Event{Kind: app.EventAudit + ".login", Actor: who.Name, Message: "logged in from " + c.Request.RemoteAddr})
	s.writeJSON(c, http.StatusOK, api.LoginSession{Name: who.Name, Role: string(who.Role), Projects: who.Projects, ExpiresAt: ends})
}

// authenticate returns the user that r identifies.
func (s *server) authenticate(r api.LoginRequest) (app.Principal, error) {
	switch {
	case r.Code != "":
		return s.loginSessions.redeemLink(r.Code)
	case r.Token != "":
		who, err := s.callerByToken(r.Token)
		if err == nil && !who.CanView() {
			err = app.Unauthorized("join tokens only allow cells to join: use a user's token")
		}
		return who, err
	case r.Name == "" || r.Password == "":
		return app.Principal{}, app.Invalid("missing credentials: log in with a token, or with name and password")
	case s.cfg.Users == nil:
		return app.Principal{}, app.Unauthorized("wrong user name or password")
	}
	return s.cfg.Users.Login(r.Name, r.Password)
}

// callerByToken returns the caller that a token identifies.
func (s *server) callerByToken(token string) (app.Principal, error) {
	role, err := s.cfg.Auth.Role(token)
	if err == nil {
		return app.Principal{ID: app.AdminName, Name: app.AdminName, Role: role}, nil
	}
	if s.cfg.Users == nil {
		return app.Principal{}, err
	}
	if who, userErr := s.cfg.Users.UserByToken(token); userErr == nil {
		return who, nil
	}
	return app.Principal{}, err
}

func (s *server) showSession(c *gin.Context) {
	who := callerOf(c)
	out := api.LoginSession{Name: who.Name, Role: string(who.Role), Projects: who.Projects}
	if sess, ok := s.sessionFromCookie(c.Request); ok {
		out.ExpiresAt = sess.expiresAt
	}
	s.writeJSON(c, http.StatusOK, out)
}

func (s *server) logout(c *gin.Context) {
	if ck, err := c.Request.Cookie(sessionCookie); err == nil {
		if err := s.loginSessions.delete(ck.Value); err != nil {
			s.respondError(c, err)
			return
		}
	}
	http.SetCookie(c.Writer, newSessionCookie("", time.Unix(1, 0)))
	c.Status(http.StatusNoContent)
}

func (s *server) createLoginLink(c *gin.Context) {
	code, ends, err := s.loginSessions.createLink(callerOf(c))
	s.respond(c, http.StatusCreated, api.LoginLink{Code: code, ExpiresAt: ends}, err)
}

// sessionFromCookie returns the session of the request's cookie, unless the
// user's rights or credentials have changed since the login.
func (s *server) sessionFromCookie(r *http.Request) (*loginSession, bool) {
	ck, err := r.Cookie(sessionCookie)
	if err != nil {
		return nil, false
	}
	sess, ok := s.loginSessions.get(ck.Value)
	if !ok || sess.caller.CredentialsSince.IsZero() {
		return sess, ok
	}
	now, known := s.cfg.Users.UserByName(sess.caller.Name)
	if !known || !now.CredentialsSince.Equal(sess.caller.CredentialsSince) {
		_ = s.loginSessions.delete(ck.Value) // if its row stays, it is refused again
		return nil, false
	}
	return sess, true
}

// checkSameSite rejects cross-site requests (CSRF). It relies on headers
// that browsers set and pages can't change.
func checkSameSite(r *http.Request) error {
	look := r.Method == http.MethodGet || r.Method == http.MethodHead
	socket := r.Header.Get("Upgrade") != ""
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	switch {
	case site != "" && site != "same-origin" && !(site == "none" && look):
	case origin != "" && origin != "https://"+r.Host && origin != "http://"+r.Host: // http: the loopback proxy of `ltc dashboard`
	case socket && origin == "":
	case !look && r.Header.Get(csrfHeader) == "":
		return api.Errorf(api.ErrForbidden, "missing header: browsers must send %s: 1", csrfHeader)
	default:
		return nil
	}
	return api.Errorf(api.ErrForbidden, "refused: the request comes from a page of another site")
}
