package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	etcderrors "go.etcd.io/etcd/server/v3/etcdserver/errors"

	"lattice/store/etcd/server/control"
)

// maxPromoteLag is how many entries a learner may be behind when it gets a vote.
const maxPromoteLag = 100

func peerURLs(address string) types.URLs { return types.URLs{{Scheme: "https", Host: address}} }

func address(m *membership.Member) string {
	u, err := url.Parse(m.PeerURLs[0])
	if err != nil {
		return m.PeerURLs[0]
	}
	return u.Host
}

// firstMembers returns the members for a start without data. etcd insists on the exact list, so a member that joins
// asks the cluster, which may have added another member since.
func (s *Server) firstMembers() (types.URLsMap, error) {
	self := s.cfg.Self.Address
	if s.cfg.New {
		return types.URLsMap{s.cfg.Name: peerURLs(self)}, nil
	}

	var members []*membership.Member
	err := fmt.Errorf("%s has no data, and there is no member to join", s.cfg.Dir)
	for _, other := range s.cfg.Join {
		if other == self {
			continue
		}
		if err = s.get(other, "/members", &members); err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}

	all := types.URLsMap{}
	for _, m := range members {
		// The member may have voted and acknowledged changes, and must not come back without that history.
		if m.Name == s.cfg.Name && len(m.ClientURLs) > 0 {
			return nil, fmt.Errorf("its data in %s is gone: run `ltc brain remove %s`, and let it join again", s.cfg.Dir, m.Name)
		}
		all[m.Name] = peerURLs(address(m))
	}

	if all[s.cfg.Name] == nil {
		return nil, fmt.Errorf("the cluster has no member named %s", s.cfg.Name)
	}
	return all, nil
}

// change calls f with the current members, and the index of the member with this name or -1.
func (s *Server) change(name string, f func(ctx context.Context, all []control.Peer, i int) error) error {
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	defer s.changed.Notify()

	ctx, cancel := s.request()
	defer cancel()

	if err := s.etcd.LinearizableReadNotify(ctx); err != nil {
		return err
	}

	all := s.status().Peers
	return f(ctx, all, slices.IndexFunc(all, func(p control.Peer) bool { return p.Name == name }))
}

// AddLearner adds a member without a vote, unless that member has already been added and hasn't started.
func (s *Server) AddLearner(p control.Peer, _ *struct{}) error {
	if _, err := types.NewURLs([]string{"https://" + p.Address}); err != nil || p.Name == "" { // etcd would panic, on all members
		return fmt.Errorf("a member needs a name and an address with a port, not %q and %q", p.Name, p.Address)
	}

	return s.change(p.Name, func(ctx context.Context, all []control.Peer, i int) error {
		if i >= 0 && all[i].Address == p.Address && all[i].Learner && !all[i].Started {
			return nil
		}
		for _, other := range all {
			if other.Name == p.Name || other.Address == p.Address {
				return fmt.Errorf("the brain %s at %s is already a member", other.Name, other.Address)
			}
		}

		_, err := s.etcd.AddMember(ctx, membership.Member{
			ID:             types.ID(rand.Uint64() | 1), // never 0
			RaftAttributes: membership.RaftAttributes{PeerURLs: peerURLs(p.Address).StringSlice(), IsLearner: true},
			Attributes:     membership.Attributes{Name: p.Name},
		})
		return err
	})
}

// Promote gives a member a vote, and does nothing for a voting member. Promote fails if the member is unhealthy or
// behind.
func (s *Server) Promote(name string, _ *struct{}) error {
	s.probeAll()
	return s.change(name, func(ctx context.Context, all []control.Peer, i int) error {
		switch {
		case i < 0:
			return errors.New("there is no such member")
		case !all[i].Learner:
			return nil
		case all[i].Problem != "":
			return errors.New(all[i].Problem)
		case all[i].Lag > maxPromoteLag:
			return fmt.Errorf("it is still %d changes behind", all[i].Lag)
		}

		_, err := s.etcd.PromoteMember(ctx, all[i].ID)
		return err
	})
}

// Remove removes a member; an unknown name is ignored. When this member removes itself, the process may end before
// answering.
func (s *Server) Remove(name string, _ *struct{}) error {
	s.probeAll()
	return s.change(name, func(ctx context.Context, all []control.Peer, i int) error {
		if i < 0 {
			return nil
		}
		if err := mayRemove(all, i); err != nil {
			return err
		}

		if name == s.cfg.Name {
			if err := s.handOver(); err != nil {
				return err
			}
		}

		_, err := s.etcd.RemoveMember(ctx, all[i].ID)
		if name == s.cfg.Name && errors.Is(err, etcderrors.ErrStopped) {
			return nil // the others already refuse its messages
		}
		return err
	})
}

