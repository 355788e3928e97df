package cluster

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
)

// A Member is a node of the cluster, as seen by this node.
type Member struct {
	Name    string
	Address string // "ip:port" for gossip
	Host    string // only the IP
	Meta    Meta
	State   app.CellState
	Since   time.Time // when State last changed, by this node's clock
	Left    bool      // for CellDead: whether the node left, rather than died

	slowUntil time.Time // see app.Cell.SlowUntil
}

// Members returns the present nodes, including this node, sorted by name. Each is CellAlive or CellSuspect. Suspect
// means that a probe by this node failed; within seconds, the node is either alive again or dead.
func (c *Cluster) Members() []Member { return c.table.members() }

// Gone returns up to 256 nodes that left or died in the last 24 hours, the
// latest first. All are CellDead.
func (c *Cluster) Gone() []Member { return c.table.departed() }

// Changed returns a channel that is closed when the result of Members or Gone changes. Call Changed before these
// methods, so that no change is missed.
func (c *Cluster) Changed() <-chan struct{} { return c.table.changed.Changed() }

// Cells returns the cells among members, sorted by ID. If two members have the same ID, for example after a cell moved
// to another node, Cells prefers alive to suspect to dead, and then the member whose state changed last.
func Cells(members []Member) []app.Cell {
	best := map[string]Member{}
	for _, m := range members {
		if m.Meta.Cell == "" {
			continue
		}
		old, ok := best[m.Meta.Cell]
		if !ok || cmp.Or(cmp.Compare(liveliness(m), liveliness(old)), m.Since.Compare(old.Since)) > 0 {
			best[m.Meta.Cell] = m
		}
	}

	cells := make([]app.Cell, 0, len(best))
	for id, m := range best {
		cells = append(cells, app.Cell{
			ID:                id,
			Zone:              m.Meta.Zone,
			Labels:            m.Meta.Labels,
			Address:           m.Host,
			State:             m.State,
			Version:           m.Meta.Version,
			Capacity:          m.Meta.Capacity,
			AllowsPrivileged:  m.Meta.AllowsPrivileged,
			RunsRouter:        m.Meta.Router,
			SlowUntil:         m.slowUntil,
			Platform:          m.Meta.Platform,
			Protocol:          m.Meta.Protocol,
			FloatingAddresses: m.held(),
		})
	}

	slices.SortFunc(cells, func(a, b app.Cell) int { return cmp.Compare(a.ID, b.ID) })
	return cells
}

func liveliness(m Member) int {
	return slices.Index([]app.CellState{app.CellDead, app.CellSuspect, app.CellAlive}, m.State)
}
