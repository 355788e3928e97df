package alertrules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/diagnose/doctor"
	"lattice/diagnose/explain"
)

// How long the condition of a failover lasts: longer than the alert about the lost machine can take.
const (
	leaderFailoverTime = 70 * time.Second
	volumeFailoverTime = 2 * time.Minute
)

// A machine records a machine whose cell or brain is in trouble, and the consequences.
type machine struct {
	name        string
	cell, brain bool       // which of them are lost
	away        bool       // the machine is lost, or the cell doesn't respond
	open        *app.Alert // the machine's open alert, if any
	fenced      bool       // a volume is about to fail over
	causes      []string
	down        map[string][]string // apps by project
}

func machineAlertID(name string) string { return "machine/" + name }

func (m *machine) id() string { return machineAlertID(m.name) }
func (m *machine) lost() bool { return m.cell || m.brain }

// isNamedIn reports whether the name of m is a word of text.
func (m *machine) isNamedIn(text string) bool {
	return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(` ,:;"'()`, r) }), m.name)
}

// machine returns the machine with a name, or nil if nothing is wrong with it.
func (d *detector) machine(name string) *machine {
	return d.firstMachine(func(m *machine) bool { return m.name == name })
}

func (d *detector) firstMachine(matches func(*machine) bool) *machine {
	if i := slices.IndexFunc(d.machines, matches); i >= 0 {
		return d.machines[i]
	}
	return nil
}

// since returns when m was lost, as far as that is known.
func (d *detector) since(m *machine) time.Time {
	if m.open != nil {
		return m.open.Since
	}
	return d.Now
}

func (d *detector) findMachines() {
	get := func(name string) *machine {
		if d.machine(name) == nil {
			d.machines = append(d.machines, &machine{name: name, down: map[string][]string{}})
		}
		return d.machine(name)
	}

	for _, c := range d.Cells {
		if c.State == app.CellAlive || c.Draining { // a drained cell may be switched off
			continue
		}
		m := get(c.ID)
		m.away = true
		m.cell = c.State == app.CellDead
		if m.cell {
			m.causes = append(m.causes, explain.Cell(d.facts, c, nil).Summary)
		}
	}

	for _, b := range d.Brains {
		if !b.Healthy {
			m := get(b.Name)
			m.away = true
			m.brain = true
			m.causes = append(m.causes, "its brain is not healthy: "+b.Problem)
			if risk := app.BrainsAtRisk(d.Brains); risk != "" {
				m.causes = append(m.causes, risk)
			}
		}
	}

	for _, a := range d.Open {
		if a.ID == machineAlertID(a.Subject) {
			get(a.Subject).open = &a
		}
	}
}

// machineConditions returns a condition for each machine that is away, and for each project whose apps are down as a
// result.
func (d *detector) machineConditions() (all []Condition) {
	for _, m := range d.machines {
		if !m.away {
			continue
		}

		c := Condition{
			Hold:     usualHold,
			Doubtful: !m.lost(),
			Alert: app.Alert{
				ID:      m.id(),
				Rule:    app.AlertMachineLost,
				Subject: m.name,
				Summary: "cell " + m.name + " is lost",
				Command: program + " explain " + m.name,
				Advice:  fmt.Sprintf("This shows what has happened. If it's gone for good, run 'ltc cell remove %s'.", m.name),
			},
		}
		if m.brain {
			c.Summary = "brain " + m.name + " is lost"
			c.Advice = fmt.Sprintf("This shows what has happened. If it's gone for good, run 'ltc brain remove %s'.", m.name)
		}
		if m.brain && m.cell {
			c.Summary = "machine " + m.name + " is lost, with its brain and its cell"
		}
		if m.fenced { // the message should say how that has ended
			c.Hold = longHold
		}

		var down []string
		var parts []Condition
		for _, project := range slices.Sorted(maps.Keys(m.down)) {
			apps := m.down[project]
			down = append(down, apps...)
			parts = append(parts, Condition{
				Hold:     usualHold,
				Doubtful: c.Doubtful,
				Alert: app.Alert{
					ID:      m.id() + "/" + project,
					Rule:    app.AlertAppDown,
					Subject: apps[0],
					Project: project,
					PartOf:  m.id(),
					Summary: areDown(apps),
					Cause:   c.Summary,
					Command: program + " explain " + apps[0],
					Advice:  "This shows what it's waiting for, and how to fix it.",
				},
			})
		}

		if len(down) > 0 {
			m.causes = append(m.causes, areDown(down)+" because of it")
		}
		c.Cause = strings.Join(m.causes, "\n")
		all = append(append(all, c), parts...)
	}

	return all
}

