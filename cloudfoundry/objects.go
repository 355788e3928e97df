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

// An object is JSON in a response.
type object = map[string]any

// A resource is an object that can be listed.
type resource struct {
	guid, name       string
	created, updated time.Time
	body             object
}

// newResource adds the fields that all resources have. links are paths below /v3, by name.
func (c *call) newResource(kind, guid, name string, created, updated time.Time, m metadata, links map[string]string, body object) resource {
	if created.IsZero() {
		created = apiStart
	}
	if updated.IsZero() {
		updated = created
	}
	all := object{"self": object{"href": c.url("/v3/" + kind + "/" + guid)}}
	for link, path := range links {
		all[link] = object{"href": c.url("/v3/" + path)}
		if strings.Contains(path, "/actions/") || strings.HasSuffix(path, "/upload") {
			all[link].(object)["method"] = http.MethodPost
		}
	}
	body["guid"], body["created_at"], body["updated_at"], body["links"] = guid, stamp(created), stamp(updated), all
	body["metadata"] = metadata{}.merge(m)
	if name != "" {
		body["name"] = name
	}
	return resource{guid, name, created, updated, body}
}

// stamp formats a time as Cloud Foundry does.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05Z") }

// to is a relationship to another resource; an empty GUID is none.
func to(guid string) object {
	if guid == "" {
		return object{"data": nil}
	}
	return object{"data": object{"guid": guid}}
}

// ref is a relationship in a request.
type ref struct {
	Data struct {
		GUID string `json:"guid"`
	} `json:"data"`
}

// url returns the absolute URL of a path, at the address that the client used.
func (c *call) url(path string) string {
	scheme := "https"
	if c.r.TLS == nil {
		scheme = cmp.Or(c.r.Header.Get("X-Forwarded-Proto"), "http")
	}
	return scheme + "://" + c.r.Host + path
}

// derive returns the GUID of something that has no stored GUID. It is the same for the same parts,
// and another one in each cluster.
func (s *Server) derive(parts ...string) string {
	return app.DeriveGUID(append([]string{s.cfg.Cluster}, parts...)...)
}

// toMany is a relationship to several resources.
func toMany(guids []string) object {
	data := []object{}
	for _, guid := range guids {
		data = append(data, object{"guid": guid})
	}
	return object{"data": data}
}

// refs is a relationship to several resources in a request.
type refs struct {
	Data []struct {
		GUID string `json:"guid"`
	} `json:"data"`
}

func (r refs) guids() []string {
	var all []string
	for _, d := range r.Data {
		all = append(all, d.GUID)
	}
	return all
}

// selfLink returns the links of an answer that isn't a resource.
func (c *call) selfLink() object { return object{"self": object{"href": c.url(c.r.URL.Path)}} }

// with returns a copy of list that has v once, or not at all.
func with[T comparable](list []T, v T, present bool) []T {
	list = slices.DeleteFunc(slices.Clone(list), func(o T) bool { return o == v })
	if present {
		list = append(list, v)
	}
	return list
}

// first returns the first element that is wanted. Without one, the error is that what wasn't found.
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
