package router

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A tableEdit is a new table that can still be modified, and shares the unmodified parts of the base table
// (copy-on-write).
type tableEdit struct {
	*Table
	ownShards map[*map[string]*hostRoutes]bool // copied already
}

// editTable returns a copy of t to edit.
func editTable(t *Table) tableEdit {
	next := &Table{
		seed:          t.seed,
		exactHosts:    slices.Clone(t.exactHosts),
		wildcardHosts: slices.Clone(t.wildcardHosts),
		routeCount:    t.routeCount,
		guardedCount:  t.guardedCount,
		stopped:       t.stopped,
		id:            new(tableID),
		parent:        t.id,
	}
	return tableEdit{next, make(map[*map[string]*hostRoutes]bool)}
}

// put adds r, or replaces the route with the same host and path.
func (e *tableEdit) put(r *Route) {
	shard, key := e.shard(r.Host)
	h := e.editableHost((*shard)[key])
	(*shard)[key] = h
	if h.get(r.Path) == nil {
		e.routeCount++
	}

	e.setGuard(h, r.Path, r)
	if r.Path == "" {
		h.catchAll = r
		return
	}
	if h.paths == nil {
		h.paths = make(map[string]*Route, 1)
	}
	h.paths[r.Path] = r
	h.longestPath = max(h.longestPath, len(r.Path))
}

// remove removes a route, which must exist.
func (e *tableEdit) remove(host, path string) {
	shard, key := e.shard(host)
	h := e.editableHost((*shard)[key])
	(*shard)[key] = h
	e.routeCount--
	e.setGuard(h, path, nil)

	if path == "" {
		h.catchAll = nil
	} else {
		delete(h.paths, path)
		h.longestPath = 0
		for p := range h.paths {
			h.longestPath = max(h.longestPath, len(p))
		}
	}
	if h.catchAll == nil && len(h.paths) == 0 {
		delete(*shard, key)
	}
}

// setGuard updates h.guarded for the route r, which replaces the route with this path. A nil r removes the route.
func (e *tableEdit) setGuard(h *hostRoutes, path string, r *Route) {
	e.guardedCount -= len(h.guarded)
	h.guarded = slices.DeleteFunc(slices.Clone(h.guarded), func(g guardedRoute) bool { return g.Path == path })
	if r != nil && r.Policy != nil && r.Policy.options.Restricts() {
		h.guarded = append(h.guarded, guardedRoute{r, readPath(nil, path).segments})
	}
	e.guardedCount += len(h.guarded)
}

// shard returns the shard of a host, copied if necessary to allow changes, and the key of the host in that shard.
func (e *tableEdit) shard(host string) (*map[string]*hostRoutes, string) {
	s := e.exactHosts
	key, wild := strings.CutPrefix(host, "*.")
	if wild {
		if e.wildcardHosts == nil {
			e.wildcardHosts = make(hostShards, shardCount)
		}
		s = e.wildcardHosts
	}

	shard := &s[maphash.String(e.seed, key)%shardCount]
	if !e.ownShards[shard] {
		e.ownShards[shard] = true
		*shard = maps.Clone(*shard)
		if *shard == nil {
			*shard = make(map[string]*hostRoutes, 1)
		}
	}
	return shard, key
}

// editableHost returns h if it belongs to this table, and otherwise a copy. h
// may be nil.
func (e *tableEdit) editableHost(h *hostRoutes) *hostRoutes {
	switch {
	case h == nil:
		return &hostRoutes{owner: e.id}
	case h.owner == e.id:
		return h
	}
	return &hostRoutes{h.catchAll, maps.Clone(h.paths), h.longestPath, h.guarded, e.id}
}

// An appRoute is the contribution of one app to the route with this host and
// path. Several apps can share a route.
type appRoute struct {
	host, path string
	options    *app.RouteOptions
	backends   []*app.Backend
	since      time.Time // see hostRule
	awaited    bool      // Status.Awaited
	reserved   bool      // the route serves nothing; see reserveHosts
	sleepPaths []string

	redirectHost string // see hostRule
}

// addApp adds an app to the route. See mergeOptions for which options apply.
func (r *Route) addApp(name string, ar *appRoute, login *forkLogin) {
	r.Apps = append(r.Apps, name)
	r.Backends = append(r.Backends, ar.backends...)
	r.sleepPaths = append(r.sleepPaths, ar.sleepPaths...)
	r.redirectHost = cmp.Or(r.redirectHost, ar.redirectHost)
	r.awaited = r.awaited || ar.awaited
	if r.Policy == nil {
		r.Policy = newPolicy(ar.options, login)
	} else if ar.options.Restricts() {
		r.Policy = newPolicy(mergeOptions(r.Policy.options, ar.options), login)
	}
}

// mergeOptions returns the options for a route that is defined twice: the first that restrict access, or else the first.
// They also get each kind of restriction that only the second have. Either may be nil, and neither is modified.
func mergeOptions(first, second *app.RouteOptions) *app.RouteOptions {
	if first == nil || (!first.Restricts() && second.Restricts()) {
		return second
	}
	if !second.Restricts() {
		return first
	}

	o := *first
	if len(o.BasicAuth) == 0 {
		o.BasicAuth = second.BasicAuth
	}
	if len(o.AllowedIPs) == 0 {
		o.AllowedIPs = second.AllowedIPs
	}
	if o.RateLimit == "" {
		o.RateLimit = second.RateLimit
		o.RateBurst = second.RateBurst
	}
	if o.ClientRateLimit == "" {
		o.ClientRateLimit = second.ClientRateLimit
		o.ClientRateBurst = second.ClientRateBurst
	}

	o.RedirectHTTPS = o.RedirectHTTPS || second.RedirectHTTPS
	return &o
}
