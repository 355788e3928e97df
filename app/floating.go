package app

import (
	"net/netip"
	"slices"
)

// A FloatingState is a router's state with respect to a floating address. The router with the greatest state should
// hold the address. The numbers are sent in gossip and must not change.
type FloatingState int

// The states of a router for a floating address.
const (
	FloatingUnable    FloatingState = iota // starting, stopping, or not connected to the address's network
	FloatingLeaving                        // holds the address, but can't serve traffic
	FloatingReserve                        // on a draining cell, so takes the address only if no other router can
	FloatingYielding                       // holds the address, but is on a draining cell
	FloatingStandby                        // ready to take the address
	FloatingHeldAlone                      // holds the address, and is or just was cut off from all other nodes
	FloatingHeld
)

// Holds reports whether the router has the address.
func (s FloatingState) Holds() bool {
	return s.HandsOver() || s == FloatingHeldAlone || s == FloatingHeld
}

// HandsOver reports whether the router holds the address and is waiting for another router to take over.
func (s FloatingState) HandsOver() bool { return s == FloatingLeaving || s == FloatingYielding }

// A FloatingAddress is an IP address that moves between routers, with a single holder at a time. The lists contain
// sorted node names.
type FloatingAddress struct {
	Address  netip.Addr `json:"address"`
	Holders  []string   `json:"holders,omitempty"`  // more than one only during a handover, or just after a partition
	Standbys []string   `json:"standbys,omitempty"` // the routers that can take the address over
	Unable   []string   `json:"unable,omitempty"`   // see FloatingUnable
}

// Add records the state of a router.
func (f *FloatingAddress) Add(node string, s FloatingState) {
	list := &f.Standbys
	if s.Holds() {
		list = &f.Holders
	} else if s == FloatingUnable {
		list = &f.Unable
	}
	*list = append(*list, node)
	slices.Sort(*list)
}