func areDown(apps []string) string {
	if len(apps) == 1 {
		return apps[0] + " is down"
	}
	return doctor.JoinSome(apps) + " are down"
}

func (d *detector) checkFailovers() {
	if d.FormerLeader != "" && d.FormerLeader != d.Leader {
		c := Condition{
			Hold: usualHold,
			Alert: app.Alert{
				ID:      "failover/leader",
				Subject: d.FormerLeader,
				Summary: "failover: " + d.Leader + " is the leader now",
				Since:   d.LeadsSince,
				Cause:   fmt.Sprintf("the leader %s stopped responding, and %s took over in a failover", d.FormerLeader, d.Leader),
				Command: program + " brains",
				Advice:  "This shows the role and health of each brain.",
			},
		}
		d.addFailover(c, d.machine(d.FormerLeader), leaderFailoverTime)
	}

	for _, e := range slices.Backward(d.Events) {
		volume := e.Subject
		if volume == "" { // the event is from before an upgrade, and its alert has been sent
			continue
		}

		owner, _, _ := strings.Cut(volume, "/")
		c := about("failover", volume, app.AlertFailover, "failover: volume "+volume+" is on "+e.Cell+" now")
		c.Project = app.ProjectOf(cmp.Or(e.App, owner))
		c.Since = e.At
		c.Hold = 0
		c.Cause = e.Message
		c.Command = program + " volumes"
		c.Advice = "This shows where the volumes and their copies are."
		d.addFailover(c, d.machine(e.FormerCell), volumeFailoverTime)
	}
}

// addFailover adds a failover away from the machine m, which is nil if that is back already.
func (d *detector) addFailover(c Condition, m *machine, lasts time.Duration) {
	c.Rule = app.AlertFailover
	recent := d.Now.Sub(c.Since) < lasts
	if m != nil {
		c.PartOf = m.id()
		c.Hold = 0
		if (m.open == nil && recent) || c.Since.After(d.since(m).Add(-usualHold)) { // not one of an earlier absence
			m.causes = append(m.causes, c.Cause)
		}
	}

	if recent {
		d.add(c)
	}
}

// checkHosts adds the disks, memory and certificates of the machines.
func (d *detector) checkHosts() {
	add := func(name string, f app.Finding) {
		c := Condition{Hold: usualHold, Alert: app.Alert{ID: string(f.Rule) + "/" + name, Subject: name, Cell: name}}
		switch f.Rule {
		case app.AlertDisk:
			c.Summary = "the disk of " + name + " is nearly full"
			if d.hasFullDisk(name) {
				c.Summary = "the disk of " + name + " is full"
			}
		case app.AlertDiskFailed:
			c.Summary = "the disk of " + name + " can't be written to"
			c.Hold = briefHold // the cell has waited already
		case app.AlertMemory:
			c.Summary = "the memory of " + name + " is nearly full"
			c.Hold = longHold
		default:
			c.ID = string(f.Rule) + "/" + f.Check
			c.Summary = "the " + f.Check + " needs attention"
		}
		d.addFinding(c, f)
	}

	for _, c := range d.Cells {
		if c.State == app.CellAlive && c.HostStatus != nil {
			for _, f := range doctor.CellHost(c, d.Now) {
				add(c.ID, f)
			}
		}
	}

	for _, brain := range slices.Sorted(maps.Keys(d.Findings)) {
		for _, f := range d.Findings[brain] {
			add(brain, f)
		}
	}
}

// checkDisconnected adds the cells that are alive but don't reach the leader. Their apps keep running, so they aren't away.
func (d *detector) checkDisconnected() {
	for _, c := range d.Cells {
		if !c.IsDisconnected() {
			continue
		}

		d.add(Condition{
			Hold: usualHold,
			Alert: app.Alert{
				ID:      "disconnected/" + c.ID,
				Rule:    app.AlertMachineLost,
				Subject: c.ID,
				Summary: "cell " + c.ID + " is disconnected",
				Since:   c.DisconnectedSince,
				Cause:   explain.Cell(d.facts, c, nil).Summary,
				Command: program + " explain " + c.ID,
				Advice:  "This shows what to check on its machine.",
			},
		})
	}
}

