// Package logs keeps the log lines of all apps on the brain's disk, to be searched and followed live. Each app has a
// directory:
//
//	web.log/ID.seg      a segment: compressed blocks of lines, each with a Bloom filter of the text
//	web.log/ID.head     the newest lines, uncompressed, until there are enough for a block
//	web.log/state.json  records about deleted lines
//
// ID is the ID of the file's first line. Files are only appended to, and deleted as a whole. Only the headers of blocks
// are in memory.
//
// A block also says how far the log of each container was received. So after a crash, cells resend exactly the lines
// that didn't reach the disk, and no line has to wait for fsync.
//
// Begin with Store.Append, Store.Search and Store.Follow. replication.go copies the lines to other brains.
package logs

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// A Store keeps the lines of all apps. A Store is safe for concurrent use, holds no files open, and needn't be closed.
type Store struct {
	dir  string
	keep Retention
	log  *slog.Logger

	// CatchUp returns when a sender that defers its lines has appended them. The Store calls it whenever somebody begins to read.
	// By default, it does nothing. Replace it before the Store is shared.
	CatchUp func()

	builders sync.Pool

	// mu guards the fields below, and is held while a block is written, so that lines appear in the order of their IDs.
	// Files are read without the lock, and the space of deleted files is freed in the background.
	mu        sync.Mutex
	opened    time.Time // or resumed
	apps      map[string]*appLog
	cursors   map[string]*cursor // by GUID
	followers map[*follower]bool
	last      uint64 // ID of the latest line: its arrival in microseconds since 1970, or a bit more
	stats     Stats
	failedAt  time.Time // of stats.Err
	sealed    []sealedHead
	resumed   chan struct{} // closed by Resume; nil: not paused
	fitted    int64         // stats.Bytes when the disk last had room
}

// Stats describes a Store.
type Stats struct {
	Bytes int64  // on disk
	Lost  uint64 // notices about lost output of apps since Open
	Err   error  // the error of the last write, if any
}

const (
	appExt       = ".log"
	maxNameBytes = 200
)

// Open opens the store in dir, which is created with the first line. Incomplete writes are cut off. Damaged parts of
// files are logged, and readers get a notice in their place.
func Open(dir string, keep Retention, log *slog.Logger) (*Store, error) {
	d := DefaultRetention
	s := &Store{
		CatchUp:   func() {},
		dir:       dir,
		log:       log,
		opened:    time.Now(),
		last:      uint64(time.Now().UnixMicro()),
		keep:      Retention{cmp.Or(keep.Age, d.Age), cmp.Or(keep.AppBytes, d.AppBytes), cmp.Or(keep.TotalBytes, d.TotalBytes)},
		apps:      map[string]*appLog{},
		cursors:   map[string]*cursor{},
		followers: map[*follower]bool{},
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("open the logs: %w", err)
	}

	for _, e := range entries {
		escaped, ok := strings.CutSuffix(e.Name(), appExt)
		name, err := url.PathUnescape(escaped)
		if !ok || err != nil || !e.IsDir() {
			continue
		}
		if err := s.recoverApp(s.app(name)); err != nil {
			return nil, fmt.Errorf("open the log of %s: %w", name, err)
		}
	}

	s.fitted = s.stats.Bytes
	return s, nil
}

// Append writes lines, in order for each app. Duplicates, identified by GUID and Seq, are skipped. If there is a gap in
// the Seq of a GUID, Append inserts a line with the number of missing lines. After an error, such as a full disk,
// Cursors says which lines must be sent again.
//
// Lines after a gap are ignored if their GUID is unknown, or if nobody has asked for that GUID's cursor since Open: the
// cell assumes that this brain has the earlier lines. The cell then learns from Cursors that lines are missing, and
// sends all in order.
func (s *Store) Append(lines []app.LogLine) error { return s.appendNew("", lines) }

// appendNew is Append for the lines of a cell, or with "" for the lines of the brain itself.
func (s *Store) appendNew(cell string, lines []app.LogLine) error {
	s.mu.Lock()
	paused := s.resumed != nil
	s.mu.Unlock()
	if paused {
		return errPaused
	}
	return s.appendAll(cell, lines, (*cursor).accept)
}

// An acceptFunc adds a line to b unless the cursor shows the line to be a duplicate. now is in nanoseconds since 1970.
type acceptFunc func(c *cursor, l *app.LogLine, b *builder, now int64)

