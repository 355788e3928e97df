package logship

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/logcodec"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
)

// Retention limits how long the logs of ended instances stay on disk. Logs are kept even after delivery, because a
// brain that has lost lines requests them again.
type Retention struct {
	Age         time.Duration // maximum time since the last line
	PerInstance int           // maximum number of logs per app and index
	Logs        int           // maximum number of logs in total, since tasks create many; 0: no limit
	Bytes       int64         // maximum size in total
}

// DefaultRetention replaces a zero Retention.
var DefaultRetention = Retention{Age: 24 * time.Hour, PerInstance: 3, Logs: 4000, Bytes: 512 << 20}

// maxUndeliveredAge limits how long a log waits for a brain that never comes
// back.
const maxUndeliveredAge = 7 * 24 * time.Hour

// maxNoticeBytes is more than the size of a truncated log.
const maxNoticeBytes = 1 << 10

// endedLog is the log of an ended instance.
type endedLog struct {
	ID
	lastWrite time.Time // time of the last line
	bytes     int64
	delivered bool
}

// isEventLog reports whether the log contains events of the platform.
func (e endedLog) isEventLog() bool { return strings.Contains(e.GUID, ".") }

// selectLogs returns the logs to delete, and the logs to truncate: undelivered logs for which there is not enough
// space.
func (r Retention) selectLogs(logs []endedLog, now time.Time) (remove, empty []endedLog) {
	type group struct {
		app    string
		index  int
		events bool
	}
	slices.SortFunc(logs, func(a, b endedLog) int {
		return cmp.Or(b.lastWrite.Compare(a.lastWrite), cmp.Compare(a.GUID, b.GUID)) // newest first
	})
	have := map[group]int{}
	var total int64
	kept := 0

	for _, e := range logs {
		g := group{e.App, e.Index, e.isEventLog()}
		have[g]++
		age := now.Sub(e.lastWrite)
		switch fits := total+e.bytes <= r.Bytes; {
		case e.delivered && (!fits || age > r.Age || have[g] > r.PerInstance || (r.Logs > 0 && kept >= r.Logs)), age > maxUndeliveredAge:
			remove = append(remove, e)
		case !fits && e.bytes > maxNoticeBytes:
			empty = append(empty, e)
		default:
			total += e.bytes
			kept++
		}
	}

	return remove, empty
}

// inspectLog returns the information about a log that selectLogs needs.
func inspectLog(dir string, id ID) (endedLog, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return endedLog{}, err
	}

	segs, err := segments(dir)
	e := endedLog{ID: id, lastWrite: info.ModTime()}
	for _, s := range segs {
		e.bytes += s.size
		e.lastWrite = s.modTime
	}
	return e, err
}

// trimDelivered deletes the oldest segments while more than deliveredBytes of
// them end at the Seq delivered or before. The log may be being written.
func trimDelivered(dir string, delivered uint64) error {
	segs, err := segments(dir)
	n := 0 // to delete
	for n+1 < len(segs) && segs[n+1].first <= delivered+1 {
		n++
	}

	most := diskspace.Measure(dir).Share(deliveredPercent, deliveredBytes)
	for kept := int64(0); n > 0 && kept+segs[n-1].size <= most; n-- {
		kept += segs[n-1].size
	}

	for _, s := range segs[:n] {
		failure := diskspace.Remove(segmentPath(dir, s.first))
		err = cmp.Or(err, failure)
	}
	return err
}

// removeLog deletes a log that is not being written.
func removeLog(dir string) error {
	owner, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer diskspace.Close(owner)
	return diskspace.RemoveAll(dir)
}

// truncateAfter replaces all lines after the line with Seq after with a single line that says how many lines were
// dropped and why. truncateAfter returns the number of dropped lines.
func truncateAfter(dir string, after uint64, why string) (uint64, error) {
	owner, err := lockDir(dir)
	if err != nil {
		return 0, err
	}
	defer unlockDir(owner)

	segs, err := segments(dir)
	if err != nil || len(segs) == 0 {
		return 0, err
	}

	last, _, err := findEnd(dir, segs[len(segs)-1].first)
	if err != nil || last <= after {
		return 0, err
	}

	line := logcodec.Append(nil, app.LogLine{
		Seq:    last,
		At:     segs[len(segs)-1].modTime,
		Stream: app.Platform,
		Source: app.SourceLog,
		Text:   fmt.Sprintf("%d lines dropped: %s", last-after, why),
	})
	stub := segmentPath(dir, after+1)
	defer diskspace.Keep(stub)()

	if err := atomicfile.WriteFileNoSync(stub, line); err != nil {
		return 0, err
	}

	for _, s := range segs {
		if path := segmentPath(dir, s.first); path != stub {
			if err := diskspace.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return 0, err
			}
		}
	}
	return last - after, nil
}

// removeUnknownDir deletes a directory that is not a log and hasn't changed for a
// long time.
func removeUnknownDir(dir string, now time.Time) error {
	info, err := os.Stat(dir)
	if err != nil || now.Sub(info.ModTime()) < DefaultRetention.Age {
		return err
	}
	return removeLog(dir)
}
