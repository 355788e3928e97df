package floating

import (
	"net/netip"
	"slices"
	"sync"

	"lattice/cluster"
)

// A node is a machine of the cluster, as one router sees it.
type node struct {
	brain   bool
	router  bool // it has the floating address in its settings
	reached bool // it answers, or is the router itself
}

// survey pings all nodes that haven't left in order, which takes up to 200 ms. Gossip is too slow on the smaller side of a
// partition, and takes living nodes for dead when the partition ends.
func survey(members *cluster.Cluster, ip netip.Addr) []node {
	known := slices.DeleteFunc(slices.Concat(members.Members(), members.Gone()), func(m cluster.Member) bool { return m.Left })
	nodes := make([]node, len(known))

	var pings sync.WaitGroup
	for i, m := range known {
		pings.Go(func() {
			_, isRouter := m.Meta.Floating[ip]
			nodes[i] = node{brain: m.Meta.API != "", router: isRouter, reached: m.Name == members.Name() || members.Answers(m)}
		})
	}
	pings.Wait()
	return nodes
}

// margin is positive if the reached nodes are the majority, negative if the others are, and zero for a tie. With three or more
// brains, the brains decide, because apps and volumes move to the side that has a leader. Otherwise they only break a tie.
func margin(nodes []node) int {
	var brains, ofBrains, ofAll int
	for _, n := range nodes {
		vote := -1
		if n.reached {
			vote = 1
		}

		ofAll += vote
		if n.brain {
			brains++
			ofBrains += vote
		}
	}

	if brains >= 3 || ofAll == 0 {
		return ofBrains
	}
	return ofAll
}

// mayPreempt reports whether the reached nodes are the majority, and miss a router that could be the one with the address.
func mayPreempt(nodes []node) bool {
	return margin(nodes) > 0 && slices.ContainsFunc(nodes, func(n node) bool { return n.router && !n.reached })
}
