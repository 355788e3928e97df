package app

import (
	"fmt"
	"strings"
)

// A PeerProtocol is a number that identifies the capabilities of a machine's version of Lattice. This number is the
// only way to recognize an old peer: never compare versions, or look at the text of an error. Zero means unknown, as
// for a machine that gossip hasn't seen, and holds nothing up.
type PeerProtocol int

// Add a protocol when a feature needs the support of other machines, and let the feature call RequireProtocol.
const (
	Protocol1 PeerProtocol = 1 // everything before version 0.2.0
	Protocol2 PeerProtocol = 2 // version 0.2.0
	Protocol3 PeerProtocol = 3 // handovers of data, undoing restores, quotas for images, and IDs of users
	Protocol4 PeerProtocol = 4 // releases, and implied checks
	Protocol5 PeerProtocol = 5 // hooks before snapshots, and services from templates
	Protocol6 PeerProtocol = 6 // forks

	OldestProtocol  = Protocol2 // older peers are refused
	CurrentProtocol = Protocol6
)

// UpgradePath tells the user how to upgrade a machine that is older than OldestProtocol.
const UpgradePath = "first run version 0.2.0 (commit 8863a4f7) on that machine, and then upgrade to this version"

// Lacks reports whether p is known to be older than need.
func (p PeerProtocol) Lacks(need PeerProtocol) bool { return p != 0 && p < need }

// IsSupported reports whether this version works together with a peer that has the protocol p.
func (p PeerProtocol) IsSupported() bool { return !p.Lacks(OldestProtocol) }

// TooOld returns the ErrConflict for a peer or for data from before OldestProtocol. subject is a phrase such as "cell a".
func TooOld(subject string) error {
	return Conflict("%s is from a version of Lattice before 0.2.0: %s", subject, UpgradePath)
}

// Lagging returns the machines that lack a protocol, such as "brain a" and "cell b". A brain that is down may lead
// again, and so still counts. Dead cells don't count.
func Lagging(need PeerProtocol, brains []Brain, cells []Cell) []string {
	var names []string
	isListed := map[string]bool{}
	for _, b := range brains {
		if b.Protocol.Lacks(need) {
			names = append(names, "brain "+b.Name)
			isListed[b.Name] = true
		}
	}

	for _, c := range cells {
		if c.Protocol.Lacks(need) && c.State != CellDead && !isListed[c.ID] {
			names = append(names, "cell "+c.ID)
		}
	}
	return names
}

// RequireProtocol returns an ErrConflict that names the machines to upgrade, unless all machines have the protocol that a feature needs.
func RequireProtocol(need PeerProtocol, feature string, brains []Brain, cells []Cell) error {
	const mostNames = 5

	names := Lagging(need, brains, cells)
	if len(names) == 0 {
		return nil
	}

	if len(names) > mostNames {
		names = append(names[:mostNames], fmt.Sprintf("and %d more", len(names)-mostNames))
	}
	return Conflict("%s isn't available until all machines are upgraded: upgrade Lattice on %s", feature, strings.Join(names, ", "))
}
