package logs

import (
	"fmt"
	"strings"
	"time"

	"lattice/app"
)

// A checkpoint is the part of a cursor that is stored.
type checkpoint struct {
	GUID    string    `json:"guid"`
	Resume  uint64    `json:"resume"`  // Seq up to which all is on disk; the pieces of an unfinished line aren't
	Written [3]uint64 `json:"written"` // Seq of the last line on disk, by streamIndex; may be after Resume
	SortAt  int64     `json:"sort_at"` // of the last line
	LastID  uint64    `json:"last_id"`
}

// A cursor records which lines of a GUID the Store has received.
type cursor struct {
	checkpoint
	app       *appLog
	seq       uint64 // of the last line or piece; 0 if there is none
	recovered bool   // read from disk, and possibly unknown to the sender
	used      time.Time
	sender    string // the cell that owns the cursor, if any; see senders.go

	unfinished [3]unfinishedLine // by streamIndex
}

type unfinishedLine struct {
	first uint64 // Seq of the first piece; 0: there is none
	text  []byte
}

// Cursors returns the Seq of the last line received for each of guids. Unknown
// GUIDs are left out.
func (s *Store) Cursors(guids []string) map[string]uint64 { return s.CursorsOf("", guids) }

func (s *Store) copyCursor(a *appLog, guid string) *cursor {
	if c := a.cursors[guid]; c != nil {
		return new(*c)
	}
	return &cursor{checkpoint: checkpoint{GUID: strings.Clone(guid)}, app: a}
}

func (s *Store) putCursor(c *cursor) { s.cursors[c.GUID], c.app.cursors[c.GUID] = c, c }

// accept adds l to b if it's new and complete.
func (c *cursor) accept(l *app.LogLine, b *builder, now int64) {
	if l.Seq <= c.seq {
		return
	}

	if missing := l.Seq - c.seq - 1; missing > 0 && !l.IsDropNotice() {
		if c.seq == 0 || c.recovered {
			return
		}
		c.add(&app.LogLine{
			Index:  l.Index,
			GUID:   l.GUID,
			Seq:    l.Seq - 1,
			At:     l.At,
			Stream: app.Platform,
			Source: app.SourceLog,
			Text:   fmt.Sprintf("%d lines missing: the cell could not deliver them", missing),
		}, b, now)
	}

	c.seq = l.Seq
	stream := streamIndex(l.Stream)
	u := &c.unfinished[stream]
	switch {
	case l.Seq <= c.Written[stream]: // sent again after a restart, between the pieces of another stream
	case !l.Partial && u.first == 0:
		c.add(l, b, now)
	case l.Partial && len(u.text)+len(l.Text) < app.MaxLogLineBytes:
		if u.first == 0 {
			u.first = l.Seq
		}
		u.text = append(u.text, l.Text...)
	default:
		whole := *l
		whole.Text = string(u.text) + l.Text
		u.first = 0
		u.text = nil
		c.add(&whole, b, now)
	}
}

// add adds l to b. A line is sorted by time, but neither before the container's previous line nor after the time of
// arrival, whatever the cell's clock does.
func (c *cursor) add(l *app.LogLine, b *builder, now int64) {
	c.SortAt = max(c.SortAt, min(unixNano(l.At), now))
	b.add(l, c.SortAt)
	c.Written[streamIndex(l.Stream)] = l.Seq
	c.LastID = b.LastID
	if l.IsDropNotice() && !strings.Contains(l.GUID, ".") { // otherwise it's about lines of lattice
		b.lost++
	}
}

// save returns what c continues from after a restart.
func (c *cursor) save() checkpoint {
	c.Resume = c.seq
	for _, u := range c.unfinished {
		if u.first > 0 {
			c.Resume = min(c.Resume, u.first-1)
		}
	}
	return c.checkpoint
}

func streamIndex(s app.Stream) int {
	switch s {
	case app.Stdout:
		return 0
	case app.Stderr:
		return 1
	}
	return 2
}
