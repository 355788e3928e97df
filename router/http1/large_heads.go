package http1

import (
	"slices"
	"time"
)

// maxLargeHeads is how many requests of an event loop can have an unfinished head that is larger than smallBufferSize.
// Anybody can send such requests, and each takes up to router.MaxHeaderSize until router.ReadHeaderTimeout.
const maxLargeHeads = 256

// A largeHead is a request whose head has outgrown smallBufferSize.
type largeHead struct {
	conn  *clientConn
	since time.Duration // conn.phaseStart while it is read
}

func (h largeHead) ended() bool {
	return h.conn.phase != phaseReadingHead || h.conn.phaseStart != h.since
}

// addLargeHead records that c has a large head. If too many are unfinished, it closes the connections of the oldest.
func (l *eventLoop) addLargeHead(c *clientConn) {
	if len(l.largeHeads) == maxLargeHeads {
		l.largeHeads = slices.DeleteFunc(l.largeHeads, largeHead.ended)
		excess := max(0, len(l.largeHeads)-maxLargeHeads/2)
		for _, h := range l.largeHeads[:excess] {
			if h.conn != c && !h.ended() { // pipelined requests can leave several entries for a connection
				l.closeConn(h.conn)
			}
		}
		l.largeHeads = slices.Delete(l.largeHeads, 0, excess)
	}
	l.largeHeads = append(l.largeHeads, largeHead{c, c.phaseStart})
}
