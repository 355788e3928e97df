package ingress

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/router"
)

// combinedFormat is the "combined" log format of Apache and nginx.
const combinedFormat = `{client} - - [{time}] "{method} {target} {proto}" {code} {sent} "{referer}" "{agent}"`

// An accessFormat appends the log line of a request to b.
type accessFormat func(b []byte, a *router.AccessEntry) []byte

// newAccessFormat parses the value of --access-log-format.
func newAccessFormat(text string) (accessFormat, error) {
	switch text {
	case "":
		return appendAccessText, nil
	case "json":
		return appendAccessJSON, nil
	case "combined":
		text = combinedFormat
	}

	var parts []accessFormat
	for text != "" {
		plain, rest, found := strings.Cut(text, "{")
		parts = append(parts, func(b []byte, _ *router.AccessEntry) []byte { return append(b, plain...) })
		if !found {
			break
		}

		name, after, closed := strings.Cut(rest, "}")
		field := accessFields()[name]
		if !closed || field == nil {
			return nil, app.Invalid("unknown field {%s in the access log format: see 'lattice brain --help --all' for a list", name)
		}

		parts = append(parts, func(b []byte, a *router.AccessEntry) []byte { return append(b, escape(field(a))...) })
		text = after
	}

	return func(b []byte, a *router.AccessEntry) []byte {
		for _, p := range parts {
			b = p(b, a)
		}
		return b
	}, nil
}

// accessFields returns the fields that a format can contain.
func accessFields() map[string]func(a *router.AccessEntry) string {
	return map[string]func(a *router.AccessEntry) string{
		"client":        func(a *router.AccessEntry) string { return a.Client },
		"method":        func(a *router.AccessEntry) string { return a.Method },
		"host":          func(a *router.AccessEntry) string { return a.Host },
		"target":        func(a *router.AccessEntry) string { return a.Target },
		"proto":         func(a *router.AccessEntry) string { return a.Proto },
		"code":          func(a *router.AccessEntry) string { return strconv.Itoa(a.Status) },
		"sent":          func(a *router.AccessEntry) string { return numberOrDash(int(a.BytesSent), a.BytesSent >= 0) },
		"took":          func(a *router.AccessEntry) string { return strconv.FormatFloat(a.Duration.Seconds(), 'f', 4, 64) },
		"index":         func(a *router.AccessEntry) string { return numberOrDash(a.Index, a.Index >= 0) },
		"addr":          func(a *router.AccessEntry) string { return textOrDash(a.Addr) },
		"referer":       func(a *router.AccessEntry) string { return textOrDash(a.Referer) },
		"agent":         func(a *router.AccessEntry) string { return textOrDash(a.UserAgent) },
		"forwarded_for": func(a *router.AccessEntry) string { return textOrDash(a.ForwardedFor) },
		"received":      func(a *router.AccessEntry) string { return strconv.FormatInt(a.BytesReceived, 10) },
		"failure":       func(a *router.AccessEntry) string { return textOrDash(a.Error) },
		"request_id":    func(a *router.AccessEntry) string { return textOrDash(a.ID) },
		"time":          func(a *router.AccessEntry) string { return a.Time.Format("02/Jan/2006:15:04:05 -0700") },
	}
}

func numberOrDash(n int, known bool) string {
	if !known {
		return "-"
	}
	return strconv.Itoa(n)
}

func textOrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// escape makes a value sent by a client safe to log: special characters are
// escaped as in a quoted string, and very long values are truncated.
func escape(s string) string {
	quoted := string(appendQuoted(nil, s))
	quoted = strings.TrimSuffix(quoted, "…")
	return quoted[1 : len(quoted)-1]
}

func appendAccessJSON(b []byte, a *router.AccessEntry) []byte {
	line, err := json.Marshal(struct {
		Time         time.Time `json:"time"`
		Client       string    `json:"client"`
		Method       string    `json:"method"`
		Host         string    `json:"host"`
		Target       string    `json:"target"`
		Proto        string    `json:"proto"`
		Code         int       `json:"code"`
		Sent         int64     `json:"sent"`  // -1: unknown
		Took         float64   `json:"took"`  // seconds
		Index        int       `json:"index"` // -1: no instance
		Addr         string    `json:"addr,omitempty"`
		Referer      string    `json:"referer,omitempty"`
		Agent        string    `json:"agent,omitempty"`
		ForwardedFor string    `json:"forwarded_for,omitempty"`
		ID           string    `json:"request_id,omitempty"`
		Received     int64     `json:"received,omitempty"` // bytes from the client, for TCP and UDP routes
		Failure      string    `json:"failure,omitempty"`
	}{
		a.Time, a.Client, a.Method, a.Host, truncate(a.Target), a.Proto, a.Status, a.BytesSent, a.Duration.Seconds(), a.Index, a.Addr,
		truncate(a.Referer), truncate(a.UserAgent), truncate(a.ForwardedFor), a.ID, a.BytesReceived, a.Error,
	})
	if err != nil { // can't happen with these types
		return appendAccessText(b, a)
	}
	return append(b, line...)
}

func truncate(s string) string { return s[:min(len(s), 2000)] }
