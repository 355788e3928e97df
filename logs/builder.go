package logs

import (
	"encoding/binary"
	"math"
	"time"

	"lattice/app"
)

// A builder holds the lines of a block, uncompressed.
//
// The texts are kept apart, each with a newline, for searching as a whole. meta has a varint for each line: 1 + 2 × the
// length, plus 1 if Partial. A 0 begins a run of lines with consecutive IDs and Seqs that differ in nothing else, and
// is followed by the fields of the first.
type builder struct {
	summary
	text, meta  []byte
	checkpoints []checkpoint
	lost        uint64 // notices about lost output

	nextID uint64 // of the next line
	run    entry  // the previous line, without ID and Text
	buf    []byte // for blocks as they are on disk
}

// An entry is a line with the time that it's sorted by.
type entry struct {
	app.LogLine
	sortAt int64
}

// newBuilder returns an empty builder, to be put back into s.builders.
func (s *Store) newBuilder() *builder {
	b, ok := s.builders.Get().(*builder)
	if !ok {
		return new(builder)
	}
	*b = builder{text: b.text[:0], meta: b.meta[:0], buf: b.buf}
	return b
}

// add adds a line with the ID nextID, which must be set for the first.
func (b *builder) add(l *app.LogLine, sortAt int64) {
	id := b.nextID
	r := &b.run
	b.nextID++

	if b.Lines > 0 && id == b.LastID+1 && l.Seq == r.Seq+1 && l.At.Equal(r.At) && l.GUID == r.GUID &&
		l.Stream == r.Stream && l.Source == r.Source && l.Index == r.Index {
		r.Seq = l.Seq
		b.LastID = id
		b.Lines = b.Lines + 1
	} else {
		at := unixNano(l.At)
		b.meta = appendNumbers(b.meta, 0, id, l.Seq, uint64(at), uint64(sortAt-at), uint64(l.Index))
		b.meta = appendText(appendText(appendText(b.meta, l.GUID), string(l.Stream)), l.Source)
		b.extend(summary{id, id, b.Before, 1, at, at, sortAt, sortAt})
		r.LogLine, r.Text = *l, ""
	}

	size := 1 + 2*uint64(len(l.Text))
	if l.Partial {
		size++
	}
	b.meta = binary.AppendUvarint(b.meta, size)
	b.text = append(append(b.text, l.Text...), '\n')
}

// each calls fn with each line, without App and Text, and where its text is in b.text.
func (b *builder) each(fn func(e *entry, start, end int)) error {
	var e entry
	d := decoder{rest: b.meta}
	start := 0
	for len(d.rest) > 0 {
		size := d.number()
		if size == 0 {
			e.ID = d.number()
			e.Seq = d.number()
			at := int64(d.number())
			e.At = fromUnixNano(at)
			e.sortAt = at + int64(d.number())
			e.Index = int(d.number())
			e.GUID = d.text(e.GUID)
			e.Stream = app.Stream(d.text(string(e.Stream)))
			e.Source = d.text(e.Source)
			continue
		}

		if (size-1)/2 >= uint64(len(b.text)-start) {
			return errDamaged
		}

		end := start + int((size-1)/2)
		e.Partial = size%2 == 0
		fn(&e, start, end)
		e.ID = e.ID + 1
		e.Seq = e.Seq + 1
		start = end + 1
	}
	if start != len(b.text) {
		return errDamaged
	}
	return nil
}

func appendNumbers(p []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		p = binary.AppendUvarint(p, n)
	}
	return p
}

func appendText(p []byte, s string) []byte { return append(appendNumbers(p, uint64(len(s))), s...) }

// A decoder reads the output of appendNumbers and appendText, and stops at anything else.
type decoder struct{ rest []byte }

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		n = len(d.rest)
	}
	d.rest = d.rest[n:]
	return v
}

// text returns the next string, without allocating if the string equals likely.
func (d *decoder) text(likely string) string {
	n := d.number()
	p := d.rest[:min(n, uint64(len(d.rest)))]
	d.rest = d.rest[len(p):]
	if string(p) == likely {
		return likely
	}
	return string(p)
}

// unixNano returns t in nanoseconds since 1970, within 0 and math.MaxInt64.
func unixNano(t time.Time) int64 {
	switch s := t.Unix(); {
	case s < 0:
		return 0
	case s >= math.MaxInt64/int64(time.Second):
		return math.MaxInt64
	}
	return t.UnixNano()
}

func fromUnixNano(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}
