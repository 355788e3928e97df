package events

import (
	"iter"
	"slices"
	"sort"

	"lattice/app"
)

// bytesPerWeight is how many bytes of a message count like another event.
const bytesPerWeight = 256

// A history holds the events that are kept. Each event has an owner: the user who caused the event, or else the
// project, or else the cluster. Names that users can make don't count: a named token's events are its user's, and all
// forks of a project are one owner. An owner that reaches the per-owner limit loses its own events. Owners only
// displace each other when the total limit is reached, and then the owner with the most events loses.
//
// The evicted event is the oldest of the owner's most frequent kind. So a crash loop doesn't erase a failed rollout,
// and users can't hide the removal of an app by logging in again and again.
type history struct {
	limits  Limits
	entries []*entry // by Seq
	holes   int      // entries that are evicted
	owners  map[owner]*share
	weight  int
	added   uint64 // number of all events so far
	evicted uint64 // the highest Seq of all evicted events
}

// A position is the place of an event in the history.
type position struct {
	seq   uint64
	count uint64 // the number of events so far, including evicted events; unlike seq, has no gaps
}

type entry struct {
	position
	event *app.Event // nil: evicted
}

// An owner has at most one field set.
type owner struct{ user, project string }

// A share is the events of an owner.
type share struct {
	owner  owner
	kinds  map[string][]*entry // by Seq
	weight int
}

func ownerOf(e *app.Event) owner {
	project := e.Project()
	if project == "" || e.IsByUser() {
		return owner{user: app.UserOf(e.Actor)}
	}
	return owner{project: app.LimitGroup(project, e.ForkOf)}
}

func weightOf(e *app.Event) int { return 1 + len(e.Message)/bytesPerWeight }

// add adds an event with a higher Seq than all before it, and evicts others to make room.
func (h *history) add(e app.Event) {
	if h.owners == nil {
		h.owners = map[owner]*share{}
	}
	h.added++
	o := ownerOf(&e)
	added := &entry{position{e.Seq, h.added}, &e}

	own := h.owners[o]
	if own == nil {
		own = &share{owner: o, kinds: map[string][]*entry{}}
		h.owners[o] = own
	}

	h.entries = append(h.entries, added)
	own.kinds[e.Kind] = append(own.kinds[e.Kind], added)
	own.weight += weightOf(&e)
	h.weight += weightOf(&e)
	for own.weight > h.limits.Events {
		h.evict(own)
	}

	for h.weight > h.limits.Total {
		largest := own
		for _, s := range h.owners {
			if s.weight > largest.weight {
				largest = s
			}
		}
		h.evict(largest)
	}

	if h.holes > len(h.entries)/2 {
		h.entries = slices.DeleteFunc(h.entries, func(e *entry) bool { return e.event == nil })
		h.holes = 0
	}
}

// evict deletes one event of a share.
func (h *history) evict(s *share) {
	var most []*entry
	for _, all := range s.kinds {
		if len(all) > len(most) || (len(all) == len(most) && all[0].seq < most[0].seq) {
			most = all
		}
	}

	e := most[0].event
	s.kinds[e.Kind] = most[1:]
	if len(most) == 1 {
		delete(s.kinds, e.Kind)
	}
	s.weight -= weightOf(e)
	if s.weight == 0 {
		delete(h.owners, s.owner)
	}

	h.weight -= weightOf(e)
	most[0].event = nil
	h.holes = h.holes + 1
	h.evicted = max(h.evicted, e.Seq)
}

// after returns up to limit events after from, oldest first, and the position of the last.
func (h *history) after(from position, limit int) (next []app.Event, last position) {
	first := sort.Search(len(h.entries), func(i int) bool { return h.entries[i].seq > from.seq })
	last = from
	for _, e := range h.entries[first:] {
		if len(next) == limit {
			break
		}
		if e.event != nil {
			next = append(next, *e.event)
			last = e.position
		}
	}
	return next, last
}

// backward yields all events, newest first.
func (h *history) backward() iter.Seq[app.Event] {
	return func(yield func(app.Event) bool) {
		for _, e := range slices.Backward(h.entries) {
			if e.event != nil && !yield(*e.event) {
				return
			}
		}
	}
}
