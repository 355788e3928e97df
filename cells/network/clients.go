//go:build linux

package network

import (
	"sync"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/sockets"
)

// A clientWatch is a tap that nobody reads: the kernel counts its packets, and keeps the count when the link is gone. The
// counters of the container's namespace wouldn't do, because they include health checks and end with the container.
type clientWatch struct {
	mu     sync.Mutex // guards the rest
	tap    *tap       // nil until the container is attached
	failed bool       // packets may have been missed
	ended  bool
}

// WatchClients implements cells.Traffic.
func (n *Network) WatchClients(l cells.Attachment) (end func() bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	h := n.allocations[l.GUID]
	w := &clientWatch{failed: h == nil || h.attached}
	if !w.failed {
		h.clients = w
	}
	return w.end
}

// beginClientWatch opens the tap of a container that has just got its link, if WatchClients has asked for that.
func (n *Network) beginClientWatch(h *allocation) {
	n.mu.Lock()
	w := h.clients
	h.clients = nil
	n.mu.Unlock()
	if w == nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return
	}

	var err error
	if w.tap, err = n.openTap(h.attachment, clientFilter()); err != nil {
		w.failed = true
		n.log.Warn("can't watch a new version for clients", "instance", h.attachment.GUID, "err", err)
	}
}

func (w *clientWatch) end() (hadClients bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.ended = true
	if w.tap == nil {
		return w.failed
	}
	defer w.tap.Close()

	stats, err := unix.GetsockoptTpacketStats(int(w.tap.file.Fd()), unix.SOL_PACKET, unix.PACKET_STATISTICS)
	return err != nil || stats.Packets > 0
}

// clientFilter is tapFilter without connection requests, which the container may have refused. Data for an ephemeral port looks like
// an answer to the container's own connection, so there every accepted connection counts, even a health check's.
func clientFilter() []bpf.Instruction {
	drop := bpf.RetConstant{}
	handshake := []bpf.Instruction{
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: tcpACK, SkipTrue: 1}, drop,
		bpf.LoadExtension{Num: bpf.ExtType}, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1}, drop,
		bpf.LoadIndirect{Off: 0, Size: 2}, // the source port
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: sockets.FirstEphemeralPort, SkipTrue: 1}, drop,
		bpf.JumpIf{Cond: bpf.JumpLessOrEqual, Val: sockets.LastEphemeralPort, SkipTrue: 1}, drop,
		bpf.RetConstant{Val: tapBytes},
	}

	skip := uint8(len(handshake))
	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: 9, Size: 1}, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_TCP, SkipTrue: skip + 3},
		bpf.LoadMemShift{Off: 0}, bpf.LoadIndirect{Off: 13, Size: 1}, bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: tcpSYN, SkipTrue: skip},
	}
	return append(append(program, handshake...), tapFilter(nil)...)
}
