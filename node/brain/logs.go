package brain

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"lattice/app"
	"lattice/logs"
)

// supportLogLines is how many lines of the debug log a support bundle has.
const supportLogLines = 10_000

// logSink takes the lines that this process writes itself.
type logSink struct{ logs *logs.Store }

func (s logSink) LogCursors(_ context.Context, guids []string) (map[string]uint64, error) {
	return s.logs.Cursors(guids), nil
}

func (s logSink) SendLogs(_ context.Context, lines []app.LogLine) error { return s.logs.Append(lines) }

// checkLogs reports whether lines can be stored, and whether any were lost.
func (b *brain) checkLogs() app.Finding {
	st := b.logs.Stats()
	if pe, ok := errors.AsType[*fs.PathError](st.Err); ok {
		st.Err = pe.Err // the path names an app, and everybody can read this
	}
	switch {
	case st.Err != nil:
		return app.Finding{Check: "logs", State: app.FindingBroken, Fix: "free up space on the brain's disk, or repair it",
			Message: fmt.Sprintf("new lines wait on the cells, because the brain can't write them: %v", st.Err)}
	case st.Lost > 0:
		return app.Finding{Check: "logs", State: app.FindingWarning, Fix: "'ltc logs APP --source LOG' shows how many, and why",
			Message: fmt.Sprintf("lines of apps were lost %d times since the start", st.Lost)}
	}
	return app.Finding{Check: "logs", State: app.FindingOK, Message: "no lines lost since the start"}
}

// debugLogText returns the latest debug logs of all nodes as text.
func (b *brain) debugLogText(ctx context.Context) []byte {
	var text bytes.Buffer
	lines, err := b.logs.Tail(ctx, app.DebugLogApp, supportLogLines)
	for _, l := range lines {
		fmt.Fprintf(&text, "%s %s %s\n", l.At.UTC().Format(time.RFC3339Nano), l.Source, l.Text)
	}
	if err != nil {
		fmt.Fprintln(&text, err)
	}
	return text.Bytes()
}
