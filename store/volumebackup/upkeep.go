package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/diskspace"
)

const (
	firstCheck    = 10 * time.Minute // after a repository was created
	checkInterval = 24 * time.Hour
	upkeepRetry   = time.Hour // longer than restic takes a lock to be stale

	// Each check reads a part of the data, of about this many bytes, or more if there would be too many parts.
	checkBytes    = 10 << 30
	maxCheckParts = 30

	pruneRest = 100 // a repository is pruned for at most a hundredth of the time
)

var errNoRepository = app.Conflict("there are no backups")

// upkeep says when a repository is checked and pruned.
type upkeep struct {
	CheckAt   time.Time `json:"check_at,omitzero"`
	CheckedAt time.Time `json:"checked_at,omitzero"` // the time of the last successful check
	Checks    int       `json:"checks,omitempty"`    // the number of successful checks, which selects the next part

	Garbage    int       `json:"garbage,omitempty"` // how often data has become unused since the last prune began
	PruneAfter time.Time `json:"prune_after,omitzero"`

	CheckError   string    `json:"check_error,omitempty"`
	PruneError   string    `json:"prune_error,omitempty"`
	FailingSince time.Time `json:"failing_since,omitzero"`
}

// due reports which upkeep is due. A repository that may be damaged isn't pruned, because unused data could help with a
// repair.
func (u upkeep) due(now time.Time) (check, prune bool) {
	check = !u.CheckAt.After(now)
	return check, !check && u.Garbage > 0 && u.CheckError == "" && !u.PruneAfter.After(now)
}

// failed sets or clears an error field of u.
func (u *upkeep) failed(text *string, err error, now time.Time) {
	*text = ""
	if err != nil {
		*text = err.Error()
	}
	if u.CheckError == "" && u.PruneError == "" {
		u.FailingSince = time.Time{}
	} else if u.FailingSince.IsZero() {
		u.FailingSince = now
	}
}

func (s *Store) wantPrune(r *repository) error {
	return s.update(r, func(rec *record) { rec.Garbage++ })
}

// Repositories returns the state of the repositories that this cluster has used, sorted by project.
func (s *Store) Repositories() (all []app.BackupRepository) {
	rows := s.records.All()
	for _, dir := range slices.Sorted(maps.Keys(rows)) {
		if project, ok := strings.CutPrefix(dir, projectsDir+"/"); ok || dir == stateDir {
			if !ok {
				project = ""
			}
			u := rows[dir].upkeep
			all = append(all, app.BackupRepository{
				Project:      project,
				CheckedAt:    u.CheckedAt,
				Error:        cmp.Or(u.CheckError, u.PruneError),
				FailingSince: u.FailingSince,
				MissingSince: rows[dir].MissingSince,
			})
		}
	}

	return all
}

