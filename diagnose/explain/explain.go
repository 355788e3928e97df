// Package explain works out the reasons for the current state of an app, a task or a cell: the original request, the
// events since then, the current obstacle, and the command to run next. 'ltc explain' prints the result.
//
// An explanation is a pure function of an Input, with no I/O. Start reading at App; the diagnosis itself, a list of
// cases by state and app.Cause, is in diagnose.go.
package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// An Explanation gives the reasons for the state of an app, a task or a cell.
type Explanation struct {
	Subject     string       `json:"about"`   // such as "app web", "task import" or "cell cell-1"
	Healthy     bool         `json:"well"`    // nothing needs to be done
	Summary     string       `json:"verdict"` // the diagnosis in a sentence
	History     []Step       `json:"steps"`   // past events, oldest first
	Status      []string     `json:"now"`     // the current state, a line each
	Suggestions []Suggestion `json:"next"`    // the next steps; empty if nothing has to be done
}

// A Step is an entry in a history.
type Step struct {
	Time    time.Time `json:"at"`
	Text    string    `json:"what"`
	Outcome Outcome   `json:"tone,omitempty"`
	Output  []string  `json:"lines,omitempty"` // last lines the app printed before a crash
}

// Outcome says whether a step is good or bad news, for coloring.
type Outcome string

// The outcomes; "" is neither.
const (
	Good Outcome = "good"
	Bad  Outcome = "bad"
)

// A Suggestion is a command to run, with a description of the effect.
type Suggestion struct {
	Command string `json:"type"` // or an instruction, where no command helps
	Effect  string `json:"why"`
}

// onItsMachine begins a Suggestion.Command that has to be run on a cell's or a brain's machine.
const onItsMachine = "on its machine: "

// Input is everything an explanation is based on. Events and logs are optional, and make the history more complete.
type Input struct {
	Program  string // name of the command line program, for suggestions
	Now      time.Time
	Events   []app.Event   // oldest first; other apps' events are ignored
	Logs     []app.LogLine // of the app or task, oldest first
	Cells    []app.Cell
	Brains   []app.Brain
	Volumes  []app.VolumeStatus
	Problems []app.Problem // of the whole cluster

	Project app.Project  // of the app
	Apps    []app.Status // must include the project's other apps

	Requests map[string][]app.RequestCount // of the last hour, by app, oldest first

	CrashLines int // how many lines of output to show before a crash; 0: a few
}

const (
	maxSteps   = 30              // in a history
	keptFirst  = 8               // first steps to keep when the middle is cut out
	crashLines = 5               // of output to show before a crash
	clockSlack = 2 * time.Second // between the timestamps of different machines
)

// truncate cuts out the middle of a long history.
func truncate(steps []Step, program, about string) []Step {
	if len(steps) <= maxSteps {
		return steps
	}
	left := len(steps) - maxSteps
	gap := Step{Time: steps[keptFirst].Time, Text: fmt.Sprintf("… and %d more: '%s events %s -n -1' shows them all", left, program, about)}
	return slices.Concat(steps[:keptFirst], []Step{gap}, steps[keptFirst+left:])
}

// byActor returns " (by NAME)", or nothing if lattice acted on its own.
func byActor(actor string) string {
	if actor == "" {
		return ""
	}
	return " (by " + actor + ")"
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// formatAge formats a duration, in days and hours if it is long.
func formatAge(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= day {
		return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
	}
	return max(0, d).Truncate(time.Second).String()
}

// timeUntil formats the time left until at, in whole seconds.
func timeUntil(at, now time.Time) string { return max(0, at.Sub(now)).Round(time.Second).String() }

// cell returns the cell with that ID.
func (f Input) cell(id string) (app.Cell, bool) {
	i := slices.IndexFunc(f.Cells, func(c app.Cell) bool { return c.ID == id })
	if i < 0 {
		return app.Cell{}, false
	}
	return f.Cells[i], true
}

// command formats a command line of the program.
func (f Input) command(format string, args ...any) string {
	return f.Program + " " + fmt.Sprintf(format, args...)
}

// lastOutput returns the last lines that an app or task printed in a container.
// If guid is empty, the container is unknown and the lines up to at are used.
func (f Input) lastOutput(index int, guid string, at time.Time) []string {
	var texts []string
	for _, l := range f.Logs {
		switch {
		case l.Stream == app.Platform, l.Index != index:
		case guid != "" && l.GUID != guid, guid == "" && l.At.After(at.Add(clockSlack)):
		default:
			texts = append(texts, strings.TrimRight(l.Text, " \t\r"))
		}
	}
	return texts[max(0, len(texts)-cmp.Or(f.CrashLines, crashLines)):]
}
