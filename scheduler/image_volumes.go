package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
)

// WithoutImageVolumes returns one revision of an app for each image whose declared volumes are not
// known yet.
func (s *Scheduler) WithoutImageVolumes() []app.App {
	s.mu.Lock()
	defer s.mu.Unlock()
	images := map[string]app.App{}
	for _, r := range s.revisions {
		if r.App.Digest != "" && r.App.ImageVolumes == nil {
			images[r.App.Digest] = r.App
		}
	}
	return slices.Collect(maps.Values(images))
}

// SetImageConfig stores the paths that an image declares as volumes, and its health check, for all apps
// that don't know the paths yet. Instances that run already get these volumes on their cells, which put there what the
// containers have written.
func (s *Scheduler) SetImageConfig(digest string, paths []string, check *app.Check) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	var c app.StoreChange
	s.mu.Lock()
	specs := map[app.RevisionKey]*app.App{}
	for k, r := range s.revisions {
		if r.App.Digest == digest && r.App.ImageVolumes == nil {
			r.App.ImageVolumes, r.App.ImageCheck = paths, check
			c.PutRevisions, specs[k] = append(c.PutRevisions, r), &r.App
		}
	}
	for _, a := range s.apps {
		if a.Digest == digest && a.ImageVolumes == nil {
			a.ImageVolumes, a.ImageCheck = paths, check
			c.PutApps = append(c.PutApps, a)
		}
	}
	at := s.volumeCells()
	var events []app.Event
	for _, p := range s.placements {
		if spec := specs[app.RevisionKey{App: p.App, Number: p.Revision}]; spec != nil {
			events = append(events, createVolumes(&c, at, spec, p.Index, p.Cell)...)
		}
	}
	s.mu.Unlock()
	if err := s.write(c); err != nil {
		return err
	}
	for _, e := range events {
		s.cfg.EmitEvent(e)
	}
	s.planRequested.Notify()
	return nil
}
