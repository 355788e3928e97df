package containerd

import (
	"log/slog"
	"time"

	"lattice/cells"
)

// startTiming measures the steps of a container start.
type startTiming struct {
	logger *slog.Logger
	begin  time.Time
	last   time.Time
	args   []any
}

func newStartTiming(log *slog.Logger, s cells.Spec) *startTiming {
	now := time.Now()
	return &startTiming{log.With("app", s.App, "instance", s.GUID), now, now, nil}
}

// mark records that the named step has ended now.
func (t *startTiming) mark(name string) {
	now := time.Now()
	t.args = append(t.args, slog.Duration(name, now.Sub(t.last)))
	t.last = now
}

func (t *startTiming) log() {
	t.logger.Debug("container started", "took", t.last.Sub(t.begin), slog.Group("phases", t.args...))
}
