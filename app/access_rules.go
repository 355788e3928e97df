package app

import (
	"cmp"
	"maps"
	"strings"
)

// AccessRules apply to all HTTP routes of an app, including routes added later. The rules protect the content of the
// app's image, so they are part of the revision. The zero value has no rules.
type AccessRules struct {
	BasicAuth     []string `json:"basic_auth,omitempty" secret:"password"` // as in RouteOptions; for routes without their own users
	RedirectHTTPS bool     `json:"redirect_https,omitempty"`               // redirect HTTP requests to HTTPS
	// HSTS is the value of the Strict-Transport-Security response header. If empty, the app's own header is kept.
	HSTS string `json:"hsts,omitempty"`
}

// IsZero reports whether there are no rules.
func (r AccessRules) IsZero() bool { return len(r.BasicAuth) == 0 && !r.RedirectHTTPS && r.HSTS == "" }

// Apply returns a route's options with r added. The options may be nil, and are not modified.
func (r AccessRules) Apply(options *RouteOptions) *RouteOptions {
	if r.IsZero() {
		return options
	}

	o := *cmp.Or(options, &RouteOptions{})
	o.RedirectHTTPS = o.RedirectHTTPS || r.RedirectHTTPS
	if len(o.BasicAuth) == 0 {
		o.BasicAuth = r.BasicAuth
	}
	if r.HSTS != "" {
		headers := *cmp.Or(o.ResponseHeaders, &HeaderRules{})
		set := map[string]string{"Strict-Transport-Security": r.HSTS}
		maps.Copy(set, headers.Set)
		headers.Set, o.ResponseHeaders = set, &headers
	}
	return &o
}

// String describes r without hashes, or returns "none".
func (r AccessRules) String() string {
	var parts, users []string
	for _, line := range r.BasicAuth {
		name, _, _ := strings.Cut(line, ":")
		users = append(users, name)
	}

	if len(users) > 0 {
		parts = append(parts, "password for "+strings.Join(users, ", "))
	}
	if r.RedirectHTTPS {
		parts = append(parts, "HTTPS only")
	}
	if r.HSTS != "" {
		parts = append(parts, "HSTS "+r.HSTS)
	}
	return cmp.Or(strings.Join(parts, "; "), "none")
}

// Validate returns nil, or an ErrInvalid with one problem per line.
func (r AccessRules) Validate() error {
	var p problems
	p.access(App{Spec: Spec{Access: r}})
	return p.err()
}

func (p *problems) access(a App) {
	p.optionsOf("the app", a.Access.Apply(&RouteOptions{}))
	for _, line := range a.Access.BasicAuth {
		if name, hash, _ := strings.Cut(line, ":"); PasswordCost(hash) > MaxPasswordCost {
			p.add("the password for %s takes too long to check: use a bcrypt cost of at most %d", quote(name), MaxPasswordCost)
		}
	}
	if len(a.Access.BasicAuth) > 0 && len(a.PortRoutes) > 0 {
		p.add("the app has a password for all its routes, which TCP and UDP routes can't ask for: remove them")
	}
}
