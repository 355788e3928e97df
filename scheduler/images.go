package scheduler

import (
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// ImageLocations returns the cells that have each image, by app.App.PinnedImage. The result is incomplete, as cells
// report only their most recently used images.
func (s *Scheduler) ImageLocations() map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := map[string][]string{}
	for _, cell := range slices.Sorted(maps.Keys(s.reports)) {
		for _, image := range s.reports[cell].Images {
			at[image] = append(at[image], cell)
		}
	}
	return at
}

// PruneImages makes all cells delete images that were unused for at least this long. Cells that are missing do so on
// their return, unless the brain restarts before.
func (s *Scheduler) PruneImages(unused time.Duration, buildCache bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.imagePrune = &wire.ImagePrune{At: time.Now().UTC(), UnusedFor: app.Duration(unused), BuildCache: buildCache}
	for cell := range s.knownCells {
		s.notifyCell(cell)
	}
	s.changed.Notify()
}
