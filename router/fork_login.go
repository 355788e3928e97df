package router

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/ratelimit"
)

// A fork's password comes before the rules of its routes, which a branch can change. Browsers send the password in the Authorization
// header, but the app may need that header for its own tokens. So the router remembers a login in a cookie for the cluster's domain,
// which also reaches the fork's other hosts. Apps get neither the password nor the cookie.
//
// Browsers also send the cookie to other ports, where another project's TCP route could read it. It is therefore only valid from
// the address that has logged in.

const (
	forkCookiePrefix = "lattice-fork-" // followed by the fork's name
	forkLoginTime    = 24 * time.Hour
)

// A forkLogin checks the visitors of a fork. It is safe for concurrent use.
type forkLogin struct {
	fork     string
	domain   string // the cluster's
	key      string // signs the cookies; it includes the password's hash, so that they end with the password
	password *basicAuth
}

// newForkLogin returns the login for an app's routes, or nil if the app isn't in a fork with a password. It returns before, which may be
// nil, if that is still right.
func newForkLogin(s *app.Status, domain string, before *forkLogin) *forkLogin {
	if len(s.ForkAuth) == 0 {
		return nil
	}

	key := s.ForkKey + strings.Join(s.ForkAuth, "\n")
	if before != nil && before.key == key {
		return before
	}
	return &forkLogin{fork: app.ProjectOf(s.App.Name), domain: domain, key: key, password: newBasicAuth(s.ForkAuth)}
}

// ticket returns the value of the cookie for a client, which is valid until the given second since 1970.
func (l *forkLogin) ticket(client netip.Addr, expires int64) string {
	mac := hmac.New(sha256.New, []byte(l.key))
	fmt.Fprintln(mac, l.fork, ratelimit.Network(client), expires)
	return strconv.FormatInt(expires, 10) + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// setCookie returns the Set-Cookie header for a client that has given the password.
func (l *forkLogin) setCookie(info RequestInfo, now time.Time) string {
	cookie := http.Cookie{
		Name:     forkCookiePrefix + l.fork,
		Value:    l.ticket(info.ClientIP(), now.Add(forkLoginTime).Unix()),
		Path:     "/",
		MaxAge:   int(forkLoginTime.Seconds()),
		HttpOnly: true,
		Secure:   info.IsHTTPS(),
		SameSite: http.SameSiteLaxMode,
	}
	if strings.Contains(l.domain, ".") { // browsers refuse cookies for a top-level domain
		cookie.Domain = l.domain
	}
	return cookie.String()
}

// hasTicket reports whether a request has a valid cookie. It may have several with that name, because any app in the domain can set one.
func (l *forkLogin) hasTicket(info RequestInfo, now time.Time) bool {
	const maxTries = 4

	tickets := cookieValues(info, forkCookiePrefix+l.fork)
	return slices.ContainsFunc(tickets[:min(len(tickets), maxTries)], func(ticket string) bool {
		text, _, _ := strings.Cut(ticket, ".")
		expires, _ := strconv.ParseInt(text, 10, 64)
		return now.Unix() < expires && hmac.Equal([]byte(ticket), []byte(l.ticket(info.ClientIP(), expires)))
	})
}

// refusal returns the response for a visitor who hasn't logged in. fromOwnPage means that a page of the fork has sent the request.
func (l *forkLogin) refusal(fromOwnPage bool) *ErrorResponse {
	response := unauthorized("fork " + l.fork)
	response.Message = fmt.Sprintf("this is a private copy of a site: log in as %s, with the password from 'ltc fork show %s'",
		app.ForkUser, l.fork)
	if fromOwnPage {
		response.Message += `; a page that calls another host of the fork must send its cookies, as with fetch(url, {credentials: "include"})`
	}
	return response
}

// checkForkLogin is PasswordCheck for the password of the route's fork.
func (req *Request) checkForkLogin(info RequestInfo) func() *ErrorResponse {
	req.forkCookie = ""
	if req.Policy == nil || req.Policy.forkLogin == nil {
		return nil
	}

	login := req.Policy.forkLogin
	origin := FirstHeader(info, "Origin")
	isSameOrigin := FirstHeader(info, "Sec-Fetch-Site") == "same-origin" // under Referrer-Policy: no-referrer, a form's origin is "null"
	fromOwnPage := isSameOrigin || req.table.isOriginOf(login.fork, origin, req.target.Host)
	if fromOwnPage && req.target.Method == http.MethodOptions && FirstHeader(info, "Access-Control-Request-Method") != "" {
		response := preflightResponse(info)
		return func() *ErrorResponse { return response }
	}

	// Browsers also add the cookie to the requests of other apps' pages, because those are in the same domain.
	now := time.Now()
	if (origin == "" || fromOwnPage) && login.hasTicket(info, now) {
		return nil
	}

	name, password, _ := parseBasicAuth(FirstHeader(info, "Authorization"))
	if name != app.ForkUser {
		return func() *ErrorResponse { return login.refusal(fromOwnPage) }
	}

	req.forkCookie = login.setCookie(info, now)
	if login.password.isVerified(name, password) {
		return nil
	}

	budget, slots := req.route.budget, req.Router.hashing
	return func() *ErrorResponse {
		valid, checked := login.password.authenticate(name, password, budget, slots)
		switch {
		case !checked:
			return tooManyLogins()
		case !valid:
			return login.refusal(false)
		}
		return nil
	}
}

// isOriginOf reports whether the value of an Origin header names a host of a fork. host is the request's Host header. Any other
// port than its own or the default one could be the TCP route of another project.
func (t *Table) isOriginOf(fork, origin, host string) bool {
	u, err := url.Parse(origin)
	if err != nil || (u.Port() != "" && !strings.HasSuffix(host, ":"+u.Port())) {
		return false
	}

	var buf [maxHostLen]byte
	routes := t.exactHosts.get(t.seed, normalizeHost(&buf, u.Host))
	return routes != nil && slices.ContainsFunc(routes.appendTo(nil), func(r *Route) bool { return app.ProjectOf(r.Apps[0]) == fork })
}

// preflightResponse allows the request that a CORS preflight asks about. Browsers send preflights without cookies, so anybody can forge
// one, and many apps would answer it with a whole page. The app still decides who may read the response to the actual request.
func preflightResponse(info RequestInfo) *ErrorResponse {
	return &ErrorResponse{
		Status:  http.StatusOK,
		Message: "OK",
		headers: [][2]string{
			{"Access-Control-Allow-Origin", FirstHeader(info, "Origin")},
			{"Access-Control-Allow-Credentials", "true"},
			{"Access-Control-Allow-Methods", FirstHeader(info, "Access-Control-Request-Method")},
			{"Access-Control-Allow-Headers", FirstHeader(info, "Access-Control-Request-Headers")},
		},
	}
}

// isForkPassword reports whether the value of an Authorization header is meant for the route's fork, and not for the app.
func (req *Request) isForkPassword(authorization string) bool {
	if req.Policy == nil || req.Policy.forkLogin == nil {
		return false
	}
	name, _, _ := parseBasicAuth(authorization)
	return name == app.ForkUser
}

// withoutForkCookies returns the value of a Cookie header without the cookies of all forks.
func withoutForkCookies(header string) string {
	if !strings.Contains(header, forkCookiePrefix) {
		return header
	}

	others := slices.DeleteFunc(strings.Split(header, ";"), func(cookie string) bool {
		return strings.HasPrefix(strings.TrimLeft(cookie, " \t"), forkCookiePrefix)
	})
	return strings.TrimLeft(strings.Join(others, ";"), " \t")
}
