package alertrules

import (
	"cmp"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/diagnose/doctor"
	"lattice/diagnose/explain"
)

// maxFailedTasks is how many of a project's failed tasks have an alert.
const maxFailedTasks = 20

func (d *detector) checkApps() {
	var failing []Condition // Compose services, which may only miss another one
	for _, st := range d.Apps {
		if st.App.Origin.OneOff { // the user has already seen the outcome
			continue
		}

		d.checkRollout(st)
		name := st.App.Name
		for _, f := range doctor.AppLimits(program, st) {
			d.addFinding(about("limit/"+string(f.Rule), name, f.Rule, "the "+f.Check+" is nearly full"), f)
		}

		if message, command, ok := st.App.NewVersion(); ok {
			c := about("version", name, app.AlertNewVersion, "there is a new version for "+name)
			found := st.App.Following.Available
			c.Cause = message
			c.Command = program + " " + command
			c.Since = found.At
			c.Hold = 0
			c.Occurrence = found.Digest
			d.add(c)
		}

		c, ok := d.appCondition(st)
		if !ok {
			continue
		}

		if m := d.machineOf(st); m != nil && !d.isOpen(c.ID) { // otherwise it was in trouble before
			c.Doubtful = true
			if _, up := doctor.AppProblem(st, d.Now); up == 0 {
				m.down[c.Project] = append(m.down[c.Project], name)
			}
		} else if m != nil {
			c.Doubtful = true
		} else if st.App.Compose && !d.isOpen(c.ID) {
			failing = append(failing, c)
			continue
		}
		d.add(c)
	}

	for _, c := range failing {
		if m := d.firstMachine(func(m *machine) bool { return len(m.down[c.Project]) > 0 }); m != nil {
			c.Doubtful = true
			m.down[c.Project] = append(m.down[c.Project], c.Subject)
		}
		d.add(c)
	}
}

// appCondition returns the condition of an app that is down or in a crash loop.
func (d *detector) appCondition(st app.Status) (c Condition, ok bool) {
	has := func(matches func(app.Instance) bool) bool {
		return slices.ContainsFunc(st.Instances, func(in app.Instance) bool {
			return in.CountsFor(st.App) && matches(in)
		})
	}

	what, up := doctor.AppProblem(st, d.Now)
	loops := has(func(in app.Instance) bool { return in.KeepsCrashing(d.Now) })
	if st.App.DesiredInstances() == 0 || (up > 0 && !loops) {
		return c, false
	}

	e := explain.App(d.facts, st, explain.AnyInstance)
	name := st.App.Name
	if e.Healthy {
		return c, false
	}

	c = about("app", name, app.AlertAppDown, name+" is down").explainedBy(e)
	c.Since = st.App.CreatedAt
	for _, in := range st.Instances {
		if in.Since.After(c.Since) {
			c.Since = in.Since
		}
	}

	updating := st.App.Rollout != nil && st.App.Rollout.State == app.RolloutRunning // if that fails, there is a rollback
	switch {
	case loops:
		c.Rule = app.AlertCrashLoop
		c.Summary = name + " is in a crash loop"
		for _, in := range st.Instances {
			if in.KeepsCrashing(d.Now) && !in.CrashingSince.IsZero() && in.CrashingSince.Before(c.Since) {
				c.Since = in.CrashingSince
			}
		}
		c.Hold = 0
		c.Doubtful = updating && up > 0
		if updating {
			c.Hold = longHold
		}
	case has(func(in app.Instance) bool {
		return in.Pull != nil || in.PausedFor != "" || in.Cause == app.CauseAtWork || in.Cause == app.CauseTurn || in.Health == app.HealthStarting
	}):
		c.Doubtful = true
	case !updating && has(func(in app.Instance) bool { return in.Crashes > 0 && !in.Started() }): // each attempt may take long
	case what == "" || updating:
		c.Hold = stuckHold
	case has(func(in app.Instance) bool { return in.Unready && d.Now.Sub(in.Since) < longHold }):
		c.Hold = longHold
	}

	return c, true
}

// machineOf returns the machine whose absence explains the trouble of an app, or nil.
func (d *detector) machineOf(st app.Status) *machine {
	for _, in := range st.Instances {
		if m := d.machine(in.Cell); m != nil && m.away && d.cellIsAway(m.name) {
			return m
		}
		if in.State != app.Unclaimed {
			continue
		}

		explains := func(m *machine) bool { return d.cellIsAway(m.name) && m.away && st.App.CreatedAt.Before(d.since(m)) }
		named := d.firstMachine(func(m *machine) bool { return explains(m) && m.isNamedIn(in.Reason) })
		if m := cmp.Or(named, d.firstMachine(explains)); m != nil {
			return m
		}
	}

	return nil
}

