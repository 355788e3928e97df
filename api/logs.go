package api

import (
	"net/url"
	"regexp/syntax"
	"strconv"
	"time"

	"lattice/app"
)

// LogPositionHeader is the response header with the position of a log stream. Lines up to that ID are history, sorted
// by time; later lines follow in ID order.
const LogPositionHeader = "Lattice-Log-Position"

// maxLogFilterBytes limits a filter as query parameters.
const maxLogFilterBytes = 8 << 10

// maxGrepInstructions limits a compiled regular expression. Matching can take a step for each
// instruction and byte, and can't be cancelled within a line.
const maxGrepInstructions = 10_000

// LogOptions select log lines.
type LogOptions struct {
	app.LogFilter
	Lines  int  // latest matching lines of the history; -1: all
	Follow bool // continue with new lines

	// Position is where the history ends; 0 means now. To resume a stream, pass the stream's position again. If a line
	// with a higher ID has arrived, pass that ID and no Lines instead.
	Position   uint64
	OnPosition func(uint64) // called with the stream's position before the first line; may be nil
}

// LogFilterValues returns f as query parameters.
func LogFilterValues(f app.LogFilter) url.Values {
	v := url.Values{}
	for name, t := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !t.IsZero() {
			v.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}

	if f.Grep != "" {
		v.Set("grep", f.Grep)
	}
	for _, i := range f.Indexes {
		v.Add("index", strconv.Itoa(i))
	}

	for _, s := range f.Sources {
		v.Add("source", s)
	}
	for _, s := range f.Streams {
		v.Add("stream", string(s))
	}

	for _, w := range f.Where {
		v.Add("where", w.String())
	}
	return v
}

// ParseLogFilter is the opposite of LogFilterValues. Errors are app.ErrInvalid.
func ParseLogFilter(v url.Values) (f app.LogFilter, err error) {
	if len(v.Encode()) > maxLogFilterBytes {
		return f, app.Invalid("the search is longer than %d bytes", maxLogFilterBytes)
	}

	for name, t := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if text := v.Get(name); text != "" {
			if *t, err = time.Parse(time.RFC3339Nano, text); err != nil {
				return f, app.Invalid("invalid %s %.40q: use a time like 2026-12-24T18:00:00Z", name, text)
			}
		}
	}

	if !f.Until.IsZero() && f.Until.Before(f.Since) {
		return f, app.Invalid("the time range ends before it begins: swap since and until")
	}

	f.Grep = v.Get("grep")
	f.Sources = v["source"]
	if err := checkGrep(f.Grep); err != nil {
		return f, err
	}

	for _, text := range v["index"] {
		i, err := strconv.Atoi(text)
		if err != nil || i < 0 {
			return f, app.Invalid("invalid index %.40q: use a whole number; the first instance is 0", text)
		}
		f.Indexes = append(f.Indexes, i)
	}

	for _, text := range v["stream"] {
		s, ok := map[string]app.Stream{
			"stdout": app.Stdout, "out": app.Stdout, "stderr": app.Stderr, "err": app.Stderr, "event": app.Platform,
		}[text]
		if !ok {
			return f, app.Invalid("invalid stream %.40q: use stdout, stderr or event", text)
		}
		f.Streams = append(f.Streams, s)
	}

	for _, text := range v["where"] {
		w, err := app.ParseLogField(text)
		if err != nil {
			return f, err
		}
		f.Where = append(f.Where, w)
	}
	return f, nil
}

// checkGrep returns app.ErrInvalid for a regular expression that is malformed or too large.
func checkGrep(expr string) error {
	tree, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return app.Invalid(`%v; to find a special character, put \ before it`, err)
	}
	if prog, err := syntax.Compile(tree.Simplify()); err != nil || len(prog.Inst) > maxGrepInstructions {
		return app.Invalid("the regular expression is too complex: shorten it, or use smaller counts in {}")
	}
	return nil
}
