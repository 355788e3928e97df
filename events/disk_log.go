package events

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"lattice/app"
	"lattice/internal/atomicfile"
)

const (
	suffix    = ".jsonl"
	maxRecord = 256 << 10 // longest line that can be read, in bytes
)

// A diskLog is a directory of segments: files with an event on each line, each named after the sequence number reached
// at the time of creation. Only the last segment is written to, and compaction replaces the others. A diskLog is not
// safe for concurrent use.
type diskLog struct {
	dir       string
	limit     int64    // see Limits.Bytes
	compacted int64    // size after the last compaction, in bytes
	names     []string // of the segments, oldest first
	lastSeq   uint64   // sequence number of the latest event

	file  *os.File // the last segment; nil if not open
	size  int64    // of the last segment
	dirty bool     // there were writes since the last sync
}

func openDiskLog(dir string, limit int64) (*diskLog, error) {
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}

	d := &diskLog{dir: dir, limit: limit}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	for _, e := range entries { // sorted by name
		if strings.HasSuffix(e.Name(), suffix) {
			d.names = append(d.names, e.Name())
		}
	}
	return d, nil
}

// read calls add for all events, oldest first, and returns the number of damaged
// lines.
func (d *diskLog) read(add func(app.Event)) (damaged int, err error) {
	for i, name := range d.names {
		bad, whole, err := readSegment(filepath.Join(d.dir, name), func(e app.Event) {
			if e.Seq > d.lastSeq { // a crash during a compaction leaves events in two segments
				d.lastSeq = e.Seq
				add(e)
			}
		})

		switch last := i == len(d.names)-1; {
		case err != nil && !last: // older events are worth less than new ones
			bad = 1
			err = nil
		case err == nil && last:
			err = d.repairTail(name, whole)
		}
		if err != nil {
			return 0, err
		}
		damaged += bad
	}

	return damaged, nil
}

// repairTail removes an incomplete last line from the segment, so that new
// events can be appended.
func (d *diskLog) repairTail(name string, whole int64) error {
	var seq uint64
	if _, err := fmt.Sscanf(name, "%d", &seq); err != nil {
		return fmt.Errorf("%s is not a segment of the event journal: move the file elsewhere", filepath.Join(d.dir, name))
	}
	d.size = whole
	d.lastSeq = max(d.lastSeq, seq)
	return os.Truncate(filepath.Join(d.dir, name), whole)
}

// readSegment calls add for the events of a file. It returns the number of damaged lines, and
// the length in bytes of all complete lines. Events out of order count as
// damaged.
func readSegment(path string, add func(app.Event)) (damaged int, whole int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()

	lines := bufio.NewReaderSize(f, maxRecord)
	for last := uint64(0); ; {
		line, err := lines.ReadSlice('\n')
		switch {
		case err == io.EOF:
			return damaged, whole, nil
		case err == bufio.ErrBufferFull:
			whole += int64(len(line))
			continue // too long; the rest of the line counts as damaged
		case err != nil:
			return 0, 0, err
		}

		whole += int64(len(line))
		var e app.Event
		if err := json.Unmarshal(line, &e); err != nil || e.Seq <= last {
			damaged++
			continue
		}

		last = e.Seq
		add(e)
	}
}

// append writes all the events, or writes nothing and returns an error.
func (d *diskLog) append(es []app.Event) error {
	if err := d.open(es[0].Seq); err != nil {
		return err
	}

	var buf bytes.Buffer
	if err := encode(&buf, es); err != nil {
		return err
	}
	if _, err := d.file.WriteAt(buf.Bytes(), d.size); err != nil {
		return errors.Join(err, d.file.Truncate(d.size)) // remove an incomplete line
	}

	d.size += int64(buf.Len())
	d.lastSeq = es[len(es)-1].Seq
	d.dirty = true
	return nil
}

func encode(w io.Writer, es []app.Event) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for _, e := range es {
		if err := enc.Encode(e); err != nil {
			return fmt.Errorf("encode an event: %w", err)
		}
	}
	return nil
}

// open opens the last segment for writing, or creates the first segment for the sequence number next.
func (d *diskLog) open(next uint64) (err error) {
	if d.file != nil {
		return nil
	}
	if len(d.names) == 0 {
		d.names = []string{segmentName(next)}
	}
	d.file, err = os.OpenFile(filepath.Join(d.dir, d.names[len(d.names)-1]), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(d.dir)
}

func segmentName(seq uint64) string { return fmt.Sprintf("%020d%s", seq, suffix) }

// needsCompaction reports whether the log has grown enough for compact to be worth its cost.
func (d *diskLog) needsCompaction() bool {
	return d.size > max(d.limit, 2*d.compacted) || len(d.names) > 1
}

// compact replaces all segments by one with the events that are kept.
func (d *diskLog) compact(kept []app.Event) error {
	var buf bytes.Buffer
	if err := errors.Join(encode(&buf, kept), d.close()); err != nil {
		return err
	}

	name := segmentName(d.lastSeq)
	if err := atomicfile.WriteFile(filepath.Join(d.dir, name), buf.Bytes()); err != nil {
		return err
	}

	old := d.names
	d.names = []string{name}
	d.size = int64(buf.Len())
	d.compacted = int64(buf.Len())

	var err error
	for _, o := range old {
		if o != name {
			err = errors.Join(err, os.Remove(filepath.Join(d.dir, o)))
		}
	}
	return err
}

// sync returns when everything written is on stable storage.
func (d *diskLog) sync() error {
	if !d.dirty {
		return nil
	}
	if err := d.file.Sync(); err != nil {
		return err
	}
	d.dirty = false
	return nil
}

// close closes the last segment.
func (d *diskLog) close() error {
	if d.file == nil {
		return nil
	}
	err := errors.Join(d.sync(), d.file.Close())
	d.file = nil
	d.dirty = false
	return err
}
