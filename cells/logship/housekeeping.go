package logship

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/diskspace"
)

// housekeep handles changes in Root and deletes old logs.
func (s *shipperState) housekeep(now time.Time) {
	names, all := s.watcher.changes()
	for name := range names {
		s.checkDir(name)
	}

	// A log with changes isn't delivered yet, and a scan invalidates what is known about deliveries. So pruning comes in between.
	if !now.Before(s.nextPrune) && s.Live != nil && !all {
		s.pruneLogs(now)
		s.nextPrune = now.Add(pruneInterval)
	}

	if due := !now.Before(s.nextScan); due || all {
		s.scanAll()
		if due {
			s.invalidateCursors() // the brain may have lost logs in the meantime
		}
		s.nextScan = now.Add(scanInterval)
	}

	if now.After(s.nextPoll) {
		for _, t := range s.logs {
			if !t.watched {
				s.enqueue(t)
			}
		}
		s.nextPoll = now.Add(pollInterval)
	}
}

// checkDir handles a change in a directory.
func (s *shipperState) checkDir(name string) {
	if t, ok := s.logs[name]; ok {
		s.enqueue(t)
		return
	}

	dir := filepath.Join(s.Root, name)
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		delete(s.unknownDirs, name)
		return
	}

	watchErr := s.watcher.add(name) // before reading it, so that no change is missed
	r, err := OpenReader(dir, 0)
	if errors.Is(err, app.ErrInvalid) && removeIfUnwritten(dir) {
		s.Log.Warn("deleted a log that a power cut has left unreadable", "guid", name)
		return
	}

	if err != nil {
		if !s.unknownDirs[name] && !errors.Is(err, fs.ErrNotExist) {
			s.Log.Warn("directory is not a log", "err", err)
		}
		s.unknownDirs[name] = true // its meta file may be created later
		return
	}

	delete(s.unknownDirs, name)
	if watchErr != nil {
		s.Log.Warn("can't watch log, polling it every second; fs.inotify.max_user_watches may be too low",
			"app", r.ID().App, "instance", r.ID().Index, "err", watchErr)
	}

	t := &tail{reader: r, watched: watchErr == nil}
	s.logs[name] = t
	s.enqueue(t)
}

// scanAll checks every directory in Root.
func (s *shipperState) scanAll() {
	entries, err := os.ReadDir(s.Root)
	if err != nil {
		s.Log.Error("can't list logs", "err", err)
		return
	}

	there := map[string]bool{}
	for _, e := range entries {
		there[e.Name()] = true
		s.checkDir(e.Name())
	}

	for guid := range s.logs {
		if !there[guid] {
			s.removeTail(guid)
		}
	}
}

func (s *shipperState) removeTail(guid string) {
	s.logs[guid].removed = true // it may still be in the queue
	delete(s.logs, guid)
}

// pruneLogs deletes or truncates logs according to the retention policy.
func (s *shipperState) pruneLogs(now time.Time) {
	keep := s.Retention
	if keep == (Retention{}) {
		keep = DefaultRetention
		keep.Bytes = diskspace.Measure(s.Root).Share(endedPercent, keep.Bytes)
	}

	live := s.Live()
	if live == nil {
		return
	}

	remove, empty := keep.selectLogs(s.endedLogs(live), now)
	for _, e := range remove {
		s.deleteLog(e)
	}

	if s.Deferral.isPending() { // the sink hasn't been offered their last lines yet
		empty = nil
	}
	for _, e := range empty {
		s.truncateLog(e)
	}
	for name := range s.unknownDirs {
		if err := removeUnknownDir(filepath.Join(s.Root, name), now); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.Log.Warn("can't delete an unknown directory among the logs", "err", err)
		}
	}
}

// endedLogs returns the logs that are not written anymore.
func (s *shipperState) endedLogs(live map[string]bool) []endedLog {
	var logs []endedLog
	for guid, t := range s.logs {
		if base, _, _ := strings.Cut(guid, "."); live[base] {
			continue
		}
		e, err := inspectLog(filepath.Join(s.Root, guid), t.reader.ID())
		if err != nil {
			continue // deleted by someone else; the next scan notices it
		}
		e.delivered = t.synced && t.verifyAt.IsZero() && !t.queued && t.ahead == nil && t.cursor == t.reader.After()
		logs = append(logs, e)
	}

	return logs
}

func (s *shipperState) deleteLog(e endedLog) {
	err := removeLog(filepath.Join(s.Root, e.GUID))
	switch {
	case errors.Is(err, app.ErrConflict): // it is still being written
		return
	case err != nil:
		s.Log.Warn("can't delete log, will retry", "app", e.App, "instance", e.Index, "err", err)
		return
	case !e.delivered:
		s.Log.Warn("deleted an undelivered log, because it was too old", "app", e.App, "instance", e.Index)
	}
	s.removeTail(e.GUID)
}

func (s *shipperState) truncateLog(e endedLog) {
	t := s.logs[e.GUID]
	n, err := truncateAfter(filepath.Join(s.Root, e.GUID), t.cursor,
		"the logs of ended instances outgrew what the cell keeps until it can deliver them")
	switch {
	case errors.Is(err, app.ErrConflict): // it is still being written
	case err != nil:
		s.Log.Warn("can't truncate log, will retry", "app", e.App, "instance", e.Index, "err", err)
	case n > 0:
		s.Log.Warn("truncated an undelivered log, because there is not enough space", "app", e.App, "instance", e.Index)
		t.reader.Seek(t.cursor)
		s.enqueue(t)
	}
}
