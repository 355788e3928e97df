// Package alertrules decides which problems in a cluster deserve an alert. The package runs no checks, but takes the
// findings of package doctor and the diagnoses of package explain, and folds the consequences of a lost machine into a
// single alert.
//
// Start reading at Detect, which is a pure function of an Input.
package alertrules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/diagnose/doctor"
	"lattice/diagnose/explain"
)

// How long something must last before it's an alert.
const (
	briefHold   = 5 * time.Second  // 'ltc run --rm' deletes its task sooner
	usualHold   = 20 * time.Second // longer than a restart of Lattice or of an app
	longHold    = time.Minute      // for conditions that are often just slowness
	problemHold = 2 * time.Minute  // background work counts as failing for a minute after its last failure
	stuckHold   = 5 * time.Minute  // for an app that is neither running nor failing
)

const (
	program       = "ltc"
	openFor       = 24 * time.Hour // after something has failed once
	maxCauseBytes = 1500
)

// Input is the state of a cluster.
type Input struct {
	Now      time.Time
	Cells    []app.Cell // cells that have joined and are gone are included as dead
	Brains   []app.Brain
	Apps     []app.Status
	Tasks    []app.Task // the newest first
	Volumes  []app.VolumeStatus
	Releases []app.Release // the newest first
	Problems []app.Problem
	Findings map[string][]app.Finding // findings about each brain's machine, and for the leader also the cluster's certificates
	Events   []app.Event              // the latest of the kind app.EventVolumeFailedOver

	Requests map[string][]app.RequestCount // as in explain.Input; only needed for apps with failed requests

	Leader       string    // the leader's name
	FormerLeader string    // the previous leader, unless that brain shut down cleanly
	LeadsSince   time.Time // the beginning of the leader's term

	Open []app.Alert // the alerts that are open now

	Forks doctor.Forks // nothing in these projects raises an alert
}

func (in Input) withoutForks() Input {
	in.Apps = doctor.Without(in.Apps, in.Forks.HasApp)
	in.Volumes = doctor.Without(in.Volumes, in.Forks.HasVolume)
	in.Problems = doctor.Without(in.Problems, in.Forks.HasProblem)
	in.Tasks = doctor.Without(in.Tasks, func(t app.Task) bool { return in.Forks.Has(t.Name) })
	in.Releases = doctor.Without(in.Releases, func(d app.Release) bool { return in.Forks[d.Project] })
	return in
}

// A Condition is a current problem that becomes an alert after lasting for Hold. Since is zero if unknown.
type Condition struct {
	app.Alert
	Hold time.Duration // how long the problem must last

	// Doubtful means that the problem may or may not exist. An open alert stays open, but no new alert begins.
	Doubtful bool

	// Occurrence distinguishes failures with the same ID, such as the failures of two commits. Each gets a separate
	// alert.
	Occurrence string
}

// A detector is the state of Detect.
type detector struct {
	Input
	facts    explain.Input
	machines []*machine // that are lost or in doubt, or have an open alert
	found    []Condition
}

// Detect returns the current problems of a cluster, with lost machines first. No two results have the same ID.
func Detect(in Input) []Condition {
	withForks := in
	in = in.withoutForks()
	d := &detector{Input: in, facts: explain.Input{Program: program, Now: in.Now, Cells: in.Cells, Brains: in.Brains, Volumes: in.Volumes}}
	d.findMachines()
	d.checkApps()
	d.checkServing()
	d.checkFailovers()
	d.checkHosts()
	d.checkDisconnected()
	d.checkShortages(withForks)
	d.checkVolumes()
	d.checkTasks()
	d.checkDeploys()
	d.checkProblems()
	d.keepUnreported()
	seen := map[string]bool{}

	all := slices.DeleteFunc(append(d.machineConditions(), d.found...), func(c Condition) bool {
		again := seen[c.ID]
		seen[c.ID] = true
		return again || (!c.Expires.IsZero() && !in.Now.Before(c.Expires))
	})
	for i, c := range all {
		if len(c.Cause) > maxCauseBytes {
			all[i].Cause = strings.ToValidUTF8(c.Cause[:maxCauseBytes], "") + "…"
		}
	}
	return all
}

func (d *detector) add(c Condition) { d.found = append(d.found, c) }

// isOpen reports whether the alert with an ID is open.
func (d *detector) isOpen(id string) bool {
	return slices.ContainsFunc(d.Open, func(a app.Alert) bool { return a.ID == id })
}

