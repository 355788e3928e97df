package client

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"lattice/api"
	"lattice/app"
)

// Logs calls fn with each log line, and returns nil after the last line. When following, Logs returns only with an
// error.
func (c *Client) Logs(ctx context.Context, name string, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, api.GetLogs.At(name), opt, fn)
}

// LogsOfApps is Logs for several apps or tasks together.
func (c *Client) LogsOfApps(ctx context.Context, names []string, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, api.SearchLogs.With("app", names), opt, fn)
}

// LogsOfProject is like Logs for all current and future apps and tasks of a project. project may be a pattern like
// shop-*.
func (c *Client) LogsOfProject(ctx context.Context, project string, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, api.SearchLogs.With("project", project), opt, fn)
}

// RequestSummary returns the slowest and failing paths of a project, or only of the apps in names. A zero time means no limit.
func (c *Client) RequestSummary(ctx context.Context, project string, names []string, since, until time.Time) (app.RequestSummary, error) {
	e := api.SummarizeRequests.At(project).With("app", names)
	for name, values := range api.LogFilterValues(app.LogFilter{Since: since, Until: until}) {
		e = e.With(name, values)
	}
	return c.call(ctx, e, nil)
}

// DebugLogs is like Logs for Lattice's own log, from all nodes. The Source of each line is the node's name.
func (c *Client) DebugLogs(ctx context.Context, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, api.GetDebugLogs, opt, fn)
}

func (c *Client) logs(ctx context.Context, e api.Endpoint[api.None, app.LogLine], opt api.LogOptions, fn func(app.LogLine) error) error {
	e = e.With("lines", opt.Lines).With("follow", opt.Follow)
	for name, values := range api.LogFilterValues(opt.LogFilter) {
		e = e.With(name, values)
	}

	if opt.Position > 0 {
		e = e.With("position", opt.Position)
	}
	err := c.streamLines(ctx, e.Target, nil, func(h http.Header) {
		if position, err := strconv.ParseUint(h.Get(api.LogPositionHeader), 10, 64); err == nil && opt.OnPosition != nil {
			opt.OnPosition(position)
		}
	}, decodeLine(fn))
	if err == errStreamEnded && !opt.Follow {
		return nil
	}
	return err
}

// Events calls fn with each event selected by q, and with new events if follow is true. The return value is as for
// Logs.
func (c *Client) Events(ctx context.Context, q app.EventQuery, follow bool, fn func(app.Event) error) error {
	e := api.GetEvents.With("lines", q.Limit).With("project", q.Projects).With("follow", follow)
	for name, value := range map[string]string{"app": q.App, "task": q.Task, "cell": q.Cell, "kind": q.Kind} {
		if value != "" {
			e = e.With(name, value)
		}
	}

	if q.Since > 0 {
		e = e.With("since", q.Since)
	}
	err := c.stream(ctx, e, nil, fn)
	if err == errStreamEnded && !follow {
		return nil
	}
	return err
}
