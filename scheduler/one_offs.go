package scheduler

import (
	"context"
	"slices"
	"time"

	"lattice/app"
)

// failedOneOffTime is how long a one-off container that couldn't be started is kept despite AutoRemove, so that its client
// learns why.
const failedOneOffTime = time.Minute

// removeEndedOneOffs removes the one-off containers with AutoRemove that have ended, with their anonymous volumes. The caller
// holds s.writeMu.
func (s *Scheduler) removeEndedOneOffs(now time.Time) error {
	var ended []string
	s.mu.Lock()
	for name := range s.index.autoRemoved {
		for p := range s.placementsOf(name) {
			if in := p.Ended; in != nil && (in.Exits > 0 || now.Sub(in.Since) > failedOneOffTime) {
				ended = append(ended, name)
			}
		}
	}
	s.mu.Unlock()

	for _, name := range slices.Compact(ended) {
		if err := s.remove(context.Background(), name, app.VolumeKey.IsAnonymous); err != nil {
			return err
		}
	}
	return nil
}
