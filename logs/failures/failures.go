// Package failures finds background work that keeps failing, by watching a node's log. The package relies on a
// convention: a loop logs each failed attempt as a warning or error whose message begins with "can't", with the key
// "err". Failures that a client causes are worded differently ("login refused"), and don't count.
//
// Loops needn't take care not to flood the log, because repeats are suppressed. Begin with Watch.
package failures

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

const (
	minFailures    = 3                // in a row, before they are a problem
	minDuration    = 30 * time.Second // from the first of them to the last
	minSilence     = time.Minute      // without a failure, after which the work has succeeded
	maxSilence     = 3 * time.Hour    // the same for work that is rarely tried
	repeatInterval = 5 * time.Minute  // between two identical lines in the log
	maxErrorBytes  = 500
)

// A Tracker records the recent failures of a node, and is safe for concurrent use.
type Tracker struct {
	mu   sync.Mutex // guards what follows
	runs map[work]run
}

// work is something that a node tries again and again.
type work struct{ message, app string }

// A run is a series of failures of the same work.
type run struct {
	count       int
	first, last time.Time
	pause       time.Duration // the longest between two failures
	err         string

	line     string // the attributes that were last written to the log
	loggedAt time.Time
}

// isOver reports whether the work would have failed again by now if it were still failing.
func (r run) isOver(now time.Time) bool {
	if r.count < 2 {
		return now.Sub(r.last) > maxSilence // how often it is tried is unknown
	}
	return now.Sub(r.last) > min(max(minSilence, 3*r.pause), maxSilence)
}

// with returns r after one more failure.
func (r run) with(now time.Time, err string) run {
	pause := now.Sub(r.last)
	switch {
	case r.isOver(now):
		r = run{first: now}
	case r.count == 2 && r.pause > max(minSilence, 3*pause): // the first failure was an accident long ago
		r.count = 1
		r.first = r.last
		r.pause = pause
	default:
		r.pause = max(r.pause, pause)
	}

	r.count = r.count + 1
	r.last = now
	r.err = strings.ToValidUTF8(err[:min(len(err), maxErrorBytes)], "")
	return r
}

// Watch returns a Tracker, and a logger that writes to log and informs the Tracker.
func Watch(log *slog.Logger) (*Tracker, *slog.Logger) {
	t := &Tracker{runs: map[work]run{}}
	return t, slog.New(handler{log.Handler(), t})
}

// Problems returns the work that keeps failing, oldest first.
func (t *Tracker) Problems(now time.Time) []app.Problem {
	t.mu.Lock()
	defer t.mu.Unlock()

	var all []app.Problem
	for w, r := range t.runs {
		if r.count < minFailures || r.last.Sub(r.first) < minDuration || r.isOver(now) {
			continue
		}
		p := app.Problem{What: w.message, Error: r.err, Since: r.first.UTC(), Command: "debug-logs", Advice: "shows the logs of all nodes"}
		if w.app != "" {
			p.Apps = []string{w.app}
		}
		all = append(all, p)
	}

	slices.SortFunc(all, func(a, b app.Problem) int { return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.What, b.What)) })
	return all
}

// add records a failure, and reports whether the same line was logged recently.
func (t *Tracker) add(w work, now time.Time, err, line string) (repeated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	r, known := t.runs[w]
	if !known && len(t.runs) >= app.MaxProblems {
		// Make room at the cost of single failures, or a burst of them would hide real problems for hours.
		maps.DeleteFunc(t.runs, func(_ work, r run) bool { return r.count == 1 || r.isOver(now) })
		if len(t.runs) >= app.MaxProblems {
			return false
		}
	}

	r = r.with(now, err)
	if repeated = r.line == line && now.Sub(r.loggedAt) < repeatInterval; !repeated {
		r.line = line
		r.loggedAt = now
	}

	t.runs[w] = r
	return repeated
}

// A handler shows failures to a Tracker, and passes all records on unless they are repeats.
type handler struct {
	slog.Handler
	tracker *Tracker
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn || !strings.HasPrefix(r.Message, "can't ") {
		return h.Handler.Handle(ctx, r)
	}

	w := work{message: r.Message}
	err := ""
	line := ""
	for a := range r.Attrs {
		line += a.String() + " "
		switch a.Key {
		case "err":
			err = a.Value.String()
		case "app":
			w.app = a.Value.String()
		}
	}
	if err != "" && h.tracker.add(w, r.Time, err, line) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.tracker}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.tracker}
}
