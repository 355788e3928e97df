package api

import (
	"math"
	"time"

	"lattice/app"
)

// A LiveState is an event of GET /live, with either the complete state or the changes since the previous event. The
// complete state spans a series of events, of which the first has Reset and the last has Complete. Each value replaces
// any earlier value with the same name or ID.
type LiveState struct {
	Reset     bool           `json:"reset,omitempty"`     // forget all earlier state
	Complete  bool           `json:"complete,omitempty"`  // the complete state has been sent
	Apps      []LiveApp      `json:"apps,omitempty"`      // new or changed apps
	Instances []LiveInstance `json:"instances,omitempty"` // new or changed instances
	Cells     []CellStatus   `json:"cells,omitempty"`     // new or changed cells

	// Removed has the names and IDs of the objects that no longer exist.
	Removed *LiveRemoved `json:"gone,omitempty"`

	// Usage has memory in bytes, CPU in percent of a core and disk in bytes
	// by instance ID.
	Usage map[string][3]float64 `json:"usage,omitempty"`

	// Points are the latest metrics. Trends, sent with Reset, are the
	// previous points of each app.
	Points *LatestMetrics `json:"points,omitempty"`

	Trends map[string][]MetricsPoint `json:"trends,omitempty"` // recent points by app name
}

// LiveRemoved lists the apps, instances and cells that no longer exist.
type LiveRemoved struct {
	Apps      []string `json:"apps,omitempty"`      // names
	Instances []string `json:"instances,omitempty"` // IDs
	Cells     []string `json:"cells,omitempty"`     // IDs
}

func (r LiveRemoved) HasAny() bool { return len(r.Apps)+len(r.Instances)+len(r.Cells) > 0 }

// A LiveApp is an app without instances, and with only the names of the environment variables.
type LiveApp struct {
	app.App
	Env  []string `json:"env,omitempty"` // replaces the field of App
	URLs []string `json:"urls"`          // where the app can be reached

	Maintenance app.Maintenance `json:"maintenance,omitempty"` // set while a managed database accepts no clients
}

// A LiveInstance is an instance without resource usage. Times are in Unix
// milliseconds.
type LiveInstance struct {
	ID       string           `json:"id"` // Placement.ID, or APP/INDEX for an unplaced instance
	App      string           `json:"app"`
	Index    int              `json:"index"`
	Revision uint64           `json:"revision,omitempty"`
	GUID     string           `json:"guid,omitempty"` // the container's ID
	Cell     string           `json:"cell,omitempty"`
	State    app.State        `json:"state"`
	Since    int64            `json:"since,omitempty"`    // when the instance entered the current state
	Unready  bool             `json:"unready,omitempty"`  // the readiness check fails
	Health   app.HealthStatus `json:"health,omitempty"`   // of a Compose service with a health check
	Paused   bool             `json:"paused,omitempty"`   // a user or a backup has frozen the processes
	Resumes  bool             `json:"resumes,omitempty"`  // the instance is only paused briefly, as for a backup, and counts as running
	Sleeping string           `json:"sleeping,omitempty"` // "frozen", "in swap" or "stopped" during sleep; Since is then when sleep began
	WokenBy  string           `json:"woken_by,omitempty"` // the cause of the last wake-up; set only while awake
	Draining bool             `json:"draining,omitempty"` // the instance gets no new requests
	Stopping bool             `json:"stopping,omitempty"` // the instance is being stopped
	Crashes  int              `json:"crashes,omitempty"`  // the number of consecutive crashes
	Reason   string           `json:"reason,omitempty"`
	Cause    app.Cause        `json:"cause,omitempty"`
	RetryAt  int64            `json:"retry_at,omitempty"` // when a crashed instance restarts
	Pull     app.PullProgress `json:"pull,omitzero"`
	MemoryMB int              `json:"memory_mb,omitempty"`
	DiskMB   int              `json:"disk_mb,omitempty"`
}

// A MetricsPoint has the metrics of an interval: CPU in percent of a core, memory in bytes, requests per second, their
// median and 95th percentile latency in milliseconds, failed requests (5xx) per second, and disk space in bytes. A
// cell's metrics cover the whole machine, and include no requests.
type MetricsPoint [7]float64

// LatestMetrics has the newest point of every app and cell.
type LatestMetrics struct {
	At    time.Time               `json:"at"`
	Apps  map[string]MetricsPoint `json:"apps"`  // by name
	Cells map[string]MetricsPoint `json:"cells"` // by ID
}

// A MetricsSeries has the points of a time range, oldest first. At is the time of the last point.
type MetricsSeries struct {
	At      time.Time       `json:"at"`
	Step    int             `json:"step"`              // seconds between points
	Points  []*MetricsPoint `json:"points"`            // oldest first; null where nothing was measured
	Deploys []MetricsDeploy `json:"deploys,omitempty"` // of an app or project, oldest first
}

// Requests returns the intervals in which an app had requests, oldest first.
func (s MetricsSeries) Requests() (all []app.RequestCount) {
	const requests, failures = 2, 5 // in a MetricsPoint

	count := func(perSecond float64) int { return int(math.Round(perSecond * float64(s.Step))) }
	for i, p := range s.Points {
		if p != nil && p[requests] > 0 {
			age := time.Duration((len(s.Points)-i)*s.Step) * time.Second
			all = append(all, app.RequestCount{Start: s.At.Add(-age), Total: count(p[requests]), Failed: count(p[failures])})
		}
	}
	return all
}

// A MetricsDeploy is a moment at which an app began to change to a revision.
type MetricsDeploy struct {
	App      string    `json:"app,omitempty"` // only in a project's series
	At       time.Time `json:"at"`
	Revision uint64    `json:"revision"`
	Cause    string    `json:"cause"` // the revision's cause, or "rollback"
}
