package quorum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/etcd"
)

const (
	kindBrains = "brains"

	stepTimeout = 30 * time.Second // copying images has no limit
	patience    = 10 * time.Second // before a step that keeps failing is logged
)

// A record is a row of kindBrains, by the brain's ID. The records of removed brains stay, so that a brain that returns
// after any time is told. A single brain has no record of itself, and all remaining records count as removed: so a
// restored backup and a forced recovery need not change any.
type record struct {
	api.BrainEntry
	Removed bool `json:"removed,omitempty"`
}

// A Roster is the list of brains during a term of this brain, and is safe for concurrent use.
type Roster struct {
	// CopyImages returns when other brains have all images. Emit records an event. Set both before any call.
	CopyImages func(ctx context.Context, to ...app.Brain) error
	Emit       func(app.Event)

	q       *Quorum
	store   *store.Store
	records *table.Table[record]
	changed notify.Signal

	mu sync.Mutex // held while records or the members of etcd are changed
}

// Roster returns the list of brains in the store of a term.
func (q *Quorum) Roster(s *store.Store) (*Roster, error) {
	records, err := table.Open[record](s, kindBrains)
	return &Roster{q: q, store: s, records: records, changed: notify.NewSignal()}, err
}

// Brains is like Quorum.Brains, but reflects changes without delay.
func (r *Roster) Brains() []app.Brain {
	all, _ := r.q.Brains()
	m, saved := r.q.current()
	if m == nil {
		return all
	}
	status, _ := m.Status()
	leaving := slices.DeleteFunc(slices.Clone(saved.Brains), func(e api.BrainEntry) bool { return peerOf(status.Peers, e.Name).Name == "" })
	return describe(r.q.self(saved.ID), append(r.wanted(), leaving...), status)
}

// Has reports whether the group of brains has a member with the given ID.
func (r *Roster) Has(id string) bool {
	return slices.ContainsFunc(r.wanted(), func(e api.BrainEntry) bool { return e.ID == id })
}

// wanted returns the brains that there should be, sorted by name. It is empty for a single brain.
func (r *Roster) wanted() []api.BrainEntry {
	if r.q.Single() {
		return nil
	}
	return current(r.records.All())
}

