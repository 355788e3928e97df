package cloudfoundry

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"lattice/app"
)

// common has the fields that all resources have. Their types embed it.
type common struct {
	GUID          string        `json:"guid"`
	CreatedAt     timestamp     `json:"created_at"`
	UpdatedAt     timestamp     `json:"updated_at"`
	Name          string        `json:"name,omitempty"`
	Relationships relationships `json:"relationships,omitempty"` // types with to-many relationships declare their own field
	Metadata      metadata      `json:"metadata"`
	Links         links         `json:"links"`
}

// A listable is a resource that queries can filter, sort and include.
type listable interface{ head() common }

func (h common) head() common { return h }

// paths are paths below /v3, by the name of their link.
type paths = map[string]string

// newCommon returns the common fields of the resource at /v3/kind/guid. The name is empty if its kind has none. A zero time of
// creation is apiStart, and a zero time of change is the time of creation.
func (c *call) newCommon(kind, guid, name string, created, updated time.Time, m metadata, more paths, related relationships) common {
	if created.IsZero() {
		created = apiStart
	}
	if updated.IsZero() {
		updated = created
	}

	all := links{"self": c.link("/v3/" + kind + "/" + guid)}
	for name, path := range more {
		l := c.link("/v3/" + path)
		if strings.Contains(path, "/actions/") || strings.HasSuffix(path, "/upload") {
			l.Method = http.MethodPost
		}
		all[name] = l
	}
	return common{guid, timestamp(created), timestamp(updated), name, related, metadata{}.merge(m), all}
}

// A timestamp is a time in Cloud Foundry's format.
type timestamp time.Time

func (t timestamp) MarshalText() ([]byte, error) { return []byte(stamp(time.Time(t))), nil }

// stamp formats a time as Cloud Foundry does.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05Z") }

// A link is the address of something related.
type link struct {
	Href   string `json:"href"`
	Method string `json:"method,omitempty"` // empty: GET
}

type links map[string]link

// link returns the link to a path such as /v3/apps.
func (c *call) link(path string) link { return link{Href: c.url(path)} }

// empty is the JSON object without fields.
type empty struct{}

// nullable returns v, or nil for the zero value.
func nullable[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}

// orEmpty returns a list that is [] in JSON, and not null, if it has no elements.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// An identifier names a resource.
type identifier struct {
	GUID string `json:"guid"`
}

// A relationship refers to another resource.
type relationship struct {
	Data  *identifier `json:"data"` // nil if there is no related resource
	Links links       `json:"links,omitempty"`
}

// relationships link a resource to others, by their kind, such as "space".
type relationships map[string]relationship

// to is a relationship to another resource; an empty GUID is none.
func to(guid string) relationship { return relationship{Data: nullable(identifier{guid})} }

// ref is a relationship in a request.
type ref struct {
	Data identifier `json:"data"`
}

// url returns the absolute URL of a path, at the address that the client used.
func (c *call) url(path string) string {
	scheme := "https"
	if c.r.TLS == nil {
		scheme = cmp.Or(c.r.Header.Get("X-Forwarded-Proto"), "http")
	}
	return scheme + "://" + c.r.Host + path
}

// derive returns the GUID of something that has no stored GUID. The result is the same for the same parts, but differs
// between clusters.
func (s *Server) derive(parts ...string) string {
	return app.DeriveGUID(append([]string{s.cfg.Cluster}, parts...)...)
}

// refs is a relationship to several resources, in a request or an answer.
type refs struct {
	Data  []identifier `json:"data"`
	Links links        `json:"links,omitempty"`
}

// toMany is a relationship to several resources.
func toMany(guids []string) refs {
	data := []identifier{}
	for _, guid := range guids {
		data = append(data, identifier{guid})
	}
	return refs{Data: data}
}

func (r refs) guids() []string {
	var all []string
	for _, d := range r.Data {
		all = append(all, d.GUID)
	}
	return all
}

// selfLink returns the links of an answer that isn't a resource.
func (c *call) selfLink() links { return links{"self": c.link(c.r.URL.Path)} }

// with returns a copy of list that has v once, or not at all.
func with[T comparable](list []T, v T, present bool) []T {
	list = slices.DeleteFunc(slices.Clone(list), func(o T) bool { return o == v })
	if present {
		list = append(list, v)
	}
	return list
}

// first returns the first element for which wanted is true, or else a not-found error for the resource named by what.
func first[T any](all []T, what string, wanted func(T) bool) (found T, err error) {
	if i := slices.IndexFunc(all, wanted); i >= 0 {
		return all[i], nil
	}
	return found, notFound(what)
}

// checkName returns an error unless a resource can have the name.
func checkName(name string) error {
	switch {
	case strings.TrimSpace(name) == "":
		return unprocessable("Name can't be blank")
	case len(name) > 255 || strings.ContainsFunc(name, unicode.IsControl):
		return unprocessable("Name must have at most 255 characters, and no control characters")
	}
	return nil
}
