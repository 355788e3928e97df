package cloudfoundry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/internal/lazy"
)

const maxPage = 5000

// A page is the part of a list that a query asks for.
type page[T listable] struct {
	Pagination pagination `json:"pagination"`
	Resources  []T        `json:"resources"`
	Included   included   `json:"included,omitempty"`
}

type pagination struct {
	TotalResults int   `json:"total_results"`
	TotalPages   int   `json:"total_pages"`
	First        *link `json:"first"`
	Last         *link `json:"last"`
	Next         *link `json:"next"`
	Previous     *link `json:"previous"`
}

// pageOf returns a page of the resources that the query asks for, sorted as the query says.
func pageOf[T listable](c *call, all []T) (any, error) {
	all, err := filtered(c, all)
	size, err2 := number(c.query, "per_page", 50)
	current, err3 := number(c.query, "page", 1)
	if err := cmp.Or(err, err2, err3); err != nil {
		return nil, err
	}

	order := orderBy(c.query.Get("order_by"))
	slices.SortStableFunc(all, func(a, b T) int { return order(a.head(), b.head()) })
	pages := max(1, (len(all)+size-1)/size)
	linkTo := func(n int) *link {
		if n < 1 || n > pages {
			return nil
		}
		with := c.r.URL.Query()
		with.Set("page", strconv.Itoa(n))
		with.Set("per_page", strconv.Itoa(size))
		return new(c.link(c.r.URL.Path + "?" + with.Encode()))
	}

	first := min((current-1)*size, len(all))
	answer := page[T]{
		Pagination: pagination{len(all), pages, linkTo(1), linkTo(pages), linkTo(current + 1), linkTo(current - 1)},
		Resources:  orEmpty(all[first:min(first+size, len(all))]),
	}
	var shown []listable
	for _, r := range answer.Resources {
		shown = append(shown, r)
	}

	answer.Included, err = c.include(shown)
	return answer, err
}

// orderBy returns the comparison for a value of order_by, such as "-name". The default is the time of creation.
func orderBy(text string) func(a, b common) int {
	field, descending := strings.CutPrefix(text, "-")
	return func(a, b common) int {
		by := time.Time(a.CreatedAt).Compare(time.Time(b.CreatedAt))
		switch field {
		case "name":
			by = cmp.Compare(a.Name, b.Name)
		case "updated_at":
			by = time.Time(a.UpdatedAt).Compare(time.Time(b.UpdatedAt))
		}

		by = cmp.Or(by, cmp.Compare(a.Name, b.Name), cmp.Compare(a.GUID, b.GUID))
		if descending {
			return -by
		}
		return by
	}
}

