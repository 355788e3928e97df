package quorum

import (
	"slices"

	"lattice/api"
	"lattice/app"
	"lattice/store/etcd"
)

const (
	maxBrains   = 7
	maxLearners = 2 // etcd accepts no more at once
)

// An action changes the members of etcd.
type action string

const (
	addLearner action = "add as a learner"
	promote    action = "give a vote"
	remove     action = "take out of etcd" // a brain that stays is added again, without a vote: etcd can't demote
	handOver   action = "hand over the leadership"
	moveToFile action = "move the store to a file"
)

// A step is an action and the brain that it concerns. The zero step means that there is nothing to do.
type step struct {
	action action
	brain  string
}

// nextStep returns the next step of the leader self, so that the peers become the wanted brains, with an odd number of
// votes. An even number tolerates no more failures than the next lower odd number, and two brains could neither fail
// nor be removed.
func nextStep(self string, wanted []api.BrainEntry, peers []etcd.Peer) step {
	voters, learners := split(peers)
	ready := filter(learners, usable)
	stays := func(p etcd.Peer) bool { return entryOf(wanted, p.Name).Name != "" }
	leaving := filter(peers, func(p etcd.Peer) bool {
		return p.Name != self && (!stays(p) || (!p.Started && p.Address != entryOf(wanted, p.Name).Peer))
	})
	missing := slices.IndexFunc(wanted, func(e api.BrainEntry) bool { return peerOf(peers, e.Name).Name == "" })
	followers := filter(voters, func(p etcd.Peer) bool { return p.Name != self })
	selfLeaves := entryOf(wanted, self).Name == ""
	switch {
	case len(wanted) == 0 || peerOf(peers, self).Name == "": // one of the two lists is damaged or out of date
		return step{}
	case len(leaving) > 0:
		return step{remove, worst(leaving)}
	case selfLeaves && slices.ContainsFunc(followers, usable):
		return step{handOver, self}
	case missing >= 0 && len(learners) < maxLearners:
		return step{addLearner, wanted[missing].Name}
	case len(ready) > 1, len(ready) == 1 && (selfLeaves || len(voters)%2 == 0):
		return step{promote, ready[0].Name}
	case selfLeaves:
		return step{}
	case len(voters)%2 == 0:
		return step{remove, worst(followers)}
	case len(wanted) == 1:
		return step{moveToFile, self}
	}

	return step{}
}

// checkRemoval returns an error if the brains that are wanted couldn't make changes without the brain with this name.
func checkRemoval(name string, wanted []api.BrainEntry, peers []etcd.Peer) error {
	if len(wanted) == 1 {
		return app.Invalid("%s is the only brain, and a cluster needs one: add another one first", name)
	}

	rest := filter(peers, func(p etcd.Peer) bool { return p.Name != name && entryOf(wanted, p.Name).Name != "" })
	voters, learners := split(rest)
	if len(voters) == 0 {
		if !slices.ContainsFunc(learners, usable) {
			return app.Invalid("no other brain is healthy enough to take over from %s: `ltc brains` says why", name)
		}
		return nil
	}
	if len(filter(voters, usable)) <= len(voters)/2 {
		return app.Invalid("without %s, the healthy brains would have no majority: first repair or remove %s", name, worst(voters))
	}
	return nil
}

// usable reports whether a peer can take part in decisions.
func usable(p etcd.Peer) bool { return p.Started && p.Problem == "" }

// worst returns the name of the peer that is missed least.
func worst(peers []etcd.Peer) string {
	if i := slices.IndexFunc(peers, func(p etcd.Peer) bool { return !usable(p) }); i >= 0 {
		return peers[i].Name
	}
	return peers[len(peers)-1].Name
}

func split(peers []etcd.Peer) (voters, learners []etcd.Peer) {
	return filter(peers, func(p etcd.Peer) bool { return !p.Learner }), filter(peers, func(p etcd.Peer) bool { return p.Learner })
}

func filter(peers []etcd.Peer, keep func(etcd.Peer) bool) []etcd.Peer {
	return slices.DeleteFunc(slices.Clone(peers), func(p etcd.Peer) bool { return !keep(p) })
}

// peerOf returns the peer with a name, or the zero Peer.
func peerOf(peers []etcd.Peer, name string) etcd.Peer {
	if i := slices.IndexFunc(peers, func(p etcd.Peer) bool { return p.Name == name }); i >= 0 {
		return peers[i]
	}
	return etcd.Peer{}
}
