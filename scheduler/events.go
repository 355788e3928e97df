package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// unplaceableEventInterval is the minimum time between two events about unplaceable
// instances of an app.
const unplaceableEventInterval = time.Minute

// emitAppEvent emits an event about a whole app, with the user of ctx as its actor.
func (s *Scheduler) emitAppEvent(ctx context.Context, kind, name, format string, args ...any) {
	s.cfg.EmitEvent(app.Event{
		Kind:    kind,
		App:     name,
		Index:   app.NoIndex,
		Actor:   app.ActorFromContext(ctx),
		Message: fmt.Sprintf(format, args...),
	})
}

// emitRolloutStarted emits an event if an app has a rollout to its current revision.
func (s *Scheduler) emitRolloutStarted(ctx context.Context, a app.App) {
	if r := a.Rollout; r != nil && r.To == a.Revision && !r.Ended() {
		s.emitAppEvent(ctx, app.EventRolloutStarted, a.Name, "%s update of %d instances from revision %d to %d%s",
			r.Strategy, a.DesiredInstances(), r.From, r.To, r.Strategy.Caveat(&a))
	}
}

// changedFields lists the fields in which two apps differ by their JSON names. It leaves out
// the values, which may be secret.
func changedFields(a, b app.App) string {
	a.AppStatus = b.AppStatus
	a.Declared = b.Declared
	x, y := reflect.ValueOf(a), reflect.ValueOf(b)
	var names []string
	for _, f := range reflect.VisibleFields(x.Type()) {
		if !f.Anonymous && !reflect.DeepEqual(x.FieldByIndex(f.Index).Interface(), y.FieldByIndex(f.Index).Interface()) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, ", "), "nothing")
}

// emitPlanEvents emits events for the changes of a plan, after they have been written.
func (s *Scheduler) emitPlanEvents(d placement.Decision, cells []app.Cell) {
	if len(d.Stop)+len(d.Start)+len(d.Rollouts) == 0 {
		return
	}

	states := map[string]app.CellState{}
	for _, c := range cells {
		states[c.ID] = c.State
	}

	var es []app.Event
	for _, p := range d.Stop {
		e := placementEvent(app.EventInstanceDropped, p)
		switch a, known := s.findApp(p.App); {
		case states[p.Cell] == app.CellDead:
			e.Message = "cell " + p.Cell + " is dead"
		case !known:
			e.Message = "the app was removed"
		case p.Index >= a.PlacedInstances():
			e.Message = fmt.Sprintf("the app has only %d instances now", a.PlacedInstances())
		default:
			e.Message = "another instance took its place"
		}
		es = append(es, e)
	}

	s.emitLimited(append(es, s.placementEvents(d.Start, cells)...))
	kinds := map[app.RolloutState]string{
		app.RolloutPaused: app.EventRolloutPaused, app.RolloutDone: app.EventRolloutDone, app.RolloutFailed: app.EventRolloutFailed,
	}
	for _, t := range d.Rollouts {
		if kind := kinds[t.State]; kind != "" {
			a, _ := s.findApp(t.App)
			if t.State == app.RolloutFailed {
				t.Reason = a.FailureText()
			}
			s.emitAppEvent(context.Background(), kind, t.App, "%s", rolloutText(t))
		}
	}
}

// maxExplained is how many placements of one plan are explained individually. Each
// explanation looks at all cells.
const maxExplained = 1000

// placementEvents returns events for new placements, with the reason why each cell was
// chosen.
func (s *Scheduler) placementEvents(start []app.Placement, cells []app.Cell) []app.Event {
	s.mu.Lock()
	defer s.mu.Unlock()

	o := placement.NewExplainer(cells)
	all := make([]app.Event, 0, len(start))
	told := map[string]int{}

	fresh := make(map[string]bool, len(start))
	for _, p := range start {
		fresh[p.ID] = true
	}

	for i, p := range start {
		told[p.App]++
		if told[p.App] == 1 && i < maxExplained {
			for old := range s.placementsOf(p.App) {
				if !fresh[old.ID] {
					o.CountInstance(old.App, old.Cell)
				}
			}
		}

		e := placementEvent(app.EventInstancePlaced, p)
		e.Message = o.ExplainBriefly()
		if told[p.App] <= maxEventsPerWindow && i < maxExplained {
			e.Message = o.Explain(p)
			o.CountInstance(p.App, p.Cell)
		}
		all = append(all, e)
	}

	return all
}

