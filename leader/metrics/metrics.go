// Package metrics writes the state of apps, cells, brains, volumes and alerts in the Prometheus text format. Package router
// has the metrics of requests, and examples/prometheus has alert rules for both.
//
// Begin with State.
package metrics

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A State is a brain's view of the cluster. On a brain that isn't the leader, only Brains is set.
type State struct {
	Brains  []app.Brain
	Apps    []app.Status
	Cells   []app.Cell
	Volumes []app.VolumeStatus
	Alerts  []app.Alert // the open alerts
}

// For returns the part of s that a user may see. Users who are limited to projects see nothing of the machines.
func (s State) For(r app.Principal) State {
	if r.HasAllProjects() {
		s.Alerts = only(s.Alerts, func(a app.Alert) bool { return a.PartOf == "" }) // the machine's alert stands for them
		return s
	}
	return State{
		Apps:    only(s.Apps, func(a app.Status) bool { return r.HasProject(app.ProjectOf(a.App.Name)) }),
		Volumes: only(s.Volumes, func(v app.VolumeStatus) bool { return r.HasProject(app.ProjectOf(v.Owner())) }),
		Alerts:  only(s.Alerts, func(a app.Alert) bool { return r.HasProject(a.Project) }),
	}
}

// Write writes the metrics. A value that is unknown or doesn't apply is left out, but the metric is still described.
func (s State) Write(to io.Writer, now time.Time) error {
	w := bufio.NewWriter(to)
	writeBrains(w, s.Brains)
	writeCells(w, s.Cells)
	writeApps(w, s.Apps)
	writeVolumes(w, s.Volumes, now)
	writeAlerts(w, s.Alerts, now)
	return w.Flush()
}

// A sample writes a number or a bool, with pairs of names and values as further labels.
type sample func(value any, labels ...string)

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// gauges returns a function that writes a gauge, with the samples that each adds for each item.
func gauges[T any](w io.Writer, items []T, labelsOf func(T) []string) func(name, help string, each func(T, sample)) {
	return func(name, help string, each func(T, sample)) {
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s gauge\n", name, help)
		for _, item := range items {
			each(item, func(value any, more ...string) {
				if yes, isBool := value.(bool); isBool {
					value = map[bool]int{true: 1}[yes]
				}
				fmt.Fprintf(w, "%s%s %v\n", name, labelsText(append(labelsOf(item), more...)), value)
			})
		}
	}
}

func labelsText(labels []string) string {
	if len(labels) == 0 {
		return ""
	}
	var pairs []string
	for pair := range slices.Chunk(labels, 2) {
		pairs = append(pairs, pair[0]+`="`+labelEscaper.Replace(strings.ToValidUTF8(pair[1], "?"))+`"`)
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

func only[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func mebibytes(n int) int64 { return int64(n) << 20 }

func writeAlerts(w io.Writer, all []app.Alert, now time.Time) {
	gauge := gauges(w, all, func(a app.Alert) []string {
		return []string{"id", a.ID, "rule", string(a.Rule), "subject", a.Subject, "project", a.Project}
	})
	gauge("lattice_alert_open", "1 for each open alert of Lattice's own rules.", func(a app.Alert, add sample) {
		add(1, "silenced", fmt.Sprint(a.SilencedUntil.After(now)))
	})
}
