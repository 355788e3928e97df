package logship

import (
	"fmt"
	"time"

	"lattice/app"
)

// A rateLimit decides which output of a container is dropped. As in Cloud Foundry, it allows bursts of one second's
// bytes, and after a line that exceeds the limit it drops everything for a second.
type rateLimit struct {
	perSecond   int       // bytes
	used        float64   // bytes that still count at the time checkedAt
	checkedAt   time.Time // the latest time of a line
	closedUntil time.Time
	dropped     uint64 // lines that no notice has counted yet

	// By stream, if its last piece was partial: whether that was kept.
	continues map[app.Stream]bool
}

// LimitRate drops the app's output beyond bytesPerSecond, not counting line endings. A notice in the log marks where
// dropping begins, and a second notice says how many lines were dropped. A rate of 0 drops all output.
func (w *Writer) LimitRate(bytesPerSecond int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rate = &rateLimit{perSecond: bytesPerSecond, continues: map[app.Stream]bool{}}
}

// filter calls add with what the log gets in place of l, which may be a piece of a line.
func (r *rateLimit) filter(l app.LogLine, add func(app.LogLine)) {
	keptStart, isRest := r.continues[l.Stream]
	keep := (!isRest || keptStart) && r.allow(l.At, max(1, len(l.Text)))
	delete(r.continues, l.Stream)
	if l.Partial {
		r.continues[l.Stream] = keep
	}

	switch {
	case keep:
		r.countDropped(l.At, add)
		add(l)
	case !isRest || keptStart:
		if isRest { // end the line, or the brain would append the next line
			l.Text = ""
			l.Partial = false
			add(l)
		}
		r.dropped++
		if r.dropped == 1 {
			add(rateNotice(l.At, "app instance exceeded log rate limit (%d bytes/sec)", r.perSecond))
		}
	}
}

func (r *rateLimit) allow(at time.Time, bytes int) bool {
	if at.After(r.checkedAt) { // the two streams are read independently
		r.used = max(0, r.used-at.Sub(r.checkedAt).Seconds()*float64(r.perSecond))
		r.checkedAt = at
	}

	switch {
	case r.checkedAt.Before(r.closedUntil):
		return false
	case r.used+float64(bytes) > float64(r.perSecond):
		r.closedUntil = r.checkedAt.Add(time.Second)
		return false
	}

	r.used += float64(bytes)
	return true
}

// countDropped calls add with a notice if lines were dropped since the last notice.
func (r *rateLimit) countDropped(at time.Time, add func(app.LogLine)) {
	if r.dropped > 0 {
		add(rateNotice(at, "%d lines dropped: they were over the log rate limit", r.dropped))
		r.dropped = 0
	}
}

// rateNotice doesn't have the source app.SourceLog, because the user has asked for the limit: nothing is wrong with the logs.
func rateNotice(at time.Time, format string, args ...any) app.LogLine {
	return app.LogLine{At: at, Stream: app.Platform, Source: app.SourceApp, Text: fmt.Sprintf(format, args...)}
}
