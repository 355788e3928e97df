package cloudfoundry

import (
	"errors"
	"maps"
	"reflect"

	"lattice/app"
)

// recordStart records that an app was started as now, with the changes that were pending then. Other requests may have
// changed the record meanwhile, because a start releases the turn while waiting for a registry.
func (c *call) recordStart(a *cfApp, now app.App, fromGroup []string) error {
	done := a.Change
	isFirst := a.status == nil
	a.status = &app.Status{App: now}

	if isFirst { // so that no request that hasn't seen the Lattice app writes after this one
		c.release()
		c.changing.Lock()
		defer c.changing.Unlock()
	}

	var late appChange
	err := c.record(a, func(rec *appRecord) {
		rec.Started = true
		rec.Since = now.CreatedAt
		rec.GroupEnv = fromGroup
		late = rec.Change.without(done)
		rec.Change = late
		rec.dropStale()
	})
	switch {
	case isFirst && isNotFound(err): // the app was deleted meanwhile
		return errors.Join(err, ignoreNotFound(c.lattice.RemoveApp(c.r.Context(), a.App, false)))
	case err != nil || !isFirst || (late.Instances == nil && late.Routing == nil):
		return err
	}

	st, err := c.lattice.App(c.r.Context(), a.App)
	if err != nil {
		return err
	}

	a.status = &st
	if late.Routing != nil && reflect.DeepEqual(st.App.Routing, now.Routing) { // else an even later request has changed it
		err = c.setRouting(a, *late.Routing)
	}
	if late.Instances != nil && st.App.Instances == now.Instances {
		err = errors.Join(err, c.scale(a, scaleRequest{Instances: late.Instances}))
	}
	return err
}

// dropStale forgets the changes that only wait for the first start, once that is over. A request that overlaps it can leave some.
func (r *appRecord) dropStale() {
	if r.Started && r.Parent == "" {
		r.Change.Instances = nil
		r.Change.Routing = nil
	}
}

// without returns the part of c that remains after the change done has been made.
func (c appChange) without(done appChange) appChange {
	left := c
	fields := reflect.ValueOf(&left).Elem()
	made := reflect.ValueOf(done)
	for i := range fields.NumField() {
		if reflect.DeepEqual(fields.Field(i).Interface(), made.Field(i).Interface()) {
			fields.Field(i).SetZero()
		}
	}

	if left.Image != nil || left.Username != "" || left.Password != nil { // these only make sense together
		left.Image = c.Image
		left.Pull = c.Pull
		left.Username = c.Username
		left.Password = c.Password
	}

	left.Env = withoutEntries(c.Env, done.Env)
	left.Bindings = withoutEntries(c.Bindings, done.Bindings)
	return left
}

// withoutEntries returns the entries that done doesn't have with the same value, or nil if there are none.
func withoutEntries(all, done map[string]*string) map[string]*string {
	left := maps.Clone(all)
	maps.DeleteFunc(left, func(name string, value *string) bool {
		made, ok := done[name]
		return ok && reflect.DeepEqual(value, made)
	})
	if len(left) == 0 {
		return nil
	}
	return left
}
