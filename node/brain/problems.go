package brain

import (
	"context"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// problemsInterval is how often the brain looks for new problems.
const problemsInterval = 5 * time.Second

// allLeftOut says which settings and records the brain leaves out because they can't be used, so that
// the others can, and why.
func (l *leader) allLeftOut() []string { return slices.Concat(l.leftOut, l.ingress.LeftOut()) }

// leaveOut records settings or records that can't be used. err may be nil, or several errors joined.
func (l *leader) leaveOut(err error) {
	if err != nil {
		l.leftOut = append(l.leftOut, strings.Split(err.Error(), "\n")...)
	}
}

// Problems implements server.Doctor.
func (p doctorAPI) Problems() []app.Problem {
	return slices.Concat(p.l.nodeProblems(), p.l.sched.Problems(), p.l.backups.PlanProblems())
}

// nodeProblems returns the work that keeps failing on the brains and the cells, and has no events of another kind.
func (l *leader) nodeProblems() []app.Problem {
	now := time.Now()
	all := slices.Concat(l.failures.Problems(now), l.ingress.Problems(), l.dns01Problems(), l.sched.CellProblems(), l.backups.Problems())
	all = append(all, l.followProblems(now)...)
	all = append(all, l.drills.Problems()...)
	all = append(all, l.databases.Problems(now)...)
	all = append(all, l.operations.Problems(now)...)
	all = append(all, l.alerts.Problems()...)
	all = append(all, l.failedLogins.Problems(now)...)
	all = append(all, l.repositories.Problems(now)...)
	brains, _ := l.quorum.Brains()

	for _, b := range brains {
		if reported, ok := l.standbyProblems.Load(b.Name); ok && b.Healthy {
			for _, p := range reported.([]app.Problem) {
				p.What = "brain " + b.Name + " " + p.What
				all = append(all, p)
			}
		}
	}

	for _, d := range l.drains.LogDrains() {
		if p, failing := d.Failure(now); failing {
			all = append(all, p)
		}
	}
	return all
}

// reportProblems emits an event for each new problem, and for each setting or record that is left out, until ctx is done.
func (l *leader) reportProblems(ctx context.Context) error {
	var leftOut []string
	var problems []app.Problem
	for more := true; more; more = backoff.Tick(ctx, problemsInterval) {
		leftOutBefore := leftOut
		problemsBefore := problems
		leftOut = l.allLeftOut()
		problems = l.nodeProblems()

		for _, p := range leftOut {
			if !slices.Contains(leftOutBefore, p) {
				l.log.Warn("a setting or record is left out", "err", p)
				l.journal.Emit(app.Event{Kind: app.EventBrainWarning, Message: p})
			}
		}

		for _, p := range problems {
			if !slices.ContainsFunc(problemsBefore, p.Is) {
				l.journal.Emit(p.Event())
			}
		}
	}

	return nil
}

// checkLeftOut returns a finding for each setting or record that is left out.
func (l *leader) checkLeftOut() []app.Finding {
	const check = "settings and records"
	var all []app.Finding
	for _, p := range l.allLeftOut() {
		all = append(all, app.Finding{
			Check:   check,
			State:   app.FindingWarning,
			Message: p + "; everything else is used without it",
			Fix:     "repair it, or delete it if it isn't needed",
		})
	}
	if len(all) == 0 {
		return []app.Finding{{Check: check, State: app.FindingOK, Message: "all can be used"}}
	}
	return all
}
