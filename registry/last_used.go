package registry

import (
	"errors"
	"maps"
	"path/filepath"
	"time"

	"lattice/internal/atomicfile"
)

// saveInterval is how often the last use of an image is saved: after a restart the time can be
// off by as much.
const saveInterval = time.Hour

// recordUse records that an image was requested.
func (r *Registry) recordUse(name, dgst string) {
	key, now := name+"@"+dgst, time.Now()
	r.mu.Lock()
	before := r.lastUsed[key]
	r.lastUsed[key] = now
	all := maps.Clone(r.lastUsed)
	r.mu.Unlock()
	if now.Sub(before) < saveInterval {
		return
	}
	if err := r.saveLastUsed(all); err != nil {
		r.cfg.Log.Warn("last use of an image not saved", "image", key, "err", err)
	}
}

func (r *Registry) lastUsedPath() string { return filepath.Join(r.cfg.Dir, "uses.json") }

func (r *Registry) saveLastUsed(all map[string]time.Time) error {
	return atomicfile.WriteJSON(r.lastUsedPath(), all)
}

// loadLastUsed reads when images were last used. A damaged file counts as empty.
func (r *Registry) loadLastUsed() error {
	err := atomicfile.ReadJSON(r.lastUsedPath(), &r.lastUsed)
	if err != nil && !errors.Is(err, atomicfile.ErrDamaged) {
		return err
	}
	if err != nil || r.lastUsed == nil {
		r.lastUsed = map[string]time.Time{}
	}
	return nil
}
