package logship

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/logcodec"
	"lattice/internal/diskspace"
)

const (
	segmentsPerLog  = 10 // a full log drops a tenth of its lines at a time, or maxSegmentBytes
	maxSegmentBytes = 2 << 20
	maxHeldBytes    = 2 << 20   // of lines that wait in memory while the disk is full
	flushBytes      = 128 << 10 // larger batches are written in several parts
)

// A Writer appends to a log, and is safe for concurrent use. While writes fail, the Writer holds up to 2 MiB of lines
// in memory, and beyond that drops and counts lines. As soon as writes succeed again, a line is added that says how
// many were dropped.
type Writer struct {
	dir      string
	limit    int64 // bytes
	lockFile *os.File

	mu         sync.Mutex // guards the fields below and the order of the lines on disk, so it is also held while writing
	segments   []segment
	file       *os.File // the last segment; nil: the next write starts a new segment
	seq        uint64   // Seq of the newest line, written or not
	buf        []byte   // newest lines, not written yet
	buffered   uint64   // number of lines in buf
	enc        logcodec.Encoder
	held       []byte // lines that could not be written, which precede the dropped lines
	heldLines  uint64
	dropped    uint64 // number of dropped lines before the lines in buf
	dropReason error  // last reason for dropping lines

	rate *rateLimit // nil: no limit
}

// Open opens the log of id in the directory dir, creating the log if necessary. The last part of dir must be the GUID.
// An incomplete last line is cut off. The log never gets larger than limit bytes: 0 means DefaultLimit, and MinLimit is
// the minimum. If the log is already open, Open returns app.ErrConflict.
func Open(dir string, id ID, limit int64) (*Writer, error) {
	if limit == 0 {
		limit = max(4*maxSegmentBytes, diskspace.Measure(dir).Share(limitPercent, DefaultLimit))
	}
	m := meta{id, max(limit, MinLimit)}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}

	owner, err := lockDir(dir)
	if err != nil {
		return nil, err
	}

	w := &Writer{dir: dir, limit: m.limit, lockFile: owner}
	if err := w.resume(m); err != nil {
		_ = unlockDir(owner)
		return nil, fmt.Errorf("open log: %w", err)
	}
	return w, nil
}

// resume saves the log's description unless it has one, and finds the end of its lines.
func (w *Writer) resume(m meta) error {
	if err := m.ensure(w.dir); err != nil {
		return err
	}
	return w.recoverEnd()
}

// Append adds a line. The text may contain newlines. An error means that lines
// are being held or dropped.
func (w *Writer) Append(at time.Time, s app.Stream, source, text string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.add(app.LogLine{At: at, Stream: s, Source: source, Text: text})
	return w.flush()
}

// WriteDropNotice writes any lines held in memory and any notice about dropped lines. An error means that the log still
// can't be written.
func (w *Writer) WriteDropNotice() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.flush()
}

// Close closes the log. If the disk is full, Close deletes the oldest segments to make room for a drop notice.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.rate != nil {
		w.rate.countDropped(time.Now(), w.addPieces)
	}
	err := w.flush()
	if w.heldLines > 0 {
		w.dropped = w.dropped + w.heldLines
		w.held = nil
		w.heldLines = 0
		err = w.flush()
	}

	for err != nil && len(w.segments) > 1 {
		if err = w.dropOldest(); err == nil {
			err = w.flush()
		}
	}

	if w.file != nil {
		err = errors.Join(err, w.file.Close())
	}
	return errors.Join(err, unlockDir(w.lockFile))
}

// recoverEnd finds the end of the log and cuts off an incomplete line.
func (w *Writer) recoverEnd() error {
	segs, err := segments(w.dir)
	if err != nil || len(segs) == 0 {
		return err
	}

	last := &segs[len(segs)-1]
	seq, size, err := findEnd(w.dir, last.first)
	if err != nil {
		return err
	}

	f, err := os.OpenFile(segmentPath(w.dir, last.first), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}

	if size < last.size {
		if err := f.Truncate(size); err != nil {
			f.Close()
			return err
		}
		last.size = size
	}

	w.segments = segs
	w.file = f
	w.seq = seq
	return nil
}

// add adds a line to the buffer, unless it's over the rate limit.
func (w *Writer) add(l app.LogLine) {
	if w.rate != nil && l.Stream != app.Platform {
		w.rate.filter(l, w.addPieces)
	} else {
		w.addPieces(l)
	}
}

// addPieces adds a line to the buffer, split into several if it is too long.
func (w *Writer) addPieces(l app.LogLine) {
	for len(l.Text) > app.MaxLogPieceBytes {
		piece := l
		i := splitIndex(l.Text)
		piece.Text = l.Text[:i]
		piece.Partial = true
		l.Text = l.Text[i:]
		w.addPiece(piece)
	}
	w.addPiece(l)
}

func (w *Writer) addPiece(l app.LogLine) {
	w.seq++
	l.Seq = w.seq
	w.buf = w.enc.Append(w.buf, &l)
	w.buffered++
	if len(w.buf) >= flushBytes {
		w.flush() // if it fails, the caller's flush fails as well or succeeds in the second attempt
	}
}

