package logship

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/logcodec"
	"lattice/internal/diskspace"
)

// A Reader reads a log, even while the log is being written, and keeps no files open between calls. A Reader is not
// safe for concurrent use.
type Reader struct {
	dir     string
	meta    meta
	next    uint64 // Seq of the next line
	segment uint64 // current segment, identified by its first Seq; 0: not determined yet
	offset  int64  // offset of the next line in it
}

// OpenReader returns a Reader that starts after the line with Seq after. It
// returns fs.ErrNotExist if there is no log in dir yet.
func OpenReader(dir string, after uint64) (*Reader, error) {
	m, err := readMeta(dir)
	if err != nil {
		return nil, err
	}
	return &Reader{dir: dir, meta: m, next: after + 1}, nil
}

// ID returns the log's ID.
func (r *Reader) ID() ID { return r.meta.ID }

// After returns the Seq of the last line that was read.
func (r *Reader) After() uint64 { return r.next - 1 }

// Seek makes the next Read start after the line with Seq after.
func (r *Reader) Seek(after uint64) {
	r.next = after + 1
	r.segment = 0
	r.offset = 0
}

// Read appends the next lines to dst, about limit bytes, and returns the result. At the end of the log, Read returns
// dst unchanged, but more lines may follow later. Seq always increases. Missing lines are replaced by a line with
// source app.SourceLog that says how many are missing and has the Seq of the last missing line.
func (r *Reader) Read(dst []app.LogLine, limit int) ([]app.LogLine, error) {
	have := len(dst)
	var following uint64 // the next segment, if known
	for {
		if r.segment == 0 {
			if err := r.findSegment(); err != nil || r.segment == 0 {
				return dst, err
			}
		}

		data, err := r.readLines(limit)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			r.segment, following = 0, 0 // the writer just dropped it
		case err != nil:
			return dst, fmt.Errorf("read log of %s/%d: %w", r.meta.App, r.meta.Index, err)
		case len(data) > 0:
			r.offset += int64(len(data))
			if dst = r.parse(dst, data); len(dst) > have {
				return dst, nil
			}
		case following > 0:
			r.segment = following
			r.offset = 0
			following = 0
		default:
			// Read the current segment once more after the next segment exists, because only then is the current
			// segment final.
			if following, err = r.nextSegment(); err != nil || following == 0 {
				return dst, err
			}
		}
	}
}

// findSegment finds the segment with the next line, or the oldest one.
func (r *Reader) findSegment() error {
	segs, err := segmentNames(r.dir)
	r.offset = 0
	for i, s := range segs {
		if i == 0 || s.first <= r.next {
			r.segment = s.first
		}
	}
	return err
}

// nextSegment returns the segment after the current segment, or 0 at the end.
func (r *Reader) nextSegment() (uint64, error) {
	segs, err := segmentNames(r.dir)
	for _, s := range segs {
		if s.first > r.segment {
			return s.first, nil
		}
	}
	return 0, err
}

var readBuffers = sync.Pool{New: func() any { return new([]byte) }}

// readLines returns complete lines from the current position, at most limit
// bytes, or a single line if it is longer.
func (r *Reader) readLines(limit int) (string, error) {
	f, err := os.Open(segmentPath(r.dir, r.segment))
	if err != nil {
		return "", err
	}
	defer diskspace.Close(f) // in a flood, the Writer drops the very segment that is being read

	info, err := f.Stat()
	if err != nil {
		return "", err
	}

	reused := readBuffers.Get().(*[]byte)
	defer readBuffers.Put(reused)

	left := max(0, info.Size()-r.offset)
	for _, size := range []int64{int64(limit), logcodec.MaxLine} {
		*reused = slices.Grow((*reused)[:0], int(min(size, left)))
		buf := (*reused)[:min(size, left)]
		n, err := f.ReadAt(buf, r.offset)
		if err != nil && err != io.EOF {
			return "", err
		}
		if end := bytes.LastIndexByte(buf[:n], '\n') + 1; end > 0 || size >= left {
			return string(buf[:end]), nil
		}
	}

	return string(make([]byte, logcodec.MaxLine)), nil // damaged: no line can be that long
}

// parse appends the unread lines in data to dst, with loss notices where lines
// are missing. Damaged parts are skipped; the Seq of the next intact line shows
// how many lines were lost.
func (r *Reader) parse(dst []app.LogLine, data string) []app.LogLine {
	var dec logcodec.Decoder
	for line := range strings.Lines(data) {
		l, err := dec.Decode(line)
		if err != nil || l.Seq < max(r.next, r.segment) || l.Seq == math.MaxUint64 {
			continue
		}

		l.App = r.meta.App
		l.Index = r.meta.Index
		l.GUID = r.meta.GUID
		if r.next < r.segment {
			dst = append(dst, r.lossNotice(r.segment-1, l.At, r.lossReason()))
		}
		if r.next < l.Seq && !l.IsDropNotice() {
			dst = append(dst, r.lossNotice(l.Seq-1, l.At, "lines dropped: the log was damaged on disk"))
		}
		dst = append(dst, *l)
		r.next = l.Seq + 1
	}

	return dst
}

// lossNotice returns the line that replaces all lines from next to last.
func (r *Reader) lossNotice(last uint64, at time.Time, why string) app.LogLine {
	n := last - r.next + 1
	r.next = last + 1
	return app.LogLine{
		App:    r.meta.App,
		Index:  r.meta.Index,
		GUID:   r.meta.GUID,
		Seq:    last,
		At:     at,
		Stream: app.Platform,
		Source: app.SourceLog,
		Text:   fmt.Sprintf("%d %s", n, why),
	}
}

// lossReason says why segments were dropped before they were read.
func (r *Reader) lossReason() string {
	limit := fmt.Sprintf("%d MiB", r.meta.limit>>20)
	if r.next == 1 {
		return "earlier lines are no longer kept: the log of an instance is limited to " + limit
	}
	return "lines dropped: the log of this instance grew faster than it could be delivered (limit " + limit + ")"
}
