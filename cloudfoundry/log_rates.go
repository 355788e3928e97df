package cloudfoundry

import (
	"fmt"
	"math"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// unlimitedLogRate is how clients write that there is no log rate limit.
const unlimitedLogRate = -1

// toLogRateLimit returns app.Spec.LogRateLimit for a client's number of bytes a second.
func toLogRateLimit(n int) *int {
	if n == unlimitedLogRate {
		return nil
	}
	return &n
}

// fromLogRateLimit is the opposite of toLogRateLimit.
func fromLogRateLimit(limit *int) int {
	if limit == nil {
		return unlimitedLogRate
	}
	return *limit
}

// parseLogRate parses a limit in a manifest, such as 16K, or -1 for none.
func parseLogRate(text string) (int, error) {
	switch strings.TrimRight(text, "Bb") { // these need no unit
	case "-1":
		return unlimitedLogRate, nil
	case "0":
		return 0, nil
	}
	n, err := parseBytes(text)
	return int(n), err
}

// logRateText is the opposite of parseLogRate.
func logRateText(n int) string {
	switch {
	case n <= 0:
		return fmt.Sprint(n)
	case n%(1<<10) == 0:
		return fmt.Sprint(n>>10, "K")
	}
	return fmt.Sprint(n, "B")
}

const (
	rateWindow   = 15 * time.Second // over which log rates are averaged, like Cloud Foundry's interval of container metrics
	maxRateLines = 5000             // the most lines read to measure a rate; a window with more lines is shortened
)

// A logMeter adds up the newest output of an app.
type logMeter struct {
	from, to time.Time
	lines    int
	oldest   time.Time
	bytes    map[string]int       // by container
	began    map[string]time.Time // the first line, by container
}

func newLogMeter(now time.Time) *logMeter {
	return &logMeter{from: now.Add(-rateWindow), to: now, bytes: map[string]int{}, began: map[string]time.Time{}}
}

// add counts a line. The oldest comes first.
func (m *logMeter) add(l app.LogLine) error {
	m.lines++
	if m.lines == 1 {
		m.oldest = l.At
	}
	if _, seen := m.began[l.GUID]; !seen {
		m.began[l.GUID] = l.At
	}
	m.bytes[l.GUID] += len(l.Text)
	return nil
}

// rate returns how many bytes an instance writes in a second, rounded up.
func (m *logMeter) rate(in app.Instance) int {
	from := m.from
	if m.lines >= maxRateLines {
		from = m.oldest
	}
	if in.Since.After(from) && m.began[in.GUID].After(from) { // it's younger than the window
		if from = in.Since; m.began[in.GUID].Before(from) {
			from = m.began[in.GUID]
		}
	}
	return int(math.Ceil(float64(m.bytes[in.GUID]) / max(1, m.to.Sub(from).Seconds())))
}

// measureLogs reads the newest output of an app, which need not have been started.
func (c *call) measureLogs(st *app.Status) (*logMeter, error) {
	m := newLogMeter(time.Now())
	if st == nil || len(st.Instances) == 0 {
		return m, nil
	}
	output := app.LogFilter{Since: m.from, Streams: []app.Stream{app.Stdout, app.Stderr}}
	return m, ignoreNotFound(c.lattice.Logs(c.r.Context(), st.App.Name, api.LogOptions{LogFilter: output, Lines: maxRateLines}, m.add))
}
