package client

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	"lattice/api"
	"lattice/app"
)

// Logs calls fn with each log line. It returns nil after the last line; when
// following, it returns only with an error.
func (c *Client) Logs(ctx context.Context, name string, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, appPath(name)+"/logs", nil, opt, fn)
}

// LogsOfApps is Logs for several apps or tasks together.
func (c *Client) LogsOfApps(ctx context.Context, names []string, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, "/logs", url.Values{"app": names}, opt, fn)
}

// LogsOfProject is Logs for all apps and tasks of a project, also future ones.
// project may be a pattern like shop-*.
func (c *Client) LogsOfProject(ctx context.Context, project string, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, "/logs", url.Values{"project": {project}}, opt, fn)
}

// DebugLogs returns the log of lattice itself, of all nodes, like Logs. The
// Source of a line is its node.
func (c *Client) DebugLogs(ctx context.Context, opt api.LogOptions, fn func(app.LogLine) error) error {
	return c.logs(ctx, "/debug-logs", nil, opt, fn)
}

func (c *Client) logs(ctx context.Context, path string, of url.Values, opt api.LogOptions, fn func(app.LogLine) error) error {
	q := api.LogFilterValues(opt.LogFilter)
	maps.Copy(q, of)
	q.Set("lines", strconv.Itoa(opt.Lines))
	if opt.Follow {
		q.Set("follow", "true")
	}
	if opt.Position > 0 {
		q.Set("position", strconv.FormatUint(opt.Position, 10))
	}
	err := c.streamWithHeader(ctx, http.MethodGet, path+"?"+q.Encode(), nil, func(h http.Header) error {
		if position, err := strconv.ParseUint(h.Get(api.LogPositionHeader), 10, 64); err == nil && opt.OnPosition != nil {
			opt.OnPosition(position)
		}
		return nil
	}, decodeLine(fn))
	if err == errStreamEnded && !opt.Follow {
		return nil
	}
	return err
}

// Events calls fn with each event selected by q, and with new ones if follow
// is true. It returns like Logs.
func (c *Client) Events(ctx context.Context, q app.EventQuery, follow bool, fn func(app.Event) error) error {
	v := url.Values{"lines": {strconv.Itoa(q.Limit)}}
	for name, value := range map[string]string{"app": q.App, "task": q.Task, "cell": q.Cell, "kind": q.Kind} {
		if value != "" {
			v.Set(name, value)
		}
	}
	for _, p := range q.Projects {
		v.Add("project", p)
	}
	if q.Since > 0 {
		v.Set("since", strconv.FormatUint(q.Since, 10))
	}
	if follow {
		v.Set("follow", "true")
	}
	err := c.stream(ctx, "/events?"+v.Encode(), decodeLine(fn))
	if err == errStreamEnded && !follow {
		return nil
	}
	return err
}
