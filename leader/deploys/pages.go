package deploys

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/probe"
)

// Before its first change, a release notes which pages of its apps work. It doesn't end until each of them works again, or has
// turned out to be broken.

// A check that takes longer than quietCheckTime says what it's waiting for.
const (
	quietCheckTime   = 3 * time.Second
	waitingForRoutes = "Waiting until all routes that answered before answer again…"
)

func (r *Runner) prober() probe.Prober {
	return probe.Prober{
		Status: func(_ context.Context, name string) (app.Status, error) { return r.cfg.Apps.Status(name) },
		Open: func(ctx context.Context, in app.Instance, request sessions.Request) (sessions.Conn, error) {
			return r.cfg.OpenSession(ctx, sessions.Spec{Target: in, Request: request, NoEvents: true})
		},
		OpenRequests: r.cfg.OpenRequests,
	}
}

// notePages records the pages of a release that work. A migration can also break an app that doesn't change.
func (r *Runner) notePages(ctx context.Context, l *runningRelease) {
	if len(l.content().journal.apps()) > 0 { // its client has repeated a request
		return
	}

	// An app that is removed may leave its routes to another one.
	rec := l.record()
	removed := slices.DeleteFunc(slices.Clone(rec.Apps), func(name string) bool { return slices.Contains(rec.Planned, name) })
	pages := r.prober().Working(ctx, slices.Concat(rec.Members, removed))
	skipped := withoutRequested(r.prober().Pages(ctx, rec.Members), pages)
	l.edit(func(rec *record) {
		rec.Pages = pages
		l.skippedPages = skipped
	})
}

// withoutRequested returns the HTTP routes among all for which checked has no request.
func withoutRequested(all, checked []probe.Page) []probe.Page {
	return slices.DeleteFunc(all, func(p probe.Page) bool {
		return p.OnlyPort || slices.ContainsFunc(checked, func(other probe.Page) bool { return other.Is(p) && !other.OnlyPort })
	})
}

// rulesFor returns the rules for the pages of a release.
func (r *Runner) rulesFor(rec record) probe.Rules {
	rec.Revisions = map[string]uint64{}
	for _, name := range rec.Apps {
		if a := r.appNow(name); a != nil {
			rec.Revisions[name] = a.Revision
		}
	}

	outages := outageWatch{release: rec, status: r.cfg.Apps.Status}
	isDown := func(name string) bool { return outages.isDown(name) && !r.isMigration(name) }
	return probe.Rules{IsExcused: func(name string) bool { return slices.ContainsFunc(outages.dependencies(name), isDown) }}
}

// isMigration reports whether another app waits until the one with this name has completed.
func (r *Runner) isMigration(name string) bool {
	var all []app.App
	for _, other := range r.cfg.Scheduler.AppNames(app.ProjectOf(name)) {
		if a := r.appNow(other); a != nil {
			all = append(all, *a)
		}
	}
	a := r.appNow(name)
	return a != nil && a.IsOneShot(all)
}

// verify waits until the pages of a release that has made its changes work again, and returns an error if one doesn't.
func (r *Runner) verify(l *runningRelease) (failure error) {
	rec := l.record()
	pages := r.prober().Successors(l.ctx, rec.Pages, rec.Members)
	r.reportOtherPages(l, rec, pages)
	r.reportCrashes(l, rec)

	// An execution tells its command by itself.
	x := l.executing()
	notice := time.AfterFunc(quietCheckTime, func() {
		if x == nil {
			l.printf(waitingForRoutes)
		}
	})
	results := r.prober().Verify(l.ctx, pages, r.rulesFor(rec))
	notice.Stop()

	for _, result := range results {
		if result.Verdict == probe.Unknown {
			failure = context.Cause(l.ctx)
			break
		}

		switch result.Verdict {
		case probe.Works:
			l.printf("Checked: %s.", result.Answer(result.Code))
		case probe.Broken:
			failure = errors.Join(failure, brokenError(result))
		}
	}

	// The next leader checks again.
	if failure == nil {
		failure = r.awaitCrashedApps(l)
	}
	if failure == nil || r.term.Err() != nil {
		return failure
	}

	l.edit(func(rec *record) {
		rec.IsFinal = false
		rec.Unattended = rec.Unattended || (x != nil && !x.isWatched())
	})
	return failure
}

