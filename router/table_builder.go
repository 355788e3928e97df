package router

import (
	"encoding/binary"
	"encoding/json"
	"hash/maphash"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"lattice/app"
)

// A TableBuilder builds the route table from the apps and their instances. Building works incrementally: the time to
// build a table depends on the changes and not on the number of routes. A TableBuilder is not safe for concurrent use.
//
// A route has the instances that are healthy, ready and not stopping, at most one per index. Apps without such an
// instance keep their routes, with no backends, unless stopped. If several apps have the same host and path, the route
// has the instances of all these apps, except at ports of the router (table_ports.go) and across projects
// (table_contest.go).
type TableBuilder struct {
	domain  string
	ports   Ports
	local   func(cell string) bool
	seed    maphash.Seed
	scratch fingerprinter

	table *Table            // last result of Table
	edit  *tableEdit        // the next table; nil if there are no changes
	dirty map[routeKey]bool // routes that were changed in edit
	apps  map[string]*builtApp

	contested map[routeKey][]string // all apps of the routes that some of them don't serve

	stopped        map[string][]string // the hosts of stopped apps, by app
	stoppedChanged bool                // since the last table
}

// A routeKey identifies a route.
type routeKey struct{ host, path string }

// A builtApp is an app as it is in the table.
type builtApp struct {
	fingerprint uint64 // of everything that routes was built from
	routes      []appRoute
	defaultHost string     // the host of the primary port; empty if the app has no default routes
	forkOf      string     // app.Status.ForkOf
	forkLogin   *forkLogin // may be nil
}

// NewTableBuilder returns a TableBuilder without apps. domain is appended to hosts without a dot. ports are the
// router's ports. local reports whether a cell runs on this host, where the router can connect directly to the
// addresses of the containers; nil means that no cell is local.
func NewTableBuilder(domain string, ports Ports, local func(cell string) bool) *TableBuilder {
	if local == nil {
		local = func(string) bool { return false }
	}
	return &TableBuilder{
		domain:    domain,
		ports:     ports,
		local:     local,
		seed:      maphash.MakeSeed(),
		table:     newTable(),
		dirty:     make(map[routeKey]bool),
		apps:      make(map[string]*builtApp),
		contested: make(map[routeKey][]string),
		stopped:   make(map[string][]string),
	}
}

// Table returns the current table, which is the same as before if nothing has changed.
func (b *TableBuilder) Table() *Table {
	if b.edit == nil {
		return b.table
	}

	t := b.edit.Table
	if b.stoppedChanged {
		t.stopped = b.stoppedProjects()
		b.stoppedChanged = false
	}

	for key := range b.dirty {
		if old := b.table.get(key.host, key.path); old != nil {
			t.removed = append(t.removed, old)
		}
		if updated := t.get(key.host, key.path); updated != nil {
			t.added = append(t.added, updated)
		}
	}

	b.table = t
	b.edit = nil
	clear(b.dirty)
	return t
}

// Set adds or updates an app.
func (b *TableBuilder) Set(s *app.Status) {
	fingerprint := b.fingerprint(s)
	built := b.apps[s.App.Name]
	if built == nil {
		built = &builtApp{}
		b.apps[s.App.Name] = built
	} else if built.fingerprint == fingerprint {
		return
	}

	before := built.routes
	built.fingerprint = fingerprint
	built.routes = appRoutes(s, b.domain, b.ports, b.local)
	built.forkOf = s.ForkOf
	built.defaultHost = ""
	if s.App.HasDefaultRoutes() {
		built.defaultHost = qualifyHost(s.App.DefaultHost(0), b.domain)
	}

	formerLogin := built.forkLogin
	built.forkLogin = newForkLogin(s, b.domain, formerLogin)
	b.updateRoutes(s.App.Name, before, built.routes, built.forkLogin != formerLogin)
	b.setStopped(s.App.Name, stoppedHosts(s, b.domain))
}

// Remove removes an app. An unknown name is ignored.
func (b *TableBuilder) Remove(name string) {
	if built := b.apps[name]; built != nil {
		before := built.routes
		delete(b.apps, name)
		b.updateRoutes(name, before, nil, false)
		b.setStopped(name, nil)
	}
}

// updateRoutes rebuilds the routes of an app that differ between before and after, or all of them if its fork has a new login.
func (b *TableBuilder) updateRoutes(name string, before, after []appRoute, hasNewLogin bool) {
	for i := range before {
		if now := findAppRoute(after, before[i].host, before[i].path); now != nil {
			reuseBackends(now.backends, before[i].backends)
		} else {
			b.rebuildRoute(before[i].host, before[i].path, name)
		}
	}

	for i := range after {
		old := findAppRoute(before, after[i].host, after[i].path)
		if hasNewLogin || old == nil || old.awaited != after[i].awaited || old.reserved != after[i].reserved ||
			old.redirectHost != after[i].redirectHost ||
			!reflect.DeepEqual(old.options, after[i].options) || !slices.Equal(old.sleepPaths, after[i].sleepPaths) ||
			!slices.EqualFunc(old.backends, after[i].backends, func(a, b *app.Backend) bool { return *a == *b }) {
			b.rebuildRoute(after[i].host, after[i].path, name)
		}
	}
}

