package cloudfoundry

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"lattice/api"
)

// A session of Lattice's API is the third part of an access token, where others have a signature.
// The claims in front of it are for display by the client only.

// accessToken returns the token of a request, or "".
func accessToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

// isJWT reports whether a token was issued by newToken.
func isJWT(token string) bool { return strings.HasPrefix(token, jwtHeader+".") }

// jwtHeader is {"alg":"HS256","typ":"JWT"}. Clients refuse tokens without a known algorithm.
const jwtHeader = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9"

// sessionOf returns the session's token in an access token.
func sessionOf(token string) (session string, ok bool) {
	if !isJWT(token) {
		return "", false
	}
	b, err := base64.RawURLEncoding.DecodeString(token[strings.LastIndexByte(token, '.')+1:])
	return string(b), err == nil && bytes.HasPrefix(b, []byte(api.SessionTokenPrefix))
}

// tokenClaims are the second part of an access token.
type tokenClaims struct {
	ID        string   `json:"jti"`
	Subject   string   `json:"sub"`
	UserID    string   `json:"user_id"`
	UserName  string   `json:"user_name"`
	Email     string   `json:"email"`
	Origin    string   `json:"origin"`
	ClientID  string   `json:"client_id"`
	CID       string   `json:"cid"`
	GrantType string   `json:"grant_type"`
	Scope     []string `json:"scope"`
	Audience  []string `json:"aud"`
	Zone      string   `json:"zid"`
	Revocable bool     `json:"revocable"`
	IssuedAt  int64    `json:"iat"` // Unix time
	ExpiresAt int64    `json:"exp"`
}

func (s *Server) newToken(who api.LoginSession, session string) string {
	user := s.derive("user", who.Name)
	claims, _ := json.Marshal(tokenClaims{ // strings and numbers can always be encoded
		ID:        s.derive("session", who.ExpiresAt.String()),
		Subject:   user,
		UserID:    user,
		UserName:  who.Name,
		Email:     who.Name,
		Origin:    "uaa",
		ClientID:  "cf",
		CID:       "cf",
		GrantType: "password",
		Scope:     scopes(who),
		Audience:  []string{"cloud_controller", "openid", "cf"},
		Zone:      "uaa",
		Revocable: true,
		IssuedAt:  time.Now().Unix(),
		ExpiresAt: who.ExpiresAt.Unix(),
	})
	return jwtHeader + "." + base64.RawURLEncoding.EncodeToString(claims) + "." + base64.RawURLEncoding.EncodeToString([]byte(session))
}

func scopes(who api.LoginSession) []string {
	switch who.Role {
	case "admin":
		return []string{
			"cloud_controller.read", "cloud_controller.write", "cloud_controller.admin", "network.admin", "scim.read", "scim.write", "openid",
		}
	case "editor":
		return []string{"cloud_controller.read", "cloud_controller.write", "network.write", "openid"}
	}
	return []string{"cloud_controller.read", "openid"}
}

type loginBody struct {
	App struct {
		Version string `json:"version"`
	} `json:"app"`
	Links   empty                `json:"links"`
	Zone    string               `json:"zone_name"`
	Prompts map[string][2]string `json:"prompts"` // the input type and label, by field
}

// loginPage tells the client what to ask the user for.
func loginPage(*call) (any, error) {
	body := loginBody{
		Zone: "uaa",
		Prompts: map[string][2]string{
			"username": {"text", "Username"}, "password": {"password", "Password (of admin: the admin token)"},
		},
	}
	body.App.Version = "77.0.0"
	return body, nil
}

// A uaaError is an error of the login server, which has another format than others.
type uaaError struct {
	status int
	Code   string `json:"error"`
	Text   string `json:"error_description"`
}

func (e *uaaError) Error() string { return e.Text }

type tokenBody struct {
	AccessToken  string `json:"access_token"`
	RefreshToken string `json:"refresh_token"`
	Type         string `json:"token_type"`
	ExpiresIn    int    `json:"expires_in"` // seconds
	Scope        string `json:"scope"`
	ID           string `json:"jti"`
}

