package app

import (
	"strconv"
	"strings"
	"time"
)

const (
	// MaxLogPieceBytes is the maximum length of a line in transit from a container to the brain. A longer line is sent
	// in pieces, all but the last marked Partial, which the brain joins.
	MaxLogPieceBytes = 60 << 10
	// MaxLogLineBytes is the length at which the brain splits an overlong line, marking the first part Partial.
	MaxLogLineBytes = 16 << 20
)

// Stream is the output stream of a log line.
type Stream string

// Output streams.
const (
	Stdout   Stream = "out"
	Stderr   Stream = "err"
	Platform Stream = "event" // written by lattice, not by the app
)

// Sources of log lines.
const (
	SourceApp    = "APP"    // the app's own output
	SourceCell   = "CELL"   // actions of the cell, such as starting the container
	SourceHealth = "HEALTH" // health check results
	SourceRouter = "RTR"    // access log of the router
	SourceLog    = "LOG"    // a notice of dropped lines, with the last dropped line's Seq

	// SourceUnverified replaces the source of log lines whose cell isn't known to have run their app.
	SourceUnverified = "UNVERIFIED"
)

// DebugLogApp is the App of log lines written by lattice itself; their
// Source is the node's name. No app can have this name.
const DebugLogApp = ".lattice"

// A LogLine is a line of an instance's log.
type LogLine struct {
	ID      uint64    `json:"id,omitempty"` // position in the brain's logs: higher for each line that arrives, of any app; 0 on the way there
	App     string    `json:"app"`
	Index   int       `json:"index"`
	GUID    string    `json:"guid"` // of the container; platform events about a placement use a separate GUID that contains a dot
	Seq     uint64    `json:"seq"`  // 1, 2, 3… per GUID; a gap means lost lines
	At      time.Time `json:"at"`   // when the line was read from the app
	Stream  Stream    `json:"stream"`
	Source  string    `json:"source"`            // SourceApp, SourceCell, …
	Text    string    `json:"text"`              // without the trailing newline
	Partial bool      `json:"partial,omitempty"` // the text continues in the next line

	// Request has the fields of a router's line about an HTTP request. The API sets it in responses; it isn't stored.
	Request *LoggedRequest `json:"request,omitempty"`
}

// AccessGUIDPrefix begins the GUIDs of the routers' lines.
const AccessGUIDPrefix = "rtr."

// IsAccess reports whether l is a line of a router's access log. Nothing that a container prints is.
func (l LogLine) IsAccess() bool { return l.Stream == Platform && l.Source == SourceRouter }

// IsDropNotice reports whether l is a notice that the lines after the previous line, up to and including l.Seq, were
// dropped.
func (l LogLine) IsDropNotice() bool { return l.Stream == Platform && l.Source == SourceLog }

// IsBacklogNotice reports whether l is the notice that ends a search while the brain can't store new lines. It isn't stored, and stands
// for no known lines, so its ID and Seq are 0.
func (l LogLine) IsBacklogNotice() bool {
	return l.IsDropNotice() && l.GUID == "" && l.ID == 0 && l.Seq == 0
}

// A LogFilter selects the log lines that meet every condition. The zero value selects all lines.
type LogFilter struct {
	Since, Until time.Time  // At is Since or later, and before Until; zero: no limit
	Grep         string     // regular expression in Go's syntax, found anywhere in Text
	Indexes      []int      // any of these
	Sources      []string   // any of these, in upper or lower case
	Streams      []Stream   // any of these
	Where        []LogField // Text is a JSON object or a router's line about a request, with all of these
}

// DurationField is the name of a request's duration in a LogField. Its Value is in seconds, or has a unit as in 500ms.
const DurationField = "duration"

// A LogField is a condition on a field of a JSON line, or of a LoggedRequest.
type LogField struct {
	Name  string // dots lead into nested objects
	Op    string // = and != compare text; <, <=, > and >= numbers
	Value string
}

// ParseLogField parses a condition such as level=error, http.status>=500 or duration>2s. The error is ErrInvalid.
func ParseLogField(s string) (LogField, error) {
	if i := strings.IndexAny(s, "=!<>"); i > 0 {
		for _, op := range []string{"!=", "<=", ">=", "=", "<", ">"} {
			value, ok := strings.CutPrefix(s[i:], op)
			if !ok {
				continue
			}

			f := LogField{s[:i], op, value}
			if _, err := strconv.ParseFloat(f.InSeconds().Value, 64); err != nil && op != "=" && op != "!=" {
				return LogField{}, Invalid("invalid condition %.80q: a number must follow %s", s, op)
			}
			return f, nil
		}
	}

	return LogField{}, Invalid("invalid condition %.80q: write it like level=error, level!=debug or status>=500", s)
}

// InSeconds converts a condition such as duration>500ms to duration>0.5, and returns any other as it is.
func (f LogField) InSeconds() LogField {
	if d, err := time.ParseDuration(f.Value); err == nil && f.Name == DurationField {
		f.Value = strconv.FormatFloat(d.Seconds(), 'f', -1, 64)
	}
	return f
}

// String returns f in the syntax of ParseLogField.
func (f LogField) String() string { return f.Name + f.Op + f.Value }

// A LogQuery selects lines of the brain's logs.
type LogQuery struct {
	LogFilter
	Apps     func(name string) bool // selects apps and tasks; must not block
	Position uint64                 // lines up to this ID are history; later lines are new

	// HidesQueries masks the values in query strings. The filter only sees the masked text, so that a search can't guess them.
	HidesQueries bool
}

// Beginnings of a cell's lines about checks, which are translated for cf. Stored lines and cells of other versions have them too, so they
// must not change.
const (
	LineHealthy = "the instance is healthy"
	LineReady   = "the instance is ready"
	LineUnready = "the instance is no longer ready and gets no traffic"
)