// reuseBackends replaces backends by equal backends from old, which the router keeps anyway. Both lists should be
// sorted by index; otherwise fewer matches are found.
func reuseBackends(backends, old []*app.Backend) {
	for i, b := range backends {
		for len(old) > 0 && old[0].Index < b.Index {
			old = old[1:]
		}
		if len(old) > 0 && *old[0] == *b {
			backends[i] = old[0]
		}
	}
}

func findAppRoute(routes []appRoute, host, path string) *appRoute {
	for i := range routes {
		if routes[i].host == host && routes[i].path == path {
			return &routes[i]
		}
	}
	return nil
}

func (b *TableBuilder) beginEdit() {
	if b.edit == nil {
		edit := editTable(b.table)
		b.edit = &edit
	}
}

// rebuildRoute rebuilds a route from all its apps, after the app with this name has added, changed or removed the
// route.
func (b *TableBuilder) rebuildRoute(host, path, name string) {
	b.beginEdit()
	b.dirty[routeKey{host, path}] = true
	r := &Route{Host: host, Path: path, nextTurn: new(atomic.Uint64)}
	names := b.contested[routeKey{host, path}]
	old := b.edit.get(host, path)
	if old != nil {
		r.nextTurn = old.nextTurn
		if names == nil {
			names = old.Apps
		}
	}

	names = slices.Clone(names)
	if at, found := slices.BinarySearch(names, name); !found {
		names = slices.Insert(names, at, name)
	}
	if isPortHost(host) {
		names = b.firstApp(host)
	}

	for _, n := range b.oneProject(routeKey{host, path}, names) {
		r.addApp(n, findAppRoute(b.apps[n].routes, host, path), b.apps[n].forkLogin)
		r.forkOf = b.apps[n].forkOf
	}
	if old != nil {
		r.Policy = r.Policy.reuseIfSame(old.Policy)
	}
	if len(r.Apps) > 0 {
		b.edit.put(r)
	} else if old != nil {
		b.edit.remove(host, path)
	}
}

// fingerprint returns a hash of everything that appRoutes depends on.
func (b *TableBuilder) fingerprint(s *app.Status) uint64 {
	f := &b.scratch
	f.buf = f.buf[:0]
	f.number(len(s.App.Ports))
	for _, p := range s.App.Ports {
		f.number(p)
	}

	f.options(s.App.Access.Apply(nil))
	f.text(s.ForkKey + strings.Join(s.ForkAuth, "\n"))
	f.flag(s.App.NoRoutes)
	f.text(s.App.HostLabel)
	f.flag(s.Awaited)
	f.flag(s.App.Stopped)
	f.flag(s.PortsClosed)
	f.number(len(s.App.SleepPaths))
	for _, path := range s.App.SleepPaths {
		f.text(path)
	}

	f.number(len(s.App.Routes))
	for _, r := range s.App.Routes {
		f.text(r.Host)
		f.text(r.Path)
		f.number(r.Port)
		f.options(r.Options)
	}

	f.number(len(s.App.PortRoutes))
	for _, r := range s.App.PortRoutes {
		f.text(r.String())
		f.number(int(s.App.RouterPorts[r.ExternalPort].UnixNano()))
	}

	for i := range s.Instances {
		f.instance(&s.Instances[i])
	}
	return maphash.Bytes(b.seed, f.buf)
}

// A fingerprinter encodes values unambiguously.
type fingerprinter struct{ buf []byte }

func (f *fingerprinter) number(n int) { f.buf = binary.AppendVarint(f.buf, int64(n)) }

func (f *fingerprinter) text(s string) {
	f.number(len(s))
	f.buf = append(f.buf, s...)
}

func (f *fingerprinter) flag(b bool) {
	if b {
		f.buf = append(f.buf, 1)
	} else {
		f.buf = append(f.buf, 0)
	}
}

func (f *fingerprinter) options(o *app.RouteOptions) {
	if o == nil {
		f.text("")
		return
	}
	text, _ := json.Marshal(o) // can't fail for this type
	f.text(string(text))
}

func (f *fingerprinter) instance(in *app.Instance) {
	f.flag(in.Started())
	for _, b := range []bool{in.Unready, in.Health != "", in.NotListening, in.Draining, in.Stopping, in.Stray, in.StopsWhenIdle()} {
		f.flag(b)
	}

	for _, s := range []string{in.ID, in.App, in.GUID, in.Cell, in.IP, in.Host} {
		f.text(s)
	}

	f.number(in.Index)
	f.buf = binary.AppendUvarint(f.buf, in.Revision)
	f.buf = binary.AppendVarint(f.buf, in.Since.UnixNano())
	f.number(len(in.Ports))
	for _, p := range in.Ports {
		f.number(p.Container)
		f.number(p.Host)
	}
}
