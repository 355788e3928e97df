package cloudfoundry

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const maxPage = 5000

// list returns a page of the resources that the query asks for, sorted as the query says.
func (c *call) list(all []resource) (any, error) {
	all, err := c.filtered(all)
	if err != nil {
		return nil, err
	}
	q := c.query
	order, descending := strings.CutPrefix(q.Get("order_by"), "-")
	slices.SortStableFunc(all, func(a, b resource) int {
		by := a.created.Compare(b.created)
		switch order {
		case "name":
			by = cmp.Compare(a.name, b.name)
		case "updated_at":
			by = a.updated.Compare(b.updated)
		}
		by = cmp.Or(by, cmp.Compare(a.name, b.name), cmp.Compare(a.guid, b.guid))
		if descending {
			return -by
		}
		return by
	})
	size, err := number(q, "per_page", 50)
	if err != nil {
		return nil, err
	}
	page, err := number(q, "page", 1)
	if err != nil {
		return nil, err
	}
	pages := max(1, (len(all)+size-1)/size)
	link := func(n int) any {
		if n < 1 || n > pages {
			return nil
		}
		with := c.r.URL.Query()
		with.Set("page", strconv.Itoa(n))
		with.Set("per_page", strconv.Itoa(size))
		return object{"href": c.url(c.r.URL.Path + "?" + with.Encode())}
	}
	first := min((page-1)*size, len(all))
	shown := []object{}
	for _, r := range all[first:min(first+size, len(all))] {
		shown = append(shown, r.body)
	}
	answer := object{
		"pagination": object{
			"total_results": len(all), "total_pages": pages,
			"first": link(1), "last": link(pages), "next": link(page + 1), "previous": link(page - 1),
		},
		"resources": shown,
	}
	return answer, c.include(answer, shown)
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
		return slices.ContainsFunc(wanted, func(w string) bool { return w == v || name != "paths" && strings.EqualFold(w, v) })
	})
}

// inSpace reports whether the query asks for a space and its organisation, or doesn't say.
func (c *call) inSpace(space string) bool {
	return c.matches("space_guids", space) && c.matches("organization_guids", c.orgOf(space))
}

// filtered applies the filters that all lists have. One that neither it nor the handler knows is an
// error: the client would go on with the wrong resources.
func (c *call) filtered(all []resource) ([]resource, error) {
	for name := range c.query {
		keep := func(resource) bool { return true }
		switch field, operator, _ := strings.Cut(strings.TrimSuffix(name, "]"), "["); field {
		case "page", "per_page", "order_by", "include", "fields":
		case "guids":
			keep = func(r resource) bool { return c.matches(name, r.guid) }
		case "names":
			keep = func(r resource) bool { return c.matches(name, r.name) }
		case "created_ats", "updated_ats":
			values, _ := c.filter(name)
			wanted, err := parseTimeFilter(operator, values)
			if err != nil {
				return nil, err
			}
			keep = func(r resource) bool {
				return field == "created_ats" && wanted(r.created) || field == "updated_ats" && wanted(r.updated)
			}
		case "label_selector":
			s, err := parseSelector(c.query.Get(name))
			if err != nil {
				return nil, err
			}
			keep = func(r resource) bool {
				m, _ := r.body["metadata"].(metadata)
				return s.matches(m.Labels)
			}
		default:
			if len(all) > 0 && !c.asked[name] {
				return nil, badQuery("Unknown query parameter(s): '%.100s'", name)
			}
		}
		all = slices.DeleteFunc(all, func(r resource) bool { return !keep(r) })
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

var requirementSyntax = regexp.MustCompile(`^ *(?:!([\w./-]+)|([\w./-]+)(?:(==?|!=)([\w.-]*)| +(in|notin) +\(([\w., -]+)\))?) *(?:,|$)`)

// parseSelector parses text such as "env=prod,tier in (web,db),!old".
func parseSelector(text string) (selector, error) {
	var s selector
	for text != "" {
		m := requirementSyntax.FindStringSubmatch(text)
		if m == nil || len(s) == 50 {
			return nil, badQuery("Invalid label_selector value")
		}
		r := requirement{key: m[1] + m[2], negated: m[1] != "" || m[3] == "!=" || m[5] == "notin"}
		if m[3]+m[5] != "" {
			r.values = strings.Split(strings.ReplaceAll(m[4]+m[6], " ", ""), ",")
		}
		s, text = append(s, r), text[len(m[0]):]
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

// withIncluded returns a single resource, with those that the query wants to have included.
func (c *call) withIncluded(r resource) (any, error) {
	return r.body, c.include(r.body, []object{r.body})
}

// include adds to an answer the resources that its own are related to, if the query asks for them, as
// in include=space.organization or fields[space].
func (c *call) include(answer object, own []object) error {
	paths, _ := c.filter("include")
	for name := range c.query {
		if path, ok := strings.CutPrefix(name, "fields["); ok {
			paths = append(paths, strings.TrimSuffix(path, "]"))
		}
	}
	if len(paths) == 0 {
		return nil
	}
	included, seen := map[string][]object{}, map[string]object{}
	for _, path := range paths {
		from := own
		for kind := range strings.SplitSeq(path, ".") {
			var next []object
			list := append([]object{}, included[kind+"s"]...)
			for _, body := range from {
				guid := relatedGUID(body, kind)
				if guid != "" && seen[guid] == nil {
					r, err := c.related(kind, guid)
					if isNotFound(err) {
						continue
					} else if err != nil {
						return err
					}
					seen[guid], list = r.body, append(list, r.body)
				}
				next = append(next, seen[guid])
			}
			included[kind+"s"], from = list, next
		}
	}
	answer["included"] = included
	return nil
}

// relatedGUID returns the resource of a kind that another one is related to, or "".
func relatedGUID(body object, kind string) string {
	for _, key := range []string{"relationships", kind, "data"} {
		body, _ = body[key].(object)
	}
	guid, _ := body["guid"].(string)
	return guid
}

func (c *call) related(kind, guid string) (resource, error) {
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
	}
	return resource{}, badQuery("Invalid included resource: '%s'", kind)
}
