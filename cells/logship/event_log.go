package logship

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"lattice/app"
)

const (
	maxOpenEvents = 64 // logs; the least recently used one is closed first
	bootIDFile    = "/proc/sys/kernel/random/boot_id"
)

// An EventLog adds events of the platform to the logs of instances, for example failed health checks. A Shipper
// delivers the events like the app's own output. An EventLog is safe for concurrent use.
type EventLog struct {
	root string
	boot string // changes with every boot of the machine
	log  *slog.Logger

	mu   sync.Mutex // guards the fields below
	logs map[string]*openLog
}

// openLog is a log that is currently open.
type openLog struct {
	w    *Writer
	used time.Time
}

// NewEventLog returns an EventLog for the logs under root.
func NewEventLog(root string, log *slog.Logger) (*EventLog, error) {
	boot, err := os.ReadFile(bootIDFile)
	if err != nil {
		return nil, fmt.Errorf("read the boot ID of this machine: %w", err)
	}
	return &EventLog{root: root, boot: string(boot[:8]), log: log, logs: map[string]*openLog{}}, nil
}

// Event writes a line. Events of the same stream, for example a placement, are
// delivered in order. The GUID of the log is the stream, a dot, and the boot
// ID. A new boot needs a new log, because after a crash of the machine the last
// lines may be missing, and no Seq may be used twice.
//
// If an event can't be written, this is logged, and later also noted in the
// stream itself.
func (e *EventLog) Event(stream, name string, index int, source, text string) {
	if err := e.write(ID{name, index, stream + "." + e.boot}, source, text); err != nil {
		e.log.Warn("can't write event to the log of the instance", "app", name, "instance", index, "err", err)
	}
}

// Close closes all open logs. A log is reopened when a later event arrives.
func (e *EventLog) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	var errs []error
	for guid, ev := range e.logs {
		errs = append(errs, ev.w.Close())
		delete(e.logs, guid)
	}
	return errors.Join(errs...)
}

func (e *EventLog) write(id ID, source, text string) error {
	e.mu.Lock()
	defer e.mu.Unlock()

	now := time.Now()
	ev, ok := e.logs[id.GUID]
	if !ok {
		if err := e.closeOldest(); err != nil {
			return err
		}
		w, err := Open(filepath.Join(e.root, id.GUID), id, MinLimit)
		if err != nil {
			return err
		}
		ev = &openLog{w: w}
		e.logs[id.GUID] = ev
	}

	ev.used = now
	return ev.w.Append(now, app.Platform, source, text)
}

// closeOldest closes a log if too many are open.
func (e *EventLog) closeOldest() error {
	if len(e.logs) < maxOpenEvents {
		return nil
	}

	var oldest string
	for guid, ev := range e.logs {
		if oldest == "" || ev.used.Before(e.logs[oldest].used) {
			oldest = guid
		}
	}

	ev := e.logs[oldest]
	delete(e.logs, oldest)
	return ev.w.Close()
}
