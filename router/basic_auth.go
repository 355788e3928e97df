package router

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tg123/go-htpasswd"

	"lattice/app"
)

// Password checks are expensive. The routes of a project take turns, and so do the projects.
const (
	maxWaitingChecks        = 64  // requests that wait for a password check of one route
	maxProjectWaitingChecks = 512 // of all routes of a project
	passwordWaitTimeout     = 10 * time.Second
)

// A turnstile admits as many callers at a time as its capacity, in the order of their arrival.
type turnstile chan struct{}

// enter waits for a turn, and returns false if the timeout comes first. Otherwise leave must be called.
func (t turnstile) enter(timeout <-chan time.Time) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-timeout:
		return false
	}
}

func (t turnstile) leave() { <-t }

// hashingSlots limit the password checks of all projects. Hashes above app.MaxPasswordCost, which only routes of
// earlier versions have, wait in a separate queue.
type hashingSlots struct{ normal, costly turnstile }

func newHashingSlots() hashingSlots {
	return hashingSlots{make(turnstile, max(1, runtime.GOMAXPROCS(0)/2)), make(turnstile, 1)}
}

// basicAuth checks the user names and passwords of a route.
type basicAuth struct {
	hashes    map[string]string // by user name
	dummyHash string            // checked for unknown users
	turn      turnstile
	waiting   atomic.Int64 // requests

	mu       sync.Mutex                   // guards verified
	verified map[string][sha256.Size]byte // hash of the last valid password, by user name
}

// newBasicAuth parses "USER:HASH" lines, and returns nil for an empty list. Users whose hash takes too long to check
// can't log in.
func newBasicAuth(lines []string) *basicAuth {
	if len(lines) == 0 {
		return nil
	}

	a := &basicAuth{hashes: make(map[string]string), turn: make(turnstile, 1), verified: make(map[string][sha256.Size]byte)}
	for _, l := range lines {
		if name, hash, _ := strings.Cut(l, ":"); app.PasswordCost(hash) <= app.MaxCheckedPasswordCost {
			a.hashes[name] = hash
			a.dummyHash = hash
		}
	}
	return a
}

// PasswordCheck returns nil if the request needs no password, or has a password that was accepted before. Otherwise the
// result is a function that checks the password and returns nil on success. That function can take long, and doesn't
// use req or info.
func (req *Request) PasswordCheck(info RequestInfo) func() *ErrorResponse {
	checkFork, checkRoutes := req.checkForkLogin(info), req.checkRoutePasswords(info)
	if checkRoutes == nil {
		return checkFork
	}

	cookie := req.forkCookie
	return func() *ErrorResponse {
		if checkFork != nil {
			if errResp := checkFork(); errResp != nil {
				return errResp
			}
		}

		errResp := checkRoutes()
		if errResp != nil && cookie != "" { // the next request has the route's password in place of the fork's
			errResp.headers = append(errResp.headers, [2]string{"Set-Cookie", cookie})
		}
		return errResp
	}
}

// checkRoutePasswords is PasswordCheck for the passwords in the options of routes.
func (req *Request) checkRoutePasswords(info RequestInfo) func() *ErrorResponse {
	if req.guards == nil && (req.Policy == nil || req.Policy.basicAuth == nil) {
		return nil
	}

	name, password, given := parseBasicAuth(FirstHeader(info, "Authorization"))
	var unverified []*Route
	for _, routes := range [][]*Route{req.guards, {req.route}} {
		for _, route := range routes {
			if p := route.Policy; p != nil && p.basicAuth != nil && !p.basicAuth.isVerified(name, password) {
				unverified = append(unverified, route)
			}
		}
	}
	if unverified == nil {
		return nil
	}

	host := strings.Clone(req.target.Host)
	slots := req.Router.hashing
	routes := unverified
	return func() *ErrorResponse {
		if !given {
			return unauthorized(host)
		}

		for _, route := range routes {
			switch valid, checked := route.Policy.basicAuth.authenticate(name, password, route.budget, slots); {
			case !checked:
				return tooManyLogins()
			case !valid:
				return unauthorized(host)
			}
		}
		return nil
	}
}

