package cells

import (
	"context"
	"net/netip"
	"os"
	"time"

	"lattice/internal/sockets"
)

// ProbeTTL is the time to live that marks the packets of health checks. Such packets are ignored by a Tap and pass
// through a hold.
const ProbeTTL = 8

// A Sleeper is the part of a Runtime that a container needs in order to sleep, besides Pause and Resume.
type Sleeper interface {
	// SetAlarm makes sure that a paused container wakes even if this process ends: the container is then thawed as soon as
	// alarm is readable, or at once if alarm is nil. SetAlarm replaces an earlier alarm, and Resume, Stop and Remove clear it.
	SetAlarm(guid string, alarm *os.File) error

	// ClearAlarm undoes SetAlarm, if that was called, and leaves the container frozen.
	ClearAlarm(guid string)

	// IsFrozen reports whether all of the container's processes are frozen.
	IsFrozen(guid string) bool

	// Reclaim moves the memory of a frozen container to swap, until ctx is done. swapped is false if the host has no
	// swap.
	Reclaim(ctx context.Context, guid string) (swapped bool, err error)

	NetNS(ctx context.Context, guid string) (NetNS, error)
}

// Traffic is the part of a Network that tells whether containers are in use, and keeps connections waiting while a
// container wakes.
type Traffic interface {
	// Tap watches the packets to a connected container. ports are the ports on which the container is known to listen.
	Tap(l Attachment, ports []int) (Tap, error)

	// WatchClients watches a container from its first packet, and so must be called between Reserve and Attach. The caller must
	// call end once, which may be after Release. It returns false only if no client has sent the container anything. Health
	// checks and refused connections don't count.
	WatchClients(l Attachment) (end func() (hadClients bool))

	// Accepted returns the incoming TCP connections of a container.
	Accepted(in NetNS) ([]sockets.Connection, error)

	// Hold leaves new TCP connections to an attachment's address unanswered until EndHold, so that clients keep trying.
	// pid is a process of the container, or 0 if there is no process, in which case the attachment may be an earlier
	// process's. Meanwhile Release keeps the attachment and the Tap, which Attach passes on to a new container.
	Hold(l Attachment, pid int) error
	EndHold(guid string) error // no error if there is no hold
}

// A Tap sees the packets that carry requests to a container: new TCP connections, and data for the ports of servers.
// Answers to the container's own connections are not included.
type Tap interface {
	// Read waits for packets, and returns the addresses that have sent any since the last call, each once. lost reports
	// that there were too many packets to see all. After Close the error is os.ErrClosed.
	Read() (from []netip.Addr, lost bool, err error)

	// Replay sends the container the connection requests that Read has seen since a time, so that their clients needn't
	// wait for their next attempt.
	Replay(since time.Time)

	File() *os.File // readable while Read has something to return; owned by the Tap
	Close() error
}
