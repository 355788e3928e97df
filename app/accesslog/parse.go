// Package accesslog reads the lines that routers write to the logs of apps, and sums them up by path. The lines are stored as text and
// parsed when they are read, so that a router does no more for a request, and older lines can be searched too.
//
// Clients choose most of a line, so nothing here trusts its length or its characters. Package ingress writes the lines.
package accesslog

import (
	"encoding/json"
	"net"
	"strconv"
	"strings"

	"lattice/app"
)

// Marks returns texts of which every line that Parse reads contains at least one.
func Marks() []string { return []string{"s to ", `"took":`, `] "`} }

// Parse reads a line in the default format, or in the formats "json" and "combined". It returns false for any other text. The line about
// a TCP or UDP connection gives the zero value and true. The caller checks that the router wrote the line: see app.LogLine.IsAccess.
func Parse(text string) (app.LoggedRequest, bool) {
	parse := parseText
	if strings.HasPrefix(text, "{") {
		parse = parseJSON
	}

	r, ok := parse(text)
	if !ok || r.Status == 0 {
		return app.LoggedRequest{}, ok
	}

	r.Method = printable(r.Method)
	r.Host = printable(strings.ToLower(withoutPort(r.Host)))
	r.Client = printable(r.Client)
	r.Path = printable(pathOf(r.Path))
	r.Pattern = patternOf(r.Path)
	return r, true
}

// parseText reads the default format or "combined", and leaves the whole target in Path:
//
//	CLIENT "METHOD HOSTTARGET PROTO" STATUS SENT SECONDSs to …
//	CLIENT - - [TIME] "METHOD TARGET PROTO" STATUS SENT …
func parseText(text string) (r app.LoggedRequest, ok bool) {
	r.Client, text, _ = strings.Cut(text, " ")
	isCombined := strings.HasPrefix(text, "- - [")
	if isCombined {
		_, text, _ = strings.Cut(text, "] ")
	}

	request, text, ok := cutQuoted(text)
	if !ok {
		return r, false
	}
	if strings.HasPrefix(request, "TCP :") {
		return r, strings.Contains(text, " received ") && strings.Contains(text, "s to ")
	}

	text, isTruncated := strings.CutPrefix(text, "…")
	r.Method, r.Path, _ = strings.Cut(request, " ")
	if !isTruncated {
		r.Path, _, _ = strings.CutLast(r.Path, " ")
	}

	status, text, _ := strings.Cut(strings.TrimPrefix(text, " "), " ")
	if r.Status, ok = statusOf(status); !ok || isCombined {
		r.Duration = -1
		return r, ok
	}

	if i := strings.IndexAny(r.Path, "/*?"); i >= 0 {
		r.Host, r.Path = r.Path[:i], r.Path[i:]
	} else {
		r.Host, r.Path = r.Path, ""
	}

	_, text, _ = strings.Cut(text, " ")
	seconds, _, found := strings.Cut(text, "s to ")
	duration, err := strconv.ParseFloat(seconds, 64)
	r.Duration = duration
	return r, found && err == nil && isDuration(duration)
}

// cutQuoted returns the value of the quoted string at the beginning of text, and the text after it.
func cutQuoted(text string) (value, rest string, ok bool) {
	quoted, err := strconv.QuotedPrefix(text)
	if err != nil || quoted[0] != '"' {
		return "", "", false
	}

	value, err = strconv.Unquote(quoted)
	return value, text[len(quoted):], err == nil
}

func statusOf(text string) (int, bool) {
	status, err := strconv.Atoi(text)
	return status, err == nil && isStatus(status)
}

func isStatus(status int) bool { return status >= 0 && status <= 999 }

func isDuration(seconds float64) bool { return seconds >= 0 && seconds < 1e9 }

// parseJSON reads the format "json", and leaves the whole target in Path.
func parseJSON(text string) (app.LoggedRequest, bool) {
	var v struct {
		Client, Method, Host, Target string
		Code                         int
		Took                         float64
	}
	if !strings.Contains(text, `"took":`) || json.Unmarshal([]byte(text), &v) != nil {
		return app.LoggedRequest{}, false
	}

	r := app.LoggedRequest{Method: v.Method, Host: v.Host, Path: v.Target, Status: v.Code, Duration: v.Took, Client: v.Client}
	return r, isStatus(r.Status) && isDuration(r.Duration)
}

func withoutPort(host string) string {
	if !strings.Contains(host, ":") {
		return host
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return host
}

// pathOf returns a request's target without the query string and the fragment, which often hold secrets.
func pathOf(target string) string {
	if i := strings.IndexAny(target, "?#"); i >= 0 {
		return target[:i]
	}
	return target
}

// printable percent-encodes spaces and all that isn't ASCII or that a terminal would obey.
func printable(text string) string {
	needsEncoding := func(r rune) bool { return r <= ' ' || r > '~' }
	if !strings.ContainsFunc(text, needsEncoding) {
		return text
	}

	const digits = "0123456789ABCDEF"
	var b []byte
	for _, c := range []byte(text) {
		if needsEncoding(rune(c)) {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

// fields are the names by which requests can be searched, with their values as text. A value is empty if the line doesn't have it.
var fields = map[string]func(app.LoggedRequest) string{
	"method":  func(r app.LoggedRequest) string { return r.Method },
	"host":    func(r app.LoggedRequest) string { return r.Host },
	"path":    func(r app.LoggedRequest) string { return r.Path },
	"pattern": func(r app.LoggedRequest) string { return r.Pattern },
	"client":  func(r app.LoggedRequest) string { return r.Client },
	"status":  func(r app.LoggedRequest) string { return strconv.Itoa(r.Status) },
	app.DurationField: func(r app.LoggedRequest) string {
		if r.Duration < 0 {
			return ""
		}
		return strconv.FormatFloat(r.Duration, 'f', -1, 64)
	},
}

// IsField reports whether requests have a field with this name.
func IsField(name string) bool { return fields[name] != nil }

// Field returns the field of r that has this name in JSON, as text. The result is false if r has none, or is the zero value.
func Field(r app.LoggedRequest, name string) (string, bool) {
	if r.Status == 0 || !IsField(name) {
		return "", false
	}
	value := fields[name](r)
	return value, value != ""
}
