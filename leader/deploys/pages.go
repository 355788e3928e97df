package deploys

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/probe"
)

// Before its first change, a release notes which pages of its apps work. It only succeeds if none of them is broken afterwards. Pages
// that don't answer by then are left to the watch.

func (r *Runner) prober() probe.Prober {
	return probe.Prober{
		Status: func(_ context.Context, name string) (app.Status, error) { return r.cfg.Apps.Status(name) },
		Open: func(ctx context.Context, in app.Instance, request sessions.Request) (sessions.Conn, error) {
			return r.cfg.OpenSession(ctx, sessions.Spec{Target: in, Request: request, NoEvents: true})
		},
	}
}

// notePages records the pages of a release that work. A migration can also break an app that doesn't change.
func (r *Runner) notePages(ctx context.Context, l *runningRelease) {
	if len(l.content().journal.apps()) > 0 { // its client has repeated a request
		return
	}

	members := l.record().Members
	pages := r.prober().Working(ctx, members)
	skipped := slices.DeleteFunc(r.prober().Pages(ctx, members), func(p probe.Page) bool { return slices.Contains(pages, p) })
	l.edit(func(rec *record) {
		rec.Pages = pages
		l.skippedPages = skipped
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
	return probe.Rules{
		OpenRequests: r.cfg.OpenRequests,
		IsExcused:    func(name string) bool { return slices.ContainsFunc(outages.dependencies(name), isDown) },
	}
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

// verify returns an error if a release that has made its changes has broken a page.
func (r *Runner) verify(l *runningRelease) (failure error) {
	rec := l.record()
	pages := slices.DeleteFunc(slices.Clone(rec.Pages), func(p probe.Page) bool {
		a := r.appNow(p.App)
		return a == nil || a.DesiredInstances() == 0
	})

	r.reportOtherPages(l, rec)
	r.reportCrashes(l, rec)

	for _, result := range r.prober().Verify(l.ctx, pages, r.rulesFor(rec)) {
		if isCancelled := l.ctx.Err() != nil && r.term.Err() == nil; isCancelled && result.Verdict == probe.Unknown {
			failure = context.Cause(l.ctx)
			break
		}

		switch result.Verdict {
		case probe.Works:
			l.printf("Checked: %s.", result.Answer(result.Code))
		case probe.Overloaded:
			l.printf("warning: %s. That can be due to its visitors, so it isn't rolled back", result.Answer(result.Code))
		case probe.Broken:
			failure = errors.Join(failure, brokenError(result))
		case probe.Unknown:
			l.printf("Not checked yet: %s. The release is rolled back if that turns out to be broken in the next minute.", result.Page)
			l.edit(func(rec *record) { rec.HasUncheckedPages = true })
		}
	}
	if failure == nil {
		return nil
	}

	x := l.executing()
	l.edit(func(rec *record) {
		rec.IsFinal = false
		rec.Unattended = rec.Unattended || (x != nil && !x.isSeen)
	})
	return failure
}

// isDeployOnBrain reports whether a release comes from 'ltc deploy', Git or the dashboard.
func isDeployOnBrain(rec record) bool { return rec.Trigger.BringsSource() && !rec.Trigger.IsLocal() }

// reportOtherPages warns of errors in the pages that are new, or didn't work before a release. They don't fail it, because there is no
// better version to go back to, and the app may need to run before it can be set up.
func (r *Runner) reportOtherPages(l *runningRelease, rec record) {
	var skipped []probe.Page
	l.edit(func(*record) { skipped = l.skippedPages })

	others := slices.Clone(skipped)
	if isDeployOnBrain(rec) { // like Docker's, 'compose up' doesn't wait for new apps to listen
		others = slices.DeleteFunc(r.prober().Pages(l.ctx, rec.Members), func(p probe.Page) bool { return slices.Contains(rec.Pages, p) })
	}

	for _, result := range r.prober().Glance(l.ctx, others) {
		switch {
		case result.Code >= http.StatusInternalServerError:
			l.printf("warning: %s. It may lack a variable, a database or a migration: 'ltc logs %s' shows its output",
				result.Answer(result.Code), result.App)
		case result.Verdict == probe.Works && slices.Contains(skipped, result.Page):
			l.printf("Checked: %s.", result.Answer(result.Code))
		case slices.Contains(skipped, result.Page):
			l.printf("Not checked: %s, because it was asleep or didn't work before the release.", result.Page)
		}
	}
}

// reportCrashes warns of apps that a release has changed, and that have crashed since they first came up. A worker counts as up before it
// finds that it can't reach its queue.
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
	return fmt.Errorf("%w; 'ltc logs %s' shows its output", result.Err(), result.App)
}

// watchPages revokes a release that has succeeded if one of its pages turns out to be broken.
func (r *Runner) watchPages(rec record) {
	rules := r.rulesFor(rec)
	rules.Silence = watchTime
	for _, result := range r.prober().Verify(r.term, rec.Pages, rules) {
		a := r.appNow(result.App)
		revision, wasChanged := rec.Revisions[result.App]
		isReplaced := a == nil || (wasChanged && a.Revision != revision)
		if result.Verdict != probe.Broken || isReplaced {
			continue
		}

		err := r.revoke(rec.ID, "", brokenError(result))
		if err != nil && !errors.Is(err, app.ErrConflict) && r.term.Err() == nil {
			r.cfg.Log.Warn("can't roll back a release that has broken a page", "release", rec.ID, "err", err)
		}
		return
	}
}

// withBrokenPages checks the pages of a release that was undone, and adds those that are still broken to its error.
func (r *Runner) withBrokenPages(l *runningRelease, failure error) error {
	for _, page := range l.record().Pages {
		switch code := r.prober().RequestPage(r.term, page); {
		case code == 0:
			l.printf("Not checked: %s, because it gives no answer yet.", page)
		case code < http.StatusInternalServerError:
			l.printf("Checked: the former version of %s.", page.Answer(code))
		default:
			failure = fmt.Errorf("%w\nThe former version of %s, too. Its data may have changed, or something that it needs",
				failure, page.Answer(code))
		}
	}
	return failure
}

// reportPages says how the pages of a rollback answer. An error doesn't undo it, because the user has asked for that version.
func (r *Runner) reportPages(ctx context.Context, l *runningRelease) {
	rec := l.record()
	for _, result := range r.prober().Verify(ctx, r.prober().Pages(ctx, rec.Members), r.rulesFor(rec)) {
		switch {
		case result.Verdict == probe.Works:
			l.printf("Checked: %s.", result.Answer(result.Code))
		case result.Code != 0:
			l.printf("warning: %s: 'ltc logs %s' shows its output", result.Answer(result.Code), result.App)
		}
	}
}
