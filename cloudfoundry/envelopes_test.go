package cloudfoundry

import (
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestLogMeter(t *testing.T) {
	now := time.Now()
	ago := func(seconds int) time.Time { return now.Add(-time.Duration(seconds) * time.Second) }
	for name, c := range map[string]struct{ age, lines, oldest, bytes, want int }{
		"silent":                   {age: 60},
		"a burst":                  {60, 3, 2, 1000, 200},
		"one byte":                 {60, 1, 2, 1, 1},
		"a young instance":         {3, 3, 2, 1000, 1000},
		"output before it's up":    {3, 3, 5, 1000, 600},
		"just started":             {0, 1, 0, 1000, 1000},
		"more lines than are read": {60, maxRateLines, 5, 10, 2 * maxRateLines},
	} {
		m := newLogMeter(now)
		for range c.lines {
			_ = m.add(app.LogLine{GUID: "own", At: ago(c.oldest), Text: strings.Repeat("x", c.bytes)})
		}
		_ = m.add(app.LogLine{GUID: "other", At: now, Text: "not counted"})
		if got := m.rate(app.Instance{GUID: "own", Since: ago(c.age)}); got != c.want {
			t.Errorf("%s: got %d bytes a second, want %d", name, got, c.want)
		}
	}
}

func TestEnvelopesOfLines(t *testing.T) {
	now := time.Now()
	st := &app.Status{Instances: []app.Instance{{ID: "p0", GUID: "c0", Since: now}, {ID: "p1", GUID: "c1", Index: 1, Crashes: 1, Since: now}}}
	s := logSource{tags: envelopeTags{AppID: "a"}}.ofProcess("worker", "w", st)
	event := func(kind string) app.LogLine {
		return eventLine(app.Event{Kind: kind, Index: 1, GUID: "c1", Actor: "ann", Message: "exit 1"}, s.tags)
	}

	for _, c := range []struct {
		line app.LogLine
		want string
	}{
		{app.LogLine{Source: app.SourceApp, GUID: "old", Stream: app.Stderr, Text: "oops\r"}, "rep APP/PROC/WORKER/0 old ERR oops"},
		{app.LogLine{Source: app.SourceHealth, GUID: "p0.b", Text: "the instance is healthy"}, "rep CELL/0 c0 OUT Container became healthy"},
		{app.LogLine{Source: app.SourceHealth, GUID: "p1.b", Index: 1, Text: "before its crash"}, "rep HEALTH/1  OUT before its crash"},
		{app.LogLine{Source: app.SourceRouter, GUID: "rtr.x.1", Index: 1, At: now}, "gorouter RTR/1 c1 OUT "},
		{app.LogLine{Source: app.SourceLog, Text: "5 lines"}, "rep LGR/0  OUT 5 lines"},
		{event(app.EventSessionClosed), "ssh-proxy SSH/1 c1 OUT Remote access ended for ann"},
		{event(app.EventAppScaled), "cloud_controller API/0  OUT Scaling process: worker"},
		{event(app.EventAppStopped), "cloud_controller API/0  OUT "}, // only web logs that
		{event(app.EventInstanceCrashed), `cloud_controller API/0 c1 OUT Process has crashed with type: "worker" (index 1: exit 1)`},
	} {
		e := s.line(c.line)
		got := []string{e.Tags.Origin, e.Tags.SourceType + "/" + e.InstanceID, e.Tags.ProcessInstance, e.Log.Type, string(e.Log.Payload)}
		if strings.Join(got, " ") != c.want {
			t.Errorf("got %q, want %s", got, c.want)
		}
	}
}

func TestLogQueryChoosesEnvelopes(t *testing.T) {
	for _, c := range []struct {
		q    logQuery
		want []int64
	}{
		{logQuery{start: 2, end: 4, limit: 9}, []int64{2, 3}},
		{logQuery{end: endOfTime, limit: 2}, []int64{1, 2}},
		{logQuery{end: endOfTime, limit: 2, descending: true}, []int64{4, 3}},
		{logQuery{start: 5, end: endOfTime, limit: 2}, nil},
	} {
		var got []int64
		for _, e := range c.q.choose([]envelope{{Timestamp: 3}, {Timestamp: 1}, {Timestamp: 4}, {Timestamp: 2}}) {
			got = append(got, e.Timestamp)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v, want %v", c.q, got, c.want)
		}
	}
}

func TestRootFS(t *testing.T) {
	for image, want := range map[string]string{
		"redis": "docker:///redis", "me/web:v2": "docker:///me/web#v2", "localhost:5000/web": "docker://localhost:5000/web",
		"ghcr.io/me/web@sha256:00": "docker://ghcr.io/me/web@sha256:00",
	} {
		if got := rootFS(image); got != want {
			t.Errorf("%s: got %s, want %s", image, got, want)
		}
	}
}

func TestLogRatesInManifests(t *testing.T) {
	for text, want := range map[string]string{"-1": "-1", "-1B": "-1", "0": "0", "0B": "0", "100B": "100B", "16KB": "16K", "1m": "1024K"} {
		if n, err := parseLogRate(text); err != nil || logRateText(n) != want {
			t.Errorf("%s: got %d and %v, want %s", text, n, err, want)
		}
	}

	for _, text := range []string{"", "-2", "-10K", "fast"} {
		if n, err := parseLogRate(text); err == nil {
			t.Errorf("%q is accepted as %d", text, n)
		}
	}
}
