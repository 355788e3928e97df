package volumebackup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/restic"
)

// rights say what an Access allows.
type rights int

const (
	reading   rights = iota
	appending        // adding data and locks; new snapshots are held back
	owning           // everything
)

// An Access is a single use of a repository by restic, and an http.Handler that serves the repository. Call Close when
// restic has ended.
type Access struct {
	Password string // that restic needs
	Warning  string // for the user; may be empty

	s       *Store
	repo    *repository
	rights  rights
	onlyKey string // for cells: no other key can be read, so they can't try to guess the passphrase
	hideKey string // a key that Password doesn't open, which saves restic half a second
	cache   string
	release func()

	ctx   context.Context
	abort context.CancelCauseFunc
	held  atomic.Int64 // bytes that the repository takes in a directory

	mu        sync.Mutex        // guards the fields below
	snapshots map[string][]byte // that are only in memory, by ID
	onlyThese bool              // restic sees no other snapshots
	room      int               // for how many more snapshots
	locks     []string          // that it has written and not deleted
	addedKey  string
	failures  map[string]error // of the storage, by request, unless it has succeeded later
}

// newAccess returns an access with the passphrase. It doesn't wait for upkeep.
func (s *Store) newAccess(ctx context.Context, r *repository, may rights) *Access {
	a := &Access{Password: s.passphrase(), s: s, repo: r, rights: may, hideKey: s.keyID(r), release: func() {}, failures: map[string]error{}}
	a.ctx, a.abort = context.WithCancelCause(ctx)
	return a
}

// Append returns an access with which a cell can add up to n snapshots to a project's repository, which is created if
// missing. The snapshots become backups with Commit. If a user is waiting, the regular check and prune are put off;
// otherwise Append waits for both. The error is app.ErrDiskFull if the project may store no more in the directory, see
// diskspace.Keeper.FairReader.
func (s *Store) Append(ctx context.Context, project string, n int, userWaits bool) (*Access, error) {
	r := s.repository(project)
	var held int64
	if dir, ok := s.directory(); ok {
		held = s.sizeOf(ctx, r)
		if _, err := io.ReadAll(s.cfg.Disk.FairReader(ctx, bytes.NewReader(nil), string(dir), held)); err != nil {
			return nil, noRoom(err)
		}
	}

	a, err := s.forCell(ctx, r, appending, userWaits)
	if err == nil {
		a.snapshots = map[string][]byte{}
		a.room = n
		a.held.Store(held)
	}
	return a, err
}

// Read returns an access with which a cell can restore a project's backups, using --no-lock.
func (s *Store) Read(ctx context.Context, project string) (*Access, error) {
	return s.forCell(ctx, s.repository(project), reading, true)
}

func (s *Store) forCell(ctx context.Context, r *repository, may rights, userWaits bool) (*Access, error) {
	if err := s.Ready(); err != nil {
		return nil, err
	}
	if userWaits {
		s.interruptUpkeep(r)
	}

	release, err := s.enter(ctx, r, 1)
	if err != nil {
		return nil, err
	}

	rec, vanished, err := s.prepare(ctx, r)
	if err != nil {
		release()
		return nil, err
	}

	a := s.newAccess(ctx, r, may)
	a.Password = rec.Password
	a.onlyKey = rec.KeyID
	a.hideKey = ""
	a.release = release
	if vanished {
		a.Warning = "the earlier backups aren't in " + s.place(r) + ", because the location or the brain has changed, " +
			"so a new repository was started"
	}
	return a, nil
}

func (s *Store) interruptUpkeep(r *repository) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.interrupt != nil {
		r.interrupt()
	}
}

