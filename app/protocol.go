package app

// A PeerProtocol is a number that identifies the capabilities of a machine's version of Lattice. This number is the
// only way to recognize an old peer: never compare versions, or look at the text of an error. Zero means unknown, as
// for a machine that gossip hasn't seen, and holds nothing up.
type PeerProtocol int

// A release that changes the API or the stored data raises CurrentProtocol. Peers before OldestProtocol are refused.
const (
	UnnumberedProtocol PeerProtocol = 1 // of a peer that is too old to announce a number
	OldestProtocol     PeerProtocol = 7 // of OldestVersion
	CurrentProtocol    PeerProtocol = 8
)

// OldestVersion is the oldest release that works together with this one.
const OldestVersion = "0.4.0"

// Lacks reports whether p is known to be older than need.
func (p PeerProtocol) Lacks(need PeerProtocol) bool { return p != 0 && p < need }

// IsSupported reports whether this version works together with a peer that has the protocol p.
func (p PeerProtocol) IsSupported() bool { return !p.Lacks(OldestProtocol) }

// TooOld returns the ErrConflict for a peer from before OldestProtocol. subject is a phrase such as "cell a".
func TooOld(subject string) error {
	return Conflict("%s runs a version of Lattice before %s: upgrade it directly to this version", subject, OldestVersion)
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