// mayRemove returns an error if the members that would remain have no healthy majority.
func mayRemove(all []control.Peer, i int) error {
	if all[i].Learner {
		return nil
	}

	voters := votersOf(slices.Delete(slices.Clone(all), i, i+1))
	var unhealthy []string
	for _, p := range voters {
		if p.Problem != "" {
			unhealthy = append(unhealthy, p.Name)
		}
	}

	switch {
	case len(voters) == 0:
		return errors.New("no other brain has a vote")
	case len(voters)-len(unhealthy) <= len(voters)/2:
		return fmt.Errorf("the others would have no majority: first repair or remove %s", strings.Join(unhealthy, " and "))
	}
	return nil
}

func votersOf(all []control.Peer) []control.Peer {
	return slices.DeleteFunc(slices.Clone(all), func(p control.Peer) bool { return p.Learner })
}

// tooFull returns the voters whose disks are nearly full, if a majority can't do without them. etcd exits when a write
// fails, so from then on nothing could even be read.
func tooFull(all []control.Peer) (full []string) {
	voters := votersOf(all)
	healthy := 0
	for _, p := range voters {
		if p.Full {
			full = append(full, p.Name)
		} else if p.Problem == "" {
			healthy++
		}
	}
	if healthy > len(voters)/2 {
		return nil
	}
	return full
}

// successor returns the voter other than self that is best placed to lead.
func successor(all []control.Peer, self string) (best control.Peer, ok bool) {
	for _, p := range votersOf(all) {
		if p.Name == self || p.Problem != "" {
			continue
		}
		if !ok || isBetterLeader(p, best) {
			best = p
			ok = true
		}
	}
	return best, ok
}

// isBetterLeader prefers a willing brain, and among those a newer version: an older one may be willing, but can't read a migrated store.
func isBetterLeader(p, other control.Peer) bool {
	switch {
	case p.Willing != other.Willing:
		return p.Willing
	case p.Schema != other.Schema:
		return p.Schema > other.Schema
	}
	return p.Lag < other.Lag
}

// HandOver transfers Raft's leadership to another member, if this member is the leader.
func (s *Server) HandOver(struct{}, *struct{}) error { return s.handOver() }

// handOver tries several times, because a member doesn't campaign until it has applied the last change of the members.
func (s *Server) handOver() (err error) {
	for range 3 {
		if err = s.tryHandOver(); err == nil {
			break
		}
	}
	return err
}

func (s *Server) tryHandOver() error {
	if !s.leads() {
		return nil
	}

	next, ok := successor(s.status().Peers, s.cfg.Name)
	if !ok {
		return errors.New("no other brain can lead")
	}

	ctx, cancel := context.WithTimeout(context.Background(), 2*electionTicks*tick)
	defer cancel()

	if err := s.etcd.MoveLeader(ctx, uint64(s.etcd.MemberID()), next.ID); err != nil && s.leads() {
		return fmt.Errorf("%s didn't take over: %w", next.Name, err)
	}
	return nil
}

// yieldIfUnfit hands the leadership over if this member's brain hangs or the disk is nearly full, and another member is
// fit.
func (s *Server) yieldIfUnfit() {
	if self := s.report(); !s.leads() || (self.Willing && !self.Full) {
		return
	}
	if next, ok := successor(s.status().Peers, s.cfg.Name); ok && next.Willing {
		if err := s.handOver(); err != nil {
			s.warn("can't hand the leadership over", err)
			time.Sleep(5 * time.Second) // Raft accepts no writes during an attempt
		}
	}
}

// followAddress tells the cluster if this member has a new address. That works although the others can't reach the
// member, because the member both sends and receives on outgoing connections.
func (s *Server) followAddress() {
	s.mu.Lock()
	want := s.address
	s.mu.Unlock()

	self := s.etcd.Cluster().Member(s.etcd.MemberID())
	urls, err := types.NewURLs([]string{"https://" + want})
	if err != nil || self == nil || address(self) == want || s.etcd.Leader() == 0 {
		return
	}

	self.PeerURLs = urls.StringSlice()
	err = s.change(s.cfg.Name, func(ctx context.Context, _ []control.Peer, _ int) error {
		_, err := s.etcd.UpdateMember(ctx, *self)
		return err
	})
	if err != nil {
		s.warn("can't tell the other brains this one's new address", err)
	}
}