const (
	// maxEventsPerWindow is how many events of each kind are emitted for an app within eventWindow. The rest is
	// summarized in a single event at the end of the window.
	maxEventsPerWindow = 50
	eventWindow        = time.Minute

	eventSweepInterval = time.Second // how often expired windows are looked for
)

// An eventLimiter limits the rate of events per app and kind. The zero value is ready to
// use. It is safe for concurrent use.
type eventLimiter struct {
	mu        sync.Mutex // guards the fields below
	counts    map[eventClass]eventCount
	lastSweep time.Time // when closeWindows was last called
}

type eventClass struct{ kind, app string }

// eventCount counts the events of a class in the current window.
type eventCount struct {
	since               time.Time
	emitted, suppressed int
}

// limit returns the events to emit now: the events within the limit, and summaries of suppressed events whose window
// has ended.
func (c *eventLimiter) limit(es []app.Event, now time.Time) []app.Event {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.counts == nil {
		c.counts = map[eventClass]eventCount{}
	}
	var out []app.Event
	if now.Sub(c.lastSweep) >= eventSweepInterval { // not at each report of a cell, since it looks at all windows
		c.lastSweep, out = now, c.closeWindows(now)
	}

	for _, e := range es {
		k := eventClass{e.Kind, e.App}
		l := c.counts[k]
		if l.since.IsZero() {
			l.since = now
		}
		if l.emitted < maxEventsPerWindow {
			l.emitted++
			out = append(out, e)
		} else {
			l.suppressed++
		}
		c.counts[k] = l
	}

	return out
}

// closeWindows ends expired windows and returns summaries of their suppressed events. The
// caller holds mu.
func (c *eventLimiter) closeWindows(now time.Time) (es []app.Event) {
	for k, l := range c.counts {
		if now.Sub(l.since) < eventWindow {
			continue
		}
		delete(c.counts, k)
		if l.suppressed > 0 {
			es = append(es, app.Event{
				Kind:    k.kind,
				App:     k.app,
				Index:   app.NoIndex,
				Count:   l.suppressed,
				Message: fmt.Sprintf("and %d more within %s", l.suppressed, now.Sub(l.since).Round(time.Second)),
			})
		}
	}

	slices.SortFunc(es, func(a, b app.Event) int {
		return cmp.Or(strings.Compare(a.App, b.App), strings.Compare(a.Kind, b.Kind))
	})
	return es
}

// emitLimited emits events about instances, within the limits of the eventLimiter.
func (s *Scheduler) emitLimited(es []app.Event) {
	for _, e := range s.eventLimiter.limit(es, time.Now()) {
		s.cfg.EmitEvent(e)
	}
}

func rolloutText(t placement.RolloutChange) string {
	switch t.State {
	case app.RolloutPaused:
		return "the canary is healthy and waiting to be promoted or rolled back"
	case app.RolloutFailed:
		return "back to the previous revision: " + t.Reason
	}
	return "all instances have the new revision"
}

func placementEvent(kind string, p app.Placement) app.Event {
	return app.Event{Kind: kind, App: p.App, Cell: p.Cell, Instance: p.ID, Index: p.Index}
}

// An unplaceableEvent is the last event about unplaceable instances of an app.
type unplaceableEvent struct {
	count  int
	reason string
	at     time.Time
}

