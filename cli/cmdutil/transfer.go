package cmdutil

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"

	"lattice/app/human"
)

// A Meter is a writer that shows at a terminal how much was written to it, at each MiB.
type Meter struct {
	Bytes int64 // so far

	screen *Screen // nil: nothing is shown
	verb   string
}

// Meter returns a new Meter. verb follows the size, such as "sent".
func (st *Streams) Meter(verb string) *Meter {
	m := &Meter{verb: verb}
	if st.Err.TTY && !st.Quiet {
		m.screen = st.Err
	}
	return m
}

// Write implements io.Writer, and never fails.
func (m *Meter) Write(p []byte) (int, error) {
	before := m.Bytes
	m.Bytes += int64(len(p))
	if m.screen != nil && m.Bytes>>20 != before>>20 {
		fmt.Fprintf(m.screen, "\r%s %s\x1b[K", human.Size(m.Bytes), m.verb)
	}
	return len(p), nil
}

// Clear removes the meter's line.
func (m *Meter) Clear() {
	if m.screen != nil {
		fmt.Fprint(m.screen, "\r\x1b[K")
	}
}

// Decompressed returns the content of r, which may be gzipped.
func Decompressed(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" { // the next read reports any error
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}
