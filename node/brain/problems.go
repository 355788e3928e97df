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
func (b *brain) allLeftOut() []string { return slices.Concat(b.leftOut, b.ingress.LeftOut()) }

// leaveOut records settings or records that can't be used. err may be nil, or several errors joined.
func (b *brain) leaveOut(err error) {
	if err != nil {
		b.leftOut = append(b.leftOut, strings.Split(err.Error(), "\n")...)
	}
}

// Problems implements server.Doctor.
func (p doctorAPI) Problems() []app.Problem {
	return append(p.b.nodeProblems(), p.b.sched.Problems()...)
}

// nodeProblems returns the work that keeps failing on the brain and the cells, and has no events of another kind.
func (b *brain) nodeProblems() []app.Problem {
	now := time.Now()
	all := slices.Concat(b.failures.Problems(now), b.ingress.Problems(), b.sched.CellProblems())
	for _, d := range b.drains.LogDrains() {
		if p, failing := d.Failure(now); failing {
			all = append(all, p)
		}
	}
	return all
}

// reportProblems emits an event for each new problem, and for each setting or record that is left out, until ctx is done.
func (b *brain) reportProblems(ctx context.Context) error {
	var leftOut []string
	var problems []app.Problem
	for more := true; more; more = backoff.Sleep(ctx, problemsInterval) {
		leftOutBefore, problemsBefore := leftOut, problems
		leftOut, problems = b.allLeftOut(), b.nodeProblems()
		for _, p := range leftOut {
			if !slices.Contains(leftOutBefore, p) {
				b.log.Warn("a setting or record is left out", "err", p)
				b.journal.Emit(app.Event{Kind: app.EventBrainWarning, Message: p})
			}
		}
		for _, p := range problems {
			if !slices.ContainsFunc(problemsBefore, p.Is) {
				b.journal.Emit(p.Event())
			}
		}
	}
	return nil
}

// checkLeftOut returns a finding for each setting or record that is left out.
func (b *brain) checkLeftOut() []app.Finding {
	const check = "settings and records"
	var all []app.Finding
	for _, p := range b.allLeftOut() {
		all = append(all, app.Finding{Check: check, State: app.FindingWarning,
			Message: p + "; everything else is used without it", Fix: "repair it, or delete it if it isn't needed"})
	}
	if len(all) == 0 {
		return []app.Finding{{Check: check, State: app.FindingOK, Message: "all can be used"}}
	}
	return all
}
