package router

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"lattice/app"
)

// WriteMetrics writes the statistics of several routers, by name, in the
// Prometheus text format. The metrics of the router without a name have no
// label "router".
func WriteMetrics(w io.Writer, routers map[string]app.RouterStats) error {
	m := metricsWriter{w: bufio.NewWriter(w), routers: routers, names: slices.Sorted(maps.Keys(routers))}
	m.writeTotals()
	return m.writeByApp()
}

// WriteAppMetrics is WriteMetrics with only the metrics of the apps that sees accepts.
func WriteAppMetrics(w io.Writer, routers map[string]app.RouterStats, sees func(app string) bool) error {
	m := metricsWriter{w: bufio.NewWriter(w), routers: map[string]app.RouterStats{}, names: slices.Sorted(maps.Keys(routers))}
	for name, c := range routers {
		apps := maps.Clone(c.Apps)
		maps.DeleteFunc(apps, func(name string, _ app.RequestStats) bool { return !sees(name) })
		m.routers[name] = app.RouterStats{
			Apps:       apps,
			Backends:   slices.DeleteFunc(slices.Clone(c.Backends), func(b app.BackendStatus) bool { return !sees(b.App) }),
			PortRoutes: slices.DeleteFunc(slices.Clone(c.PortRoutes), func(r app.PortRouteStats) bool { return !sees(r.App) }),
		}
	}
	return m.writeByApp()
}

func (m metricsWriter) writeByApp() error {
	m.writeApps()
	m.writeBackends()
	m.writeTCP()
	return m.w.Flush()
}

// statusClassNames are the values of the label "code", by status class.
var statusClassNames = [...]string{"gone", "1xx", "2xx", "3xx", "4xx", "5xx"}

type metricsWriter struct {
	w       *bufio.Writer
	routers map[string]app.RouterStats
	names   []string
}

