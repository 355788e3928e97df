// Package control is the protocol between a brain and lattice-etcd, the brain's member of etcd: net/rpc on an inherited
// socket. Both are always of the same version. The package lets the brain do without etcd's libraries.
package control

import "time"

// Program is the name of the program, and of its process.
const Program = "lattice-etcd"

// The file descriptors that the program inherits.
const (
	SocketFD = 3
	LockFD   = 4 // the lock on the member's directory, which the program never closes
)

// ExitRemoved is the exit status of a member that has been removed from the cluster.
const ExitRemoved = 3

// Start is the argument of Server.Start, which must be the first call.
type Start struct {
	Dir, Name, Listen string
	Schema            int // the newest schema of the store that the brain reads
	Self              Self
	TLS               TLS
	New               bool
	Join              []string
}

// TLS holds the credentials with which members authenticate each other.
type TLS struct {
	CA, Certificate, Key []byte // PEM
	ServerName           string // in the certificates of all members
}

// Self is the state that the brain passes to the member with each call of Server.Watch.
type Self struct {
	Address string // host:port at which the others reach this member
	Willing bool   // the brain leads, or is waiting to lead
}

// Watch is the argument of Server.Watch, which returns as soon as the Status differs from Known, or after WatchTimeout.
type Watch struct {
	Self  Self
	Known Status
}

// WatchTimeout is the longest that Server.Watch waits.
const WatchTimeout = 500 * time.Millisecond

// Status is a member's view of the cluster.
type Status struct {
	Serial   uint64 // greater in a later status of the same process
	Leader   string // the name of Raft's leader; empty if unknown
	RaftTerm uint64 // of the last change that this member has applied
	Revision int64  // grows with each commit that this member has applied
	Peers    []Peer // all members, including this member, sorted by name; empty before joining
}

// A Peer is a member of the cluster, as seen by another member.
type Peer struct {
	ID      uint64
	Name    string
	Address string // host:port
	Learner bool   // the member has no vote
	Started bool   // the member has caught up with the cluster at least once
	Problem string // why the member can't store changes; empty if healthy
	Lag     uint64 // how many Raft log entries the member is behind; 0 before the first response
	Willing bool   // the member's brain leads, or is waiting to lead
	Full    bool   // the member's disk is nearly full
	Schema  int    // the newest schema of the store that the member's brain reads; 0 if it has never said
}

// A Term is the random value of the leader's key during a term.
type Term string

// Begun is the result of Server.Begin.
type Begun struct {
	Term     Term
	RaftTerm uint64
}

// Commit is the argument of Server.Commit.
type Commit struct {
	Term    Term
	Puts    map[string][]byte
	Deletes []string
}

// Committed is the result of Server.Commit.
type Committed struct {
	Full []string // if not empty, nothing was written, because the disks of these members are nearly full
}

// A Copy is the data of a member that doesn't run.
type Copy struct {
	Values  map[string][]byte
	Changed time.Time // the time of the last commit, by the committing leader's clock
	Members []string  // their names, sorted
}
