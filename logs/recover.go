package logs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"lattice/internal/atomicfile"
)

// recoverApp reads the state and the block headers of an app.
func (s *Store) recoverApp(a *appLog) error {
	if err := atomicfile.ReadJSON(filepath.Join(a.dir, stateFile), &a.state); err != nil {
		s.log.Warn("can't read which log lines were deleted; cells may send them again", "app", a.name, "err", err)
	}
	s.recoverCursors(a, a.state.Cursors)
	a.state.Cursors = nil
	entries, err := os.ReadDir(a.dir)
	if err != nil {
		return err
	}

	for _, kind := range []fileKind{segmentFile, headFile} {
		for _, entry := range entries {
			name, ok := strings.CutSuffix(entry.Name(), string(kind))
			id, err := strconv.ParseUint(name, 10, 64)
			e := extent{kind: kind, file: id}
			switch {
			case !ok || err != nil:
				continue
			case id <= a.state.DeletedID:
				err = os.Remove(a.path(e))
			case kind == segmentFile:
				err = s.recoverSegment(a, e)
			default:
				err = s.recoverHead(a, e)
			}
			if err != nil {
				return err
			}
		}
	}

	s.last = max(s.last, a.state.DeletedID, a.state.Forgotten)
	for _, e := range a.extents {
		s.last = max(s.last, e.LastID)
		s.grow(a, e.size)
	}
	return nil
}

func (s *Store) recoverSegment(a *appLog, e extent) error {
	f, err := os.Open(a.path(e))
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}

	for e.offset < info.Size() {
		h, checkpoints, err := readHeader(f, e.offset, info.Size())
		if errors.Is(err, errDamaged) {
			return s.cutOff(a, e, e.offset)
		} else if err != nil {
			return err
		}

		if have := a.lines(); h.Before > have {
			e.summary = summary{h.FirstID - 1, h.FirstID - 1, have, h.Before - have, h.MinAt, h.MinAt, h.MinSortAt, h.MinSortAt}
			a.extents = append(a.extents, e)
		}

		a.extents = append(a.extents, blockExtent(h, e.file, e.offset))
		s.recoverCursors(a, checkpoints)
		e.offset += h.size()
	}

	return nil
}

// recoverHead reads a head, or removes a head that doesn't continue the segments. In that case, either the segments
// have the head's lines, or their end was lost, and the cells have to send everything from there again.
func (s *Store) recoverHead(a *appLog, head extent) error {
	data, err := os.ReadFile(a.path(head))
	if err != nil {
		return err
	}

	_, other := a.split()
	for head.size < int64(len(data)) {
		h, checkpoints, err := readHeader(bytes.NewReader(data), head.size, int64(len(data)))
		if err != nil {
			break
		}
		if head.size == 0 && (other.Lines > 0 || h.Before != a.lines()) {
			return os.Remove(a.path(head))
		}

		s.recoverCursors(a, checkpoints)
		head.extend(h.summary)
		head.size += h.size()
	}

	if head.size > 0 {
		a.extents = append(a.extents, head)
	}
	if head.size == 0 || head.size < int64(len(data)) {
		return s.cutOff(a, head, head.size)
	}
	return nil
}

func (s *Store) cutOff(a *appLog, e extent, size int64) error {
	s.log.Warn("cutting off the incomplete or damaged end of a log file", "app", a.name)
	return truncate(a.path(e), size)
}

func (s *Store) recoverCursors(a *appLog, checkpoints []checkpoint) {
	for _, c := range checkpoints {
		s.putCursor(&cursor{checkpoint: c, app: a, seq: c.Resume, recovered: true, used: arrival(c.LastID)})
	}
}