// isDeployOnBrain reports whether a release comes from 'ltc deploy', Git or the dashboard.
func isDeployOnBrain(rec record) bool { return rec.Trigger.BringsSource() && !rec.Trigger.IsLocal() }

// reportOtherPages warns of errors in the pages that are new, or didn't work before a release. They don't fail it, because there is no
// better version to go back to, and the app may need to run before it can be set up.
func (r *Runner) reportOtherPages(l *runningRelease, rec record, checked []probe.Page) {
	var skipped []probe.Page
	l.edit(func(*record) { skipped = l.skippedPages })

	others := slices.Clone(skipped)
	if isDeployOnBrain(rec) { // like Docker's, 'compose up' doesn't wait for new apps to listen
		others = withoutRequested(r.prober().Pages(l.ctx, rec.Members), checked)
	}

	for _, result := range r.prober().Glance(l.ctx, others) {
		switch {
		case result.Code >= http.StatusInternalServerError:
			l.printf("warning: %s. It may lack a variable, a database or a migration: 'ltc logs %s' shows its output",
				result.Answer(result.Code), result.App)
		case result.Verdict == probe.Works && slices.ContainsFunc(skipped, result.Is):
			l.printf("Checked: %s.", result.Answer(result.Code))
		case slices.ContainsFunc(skipped, result.Is):
			l.printf("Not checked: %s, because it didn't work before the release.", result.Page)
		}
	}
}

// reportCrashes warns of apps that a release has changed, and that have crashed since they first came up. That only fails the release
// if there is a version to go back to: see awaitCrashedApps.
func (r *Runner) reportCrashes(l *runningRelease, rec record) {
	if !isDeployOnBrain(rec) {
		return
	}

	for _, name := range rec.Apps {
		s, _ := r.cfg.Apps.Status(name) // a removed app has no instances
		if slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.IsCurrent(s.App) && in.Crashes > 0 }) {
			l.printf("warning: %s has crashed since it started: 'ltc logs %[1]s' shows why", name)
		}
	}
}

func brokenError(result probe.Result) error {
	// A maintenance page is as unavailable as an app that is overloaded.
	if result.Code == 0 || result.Code == http.StatusServiceUnavailable {
		return fmt.Errorf("%w; 'ltc logs %s' shows its output, and if that's intended, set no_implied_checks (see docs/guides/checks.md)",
			result.Err(), result.App)
	}
	return fmt.Errorf("%w; 'ltc logs %s' shows its output", result.Err(), result.App)
}

// withBrokenPages checks the pages of a release that was undone, and adds those that are still broken to its error.
func (r *Runner) withBrokenPages(l *runningRelease, failure error) error {
	for _, result := range r.prober().Ask(r.term, l.record().Pages) {
		switch {
		case result.Verdict == probe.Works:
			l.printf("Checked: the former version of %s.", result.Answer(result.Code))
		case result.Code == 0:
			l.printf("Not checked: %s, because it gives no answer yet.", result.Page)
		default:
			failure = fmt.Errorf("%w\nThe former version of %s, too. Its data may have changed, or something that it needs",
				failure, result.Answer(result.Code))
		}
	}
	return failure
}

// reportPages says how the pages of a rollback answer. An error doesn't undo it, because the user has asked for that version.
func (r *Runner) reportPages(ctx context.Context, l *runningRelease) {
	rec := l.record()
	rules := r.rulesFor(rec)
	rules.OnlyReports = true
	for _, result := range r.prober().Verify(ctx, r.prober().Pages(ctx, rec.Members), rules) {
		switch {
		case result.Verdict == probe.Works:
			l.printf("Checked: %s.", result.Answer(result.Code))
		case result.Code != 0:
			l.printf("warning: %s: 'ltc logs %s' shows its output", result.Answer(result.Code), result.App)
		}
	}
}
