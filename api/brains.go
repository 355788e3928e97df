package api

// BrainsHeader is in every response of a cluster with several brains, and in those that a removed brain still passes
// on. The value lists the host:port of the brains' APIs, separated by commas, with the leader first.
const BrainsHeader = "Lattice-Brains"

// NoLeaderHeader is in the response of a brain that has no leader, whatever the format of the body.
const NoLeaderHeader = "Lattice-No-Leader"

// The values of NoLeaderHeader.
const (
	NoLeaderNow    = "now"    // a term has just ended; a new connection waits for the next term
	NoLeaderWaited = "waited" // the brain has waited for an election in vain
)

// LeaderPath lets clients and load balancers choose a brain, and needs no login. A brain that can reach a leader
// answers with status 204, and any other brain with 503.
const LeaderPath = "/healthz"
