package replication

import (
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
)

// deliveries are the last heads that copies have got. They have their own lock, because the renewal of a lease must wait for nothing.
type deliveries struct {
	mu    sync.Mutex
	heads map[volumeEpoch]map[string]head // by cell
}

type volumeEpoch struct {
	id    string
	epoch uint64
}

// record notes that a head of a group's volumes is on a cell's disk.
func (d *deliveries) record(cell string, volumes []app.DesiredVolume, h head) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, v := range volumes {
		key := volumeEpoch{v.ID, v.Epoch}
		if d.heads[key] == nil {
			d.heads[key] = map[string]head{}
		}
		if slices.Contains(h.ids, v.ID) {
			d.heads[key][cell] = h
		}
	}
}

// forgetOld drops the heads that are too old for a copy to be in sync.
func (d *deliveries) forgetOld() {
	d.mu.Lock()
	defer d.mu.Unlock()

	for key, heads := range d.heads {
		maps.DeleteFunc(heads, func(_ string, h head) bool { return time.Since(h.checkedAt) > app.MaxFailoverLag })
		if len(heads) == 0 {
			delete(d.heads, key)
		}
	}
}

// InSync returns the copies to which this process has sent all that was written to a volume in an epoch, apart from the writes of
// the last maxLag, which is at most app.MaxFailoverLag. It never waits for a disk or the network.
func (r *Replicator) InSync(id string, epoch uint64, maxLag time.Duration) app.InSyncCopies {
	r.delivered.mu.Lock()
	defer r.delivered.mu.Unlock()

	copies := app.InSyncCopies{}
	for cell, h := range r.delivered.heads[volumeEpoch{id, epoch}] {
		if time.Since(h.checkedAt) <= maxLag {
			copies[cell] = h.name
		}
	}
	return copies
}
