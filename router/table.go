package router

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync/atomic"

	"lattice/app"
)

// maxHostLen is the maximum length of a host name in bytes (RFC 1035).
const maxHostLen = 255

// A Table maps hosts and paths to instances, and is immutable; a TableBuilder creates new tables. A table may only be
// used by a single Router, which stores load-balancing state in the routes.
type Table struct {
	seed          maphash.Seed
	exactHosts    hostShards // by host
	wildcardHosts hostShards // by the part after "*."; nil: no wildcards
	routeCount    int
	guardedCount  int // routes with access rules or a password

	// stopped has the project for each host of a stopped app. Wildcards are in it without their star.
	stopped map[string]string

	// The difference to the parent table, if a TableBuilder made this table.
	id, parent     *tableID
	added, removed []*Route
}

// The address of a tableID identifies a table without keeping it in memory.
type tableID struct{ _ byte }

// hostShards is a map from host to routes, split by hash into shardCount maps.
// A modified copy of a table shares all shards that didn't change.
type hostShards []map[string]*hostRoutes

const shardCount = 1 << 10

// A Route is a host and path prefix with the instances that serve matching requests.
type Route struct {
	Host     string         // lower case; "*.x.y" matches one or more labels before x.y
	Path     string         // prefix of whole path segments, without a trailing slash; empty: all paths
	Apps     []string       // names of the apps with this route, sorted
	Backends []*app.Backend // sorted by app and index; empty: no instance is healthy

	awaited    bool           // without Backends: requests wait for the first backend
	forkOf     string         // the parent, if the Apps belong to a fork
	sleepPaths []string       // of all Apps, see app.Routing
	Policy     *Policy        // nil: the route has no options
	nextTurn   *atomic.Uint64 // for round robin; shared with later versions of the route
	upstreams  atomic.Pointer[[]*Upstream]
	budget     *projectBudget // set when the table is put into service

	redirectHost string // the host to which requests are redirected; empty: none
}

// newTable returns an empty table.
func newTable() *Table {
	return &Table{seed: maphash.MakeSeed(), exactHosts: make(hostShards, shardCount), id: new(tableID)}
}

// Routes returns all routes, sorted by host and path. The caller must not modify the routes.
func (t *Table) Routes() []*Route {
	all := make([]*Route, 0, t.routeCount)
	for _, s := range []hostShards{t.exactHosts, t.wildcardHosts} {
		for _, shard := range s {
			for _, h := range shard {
				all = h.appendTo(all)
			}
		}
	}

	slices.SortFunc(all, func(a, b *Route) int {
		return cmp.Or(strings.Compare(a.Host, b.Host), strings.Compare(a.Path, b.Path))
	})
	return all
}

// Lookup returns the route for the Host header of a request, with or without a port, and the unescaped path, or nil if
// no route matches. An exact host takes precedence over a wildcard, a longer wildcard over a shorter wildcard, and a
// longer path over a shorter path. Hosts without a matching path are skipped.
func (t *Table) Lookup(host, path string) *Route {
	var buf [maxHostLen]byte
	h := normalizeHost(&buf, host)
	if r := t.exactHosts.get(t.seed, h).match(path); r != nil {
		return r
	}
	if t.wildcardHosts == nil {
		return nil
	}

	for i := 1; i < len(h); i++ { // from 1: a wildcard matches at least one character
		if h[i] != '.' {
			continue
		}
		if r := t.wildcardHosts.get(t.seed, h[i+1:]).match(path); r != nil {
			if keeper := t.keeperOf(h, i); keeper != "" && keeper != app.ProjectOf(r.Apps[0]) {
				return nil
			}
			return r
		}
	}

	return nil
}

// get returns the routes of a host, or nil.
func (s hostShards) get(seed maphash.Seed, host []byte) *hostRoutes {
	// string(host) as a map key doesn't allocate.
	return s[maphash.Bytes(seed, host)%shardCount][string(host)]
}

// normalizeHost writes host to buf in the form used by tables: lower case,
// without a port or a trailing dot. The result is empty if host is not a valid
// host name.
func normalizeHost(buf *[maxHostLen]byte, host string) []byte {
	end := len(host)
	if strings.HasPrefix(host, "[") { // an IPv6 address
		end = strings.IndexByte(host, ']') + 1
	} else if i := strings.IndexByte(host, ':'); i >= 0 {
		end = i
	}

	host = strings.TrimSuffix(host[:end], ".")
	if len(host) > maxHostLen {
		return nil
	}

	for i := range len(host) {
		c := host[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		buf[i] = c
	}
	return buf[:len(host)]
}

// hostRoutes are the routes of one host.
type hostRoutes struct {
	catchAll    *Route            // without a path; may be nil
	paths       map[string]*Route // by Path; may be nil
	longestPath int               // length of the longest key of paths
	guarded     []guardedRoute    // replaced, never modified
	owner       *tableID          // the only table that may modify these routes
}

// match returns the route with the longest prefix of path. At most longestPath bytes are examined, so that clients
// can't slow down lookups with long paths.
func (h *hostRoutes) match(path string) *Route {
	if h == nil {
		return nil
	}

	if len(h.paths) > 0 {
		end := len(path)
		if end > h.longestPath {
			end = strings.LastIndexByte(path[:h.longestPath+1], '/')
		}

		for end > 0 {
			if r := h.paths[path[:end]]; r != nil {
				return r
			}
			end = strings.LastIndexByte(path[:end], '/')
		}
	}

	return h.catchAll
}

// get returns the route with exactly this Path, or nil.
func (h *hostRoutes) get(path string) *Route {
	if h == nil {
		return nil
	}
	if path == "" {
		return h.catchAll
	}
	return h.paths[path]
}

func (h *hostRoutes) appendTo(all []*Route) []*Route {
	if h.catchAll != nil {
		all = append(all, h.catchAll)
	}
	for _, r := range h.paths {
		all = append(all, r)
	}
	return all
}

// get returns the route with exactly this Host and Path, or nil.
func (t *Table) get(host, path string) *Route {
	suffix, wild := strings.CutPrefix(host, "*.")
	if !wild {
		return t.exactHosts[maphash.String(t.seed, host)%shardCount][host].get(path)
	}
	if t.wildcardHosts == nil {
		return nil
	}
	return t.wildcardHosts[maphash.String(t.seed, suffix)%shardCount][suffix].get(path)
}
