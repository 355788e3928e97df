package sockets

import (
	"net/netip"
	"time"
)

// A Connection is a TCP connection that a program has accepted, and on which the program may still have something to
// send.
type Connection struct {
	Client netip.AddrPort

	// The times since the last data, or since the connection was opened. Both are only as exact as the kernel's tick, 1
	// to 10 ms.
	SinceSent, SinceReceived time.Duration

	Unanswered bool // the last data came from the client
	Sending    bool // the client hasn't acknowledged all data

	ClientClosed bool // the client sends nothing more
}
