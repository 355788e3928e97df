package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
)

// Retention says how much a Store keeps. The oldest lines are deleted first, a
// segment at a time. Zero fields take their value from DefaultRetention.
type Retention struct {
	Age        time.Duration // the time from a line's arrival to its deletion, which may come up to an eighth later
	AppBytes   int64         // on disk, for each app
	TotalBytes int64         // on disk; the largest log of the project with the most is shortened first
}

// DefaultRetention has the values for zero fields of a Retention.
var DefaultRetention = Retention{Age: 7 * 24 * time.Hour, AppBytes: 256 << 20, TotalBytes: 1 << 30}

const (
	segmentsPerLog  = 16
	maxSegmentBytes = 16 << 20
	pruneInterval   = time.Minute

	reserveBytes = 1 << 20 // by which logs may grow on a disk that is nearly full

	// resendAge is the age up to which we rely on cells to send lines again after a power failure. Older lines must
	// stay on disk while being compressed.
	resendAge = 10 * time.Second

	// The cursor of deleted lines is kept until no cell has asked for it for
	// cursorAge. After Open, cells have cursorGrace to do so.
	cursorAge   = 24 * time.Hour
	cursorGrace = 10 * time.Minute

	stateFile = "state.json"
)

// state is an app log's record of deleted lines.
type state struct {
	Deleted   uint64 `json:"deleted"`    // number of lines
	DeletedID uint64 `json:"deleted_id"` // the ID of the last deleted line
	DeletedAt int64  `json:"deleted_at"` // the latest time of a deleted line, in Unix nanoseconds
	Reason    string `json:"reason"`

	Forgotten      uint64 `json:"forgotten"`       // lines up to this ID are of a former app with this name
	ForgottenLines uint64 `json:"forgotten_lines"` // the number of forgotten lines

	Cursors []checkpoint `json:"cursors"` // only in the file
}

// A sealedHead is a head that can be removed once its segment is synced.
type sealedHead struct{ head, segment string }

// endsSegment reports whether the block after e begins a new segment.
func (r Retention) endsSegment(e extent, now time.Time) bool {
	return e.offset+e.size >= min(min(r.AppBytes, r.TotalBytes)/segmentsPerLog, maxSegmentBytes) ||
		now.Sub(arrival(e.file)) > r.Age/segmentsPerLog
}

// Forget hides an app's existing lines from searches. These lines are not accepted again if resent by a cell. Current
// followers of the app still get the lines, which Run deletes afterwards.
func (s *Store) Forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.apps[name]; a != nil && a.lines() > a.state.ForgottenLines {
		s.forget(a, s.last)
	}
}

// forget hides the lines of a up to a position.
func (s *Store) forget(a *appLog, position uint64) {
	a.state.Forgotten, a.state.ForgottenLines = position, a.lines()
	if later := a.after(position); len(later) > 0 {
		a.state.ForgottenLines = later[0].Before
	}
	s.last = max(s.last, position)
	s.saveState(a)
	for f := range s.followers { // for Export
		f.notify(a, a.lines())
	}
}

// Run deletes old lines until ctx is done.
func (s *Store) Run(ctx context.Context) error {
	for backoff.Sleep(ctx, backoff.Aligned(pruneInterval)) {
		s.mu.Lock()
		apps := slices.Collect(maps.Values(s.apps))
		sealed := s.sealed
		s.sealed = nil
		s.mu.Unlock()

		for _, h := range sealed {
			if ctx.Err() != nil {
				return nil // Open removes the others
			}
			if err := syncFile(h.segment); err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.log.Error("can't sync a log file", "err", err)
				continue
			}
			s.remove(h.head)
		}

		for _, a := range apps {
			s.prune(a, time.Now())
		}
	}

	return nil
}