// about returns a condition about an app, or anything else with a unique name. kind is the first part of its ID.
func about(kind, name string, rule app.AlertRule, summary string) Condition {
	return Condition{
		Hold: usualHold,
		Alert: app.Alert{
			ID:      kind + "/" + name,
			Rule:    rule,
			Subject: name,
			Project: app.ProjectOf(name),
			Summary: summary,
		},
	}
}

// once returns c for something that has happened at a certain time.
func (c Condition) once(at time.Time) Condition {
	c.Since = at
	c.Expires = at.Add(openFor)
	c.Hold = 0
	c.Occurrence = fmt.Sprint(at.UnixMilli())
	return c
}

// explainedBy returns c with the diagnosis of 'ltc explain'. Only a suggestion to read the logs is adopted: the others
// change something, and need a decision.
func (c Condition) explainedBy(e explain.Explanation) Condition {
	c.Cause = e.Summary
	c.Command = program + " explain " + c.Subject
	c.Advice = "This shows what happened, and how to fix it."
	for _, next := range e.Suggestions {
		if strings.HasPrefix(next.Command, program+" logs ") {
			c.Command, c.Advice = next.Command, fmt.Sprintf("This %s. '%s' says more.", next.Effect, c.Command)
			break
		}
	}
	return c
}

// addFinding adds c with the text of a finding of 'ltc doctor', if that calls for an alert.
func (d *detector) addFinding(c Condition, f app.Finding) {
	if f.Rule == "" {
		return
	}

	c.Rule = f.Rule
	c.Cause = f.Message
	c.Command = f.Fix
	if !strings.HasPrefix(f.Fix, program+" ") {
		c.Command = program + " doctor"
		c.Advice = sentence(f.Fix)
	}
	d.add(c)
}

// sentence begins a text with a capital letter, and ends it with a period.
func sentence(text string) string {
	if text != "" && text[0] >= 'a' && text[0] <= 'z' {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return text + "."
}

func (d *detector) checkProblems() {
	for _, p := range d.Problems {
		c := Condition{
			Hold: briefHold,
			Alert: app.Alert{
				ID:      "problem/" + strings.Join(slices.Concat([]string{p.Cell, p.What}, p.Apps), "/"),
				Rule:    cmp.Or(p.Rule, app.AlertBackground),
				Subject: cmp.Or(p.Cell, "brain"),
				Project: p.Project,
				Cell:    p.Cell,
				Since:   p.Since,
				Summary: "Lattice " + p.What,
				Problem: p.What,
				Cause:   p.Error,
				Command: program + " doctor",
				Advice:  sentence(p.Advice),
			},
		}
		if p.Cell != "" {
			c.Cause = p.String()
		}
		if len(p.Apps) > 0 {
			c.Subject = p.Apps[0]
		}
		if p.Command != "" {
			c.Command = program + " " + p.Command
			c.Advice = "This " + p.Advice + "."
		}

		switch c.Rule {
		case app.AlertDisk, app.AlertMemory: // of a standby, and among its Findings
			continue
		case app.AlertBackground:
			c.Hold = problemHold
		case app.AlertCertificate: // every router reports it
			c.ID = "problem/" + p.What + "/" + p.Project
			c.Hold = usualHold
		case app.AlertDeploy:
			c.Hold = longHold
		}

		if m := d.firstMachine(func(m *machine) bool { return m.isNamedIn(p.Error) }); m != nil { // an alert only if it outlasts the machine's
			c.Doubtful = true
			if c.Rule == app.AlertBackup && len(m.causes) < 8 {
				m.causes = append(m.causes, c.Summary)
			}
		}
		if c.Rule == app.AlertBackground && d.firstMachine(func(m *machine) bool { return m.away && d.Now.Sub(d.since(m)) < stuckHold }) != nil {
			c.Doubtful = true
		}
		d.add(c)
	}
}

// keepUnreported keeps the alerts open that a machine has reported, while it reports nothing.
func (d *detector) keepUnreported() {
	for _, a := range d.Open {
		if slices.ContainsFunc(d.Cells, func(c app.Cell) bool { return c.ID == a.Cell && (c.State != app.CellAlive || c.HostStatus == nil) }) ||
			slices.ContainsFunc(d.Brains, func(b app.Brain) bool { return b.Name == a.Cell && !b.Healthy && a.Rule != app.AlertCertificate }) {
			d.add(Condition{Alert: a, Doubtful: true})
		}
	}
}

// IsProblem reports whether the alert with the given ID is about background work. A new leader only learns of such a
// problem when the work fails again.
func IsProblem(id string) bool { return strings.HasPrefix(id, "problem/") }