// emitUnplaceable emits an event for each app with unplaceable instances, and another from time to time while that
// lasts and the details change.
func (s *Scheduler) emitUnplaceable(refused []app.Unplaceable, now time.Time) {
	byApp := map[string][]app.Unplaceable{}
	for _, r := range refused {
		if r.App != "" && r.Cause != app.CauseTurn && r.Cause != app.CausePeer {
			byApp[r.App] = append(byApp[r.App], r)
		}
	}

	maps.DeleteFunc(s.unplaceableEvents, func(name string, _ unplaceableEvent) bool { return byApp[name] == nil })
	for _, name := range slices.Sorted(maps.Keys(byApp)) {
		rs := byApp[name]
		is := unplaceableEvent{len(rs), rs[0].Reason, now}
		was := s.unplaceableEvents[name]
		if was.count > 0 && (now.Sub(was.at) < unplaceableEventInterval || (was.count == is.count && was.reason == is.reason)) {
			continue
		}

		s.unplaceableEvents[name] = is
		e := app.Event{Kind: app.EventInstanceRefused, App: name, Index: rs[0].Index, Message: rs[0].Reason, Count: len(rs)}
		if len(rs) > 1 {
			e.Message = fmt.Sprintf("this one and %d more: %s", len(rs)-1, e.Message)
		}
		s.cfg.EmitEvent(e)
	}
}

// emitCellEvents emits events for cells whose state has changed.
func (s *Scheduler) emitCellEvents(before map[string]app.Cell) {
	for _, id := range slices.Sorted(maps.Keys(s.knownCells)) {
		c := s.knownCells[id]
		was, known := before[id]
		if known && was.State == c.State && (was.Slow() || !c.Slow()) && was.IsDisconnected() == c.IsDisconnected() {
			continue
		}
		if i := slices.Index(s.cfg.Joined, id); i >= 0 {
			s.cfg.Joined = slices.Delete(s.cfg.Joined, i, i+1)
			if c.State == app.CellAlive {
				continue
			}
		}
		if e, ok := cellEvent(c, was.State); ok {
			s.cfg.EmitEvent(e)
		}
	}
}

// emitEarlierDeaths emits one event for each dead cell that this term has never seen, such as the previous leader's.
// missing has the cells that are in use, but aren't members. The caller holds s.mu.
func (s *Scheduler) emitEarlierDeaths(missing []app.Cell) {
	for _, c := range missing {
		_, seen := s.knownCells[c.ID]
		if seen || c.State != app.CellDead || slices.Contains(s.diedEarlier, c.ID) {
			continue
		}

		s.diedEarlier = append(s.diedEarlier, c.ID)
		e, _ := cellEvent(c, "")
		s.cfg.EmitEvent(e)
	}
}

// cellEvent returns the event for a cell whose state was another before; "" if the cell is
// new. ok is false if there is nothing to report.
func cellEvent(c app.Cell, was app.CellState) (app.Event, bool) {
	e := app.Event{Cell: c.ID}
	switch {
	case c.IsDisconnected():
		e.Kind = app.EventCellWarning
		e.Message = "it is disconnected: its reports don't reach the brain, and it gets no new instances"
	case c.State == app.CellAlive && was == "":
		e.Kind = app.EventCellJoined
		e.Message = fmt.Sprintf("at %s, with %d MiB memory, %d MiB disk and room for %d containers",
			c.Address, c.Capacity.MemoryMB, c.Capacity.DiskMB, c.Capacity.Containers)
	case c.State == app.CellAlive:
		e.Kind = app.EventCellBack
		e.Message = "it answers again"
	case c.Slow():
		e.Kind = app.EventCellSlow
		e.Message = fmt.Sprintf("it does not answer, but Lattice is still running there: "+
			"it keeps its instances and routes for up to %v", time.Until(c.SlowUntil).Round(5*time.Second))
	case c.State == app.CellSuspect:
		e.Kind = app.EventCellSuspect
		e.Message = "it does not answer: it keeps its routes and gets no new instances"
	case c.State == app.CellDead:
		e.Kind = app.EventCellDead
		e.Message = "it is gone: its instances are replaced"
	default:
		return e, false
	}

	return e, true
}
