package floating

import (
	"cmp"
	"slices"

	"lattice/app"
)

// A router is a node that has the floating address in its settings.
type router struct {
	name  string
	state app.FloatingState
}

// A condition is a router's own state.
type condition struct {
	holds    bool // the kernel has the address
	able     bool // the router has routes and a link to the address's network, and isn't stopping
	draining bool
	alone    bool // the router is, or just was, cut off from all other nodes
}

func (c condition) state() app.FloatingState {
	switch {
	case c.holds && !c.able:
		return app.FloatingLeaving
	case c.holds && c.draining:
		return app.FloatingYielding
	case c.holds && c.alone:
		return app.FloatingHeldAlone
	case c.holds:
		return app.FloatingHeld
	case !c.able:
		return app.FloatingUnable
	case c.draining:
		return app.FloatingReserve
	}

	return app.FloatingStandby
}

// choose returns the router that should hold the address. A holder comes before a standby, so the address doesn't move
// when a router returns. Names decide the rest.
func choose(self router, others []router) router {
	return slices.MaxFunc(append(slices.Clip(others), self), func(a, b router) int {
		return cmp.Or(cmp.Compare(a.state, b.state), cmp.Compare(b.name, a.name))
	})
}

// An action is a router's next step.
type action int

const (
	wait     action = iota
	claim           // take the address if nobody answers for it
	takeOver        // take it from a router that asks for that
	keep
	offer // keep the address, but leave announcements to the successor
	release
)

// decide returns a router's next action, given the others that are alive. A holder only lets go once the successor has
// the address.
func decide(self router, others []router) action {
	chosen := choose(self, others)
	switch {
	case self.state.Holds() && chosen != self && chosen.state.Holds():
		return release
	case self.state.Holds() && chosen != self:
		return offer
	case self.state.Holds():
		return keep
	case chosen != self || self.state == app.FloatingUnable:
		return wait
	case slices.ContainsFunc(others, func(r router) bool { return r.state.HandsOver() }):
		return takeOver
	}

	return claim
}

// mayHaveRival reports whether another router could take the address over at the same moment as self, which is the successor. That
// happens if it wins a tie, and has only missed a ping, or has become able a moment ago. Connections would then go to both in turn.
func mayHaveRival(self router, others []router) bool {
	return slices.ContainsFunc(others, func(r router) bool { return r.name < self.name && !r.state.Holds() })
}
