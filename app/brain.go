package app

import (
	"fmt"
)

// A BrainRole is the part that a brain has in the cluster's decisions.
type BrainRole string

// The roles of brains.
const (
	BrainLeader   BrainRole = "leader"   // runs the scheduler and the API
	BrainFollower BrainRole = "follower" // votes, and can become the leader
	BrainLearner  BrainRole = "learner"  // has a copy of the state, but no vote
)

// A Brain is the leader's view of a brain in the cluster.
type Brain struct {
	Name    string    `json:"name"`              // the name in gossip, which is also the cell ID if the brain runs a cell
	API     string    `json:"api"`               // host:port of the brain's API
	Role    BrainRole `json:"role"`              // leader, follower or learner
	Healthy bool      `json:"healthy"`           // the brain responds and can store changes
	Problem string    `json:"problem,omitempty"` // why the brain isn't healthy
	Lag     uint64    `json:"lag"`               // how many of the leader's changes the brain hasn't stored yet
	Version string    `json:"version,omitempty"` // of Lattice; empty if unknown

	Protocol PeerProtocol `json:"protocol,omitempty"` // the protocol number of that version; 0 if unknown
}

// SpareBrains returns how many more brains can fail without losing the quorum. The result is negative if the quorum is
// already lost.
func SpareBrains(all []Brain) int {
	voters, healthy := 0, 0
	for _, b := range all {
		if b.Role == BrainLearner {
			continue
		}
		voters++
		if b.Healthy {
			healthy++
		}
	}
	return healthy - (voters/2 + 1)
}

// BrainsAtRisk explains why another brain failure would stop changes. The result is "" if the cluster can tolerate a
// failure, or has a single brain.
func BrainsAtRisk(all []Brain) string {
	if len(all) < 2 || SpareBrains(all) > 0 {
		return ""
	}

	var voters []string
	for _, b := range all {
		if b.Role != BrainLearner {
			voters = append(voters, b.Name)
		}
	}
	if len(voters) == 1 {
		return fmt.Sprintf("only %s has a vote, so its failure would stop changes", voters[0])
	}

	healthy := SpareBrains(all) + len(voters)/2 + 1
	return fmt.Sprintf("%d of the %d brains that vote are healthy, so one more failure would stop changes", healthy, len(voters))
}

// A Term is a period in which the same brain leads the cluster without interruption.
type Term struct {
	Store  string `json:"store"`  // ID of the store
	Number uint64 `json:"number"` // higher than in the store's earlier terms; 0: no term

	// Supersedes lists the IDs of the stores that were abandoned in forced recoveries. Their brains may return, and
	// even form a majority, but cells don't follow these brains.
	Supersedes []string `json:"supersedes,omitempty"`
}

// LeaderOf returns the leader among brains, or the zero Brain.
func LeaderOf(all []Brain) Brain {
	for _, b := range all {
		if b.Role == BrainLeader {
			return b
		}
	}
	return Brain{}
}
