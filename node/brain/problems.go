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

// problems says which settings and records the brain leaves out because they can't be used, so that
// the others can, and why.
func (b *brain) problems() []string { return slices.Concat(b.leftOut, b.ingress.Problems()) }

// leaveOut records settings or records that can't be used. err may be nil, or several errors joined.
func (b *brain) leaveOut(err error) {
	if err != nil {
		b.leftOut = append(b.leftOut, strings.Split(err.Error(), "\n")...)
	}
}

// reportProblems emits an event for each new problem until ctx is done.
func (b *brain) reportProblems(ctx context.Context) error {
	var known []string
	for more := true; more; more = backoff.Sleep(ctx, problemsInterval) {
		now := b.problems()
		for _, p := range now {
			if !slices.Contains(known, p) {
				b.log.Warn("a setting or record is left out", "err", p)
				b.journal.Emit(app.Event{Kind: app.EventBrainWarning, Message: p})
			}
		}
		known = now
	}
	return nil
}

// checkProblems returns a finding for each problem.
func (b *brain) checkProblems() []app.Finding {
	const check = "settings and records"
	var all []app.Finding
	for _, p := range b.problems() {
		all = append(all, app.Finding{Check: check, State: app.FindingWarning,
			Message: p + "; everything else is used without it", Fix: "repair it, or delete it if it isn't needed"})
	}
	if len(all) == 0 {
		return []app.Finding{{Check: check, State: app.FindingOK, Message: "all can be used"}}
	}
	return all
}
