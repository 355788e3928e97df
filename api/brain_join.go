package api

import "time"

// BrainTokenTTL is the default and maximum lifetime of a join token for a brain.
const BrainTokenTTL = 10 * time.Minute

// A BrainJoinRequest asks to admit a brain to the cluster. The node is enrolled like a cell, under the brain's name.
type BrainJoinRequest struct {
	JoinRequest
	API  string `json:"api"`          // ip:port of the brain's API
	Peer string `json:"peer"`         // ip:port for replicating the store with other brains
	ID   string `json:"id,omitempty"` // the ID under which the brain has joined before, if any
}

// A BrainJoinResponse holds everything that a brain needs to take part in the cluster, and gives access to all of the
// cluster's secrets. If the ID in the request still belongs to a brain, only ID is set, and the token isn't used up.
type BrainJoinResponse struct {
	JoinResponse
	ID     string       `json:"id"`     // of the new brain, among Brains
	Key    []byte       `json:"key"`    // encrypts the store; in base64
	Brains []BrainEntry `json:"brains"` // all brains, including the new brain
	Copy   []byte       `json:"copy"`   // the initial copy of the cluster's settings, CAs and tokens; in base64
}

// A BrainEntry says where a brain is.
type BrainEntry struct {
	ID   string `json:"id"` // random; changes when a machine joins again
	Name string `json:"name"`
	API  string `json:"api"`  // ip:port
	Peer string `json:"peer"` // ip:port

	Version string `json:"version"` // of Lattice
}
