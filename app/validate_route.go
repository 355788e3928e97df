package app

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Limits of RouteOptions.
const (
	MaxRouteTimeout   = 24 * time.Hour
	MinRouteTimeout   = time.Second // the router checks timeouts twice a second
	MaxHeaderRules    = 50          // for requests and for responses of a route
	MaxBasicAuth      = 100         // users per route
	MaxAllowedIPs     = 1000        // addresses and networks per route
	MaxErrorPages     = 10          // per route
	MaxErrorPageBytes = 32 << 10    // per page
	maxRate           = 10_000_000
	maxHeaderBytes    = 8 << 10
	bcryptHashLength  = 60
)

// Limits for the bcrypt cost of routes' passwords. Each step doubles the time of a check.
const (
	MaxPasswordCost        = 12 // of new hashes
	MaxCheckedPasswordCost = 17 // of hashes that a route already has; the maximum of htpasswd
)

// otherHash matches the hashes besides bcrypt that htpasswd files have, and that take a fixed time to check: MD5 as in
// $apr1$, SHA-256 and SHA-512 with the default number of rounds, and SHA-1 with and without salt.
var otherHash = lazyRegexp(`^(\$(apr1|1)\$[./\w]{1,8}\$[./\w]{22}|\$5\$[./\w]{1,16}\$[./\w]{43}|\$6\$[./\w]{1,16}\$[./\w]{86}|` +
	`\{SHA\}[\w+/]{27}=|\{SSHA\}[\w+/=]{28,88})$`)

// PasswordCost returns the cost of a bcrypt hash, or 0 for any other string.
func PasswordCost(hash string) int {
	if len(hash) < len("$2y$05") || !strings.HasPrefix(hash, "$2") {
		return 0
	}
	cost, _ := strconv.Atoi(hash[4:6])
	return cost
}

func (p *problems) routeOptions(r Route) {
	if r.Options != nil {
		p.optionsOf("the route "+quote(r.Host+r.Path), r.Options)
	}
}

func (p *problems) optionsOf(what string, o *RouteOptions) {
	p.loadBalancing(what, o)
	p.routeLimits(what, o)
	p.headerRules(what+": its requests", o.RequestHeaders)
	p.headerRules(what+": its answers", o.ResponseHeaders)
	if len(o.BasicAuth) > MaxBasicAuth {
		p.add("%s has too many basic auth users: %d (maximum %d)", what, len(o.BasicAuth), MaxBasicAuth)
	}

	for _, u := range o.BasicAuth {
		name, hash, _ := strings.Cut(u, ":")
		if name == "" || (!isBcrypt(hash) && !otherHash().MatchString(hash)) || strings.ContainsFunc(u, isControl) {
			p.add("%s has an invalid user for basic auth: use USER:HASH with a bcrypt hash, as printed by 'htpasswd -nB USER'", what)
			break
		}
	}

	if len(o.ErrorPages) > MaxErrorPages {
		p.add("%s has too many error pages: %d (maximum %d)", what, len(o.ErrorPages), MaxErrorPages)
	}

	for of, page := range o.ErrorPages {
		if !isErrorPageKey(of) {
			p.add("%s has an error page for the unknown status %s: use a code from 400 to 599, 4xx, 5xx, or error for all", what, quote(of))
		} else if page == "" || len(page) > MaxErrorPageBytes {
			p.add("%s has an error page for %s with %d bytes: it must have 1 to %d", what, of, len(page), MaxErrorPageBytes)
		}
	}

	if len(o.AllowedIPs) > MaxAllowedIPs {
		p.add("%s allows too many addresses: %d (maximum %d); use networks such as 10.0.0.0/8 instead", what, len(o.AllowedIPs), MaxAllowedIPs)
	}

	for _, a := range o.AllowedIPs {
		if _, err := ParsePrefix(a); err != nil {
			p.add("%s allows %s", what, err)
			break
		}
	}
}

// isErrorPageKey reports whether of can be a key of RouteOptions.ErrorPages.
func isErrorPageKey(of string) bool {
	code, err := strconv.Atoi(of)
	return of == "4xx" || of == "5xx" || of == "error" || (err == nil && code >= 400 && code <= 599 && len(of) == 3)
}

