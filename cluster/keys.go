package cluster

import (
	"bytes"
	"fmt"
	"slices"

	"lattice/app"
)

// SetKeys replaces the gossip keys of this node. The first key encrypts, and all keys decrypt. Each key must have
// KeySize bytes. To rotate a key without an interruption, first add the new key on all nodes, then make it the first on
// all, and only then remove the old key.
func (c *Cluster) SetKeys(keys [][]byte) error {
	if err := checkKeys(keys); err != nil {
		return err
	}

	c.keysMu.Lock()
	defer c.keysMu.Unlock()

	for _, k := range keys {
		if err := c.keys.AddKey(k); err != nil {
			return fmt.Errorf("install gossip key: %w", err)
		}
	}

	if err := c.keys.UseKey(keys[0]); err != nil {
		return fmt.Errorf("use gossip key: %w", err)
	}

	// Iterate backwards, because RemoveKey moves the keys after the removed one
	// in a slice that memberlist may be reading at the same time.
	for _, old := range slices.Backward(c.keys.GetKeys()) {
		if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, old) }) {
			continue
		}
		if err := c.keys.RemoveKey(old); err != nil {
			return fmt.Errorf("remove gossip key: %w", err)
		}
	}

	c.table.rejoinNow.Notify() // nodes that were lost for lack of a common key may answer now
	return nil
}

func checkKeys(keys [][]byte) error {
	if len(keys) == 0 {
		return app.Invalid("the gossip key is missing: this node must join again")
	}
	for _, k := range keys {
		if len(k) != KeySize {
			return app.Invalid("the gossip key has %d bytes, want %d", len(k), KeySize)
		}
	}
	return nil
}
