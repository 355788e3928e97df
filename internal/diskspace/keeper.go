package diskspace

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"lattice/internal/backoff"
	"lattice/internal/ratelimit"
)

const (
	checkEvery = 512 << 10 // bytes of a transfer between two measurements

	pollInterval  = 5 * time.Second
	retryInterval = 10 * time.Minute // between cleanups of a disk that stays full, but doesn't get fuller
)

// A Cost ranks data by the harm of losing it. The cheapest data is deleted first.
type Cost int

// The costs. Data of the first two costs is deleted whenever a disk is above the Keeper's threshold; other data only to
// keep the reserve free.
const (
	Copy    Cost = iota // data that can be fetched again
	Unused              // data that hasn't been needed for a while
	Cache               // data that can be rebuilt, which takes time
	Recent              // data that is unused now, but was needed recently
	Deleted             // data that a user has deleted, and may still want back
)

// A Cleaner deletes data that can be spared.
type Cleaner struct {
	Dir  string // where the data is
	Cost Cost

	// Clean deletes data until enough returns true or nothing is left, and reports its own errors. Clean must not wait
	// for anything that a caller of Keeper.Need may hold.
	Clean func(ctx context.Context, enough func() bool)
}

// A Keeper makes room on disks, and is safe for concurrent use. A nil Keeper only checks for room.
type Keeper struct {
	cleanAbove int                       // percent
	turns      ratelimit.Slots[struct{}] // one cleanup at a time
	restUntil  time.Time                 // after a cleanup that wasn't enough; guarded by turns

	mu       sync.Mutex // guards cleaners
	cleaners []Cleaner  // by cost; replaced, never changed
}

// NewKeeper returns a Keeper whose Run cleans up disks that are at least cleanAbove percent full.
func NewKeeper(cleanAbove int) *Keeper {
	return &Keeper{cleanAbove: cleanAbove, turns: ratelimit.Slots[struct{}]{PerKey: 1}}
}

// Add adds a Cleaner.
func (k *Keeper) Add(c Cleaner) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cleaners = append(slices.Clone(k.cleaners), c)
	slices.SortStableFunc(k.cleaners, func(a, b Cleaner) int { return cmp.Compare(a.Cost, b.Cost) })
}

// Need returns an ErrFull unless n bytes fit on the disk of dir without touching the reserve. Need cleans up first if
// that's necessary and may help. The space isn't set aside, so write through a Reader.
func (k *Keeper) Need(ctx context.Context, dir string, n int64) error {
	return k.makeRoom(ctx, dir, n, Deleted)
}

// Want is Need for room that would only be good to have. It spares the data that can't be made again.
func (k *Keeper) Want(ctx context.Context, dir string, n int64) {
	_ = k.makeRoom(ctx, dir, n, Recent)
}

func (k *Keeper) makeRoom(ctx context.Context, dir string, n int64, most Cost) error {
	n = max(n, checkEvery)
	s := Measure(dir)
	if n > s.Room() && n <= s.Total-s.reserve() {
		k.clean(ctx, dir, most, func(s Space) bool { return n <= s.Room() })
		s = Measure(dir)
	}
	return s.fit(n)
}

// Reader wraps r for copying to the disk of dir. The reader calls Need as the copy proceeds, and fails when Need fails.
func (k *Keeper) Reader(ctx context.Context, r io.Reader, dir string) io.Reader {
	return &reader{r: r, check: func(int64) error { return k.Need(ctx, dir, 0) }}
}

// FairReader is like Reader, for an owner whose files take held bytes, plus the bytes read. Once less than a tenth of
// the disk is free, the rest is for owners who hold less than that.
func (k *Keeper) FairReader(ctx context.Context, r io.Reader, dir string, held int64) io.Reader {
	return &reader{
		r: r,
		check: func(read int64) error {
			enough := func(s Space) bool { return s.fair(held+read) == nil }
			if !enough(Measure(dir)) {
				k.clean(ctx, dir, Deleted, enough)
			}
			if err := k.Need(ctx, dir, 0); err != nil {
				return err
			}
			return Measure(dir).fair(held + read)
		},
	}
}

// Run cleans up disks that others are filling, until ctx is done.
func (k *Keeper) Run(ctx context.Context) error {
	last := map[string]cleanup{} // by directory
	for backoff.Tick(ctx, pollInterval) {
		for _, c := range k.all() {
			if last[c.Dir].isDue(Measure(c.Dir), k.cleanAbove, time.Now()) {
				k.clean(ctx, c.Dir, Unused, func(s Space) bool { return !s.above(k.cleanAbove) })
				k.clean(ctx, c.Dir, Deleted, func(s Space) bool { return s.Room() > 0 })
				last[c.Dir] = cleanup{time.Now(), Measure(c.Dir)}
			}
		}
	}
	return nil
}

// A cleanup is when Run has last cleaned up a disk, and with what result.
type cleanup struct {
	at   time.Time
	left Space
}

// isDue reports whether the next cleanup is due. Searching for unused data takes time, so a disk that stays full is
// only searched again after losing another 1 %, on reaching the reserve, or after a while.
func (last cleanup) isDue(s Space, cleanAbove int, now time.Time) bool {
	return (s.above(cleanAbove) || s.Room() <= 0) &&
		(now.Sub(last.at) >= retryInterval || s.Free <= last.left.Free-s.Total/100 || (s.Room() <= 0 && last.left.Room() > 0))
}

// above reports whether the disk is at least so many percent full.
func (s Space) above(percent int) bool {
	return s.Total > 0 && 100*(s.Total-s.Free) >= int64(percent)*s.Total
}

func (k *Keeper) all() []Cleaner {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.cleaners
}

// clean calls the cleaners of the disk of dir up to a cost, until there is enough space.
func (k *Keeper) clean(ctx context.Context, dir string, most Cost, enough func(Space) bool) {
	if k == nil {
		return
	}

	release, err := k.turns.Acquire(ctx, struct{}{})
	if err != nil {
		return
	}
	defer release()

	done := func() bool { return ctx.Err() != nil || enough(Measure(dir)) }
	if done() || !backoff.Sleep(ctx, time.Until(k.restUntil)) {
		return
	}

	began := time.Now()
	for _, c := range k.all() {
		if c.Cost <= most && Measure(c.Dir).blocks == Measure(dir).blocks && !done() {
			c.Clean(ctx, done)
		}
	}

	if !done() { // cleaners hold up other work, so repeated requests must not keep the cleaners busy
		k.restUntil = time.Now().Add(time.Since(began))
	}
}

type reader struct {
	r               io.Reader
	check           func(read int64) error
	read, nextCheck int64
}

func (r *reader) Read(p []byte) (int, error) {
	if r.read >= r.nextCheck {
		if err := r.check(r.read); err != nil {
			return 0, err
		}
		r.nextCheck = r.read + checkEvery
	}
	n, err := r.r.Read(p[:min(int64(len(p)), r.nextCheck-r.read)])
	r.read += int64(n)
	return n, err
}
