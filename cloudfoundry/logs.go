package cloudfoundry

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// maxLogLines is the most that a client of log cache gets at once, and maxLogRead how many of the
// newest lines are searched for them.
const (
	maxLogLines = 1000
	maxLogRead  = 10_000
)

type logCacheInfo struct {
	Version string `json:"version"`
	Uptime  string `json:"vm_uptime"`
}

func (c *call) logCacheInfo() (any, error) { return logCacheInfo{"3.1.1", "0"}, nil }

// A logQuery is a client's request to log cache.
type logQuery struct {
	start, end   int64 // nanoseconds since 1970; the end is excluded
	limit        int
	descending   bool
	logs, gauges bool // the wanted types of envelopes
}

func (c *call) logQuery() (logQuery, error) {
	limit, err := number(c.query, "limit", 100)
	types := strings.ToUpper(strings.Join(c.query["envelope_types"], ","))
	all := types == "" || strings.Contains(types, "ANY")
	q := logQuery{
		start:      nanoseconds(c.query.Get("start_time"), 0),
		end:        nanoseconds(c.query.Get("end_time"), endOfTime),
		limit:      min(limit, maxLogLines),
		descending: c.query.Get("descending") == "true",
		logs:       all || strings.Contains(types, "LOG"),
		gauges:     all || strings.Contains(types, "GAUGE"),
	}
	// cf follows a log from one second before its newest envelope. That must be before the first line of a build that is
	// about to begin, see shownAfter.
	if c.isCLI() && q.descending && q.limit == 1 && q.end == endOfTime {
		q.end = time.Now().Add(-shownAfter).UnixNano()
	}
	return q, err
}

const endOfTime = 1 << 62

// choose returns the envelopes that q asks for, in its order.
func (q logQuery) choose(all []envelope) []envelope {
	all = slices.DeleteFunc(all, func(e envelope) bool { return e.Timestamp < q.start || e.Timestamp >= q.end })
	slices.SortStableFunc(all, func(x, y envelope) int { return cmp.Compare(x.Timestamp, y.Timestamp) })
	if q.descending {
		slices.Reverse(all)
	}
	return orEmpty(all[:min(q.limit, len(all))])
}

type logBatch struct {
	Envelopes struct {
		Batch []envelope `json:"batch"`
	} `json:"envelopes"`
}

// readLogs answers as log cache does.
func (c *call) readLogs() (any, error) {
	a, err := c.pathApp()
	q, err2 := c.logQuery()
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	own := c.logSourceOf(a)
	var all []envelope
	if q.logs {
		all = c.recordEnvelopes(a, own)
	}

	for _, s := range c.logsOf(a, own) {
		for _, read := range []func(logSource, logQuery) ([]envelope, error){c.lineEnvelopes, c.eventEnvelopes, c.gaugeEnvelopes} {
			found, err := read(s, q)
			if ignoreNotFound(err) != nil { // finished tasks are deleted after a while
				return nil, err
			}
			all = append(all, found...)
		}
	}

	var answer logBatch
	answer.Envelopes.Batch = q.choose(all)
	return answer, nil
}

// logSourceOf returns the source for lines that concern an app as a whole.
func (c *call) logSourceOf(a cfApp) logSource {
	space := c.projectSpace(a.project())
	org, _ := c.orgs.get(space.Org)
	return logSource{tags: envelopeTags{
		SourceID:  a.GUID,
		AppID:     a.GUID,
		AppName:   a.Name,
		SpaceID:   space.GUID,
		SpaceName: space.Name,
		OrgID:     space.Org,
		OrgName:   cmp.Or(org.Name, firstOrg),
	}}
}

// maxLoggedTasks is how many of an app's newest tasks are in its log.
const maxLoggedTasks = 5

