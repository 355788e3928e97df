package logcodec

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// A log line is encoded as one line of nine tab-separated fields:
//
//	APP INDEX GUID SEQ AT STREAM SOURCE PARTIAL TEXT
//
// AT is in nanoseconds since 1970, empty for the zero time. PARTIAL is + or
// empty. Backslash, newline, carriage return and NUL are escaped as \\ \n \r
// \0, and tab as \t except in TEXT. All other bytes are kept, so invalid
// UTF-8 survives unchanged.
const logFields = 9

// MaxLine is the maximum length ReadLines accepts, in bytes: a
// text of MaxLogPieceBytes with every byte escaped, plus the other fields.
const MaxLine = 2*app.MaxLogPieceBytes + 4<<10

// Append appends the encoding of l, including a newline, to dst. The
// time zone of l.At is not kept.
func Append(dst []byte, l app.LogLine) []byte {
	dst = strconv.AppendUint(appendBeforeSeq(dst, &l), l.Seq, 10)
	return append(appendEscaped(appendAfterSeq(dst, &l), l.Text, false), '\n')
}

// An Encoder encodes lines like Append, but is faster when consecutive lines differ only in Seq and Text, as most do.
// The zero value is ready for use.
type Encoder struct {
	last                app.LogLine // without Text
	beforeSeq, afterSeq []byte
}

// Append appends the encoding of l to dst.
func (e *Encoder) Append(dst []byte, l *app.LogLine) []byte {
	if p := &e.last; e.beforeSeq == nil || !l.At.Equal(p.At) || l.GUID != p.GUID || l.App != p.App || l.Index != p.Index ||
		l.Stream != p.Stream || l.Source != p.Source || l.Partial != p.Partial {
		e.beforeSeq = appendBeforeSeq(e.beforeSeq[:0], l)
		e.afterSeq = appendAfterSeq(e.afterSeq[:0], l)
		e.last, e.last.Text = *l, ""
	}
	dst = strconv.AppendUint(append(dst, e.beforeSeq...), l.Seq, 10)
	return append(appendEscaped(append(dst, e.afterSeq...), l.Text, false), '\n')
}

func appendBeforeSeq(dst []byte, l *app.LogLine) []byte {
	dst = strconv.AppendInt(appendField(dst, l.App), int64(l.Index), 10)
	return appendField(append(dst, '\t'), l.GUID)
}

// appendAfterSeq appends the fields between SEQ and TEXT.
func appendAfterSeq(dst []byte, l *app.LogLine) []byte {
	dst = append(dst, '\t')
	if !l.At.IsZero() {
		dst = strconv.AppendInt(dst, l.At.UnixNano(), 10)
	}
	dst = append(dst, '\t')
	dst = appendField(dst, string(l.Stream))
	dst = appendField(dst, l.Source)
	if l.Partial {
		dst = append(dst, '+')
	}
	return append(dst, '\t')
}

// Parse decodes a line written by Append, with or without the newline. The result doesn't reference line. Errors are
// ErrInvalid.
func Parse(line []byte) (app.LogLine, error) {
	l, err := new(Decoder).Decode(string(line))
	if err != nil {
		return app.LogLine{}, err
	}
	return *l, nil
}

// ReadLines calls fn for every log line in r until r ends or fn returns an error, which is returned unchanged. Lines
// that are malformed, too long or not terminated by a newline are ErrInvalid.
func ReadLines(r io.Reader, fn func(app.LogLine) error) error {
	var d Decoder
	buf := logReadBuffers.Get().(*[MaxLine + 1]byte)
	defer logReadBuffers.Put(buf)

	for n, have := 1, 0; ; {
		read, err := r.Read(buf[have:])
		end := bytes.LastIndexByte(buf[have:have+read], '\n') + 1
		if end > 0 {
			end += have
		}

		for line := range strings.Lines(string(buf[:end])) { // one allocation for all
			l, err := d.Decode(line)
			if err != nil {
				return fmt.Errorf("log line %d: %w", n, err)
			}
			if err := fn(*l); err != nil {
				return err
			}
			n++
		}

		switch have = copy(buf[:], buf[end:have+read]); {
		case have == len(buf):
			return app.Invalid("log line %d: longer than %d bytes", n, MaxLine)
		case err == io.EOF && have == 0:
			return nil
		case err == io.EOF:
			return app.Invalid("log line %d: no newline after %d bytes", n, have)
		case err != nil:
			return fmt.Errorf("read log line %d: %w", n, err)
		}
	}
}

