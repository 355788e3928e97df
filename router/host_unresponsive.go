package router

import (
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// A host that loses power or the network doesn't close any connections. Without these checks a request in transit to
// that host would wait until the kernel stops retransmitting, which takes a quarter of an hour, and a request that the
// host has received already would wait for DefaultResponseTimeout.
//
// maxRetransmits is the number of unanswered retransmits after which a host counts as unresponsive. The kernel's
// intervals start at 0.2 s and double, so that is after about three seconds: long enough for a switch to restart or a
// virtual machine to migrate.
const maxRetransmits = 4

// KeepAlive detects unresponsive hosts that owe a response: within 6 seconds,
// which leaves time for a retry within DefaultRetryWindow.
var KeepAlive = net.KeepAliveConfig{Enable: true, Idle: 3 * time.Second, Interval: time.Second, Count: 3}

var ErrHostUnresponsive = errors.New("the host of the instance no longer responds")

// HostUnresponsive reports whether the peer has stopped acknowledging data. A
// peer that is up but doesn't read is not unresponsive: the kernel doesn't
// retransmit then.
func HostUnresponsive(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && info.Unacked > 0 && info.Retransmits >= maxRetransmits
}
