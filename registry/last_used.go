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
func (s *Storage) recordUse(name, dgst string) {
	key := name + "@" + dgst
	now := time.Now()
	s.stateMu.Lock()
	before := s.lastUsed[key]
	s.lastUsed[key] = now
	all := maps.Clone(s.lastUsed)
	s.stateMu.Unlock()
	if now.Sub(before) < saveInterval {
		return
	}
	if err := s.saveLastUsed(all); err != nil {
		s.log.Warn("last use of an image not saved", "image", key, "err", err)
	}
}

// setLastUsed takes the leader's times of last use, so that the next leader doesn't take all images for unused.
func (s *Storage) setLastUsed(all map[string]time.Time) {
	if all == nil {
		return
	}

	s.stateMu.Lock()
	news := !maps.EqualFunc(s.lastUsed, all, func(a, b time.Time) bool { return a.Truncate(saveInterval).Equal(b.Truncate(saveInterval)) })
	s.lastUsed = maps.Clone(all)
	s.stateMu.Unlock()
	if !news {
		return
	}
	if err := s.saveLastUsed(all); err != nil {
		s.log.Warn("last use of images not saved", "err", err)
	}
}

func (s *Storage) lastUsedPath() string { return filepath.Join(s.dir, "uses.json") }

func (s *Storage) saveLastUsed(all map[string]time.Time) error {
	return atomicfile.WriteJSON(s.lastUsedPath(), all)
}

// loadLastUsed reads when images were last used. A damaged file counts as empty.
func (s *Storage) loadLastUsed() error {
	err := atomicfile.ReadJSON(s.lastUsedPath(), &s.lastUsed)
	if err != nil && !errors.Is(err, atomicfile.ErrDamaged) {
		return err
	}
	if err != nil || s.lastUsed == nil {
		s.lastUsed = map[string]time.Time{}
	}
	return nil
}
