package accesslog_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/accesslog"
)

func routerLine(name, text string) app.LogLine {
	return app.LogLine{App: name, GUID: "rtr.x.1", Stream: app.Platform, Source: app.SourceRouter, Text: text}
}

func request(name, path string, status int, seconds float64) app.LogLine {
	return routerLine(name, fmt.Sprintf(`::1 "GET web.lab%s HTTP/1.1" %d 0 %.4fs to -`, path, status, seconds))
}

func notice(guid, text string) app.LogLine {
	return app.LogLine{App: "web", GUID: guid, Seq: 1, Stream: app.Platform, Source: app.SourceLog, Text: text}
}

func names(paths []app.PathSummary) string {
	var all []string
	for _, p := range paths {
		all = append(all, p.App+p.Pattern)
	}
	return strings.Join(all, " ")
}

func TestSummary(t *testing.T) {
	forged := request("web", "/forged", 500, 9)
	forged.Stream = app.Stdout

	backlog := notice("", "newer lines may be missing")
	backlog.Seq = 0

	type lines = []app.LogLine
	for name, tt := range map[string]struct {
		lines                     lines
		timedOut                  bool
		slowest, failing, partial string
	}{
		"nothing": {},
		"by duration": {
			lines:   lines{request("web", "/a/1", 200, 1), request("web", "/a/2", 200, 1), request("api", "/a/3", 200, 2)},
			slowest: "api/a/:id web/a/:id",
		},
		"by failures": {
			lines:   lines{request("web", "/a", 500, 3), request("web", "/b", 502, 2), request("web", "/b", 503, 2), request("web", "/c", 499, 1)},
			slowest: "web/a web/b web/c", failing: "web/b web/a",
		},
		"a WebSocket":           {lines: lines{request("web", "/chat", 101, 600)}},
		"an app's own line":     {lines: lines{forged}},
		"an app's dropped line": {lines: lines{notice("container", "5 lines dropped")}},
		"a flood":               {lines: lines{notice("rtr.x.1", "70 requests not logged")}, partial: "lacks 70 requests"},
		"deleted lines":         {lines: lines{notice("", "9 earlier lines were deleted")}, partial: "no longer kept"},
		"a full disk":           {lines: lines{backlog}, partial: "can't write to its disk"},
		"a custom format":       {lines: lines{routerLine("web", "GET / 200")}, partial: "1 line in a custom"},
		"no time":               {timedOut: true, partial: "took too long"},
		"no durations": {
			lines:   lines{routerLine("web", `::1 - - [now] "GET /a HTTP/1.1" 500 9 "-" "-"`)},
			failing: "web/a", partial: "has no durations",
		},
	} {
		var s accesslog.Summarizer
		for _, l := range tt.lines {
			s.Add(l)
		}

		got := s.Summary(tt.timedOut)
		partial := strings.Join(got.Partial, " ")
		hasPartial := strings.Contains(partial, tt.partial) && (partial == "") == (tt.partial == "")
		if names(got.Slowest) != tt.slowest || names(got.Failing) != tt.failing || !hasPartial {
			t.Errorf("%s: got %+v", name, got)
		}
		if got.Slowest == nil || got.Failing == nil || got.Partial == nil {
			t.Errorf("%s: a list is nil in %#v", name, got)
		}
	}
}

func TestPercentiles(t *testing.T) {
	var s accesslog.Summarizer
	for i := range 1000 {
		s.Add(request("web", "/", 200, float64(i+1)/100))
	}

	p := s.Summary(false).Slowest[0]
	isNear := func(got, want float64) bool { return got >= want && got <= want*1.091 }
	if !isNear(p.Median, 5) || !isNear(p.P95, 9.5) || p.Max != 10 || p.Requests != 1000 {
		t.Errorf("got %+v", p)
	}
}

func TestScannerHidesNoPath(t *testing.T) {
	var s accesslog.Summarizer
	s.Add(request("web", "/early", 500, 5))
	for i := range 20000 {
		word := strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, fmt.Sprint(i))
		s.Add(request("web", "/"+word, 404, 0.001))
	}
	s.Add(request("web", "/late", 500, 4))

	got := s.Summary(false)
	if got.Requests != 20002 || len(got.Slowest) != 20 || names(got.Slowest[:2]) != "web/early web/late" || len(got.Failing) != 2 {
		t.Errorf("got %+v", got)
	}
	if !strings.Contains(fmt.Sprint(got.Partial), "too many different paths") {
		t.Errorf("the summary doesn't say that it has dropped paths: %q", got.Partial)
	}
}
