package main

import (
	"net/netip"

	"lattice/app"
)

// mayAsk reports whether the container at from, of the app or task with a unique name, could connect to a name server itself.
func (t *table) mayAsk(from netip.Addr, name, protocol string, server netip.AddrPort) bool {
	role := t.config.Forks[from]
	switch {
	case !t.config.MayConnect(name, protocol, server):
		return false
	case role == "":
		return true
	case t.config.Range.Contains(server.Addr().Unmap()):
		return role == app.ForkWorkload
	}
	return t.config.Egress[role.EgressKey(app.ProjectOf(name))].Allows(protocol, server)
}

// isClosedFork reports whether the container at from is in a fork that has no outgoing connections.
func (t *table) isClosedFork(from netip.Addr, project string) bool {
	role := t.config.Forks[from]
	return role != "" && len(t.config.Egress[role.EgressKey(project)].Allow) == 0
}