// cellIsAway reports whether no cell with an ID responds. A brain's cell is left out of Cells once nothing depends on it.
func (d *detector) cellIsAway(id string) bool {
	return !slices.ContainsFunc(d.Cells, func(c app.Cell) bool { return c.ID == id && c.State == app.CellAlive })
}

// checkRollout adds the rollback of an update, unless that belongs to a deploy, which fails with it.
func (d *detector) checkRollout(st app.Status) {
	r := st.App.Rollout
	name := st.App.Name
	switch {
	case r == nil || r.State == app.RolloutDone:
	case r.State != app.RolloutFailed: // an earlier rollback is over when this one has succeeded
		d.add(Condition{Alert: app.Alert{ID: "rollback/" + name}, Doubtful: true})
	case !slices.ContainsFunc(d.Releases, func(of app.Release) bool {
		during := of.CreatedAt.Before(r.StartedAt) && (!of.Ended() || of.EndedAt.After(r.StartedAt))
		return of.Project == app.ProjectOf(name) && during &&
			(!of.Ended() || (of.State != app.ReleaseInterrupted && slices.Contains(of.Apps, name)))
	}):
		c := about("rollback", name, app.AlertRollback, "the update of "+name+" was rolled back").once(r.EndedAt)
		c.Cause = doctor.FailedUpdate(st.App)
		c.Command = program + " explain " + name
		c.Advice = "This shows what happened, and how to fix it."
		d.add(c)
	}
}

// checkTasks adds the tasks that have failed. Scheduled tasks are reported as problems instead, and builds and conversions fail a
// deploy or a user's command.
func (d *detector) checkTasks() {
	count := map[string]int{}
	for _, t := range d.Tasks {
		if t.Schedule != "" || t.Build != nil || t.Cancelled || t.App.IsHelper() {
			continue
		}

		c := about("task", t.Name, app.AlertTask, "task "+t.Name+" failed")
		if t.State != app.Completed { // the task may have replaced a failed task
			c.Doubtful = true
			d.add(c)
		}
		if t.State != app.Completed || !t.Failed {
			continue
		}

		c = c.once(t.EndedAt).explainedBy(explain.Task(d.facts, t))
		count[c.Project]++
		c.Hold = briefHold
		c.Doubtful = count[c.Project] > maxFailedTasks
		if t.ExpiresAt().Before(c.Expires) {
			c.Expires = t.ExpiresAt()
		}
		if m := d.machine(t.Cell()); m != nil && t.ExitCode == nil {
			c.PartOf = m.id()
			if len(m.causes) < 8 {
				m.causes = append(m.causes, c.Cause)
			}
		}
		d.add(c)
	}
}

// checkDeploys adds the deploys that have failed, until a later one succeeds.
func (d *detector) checkDeploys() {
	decided := map[string]bool{}
	for _, of := range d.Releases {
		id := of.Project + "/" + of.Name
		isCommand := of.Trigger.IsLocal() || of.Trigger == app.TriggerVariables
		wasSeen := of.State == app.ReleaseFailed && isCommand && !of.Unattended // by the user who ran the command
		hasFailed := of.State == app.ReleaseFailed || (of.State == app.ReleaseInterrupted && of.Unattended)
		if decided[id] || of.ProjectRemoved || wasSeen || (!hasFailed && of.State != app.ReleaseSucceeded) {
			continue
		}

		decided[id] = true
		if of.State == app.ReleaseSucceeded {
			continue
		}

		c := about("deploy", id, app.AlertDeploy, "the deploy of "+of.Name+" failed").once(of.EndedAt)
		c.Subject = of.Name
		c.Project = of.Project
		c.Cause = of.Error
		c.Occurrence = cmp.Or(of.Commit, of.ID)
		if of.Commit != "" {
			c.Cause = fmt.Sprintf("commit %s (%s): %s", app.ShortCommit(of.Commit), of.Subject, of.Error)
		}
		if of.Temporary && of.Trigger == app.TriggerGit { // it's tried again
			c.Hold = longHold
		}

		c.Command = program + " release show " + of.ID
		c.Advice = "This shows its output."
		d.add(c)
	}
}
