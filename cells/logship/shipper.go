package logship

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// A Sink receives log lines from a Shipper. The brain is the Sink.
type Sink interface {
	// LogCursors returns the Seq of the last line that the sink has of each GUID. 0 or a missing entry means that the
	// sink has no lines.
	LogCursors(ctx context.Context, guids []string) (map[string]uint64, error)

	// SendLogs delivers lines, which are in order for each GUID. After an error, the sink may have received any number
	// of the lines. Encoded with logcodec.Append, the lines take less than MaxBatch bytes. Implementations must not
	// retain the slice.
	SendLogs(ctx context.Context, lines []app.LogLine) error
}

// MaxBatch limits the size of a SendLogs call, in bytes.
const MaxBatch = 4 << 20

const (
	batchDelay     = 10 * time.Millisecond // after a quiet period, to collect lines that arrive together
	pollInterval   = time.Second
	verifyInterval = time.Second // between a delivery and its verification
	scanInterval   = time.Minute // in case a change was missed or the brain lost logs
	pruneInterval  = time.Minute
	minRetryDelay  = 50 * time.Millisecond // after the sink failed; doubles each time
	maxRetryDelay  = 3 * time.Second
)

// A Shipper delivers all logs under Root to the Sink. Each line is delivered once and in order for each GUID, or a loss
// notice says how many were dropped. A Shipper never blocks a Writer.
//
// The Shipper asks for the sink's cursors at the start, after failures, and regularly in between. So a sink that has
// lost data gets everything that is still on disk.
type Shipper struct {
	Root string
	Sink Sink
	// Live returns the GUIDs (up to the first dot) of logs that may still be written, or nil if the GUIDs are not known
	// yet. Other logs are deleted according to Retention. If Live itself is nil, nothing is deleted.
	Live      func() map[string]bool
	Retention Retention // zero: DefaultRetention
	Deferral  *Deferral // nil: every line is delivered at once
	Log       *slog.Logger

	// Watch replaces the kernel's notifications about changes below Root. Optional.
	Watch func() (Watcher, error)
}

// Run delivers logs until ctx is done. Run returns an error only if Root can't be watched.
func (s *Shipper) Run(ctx context.Context) error {
	if err := os.MkdirAll(s.Root, 0o700); err != nil {
		return fmt.Errorf("deliver logs: %w", err)
	}

	w, err := newDirWatcher(s.Root, s.Watch, s.Log)
	if err != nil {
		return fmt.Errorf("watch the logs in %s: %w", s.Root, err)
	}
	defer w.fs.Close()

	var bg sync.WaitGroup
	defer bg.Wait()

	bg.Go(func() { w.run(ctx) })
	s.loop(ctx, newShipperState(s, w))
	return nil
}

func (s *Shipper) loop(ctx context.Context, sh *shipperState) {
	t := time.NewTimer(backoff.UntilTick(pollInterval))
	defer t.Stop()
	defer s.Deferral.end()

	retry := backoff.Backoff{First: minRetryDelay, Longest: maxRetryDelay}
	down := false
	for ctx.Err() == nil {
		sh.housekeep(time.Now())
		more, err := sh.shipBatch(ctx, time.Now())
		if time.Since(sh.resumed) > maxCatchUpTime { // in a flood, readers would otherwise wait each time
			s.Deferral.end()
		}

		switch {
		case ctx.Err() != nil:
		case err != nil:
			if !down {
				s.Log.Warn("brain doesn't accept logs, keeping them on disk", "err", err)
			}
			down = true
			s.Deferral.end()
			retry.Sleep(ctx)
		case more:
		default:
			if down {
				s.Log.Info("brain has received all logs again")
			}
			down = false
			retry.Reset()
			sh.awaitWork(ctx, t)
		}
	}
}

// awaitWork returns when there may be lines to deliver. poll fires every pollInterval.
func (s *shipperState) awaitWork(ctx context.Context, poll *time.Timer) {
	if s.isCaughtUp() {
		s.Deferral.end()
		if s.Deferral != nil && s.hasRoom() && s.Deferral.begin() {
			s.deferLines(ctx)
			return
		}
	}

	select {
	case <-ctx.Done():
	case <-poll.C:
		poll.Reset(backoff.UntilTick(pollInterval))
	case <-s.watcher.wake:
		backoff.Sleep(ctx, batchDelay)
	}
}

// isCaughtUp reports whether the watcher will report all lines that are left to deliver, given that the queue is empty.
func (s *shipperState) isCaughtUp() bool {
	for _, t := range s.logs {
		if !t.watched || t.ahead != nil {
			return false
		}
	}
	return true
}
