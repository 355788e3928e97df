package routesync

import (
	"context"

	"lattice/app"
	"lattice/app/wire"
)

// followInstances applies changes of the cell's own instances until ctx is
// done. This is faster than through the brain, and works while the brain is
// down.
func (rs *Sync) followInstances(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-rs.InstancesChanged:
		}
		rs.readInstances()
	}
}

// readInstances applies the current state of the cell's instances.
func (rs *Sync) readInstances() {
	rs.cellMu.Lock()
	defer rs.cellMu.Unlock()
	rs.applyInstances(rs.cellInstances())
}

// mayBeBehind reports whether r has a running instance of this cell that looked different when last read. On a busy
// machine, news can get here through the brain before followInstances sees the change. The older state would then
// override the news, and requests that wait for the instance would fail.
func (rs *Sync) mayBeBehind(r wire.RouteUpdate) bool {
	rs.cellMu.Lock() // the first reading may be under way
	defer rs.cellMu.Unlock()

	rs.mu.Lock()
	defer rs.mu.Unlock()

	if !rs.localKnown {
		return false
	}

	for _, a := range r.Apps {
		for i := range a.Instances {
			sent := &a.Instances[i]
			if sent.Cell != rs.id || !sent.Instance().Started() {
				continue
			}
			if in := rs.local[sent.ID]; !in.Started() || in.GUID != sent.GUID || in.Unready != sent.Unready ||
				in.NotListening != sent.NotListening {
				return true
			}
		}
	}

	return false
}

// applyInstances updates the apps whose local instances have changed.
func (rs *Sync) applyInstances(all []app.Instance) {
	isHere := make(map[string]bool, len(all))
	changed := map[string]bool{}

	rs.mu.Lock()
	defer rs.mu.Unlock()

	if rs.local == nil {
		rs.local = make(map[string]app.Instance, len(all))
	}

	for i := range all {
		in := &all[i]
		if was := rs.local[in.ID]; !in.SameRoutes(&was) || !sameNetworking(in, &was) {
			changed[in.App] = true
		}
		isHere[in.ID] = true
		rs.local[in.ID] = *in // in place, because a new map would allocate each instance again
	}

	for id := range rs.local {
		if !isHere[id] {
			changed[rs.local[id].App] = true
			delete(rs.local, id)
		}
	}

	first := !rs.localKnown
	rs.localKnown = true
	if !first && len(changed) == 0 {
		return
	}

	for name, a := range rs.apps {
		if first || changed[name] {
			rs.setApp(a)
		}
	}

	if len(rs.apps) > 0 && rs.Ingress != nil {
		rs.swapTable()
	} else {
		rs.Network.changed.Notify()
	}
}

// sameNetworking reports whether two states of an instance agree in what the private network needs besides the routes.
func sameNetworking(a, b *app.Instance) bool {
	return a.SharesNetwork == b.SharesNetwork && a.Fork == b.Fork && (a.Task == nil) == (b.Task == nil) &&
		a.DNS == b.DNS && a.Routing == b.Routing // which are replaced, and never modified
}