// enter waits until a repository can be used. The first user deletes the stale locks that a brain has left when it died.
func (s *Store) enter(ctx context.Context, r *repository, weight int64) (leave func(), err error) {
	// There is no queue: the cells of a backup wait for each other, so a cell that waited behind a check would do so
	// for ever.
	for !r.use.TryAcquire(weight) {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
	if err := s.inUse.Acquire(ctx, 1); err != nil {
		r.use.Release(weight)
		return nil, err
	}
	unlock := func() {
		s.inUse.Release(1)
		r.use.Release(weight)
	}

	release, err := s.setup.Acquire(ctx, r.dir)
	if err != nil {
		unlock()
		return nil, err
	}
	defer release()

	count := func(n int) int {
		s.mu.Lock()
		defer s.mu.Unlock()
		r.users += n
		return r.users
	}

	leave = func() { count(-1); unlock() }
	if count(1) > 1 {
		return leave, nil
	}

	locks, err := s.files().list(ctx, path.Join(r.dir, lockFiles), false)
	if err != nil {
		leave()
		return nil, fmt.Errorf("reach the backups in %s: %w", s.where(), err)
	}
	if slices.ContainsFunc(locks, func(e entry) bool { return isID(e.name) }) {
		a := s.newAccess(ctx, r, owning)
		defer a.Close()
		_, _ = a.output("unlock") // a lock that is in the way makes restic say so
	}
	return leave, nil
}

// sizeOf returns the size of a repository in bytes, or 0 if it can't be listed.
func (s *Store) sizeOf(ctx context.Context, r *repository) (sum int64) {
	all, _ := s.files().list(ctx, r.dir, true)
	for _, e := range all {
		sum += e.size
	}
	return sum
}

// noRoom explains a diskspace.ErrFull.
func noRoom(err error) error {
	text := err.Error()
	text = text[max(0, strings.Index(text, diskspace.ErrFull.Error())):] // without the name of the file
	return app.DiskFull("on the brain, there is %s; free up space there, "+
		"or remove backups that you no longer need ('ltc volume backups' lists them)", text)
}

// Context returns a context that ends as soon as restic can't succeed, because the storage has stalled or is full.
func (a *Access) Context() context.Context { return a.ctx }

// Explain returns the storage failure that made restic fail with err, if any, and otherwise err.
func (a *Access) Explain(err error) error {
	if err == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, failure := range a.failures {
		err = failure
	}
	return cmp.Or(context.Cause(a.ctx), err)
}

// observe takes note of how a request to the storage has ended. restic repeats failed requests.
func (a *Access) observe(request string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	switch {
	case err == nil:
		delete(a.failures, request)
	case errors.Is(err, diskspace.ErrFull):
		a.abort(noRoom(err))
	case errors.Is(err, errStalled):
		a.abort(fmt.Errorf("reach the backups in %s: %w", a.s.where(), err))
	case len(a.failures) < 100:
		a.failures[request] = fmt.Errorf("use the backups in %s: %v", a.s.where(), err)
	}
}

// run runs restic on this machine.
func (a *Access) run(c restic.Command) error {
	err := restic.Repository{Handler: a, Password: a.Password, CacheDir: a.cache}.Run(a.ctx, c)
	if errors.Is(err, restic.ErrWrongPassword) && a.s.cfg.Brain != "" { // as after a restore of the brain
		err = fmt.Errorf("%w: if it has changed, give the new one with 'ltc volume backups passphrase --passphrase-file FILE'", err)
	}
	return a.Explain(err)
}

func (a *Access) output(args ...string) ([]byte, error) {
	var out bytes.Buffer
	err := a.run(restic.Command{Args: args, Stdout: &out})
	return out.Bytes(), err
}

// Commit adds the snapshots that restic has made to the repository, if the snapshots match expected exactly, and
// returns the backups in that order. All their data is durable by then, so a crash leaves each either complete or
// absent.
func (a *Access) Commit(expected []app.VolumeBackup) (saved []app.VolumeBackup, err error) {
	a.mu.Lock()
	files := maps.Clone(a.snapshots)
	a.room = 0
	a.mu.Unlock()

	made, err := a.s.describe(a.ctx, a.repo, files)
	if err != nil {
		return nil, err
	}

	for _, want := range expected {
		for _, b := range made {
			if b.Name == want.Name && slices.Equal(Tags(b), Tags(want)) {
				saved = append(saved, b)
				break
			}
		}
	}
	if len(saved) != len(expected) {
		return nil, fmt.Errorf("restic has made %d of %d snapshots", len(saved), len(expected))
	}
	if err := a.repo.listing.Acquire(a.ctx, 1); err != nil {
		return nil, a.Explain(err)
	}
	defer a.repo.listing.Release(1)

	for i, b := range saved {
		data := files[b.Snapshot]
		if err := a.s.files().put(a.ctx, a.file(snapshotFiles, b.Snapshot), bytes.NewReader(data), int64(len(data))); err != nil {
			return saved[:i], fmt.Errorf("write the backup %s to %s: %w", b.Name, a.s.where(), err)
		}
		a.s.changeKnown(a.repo, func(known map[string]app.VolumeBackup) { known[b.Snapshot] = b })
	}
	return saved, nil
}

// Close ends the access, and deletes its locks.
func (a *Access) Close() {
	if errors.Is(context.Cause(a.ctx), app.ErrDiskFull) {
		_ = a.s.wantPrune(a.repo) // to free the data already written; the next failed backup asks again
	}
	a.abort(nil)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a.ctx), 5*time.Second)
	defer cancel()

	a.mu.Lock()
	locks := slices.Clone(a.locks)
	a.mu.Unlock()

	for _, id := range locks {
		if err := a.s.files().remove(ctx, a.file(lockFiles, id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			a.s.cfg.Log.Info("a lock stays in the repository until it's stale", "location", a.s.place(a.repo), "reason", err)
		}
	}
	a.release()
}