func (s *Store) appendAll(cell string, lines []app.LogLine, accept acceptFunc) error {
	for _, rest := range groupByApp(lines) {
		if name := rest[0].App; len(url.PathEscape(name)) > maxNameBytes {
			return app.Invalid("log lines of %.40q…: the name is too long for an app", name)
		}

		for len(rest) > 0 {
			n := blockLines(rest)
			if err := s.appendBlock(cell, rest[:n], accept); err != nil {
				return fmt.Errorf("write the log of %s: %w", rest[0].App, err)
			}
			rest = rest[n:]
		}
	}

	return nil
}

// blockLines returns how many of the lines go into the next write. It leaves no small rest: that would need a head, and creating
// and deleting a file for every batch of a flood lets all apps wait for the disk.
func blockLines(lines []app.LogLine) (n int) {
	const small, usual = 3 * blockBytes / 2, 2 * blockBytes
	size := func(l *app.LogLine) int { return len(l.Text) + 16 } // also limits the number of empty lines
	total := 0
	for i := 0; i < len(lines) && total < usual+small; i++ {
		total += size(&lines[i])
	}
	if total < 2*small {
		return len(lines)
	}

	for left := total - small; n < len(lines) && left > 0; n++ {
		left -= size(&lines[n])
	}
	return n
}

// Last returns the position between existing and future lines. The position is never 0, and stays valid when the brain
// restarts.
func (s *Store) Last() uint64 {
	s.CatchUp()

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// Has reports whether there are lines of an app.
func (s *Store) Has(name string) bool {
	s.CatchUp()

	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.apps[name]
	return a != nil && len(a.after(a.state.Forgotten)) > 0
}

// Stats returns the current statistics.
func (s *Store) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// groupByApp returns the lines of each app.
func groupByApp(lines []app.LogLine) (groups [][]app.LogLine) {
	index := map[string]int{}
	for len(lines) > 0 {
		name := lines[0].App
		n := 1
		for n < len(lines) && lines[n].App == name {
			n++
		}

		if i, ok := index[name]; ok {
			groups[i] = append(groups[i], lines[:n]...)
		} else {
			index[name] = len(groups)
			groups = append(groups, lines[:n:n])
		}
		lines = lines[n:]
	}

	return groups
}

// appendBlock atomically writes lines of a single app.
func (s *Store) appendBlock(cell string, lines []app.LogLine, accept acceptFunc) error {
	b := s.newBuilder()
	defer s.builders.Put(b)

	s.mu.Lock()
	defer s.mu.Unlock()

	a := s.app(lines[0].App)
	now := time.Now()
	b.nextID = max(s.last+1, uint64(now.UnixMicro()))
	b.Before = a.lines()
	moved := map[string]*cursor{} // copies, until the lines are written
	var c *cursor

	for i := range lines {
		l := &lines[i]
		if c == nil || c.GUID != l.GUID {
			if stored := s.storedGUID(cell, l.GUID); stored != l.GUID {
				l.GUID = stored
			}
			if c = moved[l.GUID]; c == nil {
				c = s.copyCursor(a, l.GUID)
				moved[l.GUID] = c
			}
		}
		accept(c, l, b, now.UnixNano())
	}

	for guid, c := range moved {
		if c.seq == 0 {
			delete(moved, guid)
			continue
		}
		b.checkpoints = append(b.checkpoints, c.save())
	}

	if b.Lines > 0 {
		s.stats.Err = s.write(a, b)
		if s.stats.Err != nil {
			s.failedAt = now
			return s.stats.Err
		}
		s.last = max(s.last, b.LastID)
		s.stats.Lost += b.lost
		for f := range s.followers {
			f.notify(a, b.Before)
		}
	}

	for _, c := range moved {
		c.used = now
		c.sender = cell
		s.putCursor(c)
	}

	s.enforceSizes(a)
	return nil
}

// app returns the log of an app, and creates it if necessary.
func (s *Store) app(name string) *appLog {
	a := s.apps[name]
	if a == nil {
		a = &appLog{name: strings.Clone(name), dir: filepath.Join(s.dir, url.PathEscape(name)+appExt), cursors: map[string]*cursor{}}
		s.apps[a.name] = a
	}
	return a
}
