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

// sessionOf returns the session cookie in an access token.
func sessionOf(token string) (cookie string, ok bool) {
	if !isJWT(token) {
		return "", false
	}
	b, err := base64.RawURLEncoding.DecodeString(token[strings.LastIndexByte(token, '.')+1:])
	return string(b), err == nil && !bytes.ContainsAny(b, "\r\n;")
}

func (s *Server) newToken(who api.LoginSession, cookie string) string {
	claims, _ := json.Marshal(object{ // strings and numbers can always be encoded
		"jti": s.derive("session", who.ExpiresAt.String()), "sub": s.derive("user", who.Name), "user_id": s.derive("user", who.Name),
		"user_name": who.Name, "email": who.Name, "origin": "uaa", "client_id": "cf", "cid": "cf", "grant_type": "password",
		"scope": scopes(who), "aud": []string{"cloud_controller", "openid", "cf"},
		"zid": "uaa", "revocable": true, "iat": time.Now().Unix(), "exp": who.ExpiresAt.Unix(),
	})
	return jwtHeader + "." + base64.RawURLEncoding.EncodeToString(claims) + "." + base64.RawURLEncoding.EncodeToString([]byte(cookie))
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

// loginPage tells the client what to ask the user for.
func loginPage(*call) (any, error) {
	return object{
		"app": object{"version": "77.0.0"}, "links": object{}, "zone_name": "uaa",
		"prompts": object{"username": []string{"text", "Username"}, "password": []string{"password", "Password (of admin: the admin token)"}},
	}, nil
}

// A uaaError is an error of the login server, which has another format than others.
type uaaError struct {
	status int
	Code   string `json:"error"`
	Text   string `json:"error_description"`
}

func (e *uaaError) Error() string { return e.Text }

// issueToken logs a user in, or returns a new access token for the same session.
func (c *call) issueToken() (any, error) {
	form, err := url.ParseQuery(string(c.body))
	if err != nil {
		return nil, &uaaError{http.StatusBadRequest, "invalid_request", "The body must be a URL-encoded form."}
	}
	name, password := form.Get("username"), form.Get("password")
	var cookie string
	switch grant := form.Get("grant_type"); grant {
	case "client_credentials":
		if name, password = form.Get("client_id"), form.Get("client_secret"); name == "" {
			name, password, _ = c.r.BasicAuth()
		}
		fallthrough
	case "password":
		cookie, err = c.login(name, password)
	case "refresh_token":
		cookie, _ = sessionOf(form.Get("refresh_token"))
	default:
		return nil, &uaaError{http.StatusBadRequest, "unsupported_grant_type", "Log in with a user name and password."}
	}
	if errors.Is(err, api.ErrTooManyRequests) {
		return nil, &uaaError{http.StatusUnauthorized, "account_locked", err.Error()}
	}
	if err != nil {
		return nil, &uaaError{http.StatusUnauthorized, "unauthorized", err.Error()}
	}
	as, err := c.clientWith(c.r, c.newToken(api.LoginSession{}, cookie))
	var who api.LoginSession
	if err == nil {
		who, err = as.Session(c.r.Context())
	}
	if err != nil {
		return nil, &uaaError{http.StatusUnauthorized, "invalid_token", "The session has ended: log in again."}
	}
	token := c.newToken(who, cookie)
	return object{
		"access_token": token, "refresh_token": token, "token_type": "bearer",
		"expires_in": int(time.Until(who.ExpiresAt).Seconds()),
		"scope":      strings.Join(scopes(who), " "), "jti": c.derive("session", who.ExpiresAt.String()),
	}, nil
}

func (c *call) userInfo() (any, error) {
	who := c.who
	guid := c.derive("user", who.Name)
	return object{"user_id": guid, "sub": guid, "user_name": who.Name, "name": who.Name, "email": who.Name, "email_verified": false}, nil
}

// logout ends the session of the request.
func (c *call) logout() (any, error) {
	req, err := http.NewRequestWithContext(c.r.Context(), http.MethodDelete, "https://lattice/api/v1/session", nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.loopback(c.r, accessToken(c.r)).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	return object{}, resp.Body.Close()
}

// tokenPrefix is how the tokens of users begin.
const tokenPrefix = "lat1."

// login returns the cookie of a new session. The password can also be a token. Cloud Foundry
// ignores the case of names.
func (c *call) login(name, password string) (cookie string, err error) {
	name = strings.ToLower(name)
	in := api.LoginRequest{Name: name, Password: password}
	if name == "admin" || strings.HasPrefix(password, tokenPrefix) {
		in = api.LoginRequest{Token: password}
	}
	body, err := json.Marshal(in)
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(c.r.Context(), http.MethodPost, "https://lattice/api/v1/session", bytes.NewReader(body))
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
	for _, cookie := range resp.Cookies() {
		return cookie.Name + "=" + cookie.Value, nil
	}
	return "", errNoSession
}