// isVerified reports whether authenticate has already accepted this password.
func (a *basicAuth) isVerified(name, password string) bool {
	sum := sha256.Sum256([]byte(password))
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.verified[name] == sum
}

// authenticate waits in line and checks a password. checked is false if too many others wait.
func (a *basicAuth) authenticate(name, password string, project *projectBudget, slots hashingSlots) (valid, checked bool) {
	defer a.waiting.Add(-1)
	defer project.waitingForChecks.Add(-1)

	inRoute := a.waiting.Add(1)
	inProject := project.waitingForChecks.Add(1)
	if inRoute > maxWaitingChecks || inProject > maxProjectWaitingChecks {
		return false, false
	}

	timeout := time.After(passwordWaitTimeout)
	if !a.turn.enter(timeout) {
		return false, false
	}
	defer a.turn.leave()

	if a.isVerified(name, password) { // browsers send many requests at once
		return true, true
	}

	hash, known := a.hashes[name]
	if !known { // it takes as long as for others, so that the time doesn't reveal which names exist
		hash = a.dummyHash
	}
	valid, checked = project.compareHash(hash, password, slots, timeout)
	if valid && known {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.verified[name] = sha256.Sum256([]byte(password))
	}
	return valid && known, checked
}

// compareHash waits for the project's turn and checks a password. Afterwards the project pauses for as long as that
// took, and so uses half a core at most.
func (b *projectBudget) compareHash(hash, password string, slots hashingSlots, timeout <-chan time.Time) (valid, checked bool) {
	if !b.passwordTurn.enter(timeout) {
		return false, false
	}

	slot := slots.normal
	if app.PasswordCost(hash) > app.MaxPasswordCost {
		slot = slots.costly
	}
	if !slot.enter(timeout) {
		b.passwordTurn.leave()
		return false, false
	}
	defer slot.leave()

	began := time.Now()
	valid = matchesHash(hash, password)
	time.AfterFunc(time.Since(began), b.passwordTurn.leave)
	return valid, true
}

// maxPasswordBytes is also the limit of htpasswd. The time of some hashes grows with the square of the length.
const maxPasswordBytes = 255

// matchesHash reports whether a password has a hash in one of the formats that app.RouteOptions accepts.
func matchesHash(hash, password string) bool {
	formats := []htpasswd.PasswdParser{
		htpasswd.AcceptBcrypt, htpasswd.AcceptMd5, htpasswd.AcceptCryptSha, htpasswd.AcceptSha, htpasswd.AcceptSsha,
	}
	for _, parse := range formats {
		if parsed, err := parse(hash); parsed != nil && err == nil {
			return len(password) <= maxPasswordBytes && parsed.MatchesPassword(password)
		}
	}
	return false
}

func tooManyLogins() *ErrorResponse {
	const message = "too many logins at the same time, try again later"
	return &ErrorResponse{Status: http.StatusServiceUnavailable, Cause: "auth_busy", Message: message}
}

func unauthorized(realm string) *ErrorResponse {
	challenge := `Basic realm="` + strings.NewReplacer(`"`, "", `\`, "").Replace(realm) + `", charset="UTF-8"`
	return &ErrorResponse{
		Status:  http.StatusUnauthorized,
		Cause:   "unauthorized",
		Message: "a user name and password are required",
		headers: [][2]string{{"Www-Authenticate", challenge}},
	}
}

// parseBasicAuth parses an Authorization header.
func parseBasicAuth(authorization string) (name, password string, ok bool) {
	const prefix = "basic "
	if len(authorization) < len(prefix) || !strings.EqualFold(authorization[:len(prefix)], prefix) {
		return "", "", false
	}

	text, err := base64.StdEncoding.DecodeString(strings.TrimSpace(authorization[len(prefix):]))
	if err != nil {
		return "", "", false
	}
	if name, password, ok = strings.Cut(string(text), ":"); !ok {
		return "", "", false
	}
	return name, password, true
}
