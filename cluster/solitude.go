package cluster

import (
	"net"

	"github.com/hashicorp/memberlist"
)

// memberlist wakes up twelve times a second, even if there is nobody to talk to, and the timers can't be turned on
// later. So a node begins with a list that has no timers and hears nothing, and replaces that list just before the
// first contact with anybody. Nothing is lost by that: the list only knows this node, and no other node has heard of
// this node.

// endSolitude replaces the first list with a list that gossips, unless that has happened, and reports whether a list is
// listening.
func (c *Cluster) endSolitude() bool {
	if !c.list.Load().solitary {
		return true
	}

	c.metaMu.Lock() // or a new meta, or Close, might only reach the old list
	defer c.metaMu.Unlock()

	old := c.list.Load()
	if !old.solitary || c.isClosed() {
		return !old.solitary
	}
	if err := c.openList(c.Host().String(), false); err != nil {
		c.log.Error("can't begin to gossip", "err", err)
		return false
	}

	_ = old.Shutdown() // can't fail with a borrowed transport
	return true
}

// A deafTransport receives nothing.
type deafTransport struct{ borrowedTransport }

// PacketCh implements memberlist.Transport.
func (deafTransport) PacketCh() <-chan *memberlist.Packet { return nil }

// StreamCh implements memberlist.Transport.
func (deafTransport) StreamCh() <-chan net.Conn { return nil }