// checkShortages adds the cells that have run out of memory without an alert about an app. The cause may be in a fork, which withForks has.
func (d *detector) checkShortages(withForks Input) {
	for _, cell := range d.Cells {
		if cell.State != app.CellAlive || cell.HostStatus == nil {
			continue
		}

		at := cell.HostStatus.OutOfMemoryAt.Add(-time.Duration(cell.HostStatus.ClockSkew))
		if d.Now.Sub(at) < app.FailureWindow {
			d.add(Condition{
				Hold: briefHold,
				Alert: app.Alert{
					ID:      "shortage/" + cell.ID,
					Rule:    app.AlertOutOfMemory,
					Subject: cell.ID,
					Cell:    cell.ID,
					Since:   at,
					Summary: "cell " + cell.ID + " has run out of memory",
					Cause:   withForks.causeOfShortage(cell.ID, at),
					Command: program + " app top --sort memory",
					Advice:  "This shows what uses the memory now. Give that a limit, or add a cell.",
				},
			})
		}
	}
}

// causeOfShortage says what has used up a cell's memory at a time, as far as that is known.
func (in Input) causeOfShortage(cell string, at time.Time) string {
	for _, st := range in.Apps {
		for _, x := range st.Instances {
			if x.Cell == cell && x.MemoryGrowth.At.Sub(at).Abs() < time.Minute {
				return fmt.Sprintf("%s %s", x.Name(), x.MemoryGrowth)
			}
		}
	}

	var tasks []string
	for _, t := range in.Tasks {
		wasRunning := t.StartedAt.Before(at) && (t.EndedAt.IsZero() || at.Sub(t.EndedAt) < time.Minute)
		if last := t.LastAttempt(); last != nil && last.Cell == cell && wasRunning {
			tasks = append(tasks, t.Name)
		}
	}
	if len(tasks) > 0 {
		return "no app had grown much, but these tasks were running there: " + doctor.JoinSome(tasks)
	}
	return "no app had grown much, so the cell is too small for its apps, or another program on its machine has taken the memory"
}

// hasFailedDisk reports whether a cell has an alert about its disk, which explains why copies from or to it are behind.
func (d *detector) hasFailedDisk(cell string) bool {
	return slices.ContainsFunc(d.found, func(c Condition) bool { return c.Rule == app.AlertDiskFailed && c.Cell == cell })
}

func (d *detector) hasFullDisk(cell string) bool {
	return slices.ContainsFunc(d.Cells, func(c app.Cell) bool { return c.ID == cell && c.DiskFault.Kind == app.DiskOutOfSpace })
}

func (d *detector) checkVolumes() {
	for _, v := range d.Volumes {
		key := v.VolumeKey.String()
		m := d.machine(v.Cell)
		if m != nil && v.Fence != 0 {
			m.fenced = true
		} else if m != nil && m.cell && v.Problem != "" && len(m.causes) < 8 {
			m.causes = append(m.causes, "volume "+key+": "+v.Problem)
		}

		unknown := v.CellUnavailable || (m != nil && m.away) || d.hasFailedDisk(v.Cell)
		copyAway := slices.ContainsFunc(v.Copies, func(cell string) bool { return d.machine(cell) != nil || d.hasFailedDisk(cell) })
		for _, f := range doctor.Volume(program, v, d.Now) {
			c := about(string(f.Rule), key, f.Rule, "volume "+key+" is nearly full")
			c.Project = app.ProjectOf(v.Owner())
			c.Doubtful = unknown
			if f.Rule == app.AlertCopyBehind {
				c.Summary = "a copy of volume " + key + " is behind"
				c.Doubtful = unknown || copyAway
				if d.hasFullDisk(v.Cell) { // then the copy's cell isn't to blame
					f.Fix = program + " explain " + v.Cell
				}
			}
			d.addFinding(c, f)
		}

		for _, a := range d.Open {
			if unknown && a.Subject == key && (a.Rule == app.AlertVolume || a.Rule == app.AlertCopyBehind) {
				d.add(Condition{Alert: a, Doubtful: true})
			}
		}
	}
}
