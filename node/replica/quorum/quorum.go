// Package quorum decides when this brain leads, and provides the store for each term. A single brain always leads, and
// keeps the state in a file. Several brains keep the state in etcd.
//
// The store says which brains there should be, and the leader changes etcd's members to match. So a join or a removal
// is a single write, and any later leader completes the change.
//
// Begin with Quorum, and then Roster and nextStep.
package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/internal/notify"
	"lattice/store"
	"lattice/store/etcd"
)

// ErrRemoved is returned when this machine is no longer a brain of the cluster.
var ErrRemoved = errors.New("this brain was removed from its cluster")

// Config describes this brain.
type Config struct {
	Dir     string        // the brain's directory
	Name    string        // the brain's name in gossip
	API     func() string // returns the host:port at which other machines reach this brain's API
	Peer    string        // the [ip]:port on which etcd listens; other brains connect to this port at the host of API
	Client  *http.Client  // calls ServeHTTP of other brains
	Unpack  etcd.Unpack
	Version string
	Log     *slog.Logger
}

// A Quorum is this brain's part in the group of brains. A Quorum lives as long as the process, and is safe for
// concurrent use.
type Quorum struct {
	cfg    Config
	roster atomic.Pointer[Roster] // nil: this brain doesn't lead
	failed chan error             // ends Run

	awaitedUpgrade atomic.Pointer[time.Time] // see AwaitedUpgrade

	replaced      notify.Broadcast // sent when member is replaced
	brainsChanged notify.Broadcast

	switchMu sync.Mutex // held while member is started or stopped, and while saved is written; locked before mu
	mu       sync.Mutex // guards what follows
	member   *member    // nil: none runs
	saved    memberFile // zero: this is a single brain
}

// Open returns the Quorum of the brain in cfg.Dir. An interrupted move of the store is finished or undone.
func Open(cfg Config) (*Quorum, error) {
	saved, err := readMemberFile(cfg.Dir)
	switch {
	case err != nil:
		return nil, err
	case saved.Removed:
		return nil, ErrRemoved
	case saved.ID != "" && saved.Name != cfg.Name:
		return nil, app.Invalid("the other brains know this one as %s, so it can't be named %s: run it with a cell and --cell-id %s, "+
			"or as before", saved.Name, cfg.Name, saved.Name)
	}
	return &Quorum{cfg: cfg, saved: saved, failed: make(chan error, 1)}, removeUnusedStore(cfg.Dir)
}

// Single reports whether this is the only brain, so that Campaign doesn't wait. The result can change during a term.
func (q *Quorum) Single() bool {
	_, saved := q.current()
	return saved.ID == ""
}

// Member returns this brain's member of etcd, or nil if etcd isn't running.
func (q *Quorum) Member() *etcd.Member {
	if m, _ := q.current(); m != nil {
		return m.Member
	}
	return nil
}

// PeerPort returns the port on which this brain listens for other brains, or 0 for a single brain.
func (q *Quorum) PeerPort() int {
	if q.Single() {
		return 0
	}
	_, text, _ := net.SplitHostPort(q.cfg.Peer) // validated by config
	port, _ := strconv.Atoi(text)
	return port
}

// Campaign waits until this brain leads, and returns the store for that term. The caller must close the store before
// campaigning again.
func (q *Quorum) Campaign(ctx context.Context) (*store.Store, error) {
	q.switchMu.Lock() // a move that began in the last term may still be running
	single := q.Single()
	q.switchMu.Unlock()
	if single {
		return store.Open(filepath.Join(q.cfg.Dir, StoreFile))
	}

	key, err := keyfile.Read(filepath.Join(q.cfg.Dir, store.KeyFile))
	if err != nil {
		return nil, fmt.Errorf("read the store's key: %w", err)
	}

	for {
		replaced := q.replaced.Changed()
		if m, _ := q.current(); m != nil {
			backend, err := q.campaignWhenAllowed(ctx, m)
			if err == nil {
				return store.New(backend, key, q.cfg.Dir)
			}
			if m.ended.Err() == nil {
				return nil, err
			}
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-replaced:
		}
	}
}

// Brains returns all known brains, sorted by name, without blocking. The channel is closed when a brain joins, leaves
// or moves, or the leader changes.
func (q *Quorum) Brains() ([]app.Brain, <-chan struct{}) {
	changed := q.brainsChanged.Changed()
	m, saved := q.current()
	if saved.ID == "" {
		return []app.Brain{{Name: q.cfg.Name, API: q.cfg.API(), Role: app.BrainLeader, Healthy: true, Version: q.cfg.Version}}, changed
	}

	status := etcd.Status{Problem: "etcd hasn't started yet"}
	if m != nil {
		status, _ = m.Status()
	}
	return describe(q.self(saved.ID), saved.Brains, status), changed
}

// describe returns the brains that are recorded or are members of etcd, as the brain self sees them.
func describe(self api.BrainEntry, recorded []api.BrainEntry, status etcd.Status) (all []app.Brain) {
	peers := slices.Clone(status.Peers)
	for _, e := range recorded {
		if peerOf(peers, e.Name).Name != "" {
			continue
		}
		if len(status.Peers) == 0 {
			peers = append(peers, etcd.Peer{Name: e.Name, Problem: "this brain has no contact with it yet"})
		} else {
			peers = append(peers, etcd.Peer{Name: e.Name, Learner: true, Problem: "it hasn't finished joining"})
		}
	}

	for _, p := range peers {
		e := entryOf(recorded, p.Name)
		if p.Name == self.Name {
			e = self
			p.Problem = cmp.Or(status.Problem, p.Problem)
		}

		b := app.Brain{Name: p.Name, API: e.API, Role: app.BrainFollower, Healthy: usable(p), Problem: p.Problem, Lag: p.Lag, Version: e.Version}
		if p.Learner {
			b.Role = app.BrainLearner
		} else if p.Name == leaderOf(status, self.Name) {
			b.Role = app.BrainLeader
		}
		all = append(all, b)
	}

	slices.SortFunc(all, func(a, b app.Brain) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// leaderOf returns the name of the leader that the brain self knows, or "". Raft lets a learner believe in a dead one forever.
func leaderOf(status etcd.Status, self string) string {
	if leader := peerOf(status.Peers, status.Leader); peerOf(status.Peers, self).Learner && !usable(leader) && !leader.Willing {
		return ""
	}
	return status.Leader
}

func (q *Quorum) current() (*member, memberFile) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.member, q.saved
}

func (q *Quorum) set(m *member, saved memberFile) {
	q.mu.Lock()
	replaced := m != q.member
	q.member = m
	q.saved = saved
	q.mu.Unlock()
	if replaced {
		q.replaced.Notify()
	}
	q.brainsChanged.Notify()
}

// self returns where this brain is now.
func (q *Quorum) self(id string) api.BrainEntry {
	address := q.cfg.API()
	return api.BrainEntry{ID: id, Name: q.cfg.Name, API: address, Peer: PeerAddress(address, q.cfg.Peer), Version: q.cfg.Version}
}

// PeerAddress returns the address at which other brains reach a brain: the host of apiAddress with the port of peer.
func PeerAddress(apiAddress, peer string) string {
	host, _, _ := net.SplitHostPort(apiAddress)
	_, port, _ := net.SplitHostPort(peer)
	return net.JoinHostPort(host, port)
}

// entryOf returns the entry with a name, or the zero entry.
func entryOf(all []api.BrainEntry, name string) api.BrainEntry {
	if i := slices.IndexFunc(all, func(e api.BrainEntry) bool { return e.Name == name }); i >= 0 {
		return all[i]
	}
	return api.BrainEntry{}
}
