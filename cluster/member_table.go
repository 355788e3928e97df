package cluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/notify"
)

const (
	keepGone     = 24 * time.Hour // how long a gone node is remembered and, if it died, searched for
	maxGone      = 256
	maxPeers     = 32 // addresses to try after losing all other nodes
	maxJoinAddrs = 8  // addresses remembered from Join
	maxConflicts = 64
)

// A memberTable records the present and the gone members. memberlist's callbacks update the table while holding
// memberlist's lock, so the table must never call memberlist.
type memberTable struct {
	self  string
	seeds []string // addresses from an earlier run

	changed      notify.Broadcast
	rejoinNow    notify.Signal // rejoinLost should try immediately
	suspectAdded notify.Signal

	mu        sync.Mutex // guards what follows
	joinAddrs []string   // addresses given to Join, unresolved
	present   map[string]Member
	gone      map[string]Member
	conflicts map[string]string // by name: a second address at which a node with this name was seen
}

func newMemberTable(self string, seeds []string) *memberTable {
	return &memberTable{
		self:         self,
		seeds:        slices.Clone(seeds),
		present:      map[string]Member{},
		gone:         map[string]Member{},
		conflicts:    map[string]string{},
		rejoinNow:    notify.NewSignal(),
		suspectAdded: notify.NewSignal(),
	}
}

// setJoined records a member that is new, has returned or has changed.
func (t *memberTable) setJoined(m Member) {
	t.mu.Lock()
	defer t.mu.Unlock()

	m.State = app.CellAlive
	m.Since = time.Now()
	if old, ok := t.present[m.Name]; ok && old.State == app.CellAlive {
		m.Since = old.Since
	}
	t.present[m.Name] = m
	delete(t.gone, m.Name)
	if m.Name != t.self {
		delete(t.conflicts, m.Name)
	}
	t.changed.Notify()
}

// setGone records that a node left or died.
func (t *memberTable) setGone(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	m, ok := t.present[name]
	if !ok || name == t.self {
		return
	}

	delete(t.present, name)
	m.State = app.CellDead
	m.Since = time.Now()
	m.Left = m.Meta.leaving
	t.gone[name] = m
	if len(t.gone) > maxGone {
		delete(t.gone, slices.MinFunc(slices.Collect(maps.Values(t.gone)), bySince).Name)
	}
	t.rejoinNow.Notify() // it may already be back at another address
	t.changed.Notify()
}

// addConflict records that a node with the name of a known member was seen at
// another address.
func (t *memberTable) addConflict(name, addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.conflicts) < maxConflicts {
		t.conflicts[name] = addr
	}
}

// takeConflict returns and removes the address of another node with this node's
// name, or "" if none was seen.
func (t *memberTable) takeConflict() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	addr := t.conflicts[t.self]
	delete(t.conflicts, t.self)
	return addr
}

// setSuspect records that a probe of a node failed. setSuspect ignores nodes that joined or answered less than a probe
// interval ago: the probe may have been meant for the node before a restart.
func (t *memberTable) setSuspect(name string) {
	t.setState(name, app.CellAlive, app.CellSuspect, probeEvery)
}

// setAlive records that a node answered.
func (t *memberTable) setAlive(name string) { t.setState(name, app.CellSuspect, app.CellAlive, 0) }

// setState changes the state of a node that has been in state from for at least
// after.
func (t *memberTable) setState(name string, from, to app.CellState, after time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()

	m, ok := t.present[name]
	if !ok || m.State != from || name == t.self || time.Since(m.Since) < after {
		return
	}

	m.State = to
	m.Since = time.Now()
	t.present[name] = m
	if to == app.CellSuspect {
		t.suspectAdded.Notify()
	}
	t.changed.Notify()
}

// addJoinAddrs remembers addresses given to Join, the latest first.
func (t *memberTable) addJoinAddrs(addrs []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.joinAddrs = unique(slices.Concat(addrs, t.joinAddrs))
	t.joinAddrs = t.joinAddrs[:min(len(t.joinAddrs), maxJoinAddrs)]
}

// members returns the members that are present, sorted by name.
func (t *memberTable) members() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.present), byName)
}

// departed returns the members that are gone, the latest first.
func (t *memberTable) departed() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.gone, func(_ string, m Member) bool { return time.Since(m.Since) > keepGone })
	return slices.SortedFunc(maps.Values(t.gone), func(a, b Member) int { return bySince(b, a) })
}

// all returns the present and the gone members, in any order. Unlike members and departed together, this method can't
// miss a member that returns meanwhile.
func (r *memberTable) all() []Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Values(r.present)), maps.Values(r.gone))
}

// peers returns the addresses to try after losing all other nodes, the most
// useful first.
func (t *memberTable) peers() []string {
	var addrs []string
	for _, m := range slices.Concat(t.members(), t.departed()) {
		if m.Name != t.self {
			addrs = append(addrs, m.Address)
		}
	}

	t.mu.Lock()
	addrs = slices.Concat(t.joinAddrs, addrs, t.seeds)
	t.mu.Unlock()

	addrs = unique(addrs)
	return addrs[:min(len(addrs), maxPeers)]
}

// missingSeeds returns the addresses from an earlier run that no present member has.
func (t *memberTable) missingSeeds() []string {
	members := t.members()
	return slices.DeleteFunc(slices.Clone(t.seeds), func(addr string) bool {
		return slices.ContainsFunc(members, func(m Member) bool { return m.Address == addr })
	})
}

// others returns the present members except this node.
func (t *memberTable) others() []Member {
	return slices.DeleteFunc(t.members(), func(m Member) bool { return m.Name == t.self })
}

// lostAddrs returns the last addresses of nodes that died, and the new
// addresses at which gone nodes were seen. New addresses are returned only
// once.
func (t *memberTable) lostAddrs() (died, claimed []string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for name, m := range t.gone {
		if addr, ok := t.conflicts[name]; ok {
			claimed = append(claimed, addr)
			delete(t.conflicts, name)
		}
		if !m.Left && time.Since(m.Since) < keepGone {
			died = append(died, m.Address)
		}
	}
	return died, claimed
}

// unique removes duplicates and keeps the order. It modifies s.
func unique(s []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(s, func(v string) bool {
		dup := seen[v]
		seen[v] = true
		return dup
	})
}

func byName(a, b Member) int  { return strings.Compare(a.Name, b.Name) }
func bySince(a, b Member) int { return cmp.Or(a.Since.Compare(b.Since), byName(a, b)) }
