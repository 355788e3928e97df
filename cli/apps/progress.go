package apps

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/diagnose/explain"
)

const (
	maxDetailedInstances = 20               // with more instances, only crashes are printed
	pullReportInterval   = 3 * time.Second  // between lines about an image pull, without a terminal
	idleReportInterval   = 10 * time.Second // between lines when nothing happens, without a terminal
	barWidth             = 20
)

// A progress shows how an app starts: state changes and logs scroll by, and on a
// terminal the last line shows a summary.
type progress struct {
	cmdutil.StatusLine
	program       string // name of the command line program
	newApp        bool   // new app: report instances that already run, too
	latest        app.Status
	showRevisions bool                   // a rollout was seen: print revisions
	printed       map[instanceKey]string // by instance: last printed state
	printedAt     time.Time              // when a line was last printed
	summaryAt     time.Time              // when a summary was last printed, without a terminal
	advice        string                 // last printed one about closed ports
}

// An instanceKey identifies an instance, as opposed to its replacement.
type instanceKey struct {
	index    int
	id       string // of the placement; empty: unclaimed
	stopping bool
}

func newProgress(s *cmdutil.Screen, program string) *progress {
	return &progress{program: program, StatusLine: cmdutil.StatusLine{Screen: s}, printed: map[instanceKey]string{}, printedAt: time.Now()}
}

// Update prints the changes since the last status. Instances that run from the beginning are not reported, unless the
// app is new.
func (p *progress) Update(s app.Status) {
	first := p.latest.App.Name == ""
	p.showRevisions = p.showRevisions || rollingOut(s.App)
	p.latest = s

	for _, in := range s.Instances {
		if in.Stray || (len(s.Instances) > maxDetailedInstances && in.State != app.Crashed) {
			continue
		}
		if in.Crashes > 0 && !in.Unready && !in.Stopping && in.Active() &&
			in.Cause != app.CauseClosedPort && !listensElsewhere(in) {
			continue // the crash was reported, and the end says whether it runs
		}
		if (in.State == app.Unclaimed && in.Reason == "") || (in.Stopping && p.newApp) {
			continue // a new instance gets a cell at once; stopping instances belong to an earlier app of that name
		}

		if s.App.IsDatabase() && in.AwaitsReadiness() && in.Crashes == 0 {
			continue // a database is expected to fail its check while it starts
		}

		text := stateText(p.Screen, in, p.showRevisions)
		of := instanceKey{in.Index, in.ID, in.Stopping}
		news := p.printed[of] != text && !(first && !p.newApp && in.Up())
		p.printed[of] = text
		if news {
			p.println(fmt.Sprintf("%s/%d %s", s.App.Name, in.Index, text))
			p.advise(s.App, in)
		}
	}
}

// advise suggests changes if an instance doesn't listen on the expected ports.
func (p *progress) advise(a app.App, in app.Instance) {
	for _, next := range explain.ClosedPorts(p.program, a, in) {
		if text := fmt.Sprintf("  %s  %s", p.Screen.Paint(cmdutil.Bold, next.Command), next.Effect); text != p.advice {
			p.println(text)
			p.advice = text
		}
	}
}

// rollingOut reports whether a is changing to another revision.
func rollingOut(a app.App) bool {
	return a.Rollout != nil && a.Rollout.State == app.RolloutRunning
}

// stateText describes the state of in, optionally with its revision.
func stateText(s *cmdutil.Screen, in app.Instance, revision bool) string {
	state := cmdutil.StateField(in)
	text, place := s.Paint(state.Style, state.Text), " on "+in.Cell
	if revision {
		place += fmt.Sprintf(" (revision %d)", in.Revision)
	}

	switch {
	case in.State == app.Crashed:
		text += fmt.Sprintf(" (%d)%s: %s", in.Crashes, place, s.Sanitize(in.Reason))
	case in.State == app.Unclaimed && in.Reason != "":
		text += ": " + s.Sanitize(in.Reason)
	case in.WaitsForRoom(), in.Unready && in.Reason != "", in.Cause == app.CauseClosedPort, listensElsewhere(in),
		in.Cause == app.CauseAtWork, in.Launching() && (in.Cause == app.CauseVolume || in.Cause == app.CauseNetwork):
		text += fmt.Sprintf("%s: %s", place, s.Sanitize(in.Reason))
	case in.Cell != "":
		text += place
	}

	return text
}