// writeFamily writes a metric: the description, and the lines that each writes for each router.
func (m metricsWriter) writeFamily(name, kind, help string, each func(c app.RouterStats, line func(value any, labels ...string))) {
	fmt.Fprintf(m.w, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
	for _, routerName := range m.names {
		each(m.routers[routerName], func(value any, labels ...string) {
			if routerName != "" {
				labels = append(labels, "router", routerName)
			}
			m.writeLine(name, value, labels)
		})
	}
}

// writeLine writes a value. labels are pairs of names and values; if the first name is empty, the first value is a
// suffix of the metric's name. Names of apps and cells need no escaping.
func (m metricsWriter) writeLine(name string, value any, labels []string) {
	m.w.WriteString(name)
	if len(labels) > 0 && labels[0] == "" {
		m.w.WriteString(labels[1])
		labels = labels[2:]
	}

	for i := 0; i < len(labels); i += 2 {
		open := ","
		if i == 0 {
			open = "{"
		}
		fmt.Fprintf(m.w, `%s%s="%s"`, open, labels[i], labels[i+1])
	}

	if len(labels) > 0 {
		m.w.WriteByte('}')
	}
	fmt.Fprintf(m.w, " %v\n", value)
}

func (m metricsWriter) writeTotals() {
	for _, v := range []struct {
		name, kind, help string
		value            func(c app.RouterStats) any
	}{
		{"received_total", "counter", "Requests received.", func(c app.RouterStats) any { return c.Requests }},
		{"unrouted_total", "counter", "Requests that were malformed or matched no route.", func(c app.RouterStats) any { return c.Unrouted }},
		{"retries_total", "counter", "Attempts after the first one of a request.", func(c app.RouterStats) any { return c.Retries }},
		{"unreachable_total", "counter", "Attempts that could not connect to the instance.",
			func(c app.RouterStats) any { return c.ConnectFailures }},
		{"ejections_total", "counter", "Ejections of instances because of failed connections.",
			func(c app.RouterStats) any { return c.Ejections }},
		{"aborted_total", "counter", "Responses that were cut off.", func(c app.RouterStats) any { return c.Aborted }},
		{"connections", "gauge", "Open client connections.", func(c app.RouterStats) any { return c.Connections }},
		{"max_connections", "gauge", "Limit of open client connections.", func(c app.RouterStats) any { return c.MaxConnections }},
		{"reclaimed_connections_total", "counter", "Idle connections and UDP flows that were closed to make room.",
			func(c app.RouterStats) any { return c.Reclaimed }},
		{"routes", "gauge", "Routes in the route table.", func(c app.RouterStats) any { return c.Routes }},
	} {
		m.writeFamily("lattice_router_"+v.name, v.kind, v.help, func(c app.RouterStats, line func(any, ...string)) { line(v.value(c)) })
	}

	m.writeFamily("lattice_router_dropped_connections_total", "counter", "Connections that were refused or cut off at a limit.",
		func(c app.RouterStats, line func(any, ...string)) {
			line(c.DroppedAtClientLimit, "limit", "client")
			line(c.DroppedAtTotalLimit, "limit", "total")
		})

	m.writeFamily("lattice_router_floating_address_held", "gauge", "Whether the router holds a floating address (1) or not (0).",
		func(c app.RouterStats, line func(any, ...string)) {
			for _, addr := range slices.Sorted(maps.Keys(c.Floating)) {
				line(map[bool]int{true: 1}[c.Floating[addr]], "address", addr)
			}
		})
}

func (m metricsWriter) writeApps() {
	m.writeFamily("lattice_router_requests_total",
		"counter", "Requests by app and status class; code=\"gone\": the client disconnected before the response.",
		func(c app.RouterStats, line func(any, ...string)) {
			for _, name := range slices.Sorted(maps.Keys(c.Apps)) {
				for class, n := range c.Apps[name].StatusClasses {
					if n > 0 {
						line(n, "app", name, "code", statusClassNames[class])
					}
				}
			}
		})

	m.writeFamily("lattice_router_request_duration_seconds", "histogram", "Time from the request header to the end of the response.",
		func(c app.RouterStats, line func(any, ...string)) {
			for _, name := range slices.Sorted(maps.Keys(c.Apps)) {
				writeHistogram(name, c.Apps[name], line)
			}
		})
}

func writeHistogram(name string, c app.RequestStats, line func(any, ...string)) {
	var sum uint64
	for i, n := range c.Buckets {
		sum += n
		le := "+Inf"
		if i < len(latencyBounds) {
			le = strconv.FormatFloat(latencyBounds[i].Seconds(), 'g', -1, 64)
		}
		line(sum, "", "_bucket", "app", name, "le", le)
	}

	line(c.TotalSeconds, "", "_sum", "app", name)
	line(sum, "", "_count", "app", name)
}

func (m metricsWriter) writeBackends() {
	m.writeFamily("lattice_router_in_flight", "gauge", "Open requests and tunnels of an instance.",
		eachBackend(func(b app.BackendStatus) int { return b.InFlight }))
	m.writeFamily("lattice_router_resting", "gauge", "1 while an instance is ejected because of failed connections.",
		eachBackend(func(b app.BackendStatus) int {
			if b.Ejected {
				return 1
			}
			return 0
		}))
}

func eachBackend(of func(app.BackendStatus) int) func(app.RouterStats, func(any, ...string)) {
	return func(c app.RouterStats, line func(any, ...string)) {
		for _, b := range c.Backends {
			line(of(b), "app", b.App, "index", strconv.Itoa(b.Index), "addr", b.Addr)
		}
	}
}

func (m metricsWriter) writeTCP() {
	for _, v := range []struct {
		name, kind, help string
		value            func(c app.PortRouteStats) any
	}{
		{"connections", "gauge", "Open client connections of a TCP or UDP route.", func(c app.PortRouteStats) any { return c.Open }},
		{"connections_total", "counter", "Client connections of a TCP or UDP route.", func(c app.PortRouteStats) any { return c.Total }},
		{"failed_total", "counter", "Client connections of a TCP or UDP route that could not be forwarded to an instance.",
			func(c app.PortRouteStats) any { return c.Failed }},
		{"received_bytes_total", "counter", "Bytes received from the clients of a TCP or UDP route.",
			func(c app.PortRouteStats) any { return c.Received }},
		{"sent_bytes_total", "counter", "Bytes sent to the clients of a TCP or UDP route.", func(c app.PortRouteStats) any { return c.Sent }},
	} {
		m.writeFamily("lattice_router_tcp_"+v.name, v.kind, v.help, func(c app.RouterStats, line func(any, ...string)) {
			for _, r := range c.PortRoutes {
				labels := []string{"app", r.App, "port", strconv.Itoa(r.ExternalPort)}
				if r.Protocol != app.TCP {
					labels = append(labels, "protocol", string(r.Protocol))
				}
				if r.Address.IsValid() {
					labels = append(labels, "address", r.Address.String())
				}
				if r.SNI != "" {
					labels = append(labels, "sni", r.SNI)
				}
				line(v.value(r), labels...)
			}
		})
	}
}