// NeedsUpkeep reports whether Upkeep has something to do, and needn't wait for a backup or a restore.
func (s *Store) NeedsUpkeep(project string, now time.Time) bool {
	r := s.repository(project)
	rec, ok := s.records.Get(r.dir)
	check, prune := rec.due(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	return ok && (check || prune) && r.users == 0 && rec.MissingSince.IsZero()
}

// MayBeDamaged reports whether the last check of a repository has failed. Then any backup in the repository may be the
// last intact backup.
func (s *Store) MayBeDamaged(project string) bool {
	rec, _ := s.records.Get(s.repository(project).dir)
	return rec.CheckError != ""
}

// Upkeep checks a part of a repository or prunes the repository, if that is due at now. The findings appear in
// Repositories, and Upkeep only returns an error if saving the findings fails. Upkeep gives way to users; see Append.
// Only one call may run for a project.
func (s *Store) Upkeep(ctx context.Context, project string, now time.Time) error {
	r := s.repository(project)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	s.setInterrupt(r, cancel)
	defer s.setInterrupt(r, nil)

	rec, _ := s.records.Get(r.dir)
	check, prune := rec.due(now)
	if !check && !prune {
		return nil
	}

	var took time.Duration
	err := s.alone(ctx, r, func(a *Access) error {
		if prune {
			defer func(began time.Time) { took = time.Since(began) }(time.Now())
			return a.prune()
		}
		parts := min(int(s.sizeOf(ctx, r)/checkBytes)+1, maxCheckParts)
		return a.check(fmt.Sprintf("--read-data-subset=%d/%d", rec.Checks%parts+1, parts))
	})

	_, used := s.records.Get(r.dir) // a change of location may have left it behind
	switch {
	case !used, ctx.Err() != nil, errors.Is(err, errMissing):
		return nil
	case check:
		return s.recordCheck(r, err)
	}

	return s.update(r, func(u *record) {
		now := time.Now().UTC()
		u.PruneAfter = now.Add(upkeepRetry)
		if err == nil {
			u.Garbage = u.Garbage - rec.Garbage
			u.PruneAfter = now.Add(min(pruneRest*took, checkInterval))
		}
		u.failed(&u.PruneError, err, now)
	})
}

func (s *Store) setInterrupt(r *repository, interrupt context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.interrupt = interrupt
}

// Check reads all data of a repository, and returns an error that describes any damage.
func (s *Store) Check(ctx context.Context, project string) error {
	r := s.repository(project)
	err := s.alone(ctx, r, func(a *Access) error { return a.check("--read-data") })
	if _, used := s.records.Get(r.dir); ctx.Err() != nil || !used || errors.Is(err, errMissing) {
		return err
	}
	if errors.Is(err, errNoRepository) { // it is at an earlier location, and a user has been told now
		return errors.Join(err, s.records.Delete(r.dir))
	}
	return errors.Join(err, s.recordCheck(r, err))
}

func (s *Store) recordCheck(r *repository, err error) error {
	return s.update(r, func(u *record) {
		now := time.Now().UTC()
		u.CheckAt = now.Add(upkeepRetry)
		if err == nil {
			u.CheckAt = now.Add(checkInterval)
			u.CheckedAt = now
			u.Checks = u.Checks + 1
			u.PruneAfter = time.Time{}
			u.PruneError = ""
		}
		u.failed(&u.CheckError, err, now)
	})
}

// alone calls use when no backup or restore uses a repository. The access uses the passphrase, and so proves that the
// passphrase still works.
func (s *Store) alone(ctx context.Context, r *repository, use func(*Access) error) error {
	if err := s.Ready(); err != nil {
		return err
	}

	leave, err := s.enter(ctx, r, exclusive)
	if err != nil {
		return err
	}
	defer leave()

	if exists, err := s.locate(ctx, r); !exists {
		if err != nil {
			return err
		}
		return fmt.Errorf("%w in %s: mount or repair it, or make a new backup", errNoRepository, s.place(r))
	}

	a := s.newAccess(ctx, r, owning)
	defer a.Close()

	if _, local := s.directory(); !local && s.cfg.CacheDir != "" {
		a.cache = filepath.Join(s.cfg.CacheDir, r.dir)
		if err := errors.Join(os.RemoveAll(a.cache), os.MkdirAll(a.cache, 0o700)); err != nil {
			return err
		}
		defer os.RemoveAll(a.cache)
	}
	return use(a)
}

func (a *Access) check(read string) error {
	_, err := a.output("check", read)
	return err
}

func (a *Access) prune() error {
	args := []string{"prune"}
	if dir, ok := a.s.directory(); ok { // restic copies the used parts of a file before deleting the file
		args = append(args, fmt.Sprintf("--max-repack-size=%dk", max(0, diskspace.Measure(string(dir)).Room())>>11))
	}
	if _, err := a.output(args...); err != nil {
		return err
	}

	all, err := a.s.files().list(a.ctx, a.repo.dir, true)
	for _, e := range all {
		if base := path.Base(e.name); isTemporary(base) && len(base) > 65 && isID(base[1:65]) {
			failure := a.s.files().remove(a.ctx, path.Join(a.repo.dir, e.name))
			err = cmp.Or(err, failure)
		}
	}
	return err
}