// logsOf returns the apps and tasks of Lattice whose output belongs to an app.
func (c *call) logsOf(a cfApp, own logSource) []logSource {
	var all []logSource
	for _, p := range a.all() {
		if p.status != nil {
			all = append(all, own.ofProcess(p.processType(), p.GUID, p.status))
		}
	}

	tasks := c.tasksOf(a)
	for _, t := range tasks[:min(maxLoggedTasks, len(tasks))] {
		all = append(all, logSource{name: t.Task, output: "APP/TASK/" + t.Name, tags: own.tags})
	}

	if builds := c.buildsOf(a); len(builds) > 0 && builds[0].Task != "" && c.readsSecrets() {
		all = append(all, logSource{name: builds[0].Task, output: sourceStaging, tags: own.tags})
	}
	return all
}

// recordEnvelopes returns log lines for the events that are only in an app's records.
func (c *call) recordEnvelopes(a cfApp, s logSource) []envelope {
	line := func(at time.Time, what string) envelope {
		return s.line(app.LogLine{At: at, Source: sourceAPI, Text: what + " app with guid " + a.GUID})
	}
	all := []envelope{line(a.CreatedAt, "Created")}
	for _, e := range a.Edits {
		all = append(all, line(e.At, "Updated"))
	}

	for _, b := range c.buildsOf(a) {
		all = append(all, line(b.CreatedAt, "Creating build for"))
	}
	return all
}

// lineEnvelopes returns the lines of an app or task of Lattice, and maybe more than q asks for.
func (c *call) lineEnvelopes(s logSource, q logQuery) ([]envelope, error) {
	if !q.logs || q.end <= q.start {
		return nil, nil
	}

	var shift time.Duration
	if s.output == sourceStaging {
		shift = shownAfter
	}

	filter := app.LogFilter{Since: time.Unix(0, q.start).Add(shift), Until: time.Unix(0, q.end).Add(shift)}
	most := maxLogRead
	if q.descending {
		most = q.limit
	}

	var all []envelope
	err := c.lattice.Logs(c.r.Context(), s.name, api.LogOptions{LogFilter: filter, Lines: most}, func(l app.LogLine) error {
		l.At = l.At.Add(-shift)
		all = append(all, s.line(l))
		return nil
	})
	return all, err
}

// shownAfter is how long clients hold a line back for sorting. Clients stop reading when a build ends, and would never
// show the build's last lines.
const shownAfter = 2 * time.Second

// maxEventLines is how many of a process's newest events are in its log.
const maxEventLines = 100

// eventEnvelopes returns the lines about the events of a process.
func (c *call) eventEnvelopes(s logSource, q logQuery) ([]envelope, error) {
	if !q.logs || s.status == nil {
		return nil, nil
	}

	var all []envelope
	query := app.EventQuery{App: s.name, Kind: "session,app," + app.EventInstanceCrashed, Limit: maxEventLines}
	err := c.lattice.Events(c.r.Context(), query, false, func(e app.Event) error {
		if l := eventLine(e, s.tags); l.Text != "" && !e.At.Before(s.status.App.CreatedAt) { // else an earlier app had the name
			all = append(all, s.line(l))
		}
		return nil
	})
	return all, err
}

// gaugeEnvelopes returns the current metrics of a process's instances. Earlier ones aren't kept.
func (c *call) gaugeEnvelopes(s logSource, q logQuery) ([]envelope, error) {
	if !q.gauges || s.status == nil {
		return nil, nil
	}

	meter, err := c.measureLogs(s.status)
	var all []envelope
	for _, in := range s.status.Instances {
		if in.Started() {
			// So that clients who follow get one for each interval, and don't skip the lines that are still on their way.
			at := meter.to.Add(-shownAfter).Truncate(rateWindow)
			all = append(all, s.gauges(in, at, meter.rate(in))...)
		}
	}
	return all, err
}

// nanoseconds parses a time of log cache, which can be before 1970: from the beginning.
func nanoseconds(text string, otherwise int64) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return otherwise
	}
	return max(n, 0)
}
