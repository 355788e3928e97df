package server

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"lattice/internal/diskspace"
	"lattice/store/etcd/server/control"
)

const (
	reportPath    = "/lattice/report"
	probeInterval = 500 * time.Millisecond
	probeTimeout  = 2 * time.Second

	// How long a brain may be silent, or a member behind without progress, before it counts as hung.
	patience = 5 * time.Second

	minFreeBytes = 2 * walSegmentBytes // with less, a disk is nearly full
)

// A report is a member's status, as sent to the other members, which may run other versions.
type report struct {
	ID      types.ID `json:"id"`
	Applied uint64   `json:"applied"` // index in Raft's log
	Willing bool     `json:"willing"`
	Full    bool     `json:"full"`
	Schema  int      `json:"schema"`
}

// A sighting holds the results of probing a member.
type sighting struct {
	report             // the last report
	silent   bool      // the last probe failed
	lag      uint64    // behind the member that has applied the most
	progress time.Time // when it last had no lag, or had applied more than before
}

func (s *Server) report() report {
	disk := diskspace.Measure(s.cfg.Dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	return report{
		ID:      s.etcd.MemberID(),
		Applied: s.etcd.AppliedIndex(),
		Willing: time.Since(s.willingAt) < patience,
		Full:    disk.Total > 0 && disk.Free < minFreeBytes,
		Schema:  s.cfg.Schema,
	}
}

func (s *Server) noteWilling() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.willingAt = time.Now()
}

func (s *Server) serveReport(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(s.report()) // the other member asks again
}

// get asks another member for JSON.
func (s *Server) get(address, path string, v any) error {
	resp, err := s.peers.Get("https://" + address + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", address, resp.Status)
	}
	return json.Unmarshal(body, v)
}

// probeAll asks all members for their status, so that each member knows who is missing, also without a majority.
func (s *Server) probeAll() {
	// Lag is measured against what was applied before the probe, so that changes in the meantime don't count.
	ahead := s.etcd.AppliedIndex()
	s.mu.Lock()
	ahead = max(ahead, s.seen[s.etcd.Leader()].Applied)
	s.mu.Unlock()
	var probes sync.WaitGroup
	for _, m := range s.etcd.Cluster().Members() {
		probes.Go(func() { s.probe(m, ahead) })
	}
	probes.Wait()
}

func (s *Server) probe(m *membership.Member, ahead uint64) {
	var r report
	if m.ID == s.etcd.MemberID() {
		r = s.report()
	} else if s.get(address(m), reportPath, &r) != nil {
		r = report{}
	}

	s.mu.Lock()
	s.seen[m.ID] = s.seen[m.ID].next(r, r.ID == m.ID, ahead, time.Now())
	s.mu.Unlock()
	s.changed.Notify()
}

// next returns the sighting after a probe.
func (old sighting) next(r report, answered bool, ahead uint64, now time.Time) sighting {
	v := sighting{report: old.report, silent: !answered, progress: old.progress}
	if answered {
		v.report = r
	}
	if v.ID != 0 && v.Applied < ahead {
		v.lag = ahead - v.Applied
	}
	if v.lag == 0 || v.Applied != old.Applied || old.silent {
		v.progress = now
	}
	return v
}

// problem says why a member can't store changes, or returns "".
func (v sighting) problem(started bool, now time.Time) string {
	switch {
	case !started:
		return "it hasn't finished joining"
	case v.silent || v.ID == 0:
		return "it doesn't respond"
	case v.Full:
		return "its disk is nearly full"
	case v.lag > 0 && now.Sub(v.progress) > patience:
		return "it can't keep up with the leader"
	}

	return ""
}

func (s *Server) status() control.Status {
	revision := s.etcd.KV().Rev() // can wait for the disk
	s.statusMu.Lock()
	defer s.statusMu.Unlock()

	s.serial++
	st := control.Status{Serial: s.serial, RaftTerm: s.etcd.Term(), Revision: revision}
	leader := s.etcd.Leader()
	members := s.etcd.Cluster().Members()
	now := time.Now()

	s.mu.Lock()
	defer s.mu.Unlock()

	for _, m := range members {
		if m.ID == leader {
			st.Leader = m.Name
		}
		v := s.seen[m.ID]
		started := len(m.ClientURLs) > 0
		st.Peers = append(st.Peers, control.Peer{
			ID:      uint64(m.ID),
			Name:    m.Name,
			Address: address(m),
			Learner: m.IsLearner,
			Started: started,
			Problem: v.problem(started, now),
			Lag:     v.lag,
			Willing: v.Willing && !v.silent,
			Full:    v.Full && !v.silent,
			Schema:  v.Schema,
		})
	}

	slices.SortFunc(st.Peers, func(a, b control.Peer) int { return strings.Compare(a.Name, b.Name) })
	return st
}

// Watch returns as soon as the status differs from w.Known, or after control.WatchTimeout.
func (s *Server) Watch(w control.Watch, st *control.Status) error {
	s.mu.Lock()
	s.address = w.Self.Address
	s.mu.Unlock()

	if w.Self.Willing {
		s.noteWilling()
	}

	for timeout := time.After(control.WatchTimeout); ; {
		changed := s.changed.Changed()
		elected := s.etcd.LeaderChangedNotify()
		*st = s.status()
		if k := w.Known; st.Leader != k.Leader || st.RaftTerm != k.RaftTerm || st.Revision != k.Revision || !slices.Equal(st.Peers, k.Peers) {
			return nil
		}

		select {
		case <-changed:
		case <-elected:
		case <-time.After(tick): // etcd doesn't announce that there is no leader, or that a follower has applied a commit
		case <-timeout:
			return nil
		}
	}
}
