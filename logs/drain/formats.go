package drain

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/otlp/logs/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"lattice/app"
)

// jsonFormat has a line of JSON for each log line, with the fields of 'ltc logs --output json'.
var jsonFormat = httpFormat{contentType: "application/x-ndjson", encode: encodeJSON}

func encodeJSON(lines []app.LogLine) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	for _, l := range lines {
		if err := enc.Encode(l); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}

// otlpFormat is OTLP/HTTP with protobuf. A 500 of the collector means that it will never take the lines.
var otlpFormat = httpFormat{
	contentType: "application/x-protobuf",
	compressed:  true,
	encode:      encodeOTLP,
	refused:     refusedByOTLP,
	refusals:    []int{http.StatusInternalServerError},
}

func encodeOTLP(lines []app.LogLine) ([]byte, error) {
	req := &collector.ExportLogsServiceRequest{}
	type origin struct{ app, guid string } // notices about missing lines have no GUID
	byOrigin := map[origin]*otlp.ScopeLogs{}
	for _, l := range lines {
		to := byOrigin[origin{l.App, l.GUID}]
		if to == nil {
			name, project := app.SplitName(l.App)
			to = &otlp.ScopeLogs{Scope: &common.InstrumentationScope{Name: "lattice"}}
			byOrigin[origin{l.App, l.GUID}] = to
			req.ResourceLogs = append(req.ResourceLogs,
				&otlp.ResourceLogs{
					ScopeLogs: []*otlp.ScopeLogs{to},
					Resource: &resource.Resource{Attributes: []*common.KeyValue{
						attribute("service.name", name), attribute("service.namespace", project), attribute("service.instance.id", l.GUID),
						{Key: "lattice.instance", Value: &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: int64(l.Index)}}},
					}},
				})
		}

		at := uint64(l.At.UnixNano())
		r := &otlp.LogRecord{
			TimeUnixNano:         at,
			ObservedTimeUnixNano: at,
			Body:                 textValue(l.Text),
			Attributes: []*common.KeyValue{
				attribute("log.record.uid", fmt.Sprintf("%s-%d", l.GUID, l.Seq)),
				attribute("lattice.source", l.Source),
			},
		}
		if s := streamName(l.Stream); s != "" {
			r.Attributes = append(r.Attributes, attribute("log.iostream", s))
		}
		to.LogRecords = append(to.LogRecords, r)
	}

	return proto.Marshal(req)
}

func attribute(key, value string) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: textValue(value)}
}

// textValue returns text as a string. It replaces invalid UTF-8, which protobuf refuses.
func textValue(text string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(text, "\uFFFD")}}
}

// streamName returns stdout or stderr, or "" for what lattice has written.
func streamName(s app.Stream) string {
	return map[app.Stream]string{app.Stdout: "stdout", app.Stderr: "stderr"}[s]
}

// refusedByOTLP returns how many lines a collector has refused in an otherwise successful request, and why.
func refusedByOTLP(status int, response []byte) (int, string) {
	var r collector.ExportLogsServiceResponse
	if status/100 != 2 || proto.Unmarshal(response, &r) != nil {
		return 0, ""
	}
	return int(r.GetPartialSuccess().GetRejectedLogRecords()), r.GetPartialSuccess().GetErrorMessage()
}

// lokiFormat is Loki's push API.
var lokiFormat = httpFormat{contentType: "application/json", compressed: true, encode: encodeLoki, refused: refusedByLoki}

// A lokiStream is the lines with the same labels.
type lokiStream struct {
	Labels map[string]string `json:"stream"`
	Values []lokiLine        `json:"values"`
}

// A lokiLine is a time in nanoseconds, a text, and structured metadata.
type lokiLine [3]any

// encodeLoki sorts the lines of each stream by time, because Loki refuses old lines after new lines. Loki also merges
// equal lines with the same time, so each gets a distinct time.
func encodeLoki(lines []app.LogLine) ([]byte, error) {
	lines = slices.Clone(lines)
	slices.SortStableFunc(lines, func(a, b app.LogLine) int { return cmp.Or(strings.Compare(a.App, b.App), a.At.Compare(b.At)) })
	var streams []*lokiStream
	var last time.Time

	for i, l := range lines {
		if i == 0 || l.App != lines[i-1].App {
			name, project := app.SplitName(l.App)
			streams = append(streams, &lokiStream{Labels: map[string]string{"app": name, "project": project}})
			last = time.Time{}
		}

		at := l.At
		if !at.After(last) {
			at = last.Add(1)
		}
		last = at
		about := map[string]string{"instance": strconv.Itoa(l.Index), "source": l.Source}
		if s := streamName(l.Stream); s != "" {
			about["stream"] = s
		}
		s := streams[len(streams)-1]
		s.Values = append(s.Values, lokiLine{strconv.FormatInt(at.UnixNano(), 10), l.Text, about})
	}

	return json.Marshal(map[string]any{"streams": streams})
}

// lokiRefusals finds how many lines Loki has refused. It only gives the number if there are several reasons
// or lines.
var lokiRefusals = regexp.MustCompile(`total ignored: (\d+) out of|(\d+) errors like: |^(?:entry for stream|Max entry size)`)

// refusedByLoki counts the lines that Loki has refused according to the response. Loki has stored the others.
func refusedByLoki(status int, response []byte) (n int, reason string) {
	if status != http.StatusBadRequest {
		return 0, ""
	}
	text := strings.TrimSpace(string(response))
	for _, m := range lokiRefusals.FindAllStringSubmatch(text, -1) {
		count, _ := strconv.Atoi(cmp.Or(m[1], m[2], "1"))
		n += count
	}
	return n, text
}