// prune deletes the data that an app no longer needs: lines, then cursors, then the directory.
func (s *Store) prune(a *appLog, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for len(a.extents) > 0 {
		last := a.extents[a.oldestFile()-1].LastID
		if now.Sub(arrival(last)) <= s.keep.Age && (last > a.state.Forgotten || s.isAwaited(a)) {
			break
		}
		s.deleteOldest(a, "they were older than the brain's --log-retention")
	}

	s.enforceSizes(a)
	if _, head := a.split(); head.Lines > 0 && now.Sub(arrival(head.FirstID)) > s.keep.Age/segmentsPerLog {
		if err := s.seal(a, new(builder)); err != nil {
			s.log.Warn("can't compress log lines, will retry", "app", a.name, "err", err)
		}
	}

	for guid, c := range a.cursors {
		if c.LastID <= a.state.DeletedID && now.Sub(c.used) > cursorAge && now.Sub(s.opened) > cursorGrace {
			delete(a.cursors, guid)
			delete(s.cursors, guid)
			a.unsaved = a.lines() > 0
		}
	}

	if len(a.extents) == 0 && len(a.cursors) == 0 {
		delete(s.apps, a.name)
		s.remove(a.dir)
	} else if a.unsaved {
		s.saveState(a)
	}
}

// enforceSizes deletes lines until a, and all apps together, are within their limits.
func (s *Store) enforceSizes(a *appLog) {
	for a.bytes > s.keep.AppBytes {
		s.deleteOldest(a, fmt.Sprintf("the log of an app is limited to %d MiB (the brain's --log-app-mb)", s.keep.AppBytes>>20))
	}
	for s.stats.Bytes > s.keep.TotalBytes {
		why := fmt.Sprintf("all logs together are limited to %d MiB (the brain's --log-total-mb)", s.keep.TotalBytes>>20)
		s.deleteOldest(s.largestLog(), why)
	}
	s.keepOutOfReserve()
}

// keepOutOfReserve lets new lines replace old lines while the disk is nearly full. Refusing new lines would leave no
// logs of the very time when logs are needed.
func (s *Store) keepOutOfReserve() {
	if diskspace.Measure(s.dir).Room() > blockBytes {
		s.fitted = s.stats.Bytes
	}
	for s.stats.Bytes > s.fitted+reserveBytes {
		s.deleteOldest(s.largestLog(), "the brain's disk is nearly full")
	}
}

// largestLog returns the largest log of the project that has the most bytes, so that a project
// can't displace the logs of others by spreading its own over many apps.
func (s *Store) largestLog() *appLog {
	bytes := map[string]int64{}
	largest := map[string]*appLog{}
	most := ""
	for name, a := range s.apps {
		project := app.ProjectOf(name)
		if l := largest[project]; l == nil || a.bytes > l.bytes {
			largest[project] = a
		}
		bytes[project] += a.bytes
		if bytes[project] > bytes[most] {
			most = project
		}
	}

	return largest[most]
}

// oldestFile returns the number of extents in the oldest file.
func (a *appLog) oldestFile() (n int) {
	for n < len(a.extents) && a.extents[n].file == a.extents[0].file {
		n++
	}
	return n
}

func (s *Store) deleteOldest(a *appLog, reason string) {
	n := a.oldestFile()
	path := a.path(a.extents[0])
	for _, e := range a.extents[:n] {
		a.state.Deleted = e.Before + e.Lines
		a.state.DeletedID = e.LastID
		a.state.DeletedAt = max(a.state.DeletedAt, e.MaxSortAt)
		s.grow(a, -e.size)
	}

	a.extents = slices.Delete(a.extents, 0, n)
	a.state.Reason = reason
	s.saveState(a)
	s.remove(path) // even if that failed: the disk may be full
}

// saveState writes state.json. If that fails, prune tries again.
func (s *Store) saveState(a *appLog) {
	st := a.state
	for _, c := range a.cursors {
		if c.LastID <= st.DeletedID { // blocks have the others
			st.Cursors = append(st.Cursors, c.checkpoint)
		}
	}

	path := filepath.Join(a.dir, stateFile)
	defer diskspace.Keep(path)()

	err := writeState(path, st)
	a.unsaved = err != nil
	if a.unsaved {
		s.log.Warn("can't note which log lines were deleted, will retry", "app", a.name, "err", err)
	}
}

func writeState(path string, st state) error {
	data, err := json.Marshal(st)
	if err != nil {
		return err
	}
	return atomicfile.WriteFileNoSync(path, data)
}

func (s *Store) remove(path string) {
	if err := diskspace.RemoveAll(path); err != nil {
		s.log.Error("can't delete old logs", "err", err)
	}
}

func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), atomicfile.SyncDir(filepath.Dir(path)))
}
