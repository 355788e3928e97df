package router

// Swap replaces the route table. Open requests are not affected. Routes that are in both tables keep their round-robin
// position, and their rate limits if their options are unchanged. Connections to instances that are no longer in the
// table are closed once idle.
func (r *Router) Swap(t *Table) {
	r.mu.Lock()
	unused := r.applyTable(r.table.Load(), t)
	r.table.Store(t)
	r.mu.Unlock()
	r.changed.Notify()
	for _, up := range unused {
		up.closeIdle()
	}
}

// applyTable prepares t to replace old, by connecting t's routes with their upstreams and statistics, and returns the
// upstreams that t no longer uses. r.mu must be held.
func (r *Router) applyTable(old, t *Table) (unused []*Upstream) {
	added, removed, carryState := t.diff(old)
	for _, route := range added {
		if old := old.get(route.Host, route.Path); carryState && old != nil {
			route.nextTurn.Store(old.nextTurn.Load())
			route.Policy = route.Policy.reuseIfSame(old.Policy)
		}
		if route.budget == nil {
			route.budget = r.budgetOf(route)
		}

		r.retainStats(route)
		ups := r.Retain(route.Backends)
		for _, up := range ups {
			if up.appStats == nil {
				up.appStats = r.appStats[up.backend.App]
			}
		}
		route.upstreams.Store(&ups)
	}

	var before []*Upstream
	for _, route := range removed {
		r.releaseStats(route)
		before = append(before, *route.upstreams.Load()...)
	}
	return r.Release(before)
}

// diff returns the routes that changed from old to t. carryState is true if the state of the old routes must be copied
// to the new routes, which a TableBuilder does itself.
func (t *Table) diff(old *Table) (added, removed []*Route, carryState bool) {
	switch {
	case t == old:
		return nil, nil, false
	case t.parent != nil && t.parent == old.id:
		return t.added, t.removed, false
	}
	return t.Routes(), old.Routes(), true
}
