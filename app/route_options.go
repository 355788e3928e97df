package app

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Protocol is the protocol between the router and instances.
type Protocol string

// Upstream protocols.
const (
	ProtocolAuto  Protocol = "auto"  // HTTP/1.1, or HTTP/2 for gRPC
	ProtocolHTTP1 Protocol = "http1" // always HTTP/1.1
	ProtocolH2C   Protocol = "h2c"   // always HTTP/2 without TLS
)

// LoadBalancing is the router's load balancer policy: which instance gets a
// request.
type LoadBalancing string

// Load balancer policies.
const (
	RoundRobin       LoadBalancing = "round-robin"
	LeastConnections LoadBalancing = "least-connections" // counts open requests and tunnels

	// HashBalance is consistent hashing with bounded load: requests with the same HashOn value go to the same instance,
	// unless that instance has 25 % more than a fair share.
	HashBalance LoadBalancing = "hash"
)

// DefaultStickyCookie is the default name of the cookie for sticky sessions.
const DefaultStickyCookie = "lattice-instance"

// RouteOptions configure how the router handles requests of a route. Zero
// values mean the defaults.
type RouteOptions struct {
	Protocol      Protocol      `json:"protocol,omitempty"` // empty: ProtocolAuto
	LoadBalancing LoadBalancing `json:"balance,omitempty"`  // empty: RoundRobin
	HashOn        string        `json:"hash_on,omitempty"`  // for HashBalance: "header:NAME", "cookie:NAME" or "client-ip"
	// name of the cookie the router sets for session affinity (sticky sessions); true: DefaultStickyCookie
	StickyCookie string   `json:"sticky,omitempty"`
	SlowStart    Duration `json:"slow_start,omitempty"` // the time in which a new instance ramps up to a full share of requests

	MaxConnections int `json:"max_connections,omitempty"` // concurrent requests and tunnels per instance; 0: no limit

	HeaderTimeout Duration `json:"header_timeout,omitempty"` // until the response header arrives; 0: 15m
	IdleTimeout   Duration `json:"idle_timeout,omitempty"`   // without data in a response or tunnel; 0: no limit
	TotalTimeout  Duration `json:"total_timeout,omitempty"`  // until the end of the response, except for tunnels; 0: no limit

	Retries      *int     `json:"retries,omitempty"`    // on other instances, after the first attempt; nil: as many as there are instances
	RetryTimeout Duration `json:"retry_time,omitempty"` // no retries start after this time; 0: 10s

	// for all clients together, such as "100/s", "30/m" or "500/h"; empty: no limit
	RateLimit       string `json:"rate_limit,omitempty"`
	RateBurst       int    `json:"rate_burst,omitempty"`        // requests allowed at once; defaults to one second's worth, at least 1
	ClientRateLimit string `json:"client_rate_limit,omitempty"` // like RateLimit, but for each client address
	ClientRateBurst int    `json:"client_rate_burst,omitempty"` // requests that a client may send at once; see ClientRateLimit

	RequestHeaders  *HeaderRules `json:"request_headers,omitempty"`
	ResponseHeaders *HeaderRules `json:"response_headers,omitempty"`

	Redirect bool `json:"redirect,omitempty"` // redirect requests to the host of the app's primary URL, with their paths

	RedirectHTTPS bool     `json:"redirect_https,omitempty"`               // redirect HTTP requests to https
	BasicAuth     []string `json:"basic_auth,omitempty" secret:"password"` // "USER:HASH" as printed by `htpasswd -nB USER`
	AllowedIPs    []string `json:"allow,omitempty"`                        // client addresses and networks (CIDR) that may connect; empty: all

	// ErrorPages replace the router's error pages for browsers. Keys are a
	// status code such as "503", "4xx", "5xx", or "error" for all others;
	// values are HTML, in which {status}, {reason}, {cause} and {request_id}
	// are replaced.
	ErrorPages map[string]string `json:"error_pages,omitempty"`
}

// Restricts reports whether o, which may be nil, keeps some requests from the app.
func (o *RouteOptions) Restricts() bool {
	return o != nil && (len(o.BasicAuth)+len(o.AllowedIPs) > 0 || o.RateLimit != "" || o.ClientRateLimit != "" || o.RedirectHTTPS)
}

// HeaderRules modify the header fields of requests or responses. Remove is
// applied first.
type HeaderRules struct {
	Set    map[string]string `json:"set,omitempty" secret:"value"` // replace existing values
	Add    map[string]string `json:"add,omitempty" secret:"value"` // keep existing values
	Remove []string          `json:"remove,omitempty"`             // names of the fields to remove
}

func (h *HeaderRules) clone() *HeaderRules {
	if h == nil {
		return nil
	}
	return &HeaderRules{maps.Clone(h.Set), maps.Clone(h.Add), slices.Clone(h.Remove)}
}

func (h *HeaderRules) isEmpty() bool { return h == nil || len(h.Set)+len(h.Add)+len(h.Remove) == 0 }

