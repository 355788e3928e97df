package router

import (
	"cmp"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"lattice/app"
)

// A Policy implements the options of a route. Routes without options have no Policy. Rate limits and verified passwords
// survive table changes as long as the options stay the same. A Policy is safe for concurrent use.
type Policy struct {
	options *app.RouteOptions // never modified

	balance      BalancePolicy
	hashSource   hashSource
	hashName     string // name of the header or cookie
	stickyCookie string // name of the cookie; empty: no sticky sessions
	Timeouts     Timeouts

	allowedNetworks []netip.Prefix
	rateLimit       *rateLimit // nil: no limit
	clientRateLimit *rateLimit // nil: no limit
	basicAuth       *basicAuth // nil: no login required
	forkLogin       *forkLogin // nil: the route isn't in a fork with a password
	redirectHTTPS   bool
	hasAccessRules  bool        // at least one of the above is set, apart from the logins
	errorPages      *ErrorPages // defaults to the router's pages
	RequestHeaders  *HeaderRules
	ResponseHeaders *HeaderRules
	AlwaysH2C       bool // the app only speaks HTTP/2 without TLS
	NeverH2C        bool
}

// Timeouts are the timeouts of a route: until the response starts, without
// any data, and for the whole request. 0 means the default.
type Timeouts struct{ Header, Idle, Total time.Duration }

// hashSource is the part of a request that consistent hashing uses.
type hashSource uint8

const (
	hashNothing hashSource = iota
	hashHeader
	hashCookie
	hashClientIP
)

// newPolicy returns the policy for o and a fork's login, or nil if both are nil. The options should have been validated by
// app.Validate; invalid options result in the strictest policy.
func newPolicy(o *app.RouteOptions, login *forkLogin) *Policy {
	if o == nil && login == nil {
		return nil
	}

	o = cmp.Or(o, &app.RouteOptions{})
	p := &Policy{
		options:      o,
		forkLogin:    login,
		stickyCookie: o.StickyCookie,
		balance: BalancePolicy{
			Algorithm:   o.LoadBalancing,
			slowStart:   time.Duration(o.SlowStart),
			maxInFlight: int64(o.MaxConnections),
			MaxRetries:  -1,
			RetryWindow: DefaultRetryWindow,
		},
		Timeouts:        Timeouts{time.Duration(o.HeaderTimeout), time.Duration(o.IdleTimeout), time.Duration(o.TotalTimeout)},
		rateLimit:       newRateLimit(o.RateLimit, o.RateBurst),
		clientRateLimit: newRateLimit(o.ClientRateLimit, o.ClientRateBurst),
		basicAuth:       newBasicAuth(o.BasicAuth),
		redirectHTTPS:   o.RedirectHTTPS,
		errorPages:      newErrorPages(o.ErrorPages),
		RequestHeaders:  newHeaderRules(o.RequestHeaders),
		ResponseHeaders: newHeaderRules(o.ResponseHeaders),
		AlwaysH2C:       o.Protocol == app.ProtocolH2C,
		NeverH2C:        o.Protocol == app.ProtocolHTTP1,
	}

	if o.Retries != nil {
		p.balance.MaxRetries = *o.Retries
	}
	if o.RetryTimeout > 0 {
		p.balance.RetryWindow = time.Duration(o.RetryTimeout)
	}
	p.hashSource, p.hashName = parseHashOn(o.HashOn)
	for _, a := range o.AllowedIPs {
		prefix, _ := app.ParsePrefix(a) // an invalid prefix matches no address
		p.allowedNetworks = append(p.allowedNetworks, prefix)
	}

	p.hasAccessRules = p.allowedNetworks != nil || p.redirectHTTPS || p.rateLimit != nil || p.clientRateLimit != nil
	return p
}

func parseHashOn(text string) (hashSource, string) {
	kind, name, _ := strings.Cut(text, ":")
	switch kind {
	case "header":
		return hashHeader, name
	case "cookie":
		return hashCookie, name
	case "client-ip":
		return hashClientIP, ""
	}
	return hashNothing, ""
}

// reuseIfSame returns old if the options are the same as p's, to keep the state, and otherwise p.
func (p *Policy) reuseIfSame(old *Policy) *Policy {
	if p != nil && old != nil && p.forkLogin == old.forkLogin && reflect.DeepEqual(p.options, old.options) {
		return old
	}
	return p
}

// RequestInfo gives policies access to a request, and is implemented by each HTTP path.
type RequestInfo interface {
	HeaderValues(name string) []string
	Peer() netip.Addr     // the other end of the connection
	ClientIP() netip.Addr // behind trusted proxies
	IsHTTPS() bool        // between the client and the first trusted proxy
	RequestURI() string   // path and query, unmodified
}

// cookieValue returns the value of a cookie, or "".
func cookieValue(info RequestInfo, name string) string { return cmp.Or(cookieValues(info, name)...) }

// cookieValues returns the values of all cookies with a name.
func cookieValues(info RequestInfo, name string) (all []string) {
	for _, header := range info.HeaderValues("Cookie") {
		for part := range strings.SplitSeq(header, ";") {
			if k, v, ok := strings.Cut(strings.Trim(part, " \t"), "="); ok && k == name {
				all = append(all, strings.Trim(v, `"`))
			}
		}
	}
	return all
}

// FirstHeader returns the first value of a header, or "".
func FirstHeader(info RequestInfo, name string) string {
	if all := info.HeaderValues(name); len(all) > 0 {
		return all[0]
	}
	return ""
}

// readBalancerKeys reads the parts of the request that determine its instance: the
// sticky cookie and the hash key.
func (req *Request) readBalancerKeys(info RequestInfo) {
	p := req.Policy
	if p.stickyCookie != "" {
		req.sticky = cookieValue(info, p.stickyCookie)
	}

	switch p.hashSource {
	case hashHeader:
		req.hashKey = FirstHeader(info, p.hashName)
	case hashCookie:
		req.hashKey = cookieValue(info, p.hashName)
	case hashClientIP:
		req.hashKey = info.ClientIP().String()
	}
	req.IsHTTPS = info.IsHTTPS()
}
