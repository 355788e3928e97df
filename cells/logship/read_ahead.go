package logship

import (
	"time"

	"lattice/app"
)

// aheadWait is how long a batch waits for lines that are read in the background.
const aheadWait = 5 * time.Millisecond

// A readAhead reads the next lines of a log with a backlog in the background. Such a log keeps the disk busy, and the
// Writer keeps the directory locked, so a read can take hundreds of milliseconds. The other logs mustn't wait for that.
type readAhead struct {
	from Reader        // where it began
	done chan struct{} // closed when the fields below are set

	to    Reader
	lines *[]app.LogLine // from batches
	full  bool           // there are probably more
	err   error
}

// startReadAhead reads about limit bytes with a copy of r, and then calls ready.
func startReadAhead(r Reader, limit int, ready func()) *readAhead {
	a := &readAhead{from: r, to: r, done: make(chan struct{}), lines: batches.Get().(*[]app.LogLine)}
	go func() {
		lines := (*a.lines)[:0]
		for size, n := 0, -1; size < limit/2 && n < len(lines) && a.err == nil; size += sizeOf(lines[n:]) { // a read ends with its segment
			n = len(lines)
			lines, a.err = a.to.Read(lines, limit-size)
		}
		*a.lines = lines
		a.full = sizeOf(lines) >= limit/2
		close(a.done)
		ready()
	}()
	return a
}

// await reports whether the lines have been read by the deadline.
func (a *readAhead) await(deadline time.Time) bool {
	select {
	case <-a.done:
		return true
	default:
	}

	select {
	case <-a.done:
		return true
	case <-time.After(time.Until(deadline)):
		return false
	}
}

// take appends the lines to dst and moves r past these lines, unless r has moved in the meantime. take may be called
// once, after await.
func (a *readAhead) take(r *Reader, dst []app.LogLine) ([]app.LogLine, error) {
	defer batches.Put(a.lines)
	if *r != a.from {
		return dst, nil
	}
	*r = a.to
	return append(dst, *a.lines...), a.err
}

// sizeOf returns the bytes that lines count for in a batch.
func sizeOf(lines []app.LogLine) (size int) {
	for i := range lines {
		size += len(lines[i].Text) + lineOverhead
	}
	return size
}
