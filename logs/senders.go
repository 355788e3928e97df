package logs

import (
	"strings"
	"time"

	"lattice/app"
)

// Cells choose their GUIDs, and can learn the GUIDs of other cells. If cells shared a cursor, a single line with a high
// Seq would make all lines of another cell's container look like duplicates. So a cursor belongs to the first cell that
// uses it after Open, and the lines of any other cell are stored under GUID@CELL. That loses no line, whichever cell is
// lying.
const senderSeparator = "@"

// AppendFrom is like Append for the lines of a cell, and keeps that cell from moving the cursors of other cells. The
// GUIDs in lines may be modified. The error is app.ErrInvalid if any GUID isn't valid for a container.
func (s *Store) AppendFrom(cell string, lines []app.LogLine) error {
	for i := range lines {
		if !isValidGUID(lines[i].GUID) {
			return app.Invalid("log lines of %.80q have the invalid GUID %.80q", lines[i].App, lines[i].GUID)
		}
	}
	return s.appendNew(strings.Clone(cell), lines)
}

// CursorsOf is Cursors for the lines that AppendFrom has got from a cell.
func (s *Store) CursorsOf(cell string, guids []string) map[string]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()

	cell = strings.Clone(cell)
	seqs := make(map[string]uint64, len(guids))
	now := time.Now()
	for _, guid := range guids {
		c := s.cursors[s.storedGUID(cell, guid)]
		if c == nil || !isValidGUID(guid) {
			continue
		}

		seqs[guid] = c.seq
		c.sender = cell
		c.used = now
		c.recovered = false
	}
	return seqs
}

func isValidGUID(guid string) bool {
	return len(guid) <= maxNameBytes && !strings.Contains(guid, senderSeparator)
}

// storedGUID returns the GUID under which a cell's lines are stored. An empty cell is the brain itself. The caller holds s.mu.
func (s *Store) storedGUID(cell, guid string) string {
	if cell == "" {
		return guid
	}

	separate := guid + senderSeparator + cell
	c := s.cursors[guid]
	isTaken := c != nil && c.sender != "" && c.sender != cell
	if isTaken || s.cursors[separate] != nil {
		return separate
	}
	return guid
}