func number(q url.Values, name string, otherwise int) (int, error) {
	text := q.Get(name)
	if text == "" {
		return otherwise, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > maxPage {
		return 0, badQuery("%s must be between 1 and %d", name, maxPage)
	}
	return n, nil
}

func badQuery(format string, args ...any) error {
	return &apiError{http.StatusBadRequest, 10005, "CF-BadQueryParameter", "The query parameter is invalid: " + fmt.Sprintf(format, args...)}
}

// filter returns the values that a query asks for, and whether it asks at all. An empty value in
// the query is a value, too.
func (c *call) filter(name string) (values []string, ok bool) {
	if !c.query.Has(name) {
		return nil, false
	}
	c.asked[name] = true
	for v := range strings.SplitSeq(c.query.Get(name), ",") {
		values = append(values, strings.ReplaceAll(v, "%2C", ","))
	}
	return values, true
}

// matches reports whether the query asks for one of the values, or doesn't say. Case only matters
// in paths.
func (c *call) matches(name string, values ...string) bool {
	wanted, ok := c.filter(name)
	return !ok || slices.ContainsFunc(values, func(v string) bool {
		return slices.ContainsFunc(wanted, func(w string) bool { return w == v || (name != "paths" && strings.EqualFold(w, v)) })
	})
}

// inSpace reports whether the query asks for a space and its organisation, or doesn't say.
func (c *call) inSpace(space string) bool {
	return c.matches("space_guids", space) && c.matches("organization_guids", c.orgOf(space))
}

// filtered applies the filters that all lists have. A filter that is unknown both here and to the handler is an error,
// because the client would go on with the wrong resources.
func filtered[T listable](c *call, all []T) ([]T, error) {
	for name := range c.query {
		keep := func(common) bool { return true }
		switch field, operator, _ := strings.Cut(strings.TrimSuffix(name, "]"), "["); field {
		case "page", "per_page", "order_by", "include", "fields":
		case "guids":
			keep = func(r common) bool { return c.matches(name, r.GUID) }
		case "names":
			keep = func(r common) bool { return c.matches(name, r.Name) }
		case "created_ats", "updated_ats":
			values, _ := c.filter(name)
			wanted, err := parseTimeFilter(operator, values)
			if err != nil {
				return nil, err
			}
			keep = func(r common) bool {
				return (field == "created_ats" && wanted(time.Time(r.CreatedAt))) || (field == "updated_ats" && wanted(time.Time(r.UpdatedAt)))
			}
		case "label_selector":
			s, err := parseSelector(c.query.Get(name))
			if err != nil {
				return nil, err
			}
			keep = func(r common) bool { return s.matches(r.Metadata.Labels) }
		default:
			if len(all) > 0 && !c.asked[name] {
				return nil, badQuery("Unknown query parameter(s): '%.100s'", name)
			}
		}
		all = slices.DeleteFunc(all, func(r T) bool { return !keep(r.head()) })
	}

	return all, nil
}

// parseTimeFilter returns a test for times, which it compares in whole seconds.
func parseTimeFilter(operator string, values []string) (func(time.Time) bool, error) {
	results, known := map[string][]int{"": {0}, "lt": {-1}, "lte": {-1, 0}, "gt": {1}, "gte": {0, 1}}[operator]
	var times []time.Time
	for _, v := range values {
		t, err := time.Parse(time.RFC3339, v)
		if err != nil || !known {
			return nil, badQuery("use times such as 2026-01-31T12:00:00Z, and the operators lt, lte, gt and gte")
		}
		times = append(times, t)
	}

	return func(at time.Time) bool {
		return slices.ContainsFunc(times, func(t time.Time) bool { return slices.Contains(results, cmp.Compare(at.Unix(), t.Unix())) })
	}, nil
}

// A selector chooses resources by their labels. All of its requirements must hold.
type selector []requirement

type requirement struct {
	key     string
	values  []string // nil: any
	negated bool
}

var requirementSyntax = lazy.Regexp(`^ *(?:!([\w./-]+)|([\w./-]+)(?:(==?|!=)([\w.-]*)| +(in|notin) +\(([\w., -]+)\))?) *(?:,|$)`)

// parseSelector parses text such as "env=prod,tier in (web,db),!old".
func parseSelector(text string) (selector, error) {
	var s selector
	for text != "" {
		m := requirementSyntax().FindStringSubmatch(text)
		if m == nil || len(s) == 50 {
			return nil, badQuery("Invalid label_selector value")
		}

		r := requirement{key: m[1] + m[2], negated: m[1] != "" || m[3] == "!=" || m[5] == "notin"}
		if m[3]+m[5] != "" {
			r.values = strings.Split(strings.ReplaceAll(m[4]+m[6], " ", ""), ",")
		}
		s = append(s, r)
		text = text[len(m[0]):]
	}

	return s, nil
}

func (s selector) matches(labels map[string]*string) bool {
	for _, r := range s {
		v := labels[r.key]
		if has := v != nil && (r.values == nil || slices.Contains(r.values, *v)); has == r.negated {
			return false
		}
	}
	return true
}

// included has the resources that an answer refers to, by the plural of their kind.
type included map[string][]listable

// withIncluded returns a single resource, with the related resources that the query asks for.
func (c *call) withIncluded(r listable) (any, error) {
	more, err := c.include([]listable{r})
	if err != nil || more == nil {
		return r, err
	}
	own, err := json.Marshal(r)
	others, err2 := json.Marshal(more)
	return json.RawMessage(fmt.Appendf(bytes.TrimSuffix(own, []byte("}")), `,"included":%s}`, others)), cmp.Or(err, err2)
}

// include returns the resources related to own that the query asks for, as in include=space.organization or
// fields[space], or nil if the query has no such parameter.
func (c *call) include(own []listable) (included, error) {
	wanted, _ := c.filter("include")
	for name := range c.query {
		if path, ok := strings.CutPrefix(name, "fields["); ok {
			wanted = append(wanted, strings.TrimSuffix(path, "]"))
		}
	}
	if len(wanted) == 0 {
		return nil, nil
	}

	all := included{}
	seen := map[string]listable{}
	for _, path := range wanted {
		from := own
		for kind := range strings.SplitSeq(path, ".") {
			var next []listable
			list := orEmpty(all[kind+"s"])
			for _, r := range from {
				other := r.head().Relationships[kind].Data
				if other == nil {
					continue
				}

				if seen[other.GUID] == nil {
					found, err := c.related(kind, other.GUID)
					if isNotFound(err) {
						continue
					} else if err != nil {
						return nil, err
					}
					seen[other.GUID] = found
					list = append(list, found)
				}
				next = append(next, seen[other.GUID])
			}

			all[kind+"s"] = list
			from = next
		}
	}

	return all, nil
}

func (c *call) related(kind, guid string) (listable, error) {
	switch kind {
	case "app":
		a, err := c.app(guid)
		return c.appResource(a), err
	case "space":
		s, err := c.space(guid)
		return c.spaceResource(s), err
	case "organization":
		o, err := c.org(guid)
		return c.orgResource(o), err
	case "domain":
		d, err := c.domain(guid)
		return c.domainResource(d), err
	case "user":
		u, err := c.user(guid, "")
		return c.userResource(u), err
	case "service_instance":
		s, err := c.service(guid)
		return c.serviceResource(s), err
	case "service_plan":
		t, err := c.plan(guid)
		return c.planResource(t), err
	case "service_offering":
		t, err := c.offering(guid)
		return c.offeringResource(t), err
	case "service_broker":
		return c.brokerResource(), nil
	}

	return nil, badQuery("Invalid included resource: '%s'", kind)
}