// clone returns a deep copy of o, or nil if o has only defaults.
func (o *RouteOptions) clone() *RouteOptions {
	if o == nil {
		return nil
	}

	c := *o
	switch o.StickyCookie { // most users don't care about its name
	case "true", "yes", "on":
		c.StickyCookie = DefaultStickyCookie
	case "false", "no", "off":
		c.StickyCookie = ""
	}

	c.ErrorPages = nil
	if len(o.ErrorPages) > 0 {
		c.ErrorPages = maps.Clone(o.ErrorPages)
	}
	c.BasicAuth = cloneOrNil(o.BasicAuth)
	c.AllowedIPs = cloneOrNil(o.AllowedIPs)
	c.RequestHeaders = o.RequestHeaders.clone()
	c.ResponseHeaders = o.ResponseHeaders.clone()
	if c.RequestHeaders.isEmpty() {
		c.RequestHeaders = nil
	}
	if c.ResponseHeaders.isEmpty() {
		c.ResponseHeaders = nil
	}
	if o.Retries != nil {
		n := *o.Retries
		c.Retries = &n
	}
	if c.isZero() {
		return nil
	}
	return &c
}

// cloneOrNil returns a copy of s, or nil if s is empty.
func cloneOrNil(s []string) []string {
	if len(s) == 0 {
		return nil
	}
	return slices.Clone(s)
}

// isZero reports whether all options have their defaults.
func (o *RouteOptions) isZero() bool { return reflect.ValueOf(*o).IsZero() }

// ParseRate converts a rate such as "100/s", "30/m" or "500/h" to requests per second. An empty text is 0. Errors are
// ErrInvalid.
func ParseRate(text string) (perSecond float64, err error) {
	if text == "" {
		return 0, nil
	}

	number, unit, _ := strings.Cut(text, "/")
	per := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}[unit]
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 || n > maxRate || per == 0 {
		return 0, Invalid("invalid rate %s: use a number from 1 to %d with /s, /m or /h, such as 100/s", quote(text), maxRate)
	}
	return float64(n) / per.Seconds(), nil
}

// KeyValues returns the options in the form KEY=VALUE that Set accepts, in
// the order of the fields. Secrets are replaced by ****.
func (o *RouteOptions) KeyValues() []string {
	if o == nil {
		return nil
	}

	var all keyValues
	all.addText("protocol", string(o.Protocol))
	all.addText("balance", string(o.LoadBalancing))
	all.addText("hash-on", o.HashOn)
	all.addText("sticky", o.StickyCookie)
	all.addDuration("slow-start", o.SlowStart)
	all.addNumber("max-connections", o.MaxConnections)
	all.addDuration("header-timeout", o.HeaderTimeout)
	all.addDuration("idle-timeout", o.IdleTimeout)
	all.addDuration("total-timeout", o.TotalTimeout)
	if o.Retries != nil {
		all.addText("retries", strconv.Itoa(*o.Retries))
	}

	all.addDuration("retry-time", o.RetryTimeout)
	all.addText("rate-limit", o.RateLimit)
	all.addNumber("rate-burst", o.RateBurst)
	all.addText("client-rate-limit", o.ClientRateLimit)
	all.addNumber("client-rate-burst", o.ClientRateBurst)
	all.addHeaderRules("request-header", o.RequestHeaders, func(string) string { return RedactedValue })
	all.addHeaderRules("response-header", o.ResponseHeaders, func(value string) string { return value })
	if o.Redirect {
		all.addText("redirect", "true")
	}
	if o.RedirectHTTPS {
		all.addText("redirect-https", "true")
	}

	for _, u := range o.BasicAuth {
		name, _, _ := strings.Cut(u, ":")
		all.addText("basic-auth", name+":"+RedactedValue)
	}

	all.addText("allow", strings.Join(o.AllowedIPs, ","))
	for _, of := range slices.Sorted(maps.Keys(o.ErrorPages)) {
		all.addText("error-page", of+":("+strconv.Itoa(len(o.ErrorPages[of]))+" bytes)")
	}
	return all
}

type keyValues []string

func (kv *keyValues) addText(key, value string) {
	if value != "" {
		*kv = append(*kv, key+"="+value)
	}
}

func (kv *keyValues) addDuration(key string, d Duration) {
	if d != 0 {
		kv.addText(key, d.String())
	}
}

func (kv *keyValues) addNumber(key string, n int) {
	if n != 0 {
		kv.addText(key, strconv.Itoa(n))
	}
}

// addHeaderRules adds the rules of h; shown returns the displayed form of a
// value.
func (kv *keyValues) addHeaderRules(key string, h *HeaderRules, shown func(string) string) {
	h = cmp.Or(h, &HeaderRules{})
	for _, name := range slices.Sorted(maps.Keys(h.Set)) {
		kv.addText("set-"+key, name+": "+shown(h.Set[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(h.Add)) {
		kv.addText("add-"+key, name+": "+shown(h.Add[name]))
	}
	kv.addText("remove-"+key, strings.Join(h.Remove, ","))
}

// RoutesText lists the HTTP routes in command-line syntax, with secrets in their options redacted.
func (a App) RoutesText() string {
	switch {
	case a.NoRoutes:
		return "none"
	case len(a.Routes) == 0:
		return "the default"
	}

	texts := make([]string, len(a.Routes))
	for i, r := range a.Routes {
		texts[i] = routeText(r)
	}
	return strings.Join(texts, ", ")
}

// routeText returns r as it is typed.
func routeText(r Route) string {
	text := r.Host + r.Path
	if r.Port != 0 {
		text += fmt.Sprintf(":%d", r.Port)
	}
	if options := r.Options.KeyValues(); len(options) > 0 {
		text += " (" + strings.Join(options, ", ") + ")"
	}
	return text
}