// listensElsewhere reports whether a starting instance listens, but not where it should.
func listensElsewhere(in app.Instance) bool {
	return in.Cause == app.CauseStarting && slices.ContainsFunc(in.ClosedPorts, func(c app.ClosedPort) bool {
		return c.Instead != app.Listener{}
	})
}

// Log prints a log line of the app.
func (p *progress) Log(l app.LogLine) {
	if !p.latest.App.IsDatabase() { // a database prints pages at each start, and an error has the last lines anyway
		p.println(logText(p.Screen, l))
	}
}

// Warn prints a warning.
func (p *progress) Warn(text string) {
	p.println(p.Screen.Paint(cmdutil.Yellow, "warning:") + " " + text)
}

// println prints text above the status line.
func (p *progress) println(text string) {
	p.StatusLine.Println(text)
	p.printedAt = time.Now()
	p.redraw()
}

// Tick updates the spinner on a terminal, and otherwise prints an occasional summary.
func (p *progress) Tick(now time.Time) {
	if p.latest.App.Name == "" {
		return
	}
	if p.Screen.TTY {
		p.Frame++
		p.redraw()
		return
	}

	_, pulling := pullProgress(p.latest)
	if (pulling && now.Sub(p.summaryAt) >= pullReportInterval) || now.Sub(p.printedAt) >= idleReportInterval {
		p.printedAt = now
		p.summaryAt = now
		io.WriteString(p.Screen, summary(p.latest, now)+"\n")
	}
}

// redraw updates the status line.
func (p *progress) redraw() {
	if p.latest.App.Name == "" {
		return
	}
	text := summary(p.latest, time.Now())
	if pull, ok := pullProgress(p.latest); ok && pull.Total > 0 {
		text += " " + cmdutil.ProgressBar(pull.Done, pull.Total, barWidth)
	}
	p.StatusLine.Draw(text)
}

// summary describes the progress of an app in one line.
func summary(s app.Status, now time.Time) string {
	counts := map[string]int{}
	var waits []string
	for _, in := range s.Instances {
		state := in.StateText()
		switch {
		case in.Stray:
		case in.WaitsForRequests():
			waits = append(waits, fmt.Sprintf("waiting for %s on %s, up to %s", in.OpenRequests, in.Name(), human.Age(in.DrainUntil.Sub(now))))
		case in.Draining && !in.Stopping:
			counts["draining"]++
		case !in.IsDesired(s.App):
			counts["stopping"]++
		case !in.Started():
			counts[strings.ToLower(state)]++
		}
	}

	parts := []string{fmt.Sprintf("%s: %d of %d running", s.App.Name, s.RunningCount(), s.App.DesiredInstances())}
	r := s.App.Rollout
	if rollingOut(s.App) {
		parts = append(parts, fmt.Sprintf("%d of %d on revision %d", s.RunningRevision(r.To), s.App.DesiredInstances(), r.To))
	}

	for _, state := range []string{"unclaimed", "claimed", "crashed", "draining", "stopping"} {
		if n := counts[state]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, state))
		}
	}

	if pull, ok := pullProgress(s); ok {
		parts = append(parts, pull.String())
	}
	const most = 2
	parts = append(parts, waits[:min(len(waits), most)]...)
	if len(waits) > most {
		parts = append(parts, fmt.Sprintf("and for %s more", human.Instances(len(waits)-most)))
	}
	return strings.Join(parts, ", ")
}

// pullProgress adds up the image pulls of all cells. Instances on the same cell share
// one pull.
func pullProgress(s app.Status) (app.PullProgress, bool) {
	byCell := map[string]app.PullProgress{}
	for _, in := range s.Instances {
		if in.Pull == nil {
			continue
		}
		p := byCell[in.Cell]
		byCell[in.Cell] = app.PullProgress{Done: max(p.Done, in.Pull.Done), Total: max(p.Total, in.Pull.Total)}
	}

	var all app.PullProgress
	for _, p := range byCell {
		all.Done += p.Done
		all.Total += p.Total
	}
	return all, len(byCell) > 0
}
