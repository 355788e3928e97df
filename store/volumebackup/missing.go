package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/app"
)

// errMissing means that a repository has gone from the location, as when its disk isn't mounted.
var errMissing = app.Conflict("the earlier backups are missing")

// A sighting says where a repository was last seen.
type sighting struct {
	Location     string    `json:"location,omitempty"` // empty if it wasn't recorded
	Brain        string    `json:"brain,omitempty"`    // whose own disk has the location; empty if it's shared
	MissingSince time.Time `json:"missing_since,omitzero"`
}

// isExpectedAt reports whether a brain must find the repository at a location.
func (last sighting) isExpectedAt(location, brain string) bool {
	return cmp.Or(last.Location, location) == location && cmp.Or(last.Brain, brain) == brain
}

// here returns the sighting of a repository that is at the current location.
func (s *Store) here() sighting {
	now := sighting{Location: s.where()}
	if !IsShared(now.Location) {
		now.Brain = s.cfg.Brain
	}
	return now
}

// recorded returns the repositories that this cluster has used.
func (s *Store) recorded() (all []*repository) {
	for _, r := range s.Repositories() {
		all = append(all, s.repository(r.Project))
	}
	return all
}

// locate reports whether a repository exists, and records that. The error is errMissing if it should exist and doesn't.
func (s *Store) locate(ctx context.Context, r *repository) (bool, error) {
	here := s.here()
	last, used := s.records.Get(r.dir)
	exists, err := s.exists(ctx, r)
	if err != nil || !used {
		return exists, err
	}

	next := last.sighting
	switch {
	case exists:
		next = here
	case last.isExpectedAt(here.Location, s.cfg.Brain):
		next.MissingSince = cmp.Or(next.MissingSince, time.Now().UTC())
		err = fmt.Errorf("%w from their location: mount its disk or put them back; if they are gone for good, "+
			"an admin can run 'ltc volume backups location --start-over'", errMissing) // only admins may see the location
	default:
		next.MissingSince = time.Time{}
	}
	if next == last.sighting {
		return exists, err
	}

	failure := s.records.Change(func(changes map[string]*record) error {
		if rec, ok := s.records.Get(r.dir); ok && rec.sighting == last.sighting {
			rec.sighting = next
			changes[r.dir] = &rec
		}
		return nil
	})
	if failure != nil { // a full store must not prevent a restore
		s.cfg.Log.Warn("can't record where the backups are", "err", failure)
	}
	return exists, err
}

// locateAll calls locate for the repositories that this cluster has used, and returns how many exist.
func (s *Store) locateAll(ctx context.Context) (found int, missing error) {
	for _, r := range s.recorded() {
		switch exists, err := s.locate(ctx, r); {
		case exists:
			found++
		case errors.Is(err, errMissing):
			missing = cmp.Or(missing, err)
		case err != nil:
			return found, err
		}
	}
	return found, missing
}

// Watch notices repositories that have gone or come back, which Repositories then shows, and cleans up after a change
// of passphrase that was interrupted. Call it regularly. A server is only asked for repositories that are missing, because requests
// can cost money; backups and the daily check notice a loss there.
func (s *Store) Watch(ctx context.Context) error {
	_, isDirectory := s.directory()
	for _, r := range s.Repositories() {
		if isDirectory || !r.MissingSince.IsZero() {
			if _, err := s.locate(ctx, s.repository(r.Project)); err != nil && !errors.Is(err, errMissing) {
				return err
			}
		}
	}
	return s.change(ctx, func() error { return s.deleteRetiredKeys(ctx, func(int64, int64) {}) })
}

// StartOver forgets the repositories that aren't at the location, so that the next backups create new ones. It deletes no file.
func (s *Store) StartOver(ctx context.Context) error {
	return s.change(ctx, func() error { return s.forgetAbsent(ctx) })
}

func (s *Store) forgetAbsent(ctx context.Context) error {
	for _, r := range s.recorded() {
		exists, err := s.locate(ctx, r)
		if errors.Is(err, errMissing) || (err == nil && !exists) {
			err = s.records.Delete(r.dir)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// change calls do when no other change of the passphrase or the location is under way.
func (s *Store) change(ctx context.Context, do func() error) error {
	release, err := s.setup.Acquire(ctx, changeSlot)
	if err != nil {
		return err
	}
	defer release()
	return do()
}