// current returns the brains that haven't been removed, sorted by name.
func current(records map[string]record) (all []api.BrainEntry) {
	for _, rec := range records {
		if !rec.Removed {
			all = append(all, rec.BrainEntry)
		}
	}
	slices.SortFunc(all, func(a, b api.BrainEntry) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (r *Roster) peers() []etcd.Peer {
	m := r.q.Member()
	if m == nil {
		return nil
	}
	status, _ := m.Status()
	return status.Peers
}

// Add adds a brain, and returns the data that the new brain needs to start. admit is called after all other checks have
// passed, and the brain is added only if admit succeeds. A brain of the same name and address that has never started is
// replaced.
func (r *Roster) Add(ctx context.Context, e api.BrainEntry, admit func() (api.JoinResponse, error)) (api.BrainJoinResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.changed.Notify() // also moves the store back if this fails

	e.ID = app.NewGUID()
	wanted := r.wanted()
	if r.q.Single() {
		wanted = []api.BrainEntry{r.q.self("")}
	}
	if err := checkNewBrain(r.q.cfg.Name, e, wanted, r.peers()); err != nil {
		return api.BrainJoinResponse{}, err
	}

	key, err := os.ReadFile(filepath.Join(r.q.cfg.Dir, store.KeyFile))
	if err == nil && r.q.Single() {
		err = r.moveToEtcd(ctx)
	}
	if err != nil {
		return api.BrainJoinResponse{}, err
	}

	admitted, err := admit()
	if err != nil {
		return api.BrainJoinResponse{}, err
	}

	err = r.records.Change(func(changes map[string]*record) error {
		if old := entryOf(r.wanted(), e.Name); old.ID != "" {
			changes[old.ID] = &record{old, true}
		}
		changes[e.ID] = &record{BrainEntry: e}
		return nil
	})
	if err != nil {
		return api.BrainJoinResponse{}, err
	}

	m, _ := r.q.current()
	r.q.remember(m, r.records.All()) // at once, so that the firewall lets it in
	r.Emit(app.Event{Kind: app.EventBrainJoined, Index: app.NoIndex, Message: e.Name + " at " + e.API})
	return api.BrainJoinResponse{JoinResponse: admitted, ID: e.ID, Key: key, Brains: r.wanted()}, nil
}

// checkNewBrain returns an error if the leader self can't add e.
func checkNewBrain(self string, e api.BrainEntry, wanted []api.BrainEntry, peers []etcd.Peer) error {
	for _, text := range []string{e.API, e.Peer} {
		if at, err := netip.ParseAddrPort(text); err != nil || at.Port() == 0 || at.Addr().IsUnspecified() {
			return app.Invalid("%.100q is not an address at which other brains could reach %s: check --advertise, --api and --peer", text, e.Name)
		}
	}

	others := slices.DeleteFunc(slices.Clone(wanted), func(o api.BrainEntry) bool { return o.Name == e.Name })
	for _, o := range others {
		if o.API == e.API || o.Peer == e.Peer {
			return app.Invalid("the brain %s has the same address: if it no longer exists, run `ltc brain remove %s` first", o.Name, o.Name)
		}
	}

	_, learners := split(peers)
	stuck := filter(learners, func(p etcd.Peer) bool { return !usable(p) && p.Name != e.Name })
	switch started := peerOf(peers, e.Name).Started; {
	case e.Name == self, len(others) < len(wanted) && (started || entryOf(wanted, e.Name).API != e.API):
		return api.Errorf(app.ErrExists, "there is already a brain %s: choose another --cell-id, or run `ltc brain remove %[1]s` first", e.Name)
	case started:
		return fmt.Errorf("the name %s is %w until the brain that had it is removed, which has begun", e.Name, app.ErrUnavailable)
	case len(others) >= maxBrains:
		return app.Invalid("a cluster can have at most %d brains: let this machine join as a cell", maxBrains)
	case len(stuck) >= maxLearners:
		return app.Invalid("the brains %s and %s haven't caught up: wait for them, or remove one with `ltc brain remove NAME`",
			stuck[0].Name, stuck[1].Name)
	}

	return nil
}

// Remove records that a brain is to be removed, unless the others couldn't go on without that brain. Run does the rest.
func (r *Roster) Remove(ctx context.Context, name string) error {
	if err := r.awaitRemovable(ctx, name); err != nil {
		return err
	}
	if usable(peerOf(r.peers(), name)) {
		rest := slices.DeleteFunc(r.Brains(), func(b app.Brain) bool { return b.Name == name || b.Name == r.q.cfg.Name || !b.Healthy })
		if err := r.CopyImages(ctx, rest...); err != nil {
			return fmt.Errorf("copy all images to the other brains first: %w", err)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	e, err := r.removable(name)
	if err != nil || e.ID == "" {
		return err
	}
	if err := r.records.Put(e.ID, record{e, true}); err != nil {
		return err
	}

	r.Emit(app.Event{Kind: app.EventBrainRemoved, Index: app.NoIndex, Actor: app.ActorFromContext(ctx), Message: name})
	r.changed.Notify()
	return nil
}

// awaitRemovable returns the error of removable, after waiting a while for learners, because after a removal from three
// brains, a remaining brain copies the state again.
func (r *Roster) awaitRemovable(ctx context.Context, name string) error {
	const limit = 10 * time.Second
	isCopying := func(e api.BrainEntry) bool {
		p := peerOf(r.peers(), e.Name)
		return e.Name != name && (!p.Started || (p.Learner && !usable(p)))
	}

	for end := time.Now().Add(limit); ; {
		waiting := slices.ContainsFunc(r.wanted(), isCopying) && !r.q.Single() && time.Now().Before(end)
		_, err := r.removable(name)
		if !waiting || !errors.Is(err, app.ErrInvalid) || !backoff.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

// removable returns the entry of a brain that can be removed. The entry is zero if the removal has begun.
func (r *Roster) removable(name string) (api.BrainEntry, error) {
	wanted := r.wanted()
	peers := r.peers()
	if r.q.Single() {
		wanted = []api.BrainEntry{r.q.self("")}
	}

	switch e := entryOf(wanted, name); {
	case e.Name != "":
		return e, checkRemoval(name, wanted, peers)
	case peerOf(peers, name).Name != "" && r.Damaged() != nil:
		return api.BrainEntry{ID: app.NewGUID(), Name: name}, nil
	case peerOf(peers, name).Name != "":
		return e, nil
	}
	return api.BrainEntry{}, fmt.Errorf("brain %.200q %w", name, app.ErrNotFound)
}

// standingOf answers a brain's question, and records any change of that brain's address or version.
func (r *Roster) standingOf(asker api.BrainEntry) (standing, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	rec, known := r.records.Get(asker.ID)
	wanted := r.wanted()
	peer := peerOf(r.peers(), asker.Name)

	s := standing{Removed: rec.Removed || r.q.Single(), Brains: []api.BrainEntry{r.q.self("")}}
	for _, e := range wanted {
		if e.Name != r.q.cfg.Name {
			s.Brains = append(s.Brains, e)
		}
	}

	switch {
	case asker.ID == "": // a recovery or a restore only wants to know who leads
	case !known || rec.Name != asker.Name: // this brain itself may be out of date, such as after a rollback of the machine
		r.q.cfg.Log.Warn("the cluster is split in two: stop Lattice on the side that you want to give up", "host", asker.Name,
			"err", fmt.Errorf("the brain %s at %s is unknown here, so this one may have been reset to an earlier state", asker.Name, asker.API))
		return s, fmt.Errorf("brain %.200q %w", asker.Name, app.ErrNotFound)
	case s.Removed && peer.Name != "" && entryOf(wanted, asker.Name).Name == "":
		return s, fmt.Errorf("%w: its vote may still be needed", app.ErrUnavailable)
	case !s.Removed && rec.BrainEntry != asker:
		defer r.changed.Notify()
		return s, r.records.Put(asker.ID, record{BrainEntry: asker})
	}

	return s, nil
}

// Run keeps etcd's members in line with the roster until ctx is done.
func (r *Roster) Run(ctx context.Context) error {
	r.q.roster.Store(r)
	defer r.q.roster.Store(nil)

	var failingSince time.Time
	for failures := 0; ctx.Err() == nil; {
		_, changed := r.q.Brains()
		s := r.next()
		err := r.take(ctx, s)
		if err == nil {
			failures = 0
			failingSince = time.Now()
		} else {
			failures++
			if time.Since(failingSince) > patience && failures > 1 && ctx.Err() == nil {
				r.q.cfg.Log.Warn("can't change the group of brains, retrying", "host", s.brain, "reason", string(s.action), "err", err)
			}
		}

		if err != nil || s != (step{}) { // the pause lets etcd's status follow
			backoff.Sleep(ctx, backoff.Delay(failures+1, 50*time.Millisecond, 2*time.Second))
			continue
		}

		select {
		case <-ctx.Done():
		case <-changed:
		case <-r.changed:
		}
		failingSince = time.Now()
	}

	return nil
}

func (r *Roster) next() step {
	if r.Damaged() != nil {
		return step{}
	}
	return nextStep(r.q.cfg.Name, r.wanted(), r.peers())
}

// Damaged returns an error if the record of a brain can't be read. etcd's members are then left unchanged, because that
// brain would otherwise be removed.
func (r *Roster) Damaged() error {
	if len(r.records.Damaged()) == 0 {
		return nil
	}

	records := slices.Collect(maps.Values(r.records.All()))
	for _, p := range r.peers() {
		if !slices.ContainsFunc(records, func(rec record) bool { return rec.Name == p.Name }) {
			return fmt.Errorf("the record of the brain %s can't be read, so no brains can be added: "+
				"run `ltc brain remove %[1]s`, and let it join again", p.Name)
		}
	}
	return nil
}

// take takes a step, if that is still the next step.
func (r *Roster) take(ctx context.Context, s step) error {
	if s.action == promote { // all at once, so that the number of votes is even only for a moment
		learners := slices.DeleteFunc(r.Brains(), func(b app.Brain) bool { return b.Role != app.BrainLearner || !b.Healthy })
		if err := r.CopyImages(ctx, learners...); err != nil {
			return err
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	m := r.q.Member()
	if m == nil || s != r.next() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	switch s.action {
	case addLearner:
		return m.AddLearner(ctx, s.brain, entryOf(r.wanted(), s.brain).Peer)
	case promote:
		return m.Promote(ctx, s.brain)
	case remove:
		return m.Remove(ctx, s.brain)
	case handOver:
		return m.HandOver(ctx)
	case moveToFile:
		return r.moveToFile()
	}

	return nil
}