func (p *problems) loadBalancing(what string, o *RouteOptions) {
	if !slices.Contains([]Protocol{"", ProtocolAuto, ProtocolHTTP1, ProtocolH2C}, o.Protocol) {
		p.add("%s has an unknown protocol %s: use auto, http1 or h2c", what, quote(string(o.Protocol)))
	}
	if !slices.Contains([]LoadBalancing{"", RoundRobin, LeastConnections, HashBalance}, o.LoadBalancing) {
		p.add("%s has an unknown load balancing method %s: use round-robin, least-connections or hash", what, quote(string(o.LoadBalancing)))
	}

	kind, name, _ := strings.Cut(o.HashOn, ":")
	switch {
	case o.LoadBalancing == HashBalance && o.HashOn == "":
		p.add("%s is balanced by hash but has no hash_on: set it to header:NAME, cookie:NAME or client-ip", what)
	case o.LoadBalancing != HashBalance && o.HashOn != "":
		p.add("%s has hash_on but isn't balanced by hash: set balance to hash or remove hash_on", what)
	case o.HashOn != "" && o.HashOn != "client-ip" && ((kind != "header" && kind != "cookie") || !isHeaderToken(name)):
		p.add("%s has an invalid hash_on %s: use header:NAME, cookie:NAME or client-ip", what, quote(o.HashOn))
	}

	if o.StickyCookie != "" && (!isHeaderToken(o.StickyCookie) || len(o.StickyCookie) > 100) {
		p.add("%s has an invalid name %s for its sticky cookie: use letters, digits and -_.", what, quote(o.StickyCookie))
	}
}

func (p *problems) routeLimits(what string, o *RouteOptions) {
	for _, t := range []struct {
		name  string
		value Duration
	}{
		{"slow_start", o.SlowStart}, {"header_timeout", o.HeaderTimeout}, {"idle_timeout", o.IdleTimeout},
		{"total_timeout", o.TotalTimeout}, {"retry_time", o.RetryTimeout},
	} {
		if d := time.Duration(t.value); d != 0 && (d < MinRouteTimeout || d > MaxRouteTimeout) {
			p.add("%s has a %s of %s: it must be %s to %s", what, t.name, t.value, MinRouteTimeout, MaxRouteTimeout)
		}
	}

	for _, n := range []struct {
		name  string
		value int
	}{{"max_connections", o.MaxConnections}, {"rate_burst", o.RateBurst}, {"client_rate_burst", o.ClientRateBurst}} {
		if n.value < 0 || n.value > maxRate {
			p.add("%s has a %s of %d: it must be 1 to %d, or 0 for the default", what, n.name, n.value, maxRate)
		}
	}

	if o.Retries != nil && (*o.Retries < 0 || *o.Retries > 100) {
		p.add("%s has %d retries: it must be 0 to 100", what, *o.Retries)
	}
	for _, rate := range []string{o.RateLimit, o.ClientRateLimit} {
		if _, err := ParseRate(rate); err != nil {
			p.add("%s: %s", what, err)
		}
	}

	if (o.RateBurst > 0 && o.RateLimit == "") || (o.ClientRateBurst > 0 && o.ClientRateLimit == "") {
		p.add("%s has a burst without a rate: set rate_limit or client_rate_limit too", what)
	}
}

// reservedHeaders returns the header fields that the router sets itself.
func reservedHeaders() []string {
	return []string{
		"connection", "content-length", "expect", "forwarded", "host", "http2-settings", "keep-alive", "proxy-connection", "te", "trailer",
		"transfer-encoding", "upgrade", "x-cf-applicationid", "x-cf-instanceid", "x-cf-instanceindex", "x-cf-app-instance",
		"x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-request-id", "x-request-start",
	}
}

func (p *problems) headerRules(what string, h *HeaderRules) {
	if h == nil {
		return
	}
	if n := len(h.Set) + len(h.Add) + len(h.Remove); n > MaxHeaderRules {
		p.add("%s have too many header rules: %d (maximum %d)", what, n, MaxHeaderRules)
		return
	}

	names := slices.Clone(h.Remove)
	for _, fields := range []map[string]string{h.Set, h.Add} {
		for name, value := range fields {
			names = append(names, name)
			if strings.ContainsFunc(value, isControl) || len(value) > maxHeaderBytes || strings.TrimSpace(value) != value {
				p.add("%s have an invalid value for the header field %s: use at most %d bytes, no control characters and no leading or trailing spaces",
					what, quote(name), maxHeaderBytes)
			}
		}
	}

	slices.Sort(names)
	for _, name := range names {
		switch {
		case !isHeaderToken(name) || len(name) > 200:
			p.add("%s have a rule for %s, which isn't a valid header field name", what, quote(name))
		case slices.Contains(reservedHeaders(), strings.ToLower(name)):
			p.add("%s have a rule for %s: the router sets this field itself, so remove the rule", what, quote(name))
		}
	}
}

// ParsePrefix parses an IP address or a network such as 10.0.0.0/8. Errors
// are ErrInvalid.
func ParsePrefix(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return netip.Prefix{}, Invalid("%s, which isn't an IP address or a network such as 10.0.0.0/8", quote(text))
	}
	return p.Masked(), nil
}

func isBcrypt(hash string) bool {
	return len(hash) == bcryptHashLength &&
		(strings.HasPrefix(hash, "$2y$") || strings.HasPrefix(hash, "$2a$") || strings.HasPrefix(hash, "$2b$"))
}

// isHeaderToken reports whether s is a valid name of a header field or
// cookie.
func isHeaderToken(s string) bool {
	for i := range len(s) {
		c := s[i]
		if !(('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || strings.IndexByte("!#$%&'*+-.^_`|~", c) >= 0) {
			return false
		}
	}
	return s != ""
}