var logReadBuffers = sync.Pool{New: func() any { return new([MaxLine + 1]byte) }}

// appendField appends s, escaped, and the separating tab.
func appendField(dst []byte, s string) []byte {
	return append(appendEscaped(dst, s, true), '\t')
}

// appendEscaped appends s with special characters escaped. Few lines contain any, so searching first is faster than
// copying byte by byte.
func appendEscaped(dst []byte, s string, tab bool) []byte {
	if strings.IndexByte(s, '\\') < 0 && strings.IndexByte(s, '\r') < 0 && strings.IndexByte(s, '\n') < 0 &&
		strings.IndexByte(s, 0) < 0 && !(tab && strings.IndexByte(s, '\t') >= 0) {
		return append(dst, s...)
	}

	for i := range len(s) {
		switch c := s[i]; {
		case c == '\\':
			dst = append(dst, `\\`...)
		case c == '\n':
			dst = append(dst, `\n`...)
		case c == '\r':
			dst = append(dst, `\r`...)
		case c == 0:
			dst = append(dst, `\0`...)
		case c == '\t' && tab:
			dst = append(dst, `\t`...)
		default:
			dst = append(dst, c)
		}
	}

	return dst
}

// A Decoder decodes lines like Parse, but is faster when consecutive lines differ only in Seq and Text. The zero value
// is ready for use.
type Decoder struct {
	last                app.LogLine
	beforeSeq, afterSeq string // of last, encoded
}

// Decode decodes a line. The result is valid until the next call, and may contain substrings of this or an earlier
// line.
func (d *Decoder) Decode(line string) (l *app.LogLine, err error) {
	line = strings.TrimSuffix(line, "\n")
	rest, same := strings.CutPrefix(line, d.beforeSeq)
	seq := rest[:max(0, strings.IndexByte(rest, '\t'))]
	text, sameAfter := strings.CutPrefix(rest[len(seq):], d.afterSeq)
	if !same || !sameAfter || d.beforeSeq == "" {
		if seq, text, err = d.decodeFields(line); err != nil {
			return nil, err
		}
	}
	if d.last.Seq, err = strconv.ParseUint(seq, 10, 64); err != nil {
		return nil, app.Invalid("not a log line: %v", err)
	}

	d.last.Text, err = unescape(text)
	return &d.last, err
}

// decodeFields decodes all fields but the two that it returns.
func (d *Decoder) decodeFields(line string) (seq, text string, err error) {
	var f [logFields - 1]string
	text = line
	for i := range f {
		var ok bool
		if f[i], text, ok = strings.Cut(text, "\t"); !ok {
			return "", "", app.Invalid("not a log line: %d of %d fields", i+1, logFields)
		}
	}

	index, errIndex := strconv.Atoi(f[1])
	at, errAt := parseUnixNano(f[4])
	if err := errors.Join(errIndex, errAt); err != nil {
		return "", "", app.Invalid("not a log line: %v", err)
	}
	if f[7] != "+" && f[7] != "" {
		return "", "", app.Invalid("not a log line: field 8 is %q, must be + or empty", f[7])
	}

	start := len(f[0]) + len(f[1]) + len(f[2]) + 3
	for _, i := range []int{0, 2, 5, 6} {
		if f[i], err = unescape(f[i]); err != nil {
			return "", "", err
		}
	}

	d.last = app.LogLine{App: f[0], Index: index, GUID: f[2], At: at, Stream: app.Stream(f[5]), Source: f[6], Partial: f[7] == "+"}
	d.beforeSeq = line[:start]
	d.afterSeq = line[start+len(f[3]) : len(line)-len(text)]
	return f[3], text, nil
}

func parseUnixNano(s string) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	ns, err := strconv.ParseInt(s, 10, 64)
	return time.Unix(0, ns).UTC(), err
}

func unescape(b string) (string, error) {
	i := strings.IndexByte(b, '\\')
	if i < 0 {
		return b, nil
	}

	out := make([]byte, 0, len(b))
	for ; i >= 0; i = strings.IndexByte(b, '\\') {
		out = append(out, b[:i]...)
		if i+1 == len(b) {
			return "", app.Invalid("not a log line: a backslash at the end of a field")
		}

		k := strings.IndexByte(`\nr0t`, b[i+1])
		if k < 0 {
			return "", app.Invalid("not a log line: unknown escape \\%c", b[i+1])
		}

		out = append(out, "\\\n\r\x00\t"[k])
		b = b[i+2:]
	}

	return string(append(out, b...)), nil
}
