// Package wire defines the messages that the leader exchanges with cells and routers. Nodes of different versions read them
// during an upgrade, so their JSON must stay compatible.
//
// Start reading at CellDesiredState, CellReport and RouteUpdate.
package wire
