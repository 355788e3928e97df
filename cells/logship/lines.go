package logship

import (
	"bytes"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"

	"lattice/app"
)

// A LineWriter splits a stream of bytes into lines and appends them to a log. Lines end with \n or \r\n. Lines longer
// than app.MaxLogPieceBytes are split between two characters. A LineWriter is not safe for concurrent use, but
// different LineWriters of the same Writer are.
type LineWriter struct {
	w       *Writer
	stream  app.Stream
	source  string
	partial []byte // start of an incomplete line
}

// LineWriter returns a new LineWriter that appends to w.
func (w *Writer) LineWriter(s app.Stream, source string) *LineWriter {
	return &LineWriter{w: w, stream: s, source: source}
}

// Add processes the next bytes of the stream, read at the given time, and writes all complete lines at once. An error
// means that lines are being held or dropped; the caller must not pass the same bytes again.
func (l *LineWriter) Add(at time.Time, p []byte) error {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()

	end := bytes.LastIndexByte(p, '\n') + 1
	for s := range strings.Lines(unsafe.String(unsafe.SliceData(p), end)) { // no copy: the Writer keeps no text
		s = s[:len(s)-1]
		if len(l.partial) > 0 {
			l.partial = append(l.partial, s...)
			s = string(l.partial)
			l.partial = l.partial[:0]
		}
		l.add(at, strings.TrimSuffix(s, "\r"), false)
	}

	l.partial = append(l.partial, p[end:]...)
	// One extra byte, because it may be a \r that doesn't belong to the line.
	for len(l.partial) > app.MaxLogPieceBytes+1 {
		i := splitIndex(string(l.partial[:app.MaxLogPieceBytes+1]))
		l.add(at, string(l.partial[:i]), true)
		l.partial = append(l.partial[:0], l.partial[i:]...)
	}
	return l.w.flush()
}

// End writes any last line that lacks a newline.
func (l *LineWriter) End(at time.Time) error {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	if len(l.partial) > 0 {
		l.add(at, string(l.partial), false)
		l.partial = nil
	}
	return l.w.flush()
}

func (l *LineWriter) add(at time.Time, s string, partial bool) {
	l.w.add(app.LogLine{At: at, Stream: l.stream, Source: l.source, Text: s, Partial: partial})
}

// splitIndex returns where to split s, which is longer than app.MaxLogPieceBytes,
// without breaking a character.
func splitIndex(s string) int {
	for i := app.MaxLogPieceBytes; i > app.MaxLogPieceBytes-utf8.UTFMax; i-- {
		if utf8.RuneStart(s[i]) {
			return i
		}
	}
	return app.MaxLogPieceBytes // not UTF-8
}