// flush writes the buffer. Lines that can't be written are held, or else dropped
// and counted.
func (w *Writer) flush() error {
	rest, err := w.writeAll()
	if w.dropped == 0 && len(w.held)+len(rest) <= maxHeldBytes {
		w.held = append(w.held, rest...)
		w.heldLines = w.heldLines + countLines(rest)
		rest = nil
	}

	w.drop(countLines(rest), err)
	return err
}

// writeAll writes the held lines, the notice about dropped lines and the buffer. It returns what is left of the buffer.
func (w *Writer) writeAll() (rest []byte, err error) {
	if err := w.writeHeld(); err != nil {
		return w.buf, err
	}
	if err := w.writeDropNotice(); err != nil {
		return w.buf, err
	}
	if w.buffered == 0 {
		return w.buf, nil
	}
	return w.write(w.seq-w.buffered+1, w.buf)
}

func (w *Writer) writeHeld() error {
	for len(w.held) > 0 {
		n := min(len(w.held)-1, flushBytes)
		n += bytes.IndexByte(w.held[n:], '\n') + 1
		rest, err := w.write(w.seq-w.buffered-w.dropped-w.heldLines+1, w.held[:n])
		n -= len(rest)
		w.held, w.heldLines = w.held[n:], w.heldLines-countLines(w.held[:n])
		if err != nil {
			return err
		}
	}

	w.held = nil
	return nil
}

func countLines(p []byte) uint64 { return uint64(bytes.Count(p, []byte("\n"))) }

// writeDropNotice writes the line that replaces the dropped lines.
func (w *Writer) writeDropNotice() error {
	if w.dropped == 0 {
		return nil
	}

	last := w.seq - w.buffered
	line := logcodec.Append(nil, app.LogLine{
		Seq:    last,
		At:     time.Now(),
		Stream: app.Platform,
		Source: app.SourceLog,
		Text:   fmt.Sprintf("%d lines dropped: the log could not be written: %v", w.dropped, w.dropReason),
	})
	_, err := w.write(last-w.dropped+1, line)
	if err == nil {
		w.dropped = 0
		w.dropReason = nil
	}
	return err
}

// drop empties the buffer and counts its last n lines as dropped.
func (w *Writer) drop(n uint64, err error) {
	w.buf = w.buf[:0]
	w.buffered = 0
	w.dropped += n
	if pe := (*fs.PathError)(nil); errors.As(err, &pe) {
		err = pe.Err // paths on the cell mean nothing to the app's user
	}
	if err != nil {
		w.dropReason = err
	}
}

// write appends p to the log. p contains complete lines; the first is the line
// with Seq first, or a notice that replaces it. write returns the lines that
// are not on disk.
func (w *Writer) write(first uint64, p []byte) (rest []byte, err error) {
	if err := w.makeRoom(first, int64(len(p))); err != nil {
		return p, err
	}

	cur := &w.segments[len(w.segments)-1]
	n, err := w.file.Write(p)

	// Keep complete lines even if the write failed: a Reader may have read them
	// already.
	good := bytes.LastIndexByte(p[:n], '\n') + 1
	cur.size += int64(good)
	if n > good && w.file.Truncate(cur.size) != nil {
		cur.size += int64(n - good)
		w.closeFile() // the next write starts a new segment, and Readers skip the incomplete line
	}
	return p[good:], err
}

// makeRoom opens a file if necessary and makes sure that n more bytes don't
// exceed the log's limit.
func (w *Writer) makeRoom(first uint64, n int64) error {
	var total int64
	for _, s := range w.segments {
		total += s.size
	}

	for len(w.segments) > 1 && total+n > w.limit {
		total -= w.segments[0].size
		if err := w.dropOldest(); err != nil {
			return err
		}
	}

	if w.file != nil && w.segments[len(w.segments)-1].size+n > min(w.limit/segmentsPerLog, maxSegmentBytes) {
		w.closeFile()
	}
	if w.file != nil {
		return nil
	}

	if len(w.segments) > 1 && diskspace.Measure(w.dir).Room() < maxSegmentBytes { // the log stops growing
		if err := w.dropOldest(); err != nil {
			return err
		}
	}

	f, err := os.OpenFile(segmentPath(w.dir, first), os.O_WRONLY|os.O_APPEND|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	w.file = f
	if k := len(w.segments); k > 0 && w.segments[k-1].first == first {
		w.segments = w.segments[:k-1] // it contains no complete line
	}
	w.segments = append(w.segments, segment{first: first})
	return nil
}

// closeFile ends the current segment. All data was written before, so errors of
// Close don't matter.
func (w *Writer) closeFile() {
	w.file.Close()
	w.file = nil
}

func (w *Writer) dropOldest() error {
	err := diskspace.Remove(segmentPath(w.dir, w.segments[0].first))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	w.segments = w.segments[1:]
	return nil
}
