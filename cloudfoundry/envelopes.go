package cloudfoundry

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// An envelope is a log line, or some metrics. Clients of log cache refuse fields that they don't know.
type envelope struct {
	Timestamp  int64          `json:"timestamp,string"` // nanoseconds since 1970
	SourceID   string         `json:"source_id"`
	InstanceID string         `json:"instance_id"`
	Tags       envelopeTags   `json:"tags"`
	Log        *envelopeLog   `json:"log,omitempty"`
	Gauge      *envelopeGauge `json:"gauge,omitempty"`
}

type envelopeTags struct {
	Origin     string `json:"origin"`                // the component of Cloud Foundry that would have sent the envelope
	SourceType string `json:"source_type,omitempty"` // empty for metrics
	SourceID   string `json:"source_id"`
	InstanceID string `json:"instance_id"` // the index
	AppID      string `json:"app_id"`
	AppName    string `json:"app_name"`
	SpaceID    string `json:"space_id"`
	SpaceName  string `json:"space_name"`
	OrgID      string `json:"organization_id"`
	OrgName    string `json:"organization_name"`

	// Empty for tasks and builds:
	ProcessID       string `json:"process_id,omitempty"`
	ProcessType     string `json:"process_type,omitempty"`
	ProcessInstance string `json:"process_instance_id,omitempty"` // GUID of the container; empty: not known
}

type envelopeLog struct {
	Payload []byte `json:"payload"`
	Type    string `json:"type"` // OUT or ERR
}

type envelopeGauge struct {
	Metrics map[string]metric `json:"metrics"`
}

type metric struct {
	Unit  string  `json:"unit"`
	Value float64 `json:"value"`
}

// Source types that Lattice's own lines don't have.
const (
	sourceAPI     = "API"
	sourceSSH     = "SSH"
	sourceStaging = "STG"
)

// A logSource is a process, task or build of an app, or the app as a whole.
type logSource struct {
	name   string      // of the app or task in Lattice
	output string      // the source type of the containers' output
	status *app.Status // nil: it isn't a process
	tags   envelopeTags
}

// ofProcess returns the source for a process of the app that s stands for.
func (s logSource) ofProcess(kind, guid string, st *app.Status) logSource {
	s.name = st.App.Name
	s.output = "APP/PROC/" + strings.ToUpper(kind)
	s.status = st
	s.tags.ProcessID = guid
	s.tags.ProcessType = kind
	return s
}

func (s logSource) envelope(at time.Time, index int, origin, container string) envelope {
	e := envelope{Timestamp: at.UnixNano(), SourceID: s.tags.SourceID, InstanceID: strconv.Itoa(max(index, 0)), Tags: s.tags}
	e.Tags.Origin = origin
	e.Tags.InstanceID = e.InstanceID
	if s.status != nil {
		e.Tags.ProcessInstance = container
	}
	return e
}

// line returns the envelope of a line.
func (s logSource) line(l app.LogLine) envelope {
	origin := "rep"
	kind := l.Source
	text := strings.TrimRight(l.Text, "\r\n")
	switch l.Source {
	case app.SourceApp:
		kind = s.output
	case app.SourceCell:
		if s.output == sourceStaging {
			kind = sourceStaging
		}
	case app.SourceLog:
		kind = "LGR"
	case app.SourceHealth:
		kind, text = healthLine(text)
	case app.SourceRouter:
		origin = "gorouter"
	case sourceAPI:
		origin = "cloud_controller"
	case sourceSSH:
		origin = "ssh-proxy"
	}

	e := s.envelope(l.At, l.Index, origin, s.containerOf(l))
	e.Tags.SourceType = kind
	e.Log = &envelopeLog{[]byte(text), "OUT"}
	if l.Stream == app.Stderr {
		e.Log.Type = "ERR"
	}
	return e
}

// containerOf returns the GUID of the container that a line is from or about, or "" if that isn't known any more.
func (s logSource) containerOf(l app.LogLine) string {
	placement, _, isAbout := strings.Cut(l.GUID, ".")
	if !isAbout || s.status == nil {
		return l.GUID
	}

	for _, in := range s.status.Instances {
		if (in.ID == placement && in.Crashes == 0) || (in.Index == l.Index && !in.Draining && !l.At.Before(in.Since)) {
			return in.GUID
		}
	}
	return ""
}

// healthLine returns the source type and the text of a cell's line about checks, in the words that scripts look for.
func healthLine(text string) (kind, translated string) {
	if rest, ok := strings.CutPrefix(text, app.LineHealthy); ok {
		return app.SourceCell, "Container became healthy" + rest
	}
	if rest, ok := strings.CutPrefix(text, app.LineUnready); ok {
		return app.SourceHealth, "Container failed the readiness health check" + rest
	}
	if text == app.LineReady {
		return app.SourceHealth, "Container passed the readiness health check"
	}
	return app.SourceHealth, text
}

// eventLine returns the line for an event of a process. It has no text if Cloud Foundry logs nothing.
func eventLine(e app.Event, of envelopeTags) app.LogLine {
	l := app.LogLine{At: e.At, Source: sourceAPI}
	switch isWeb := of.ProcessID == of.AppID; {
	case e.Kind == app.EventSessionOpened:
		l.Source = sourceSSH
		l.Index = e.Index
		l.GUID = e.GUID
		l.Text = "Successful remote access by " + e.Actor
	case e.Kind == app.EventSessionClosed:
		l.Source = sourceSSH
		l.Index = e.Index
		l.GUID = e.GUID
		l.Text = "Remote access ended for " + e.Actor
	case e.Kind == app.EventInstanceCrashed:
		l.GUID = e.GUID
		l.Text = fmt.Sprintf("Process has crashed with type: %q (index %d: %s)", of.ProcessType, e.Index, e.Message)
	case e.Kind == app.EventAppScaled:
		l.Text = "Scaling process: " + of.ProcessType
	case isWeb && (e.Kind == app.EventAppCreated || e.Kind == app.EventAppStarted):
		l.Text = "Starting app with guid " + of.AppID
	case isWeb && e.Kind == app.EventAppStopped:
		l.Text = "Stopping app with guid " + of.AppID
	}

	return l
}

// gauges returns the metrics of an instance in the same groups as Diego, because clients recognize a group by the
// metric names.
func (s logSource) gauges(in app.Instance, at time.Time, logRate int) []envelope {
	limit := fromLogRateLimit(s.status.App.LogRateLimit)
	var all []envelope
	for _, metrics := range []map[string]metric{
		{
			"cpu": {"percentage", in.CPUPercent}, "memory": {"bytes", float64(in.MemoryBytes)}, "disk": {"bytes", float64(in.DiskBytes)},
			"memory_quota": {"bytes", float64(int64(in.MemoryMB) << 20)}, "disk_quota": {"bytes", float64(int64(in.DiskMB) << 20)},
		},
		{"cpu_entitlement": {"percentage", in.CPUPercent}, "container_age": {"nanoseconds", float64(max(0, at.Sub(in.Since)))}},
		{"log_rate": {"B/s", float64(logRate)}, "log_rate_limit": {"B/s", float64(limit)}},
	} {
		e := s.envelope(at, in.Index, "rep", in.GUID)
		e.Gauge = &envelopeGauge{metrics}
		all = append(all, e)
	}

	return all
}
