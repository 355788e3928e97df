package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/accesslog"
)

// maxSummaryTime limits the search for a summary of requests, including the wait for its turn.
const maxSummaryTime = 10 * time.Second

// summarizeRequests adds up the access log of a project, or of some of its apps.
func (s *server) summarizeRequests(c *gin.Context) (app.RequestSummary, error) {
	who := callerOf(c)
	project := c.Param("name")
	names := c.QueryArray("app")
	times, err := api.ParseLogFilter(c.Request.URL.Query())
	if err != nil {
		return app.RequestSummary{}, err
	}

	if strings.ContainsAny(project, "*?[") {
		return app.RequestSummary{}, app.Invalid("%.80q is a pattern, but a summary covers one project: use the project's name", project)
	}
	for _, name := range names {
		if app.ProjectOf(name) != project {
			return app.RequestSummary{}, app.Invalid("%.80q is not in the project %s: a summary covers one project", name, project)
		}
		if err := s.checkLog(who, name); err != nil {
			return app.RequestSummary{}, err
		}
	}

	apps, err := s.readableLogs(who, names, func(name string) bool {
		isChosen := len(names) == 0 || slices.Contains(names, name)
		return isChosen && app.ProjectOf(name) == project && name != app.DebugLogApp && who.Sees(name)
	})
	if err != nil {
		return app.RequestSummary{}, err
	}

	readTurnOf(c).end() // the summary is small, and the user's other pages mustn't wait for the search

	filter := app.LogFilter{Since: times.Since, Until: times.Until, Sources: []string{app.SourceRouter, app.SourceLog}}
	return s.summarize(c.Request.Context(), who, app.LogQuery{LogFilter: filter, Apps: apps, Position: s.cfg.Logs.Last()})
}

// summarize returns the summary of the lines that it finds within maxSummaryTime.
func (s *server) summarize(ctx context.Context, who app.Principal, q app.LogQuery) (app.RequestSummary, error) {
	limited, cancel := context.WithTimeout(ctx, maxSummaryTime)
	defer cancel()

	var sum accesslog.Summarizer
	err := s.searchInTurn(limited, who, q, -1, func(lines []app.LogLine) error {
		for _, l := range lines {
			sum.Add(l)
		}
		return nil
	})

	timedOut := err != nil && limited.Err() != nil && ctx.Err() == nil
	if err != nil && !timedOut {
		return app.RequestSummary{}, err
	}
	return sum.Summary(timedOut), nil
}

// withRequests sets the Request of the router's lines, in a copy of lines.
func withRequests(lines []app.LogLine) []app.LogLine {
	if !slices.ContainsFunc(lines, app.LogLine.IsAccess) {
		return lines
	}

	lines = slices.Clone(lines)
	for i, l := range lines {
		if !l.IsAccess() {
			continue
		}
		if r, _ := accesslog.Parse(l.Text); r.Status != 0 {
			lines[i].Request = &r
		}
	}
	return lines
}