// issueToken logs a user in, or returns a new access token for the same session.
func (c *call) issueToken() (any, error) {
	form, err := url.ParseQuery(string(c.body))
	if err != nil {
		return nil, &uaaError{http.StatusBadRequest, "invalid_request", "The body must be a URL-encoded form."}
	}

	name, password := form.Get("username"), form.Get("password")
	var session string
	switch grant := form.Get("grant_type"); grant {
	case "client_credentials":
		name = form.Get("client_id")
		password = form.Get("client_secret")
		if name == "" {
			name, password, _ = c.r.BasicAuth()
		}
		fallthrough
	case "password":
		session, err = c.login(name, password)
	case "refresh_token":
		session, _ = sessionOf(form.Get("refresh_token"))
	default:
		return nil, &uaaError{http.StatusBadRequest, "unsupported_grant_type", "Log in with a user name and password."}
	}
	if errors.Is(err, api.ErrTooManyRequests) {
		return nil, &uaaError{http.StatusUnauthorized, "account_locked", err.Error()}
	}
	if err != nil {
		return nil, &uaaError{http.StatusUnauthorized, "unauthorized", err.Error()}
	}

	who, err := c.findSession(session)
	if err != nil {
		return nil, &uaaError{http.StatusUnauthorized, "invalid_token", "The session has ended: log in again."}
	}

	token := c.newToken(who, session)
	return tokenBody{
		AccessToken:  token,
		RefreshToken: token,
		Type:         "bearer",
		ExpiresIn:    int(time.Until(who.ExpiresAt).Seconds()),
		Scope:        strings.Join(scopes(who), " "),
		ID:           c.derive("session", who.ExpiresAt.String()),
	}, nil
}

// findSession returns the login session with the given secret.
func (c *call) findSession(session string) (api.LoginSession, error) {
	as, err := c.clientWith(c.r, c.newToken(api.LoginSession{}, session))
	if err != nil {
		return api.LoginSession{}, err
	}
	return as.Session(c.r.Context())
}

type userInfoBody struct {
	UserID        string `json:"user_id"`
	Subject       string `json:"sub"`
	UserName      string `json:"user_name"`
	Name          string `json:"name"`
	Email         string `json:"email"`
	EmailVerified bool   `json:"email_verified"`
}

func (c *call) userInfo() (any, error) {
	name, guid := c.who.Name, c.derive("user", c.who.Name)
	return userInfoBody{UserID: guid, Subject: guid, UserName: name, Name: name, Email: name}, nil
}

// logout ends the session of the request.
func (c *call) logout() (any, error) {
	req, err := http.NewRequestWithContext(c.r.Context(), api.LogOut.Method, "https://lattice"+api.LogOut.URI(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.loopback(c.r, accessToken(c.r)).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	return empty{}, resp.Body.Close()
}

// tokenPrefix is how the tokens of users begin.
const tokenPrefix = "lat1."

// login returns the token of a new session. The password can also be a token. Cloud Foundry
// ignores the case of names.
func (c *call) login(name, password string) (session string, err error) {
	name = strings.ToLower(name)
	in := api.LoginRequest{Name: name, Password: password}
	if name == "admin" || strings.HasPrefix(password, tokenPrefix) {
		in = api.LoginRequest{Token: password}
	}

	body, err := json.Marshal(in)
	if err != nil {
		return "", err
	}

	req, err := http.NewRequestWithContext(c.r.Context(), api.LogIn.Method, "https://lattice"+api.LogIn.URI(), bytes.NewReader(body))
	if err != nil {
		return "", err
	}

	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Lattice", "1")
	resp, err := c.loopback(c.r, "").RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		var e api.ErrorBody
		if err := json.NewDecoder(resp.Body).Decode(&e); err != nil {
			return "", err
		}
		return "", e.Error.Err()
	}

	var out api.LoginSession
	err = json.NewDecoder(resp.Body).Decode(&out)
	return out.Token, err
}
