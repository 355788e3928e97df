package cluster

import "time"

// Exported for tests.
var (
	DecodeMeta = decodeMeta
	EncodeMeta = Meta.encode
)

// SetMeta changes the Meta of this node.
func (c *Cluster) SetMeta(m Meta) error { return c.updateMeta(m, 2*time.Second) }

// Suspect simulates a failed probe of a node.
func (c *Cluster) Suspect(name string) { c.table.setSuspect(name) }

// Solitary reports whether this node is still waiting for its first contact.
func (c *Cluster) Solitary() bool { return c.list.Load().solitary }
