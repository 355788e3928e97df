package api

import (
	"slices"
	"time"

	"lattice/app"
)

// The endpoints for logs, events and metrics.
var (
	GetLogs = declare[None, app.LogLine]("logs.getLogs", "GET /apps/:name/logs", Operation{
		Role:     Viewers,
		Scope:    ByName,
		Deploys:  true,
		Produces: JSONLines,
		Params:   logParams,
		Summary:  "Read the logs of an app or task",
		Returns:  "A stream of log lines.",
	})
	SearchLogs = declare[None, app.LogLine]("logs.searchLogs", "GET /logs", Operation{
		Role:     Viewers,
		Scope:    ByHandler,
		Produces: JSONLines,
		OwnCheck: "The search must skip other projects before it counts lines.",
		Summary:  "Read the logs of several apps or projects",
		Returns:  "A stream of log lines.",
		Params: slices.Concat(logParams, []Param{
			param[[]string](InQuery, "app", "Only these apps or tasks. The default is all."),
			param[string](InQuery, "project", "Only projects that match this pattern, such as `shop-*`."),
			param[bool](InQuery, "builds", "If true, only the output of builds; if false, all but that. The default is both."),
		}),
	})
	SummarizeRequests = declare[None, app.RequestSummary]("logs.summarizeRequests", "GET /projects/:name/requests", Operation{
		Role:    Viewers,
		Scope:   ByProject,
		Summary: "Find a project's slowest and failing paths in the access log. The brain searches for at most 10 seconds.",
		Returns: "The summary, which says if it is partial.",
		Params: []Param{
			param[[]string](InQuery, "app", "Only these apps of the project. The default is all."),
			param[time.Time](InQuery, "since", "Only requests that ended from this time on."),
			param[time.Time](InQuery, "until", "Only requests that ended before this time."),
		},
	})
	GetDebugLogs = declare[None, app.LogLine]("logs.getDebugLogs", "GET /debug-logs", Operation{
		Role:     Admins,
		Scope:    WholeCluster,
		Produces: JSONLines,
		Params:   logParams,
		Summary:  "Read Lattice's own logs from all nodes",
		Returns:  "A stream of log lines.",
	})
	GetEvents = declare[None, app.Event]("logs.getEvents", "GET /events", Operation{
		Role:     Viewers,
		Scope:    ByHandler,
		Deploys:  true,
		Produces: JSONLines,
		OwnCheck: "The journal must skip other projects before it counts events.",
		Summary:  "Read the event journal",
		Returns:  "A stream of events, oldest first.",
		Params: []Param{
			param[string](InQuery, "app", "Only this app's events."),
			param[string](InQuery, "task", "Only this task's events."),
			param[string](InQuery, "cell", "Only this cell's events."),
			param[string](InQuery, "project", "Only events in projects that match this pattern, such as `shop-*`."),
			param[string](InQuery, "kind",
				"Only these kinds, separated by commas. `instance` stands for all kinds that begin with `instance.`."),
			param[uint64](InQuery, "since", "Only events with a higher `seq`."),
			param[int](InQuery, "lines",
				"How many of the latest events to send, or -1 for all. The default is 100, or all with `since`."),
			param[bool](InQuery, "follow", "Keep the response open, and send new events as they happen."),
			param[uint64](InHeader, "Last-Event-ID", "The default for `since`. Browsers send it when they reconnect."),
		},
	})
	GetMetrics = declare[None, MetricsSeries]("logs.getMetrics", "GET /history", Operation{
		Role:     Viewers,
		Scope:    ByHandler,
		OwnCheck: "Another project's app has an empty series, like one that doesn't exist.",
		Summary:  "Get the recent metrics of an app, a project or a cell",
		Returns:  "The metrics.",
		Params: []Param{
			param[string](InQuery, "app", "The app's name. Set one of `app`, `project` and `cell`."),
			param[string](InQuery, "project", "The project's name. Its apps are added up, and each latency is the highest of any app."),
			param[string](InQuery, "cell", "The cell's ID."),
			param[string](InQuery, "range", "How far back to go: `1h` (the default), `1d`, `7d` or `30d`."),
		},
	})
	ScrapeMetrics = declare[None, None]("logs.scrapeMetrics", "GET /metrics", Operation{
		Role:     Viewers,
		Scope:    ByHandler,
		Produces: "text/plain",
		OwnCheck: "The response is text, which is written as it is gathered.",
		Summary:  "Get the current metrics for Prometheus",
		Returns:  "The metrics. Users who are limited to projects only get those of their apps and volumes.",
	})
	WatchCluster = declare[None, LiveState]("logs.watchCluster", "GET /live", Operation{
		Role:     Viewers,
		Scope:    ByHandler,
		Produces: ServerSentEvents,
		OwnCheck: "Changes are computed and encoded once for all readers with the same projects.",
		Summary:  "Watch apps, instances and cells",
		Returns:  "Server-sent events: first the complete state, then changes.",
		Params:   []Param{param[string](InQuery, "project", "Only the apps and instances of this project, without its forks.")},
	})
	ListLogDrains = declare[None, []app.LogDrainStatus]("logs.listLogDrains", "GET /log-drains", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Deploys: true,
		Summary: "List log drains",
		Returns: "The log drains, without their secrets.",
	}).filtered(byName(func(v app.LogDrainStatus) string { return v.Name }))
	SetLogDrain = declare[app.LogDrain, LogDrainChange]("logs.setLogDrain", "PUT /log-drains/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Summary: "Add or replace a log drain. Only admins can change one that is for all projects.",
		Returns: "Whether anything has changed.",
	})
	DryRunSetLogDrain = dryRunOf[LogDrainChange](SetLogDrain)

	RemoveLogDrain = declare[None, None]("logs.removeLogDrain", "DELETE /log-drains/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Summary: "Remove a log drain",
		Returns: "The log drain was removed.",
	})
)

var logParams = []Param{
	param[bool](InQuery, "follow", "Keep the response open, and send new lines as they arrive."),
	param[int](InQuery, "lines", "How many of the latest matching lines to send, or -1 for all. The default is 100."),
	param[time.Time](InQuery, "since", "Only lines from this time on."),
	param[time.Time](InQuery, "until", "Only lines before this time."),
	param[string](InQuery, "grep", "Only lines that match this regular expression, in RE2 syntax."),
	param[[]int](InQuery, "index", "Only lines from these instances."),
	param[[]string](InQuery, "source", "Only lines from these sources, such as `APP`, `CELL`, `HEALTH` or `RTR`."),
	param[[]string](InQuery, "stream", "Only lines from these streams: `stdout`, `stderr` or `event`."),
	param[[]string](InQuery, "where",
		"Only requests and JSON lines that meet all these conditions, such as `status>=500`, `duration>2s` or `level=error`."),
	param[uint64](InQuery, "position",
		"Where the history ends. To resume, pass the highest position or line `id` you got, and `lines=0`."),
	param[uint64](InResponse, LogPositionHeader,
		"Lines up to this `id` are history, sorted by time. Later lines follow in the order of their IDs."),
}
