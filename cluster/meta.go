package cluster

import (
	"encoding/json"
	"fmt"
	"math"
	"net/netip"

	"github.com/hashicorp/memberlist"

	"lattice/app"
)

// Meta describes a node to the others. The encoding is limited to 512 bytes, which leaves about 350 for the labels.
type Meta struct {
	API              string            // "host:port" of the brain's API; empty if the node isn't a brain
	Cell             string            // ID of the cell; empty if the node isn't a cell
	Zone             string            // the cell's zone
	Labels           map[string]string // the cell's labels; must not be modified
	Version          string
	Protocol         app.PeerProtocol // as received; a node always announces app.CurrentProtocol
	Platform         string           // of the cell, such as linux/arm64; left out if there is no room
	Capacity         app.Resources    // the cell's capacity
	AllowsPrivileged bool             // the cell accepts privileged apps
	Router           bool             // the cell also runs a router
	PeerPort         int              // the port for requests from other cells; 0 means the default port, or no port
	Term             uint64           // app.Term.Number of the last term in which the node led several brains; left out if there is no room

	Floating map[netip.Addr]app.FloatingState // see SetFloating; must not be modified

	leaving bool // the node is shutting down in order
}

// wireMeta is the JSON form of Meta, with short keys to save space. Nodes
// ignore keys of other versions that they don't know.
type wireMeta struct {
	API              string            `json:"a,omitempty"`
	Cell             string            `json:"i,omitempty"`
	Zone             string            `json:"z,omitempty"`
	Labels           map[string]string `json:"l,omitempty"`
	Version          string            `json:"v,omitempty"`
	Protocol         app.PeerProtocol  `json:"q,omitempty"`
	Platform         string            `json:"o,omitempty"`
	MemoryMB         int               `json:"m,omitempty"`
	DiskMB           int               `json:"d,omitempty"`
	Containers       int               `json:"c,omitempty"`
	CPUMilli         int               `json:"p,omitempty"`
	AllowsPrivileged bool              `json:"t,omitempty"`
	Router           bool              `json:"r,omitempty"`
	PeerPort         int               `json:"e,omitempty"`
	Term             uint64            `json:"n,omitempty"`
	Leaving          bool              `json:"x,omitempty"`

	Floating map[netip.Addr]app.FloatingState `json:"f,omitempty"`
}

func (m Meta) encode() ([]byte, error) {
	w := wireMeta{
		API:              m.API,
		Cell:             m.Cell,
		Zone:             m.Zone,
		Labels:           m.Labels,
		Version:          m.Version,
		Platform:         m.Platform,
		MemoryMB:         m.Capacity.MemoryMB,
		DiskMB:           m.Capacity.DiskMB,
		Containers:       m.Capacity.Containers,
		CPUMilli:         m.Capacity.CPUMilli,
		Protocol:         app.CurrentProtocol,
		Router:           m.Router,
		Floating:         m.Floating,
		AllowsPrivileged: m.AllowsPrivileged,
		PeerPort:         m.PeerPort,
		Term:             m.Term,
		Leaving:          true, // always counted, so that a node whose meta fits can also announce that it leaves
	}

	b, err := json.Marshal(w)
	if err != nil {
		return nil, fmt.Errorf("encode meta: %w", err)
	}

	if over := len(b) - memberlist.MetaMaxSize; over > 0 {
		if m.Term != 0 { // cells also find a new leader without it, only later
			m.Term = 0
			return m.encode()
		}
		if m.Version != "" { // labels that fitted before an upgrade must not keep the cell from starting
			m.Version = ""
			return m.encode()
		}
		if m.Platform != "" { // for the same reason
			m.Platform = ""
			return m.encode()
		}
		if m.PeerPort != 0 { // for the same reason; other cells then report this cell as unreachable
			m.PeerPort = 0
			return m.encode()
		}
		return nil, m.tooLong(over)
	}

	if m.leaving {
		return b, nil
	}

	w.Leaving = false
	return json.Marshal(w)
}

// tooLong returns the error for a meta that is too long. It names the longest
// label.
func (m Meta) tooLong(over int) error {
	var worst string
	for k := range m.Labels {
		size := func(k string) int { return len(k) + len(m.Labels[k]) }
		if worst == "" || size(k) > size(worst) || (size(k) == size(worst) && k < worst) {
			worst = k
		}
	}
	if worst == "" {
		return app.Invalid("the cell's ID and zone are %d bytes too long for gossip; shorten them", over)
	}
	return app.Invalid("the cell's labels are %d bytes too long for gossip; shorten or remove the longest one, %q", over, worst)
}

// capacity bounds a node's claimed capacity, so that sums over all cells can't overflow.
func capacity(n int) int { return min(max(0, n), math.MaxInt32) }

func decodeMeta(b []byte) (Meta, error) {
	if len(b) == 0 {
		return Meta{}, nil
	}

	var w wireMeta
	if err := json.Unmarshal(b, &w); err != nil {
		return Meta{}, fmt.Errorf("decode meta: %w", err)
	}

	return Meta{
		API:      w.API,
		Cell:     w.Cell,
		Zone:     w.Zone,
		Labels:   w.Labels,
		Version:  w.Version,
		Platform: w.Platform,
		Capacity: app.Resources{
			MemoryMB:   capacity(w.MemoryMB),
			DiskMB:     capacity(w.DiskMB),
			Containers: capacity(w.Containers),
			CPUMilli:   capacity(w.CPUMilli),
		},
		Protocol:         max(w.Protocol, app.UnnumberedProtocol),
		Router:           w.Router,
		Floating:         w.Floating,
		AllowsPrivileged: w.AllowsPrivileged,
		PeerPort:         w.PeerPort,
		Term:             w.Term,
		leaving:          w.Leaving,
	}, nil
}
