package deploys

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/app/appdiff"
	"lattice/internal/table"
	"lattice/operations"
)

// This file makes a release of each change that somebody makes to a single app, as with 'ltc update', the dashboard or cf. Such a
// release is recorded after its change, and only watches the rollout. It belongs to no source, so other releases treat its changes as
// settings that were made by hand.

// An appEdit is a request that changes a single app.
type appEdit struct {
	name   string
	verb   string // for the subject of the release
	change func() (app.App, error)

	neverWaits bool // it is urgent, or changes nothing
	isVerified bool // it makes a new version or moves a route, which must not break a page
}

// movesRoute reports whether a change gives a route or a published port of an app another container port.
func movesRoute(before, after app.App) bool {
	after.AppStatus = before.AppStatus
	return slices.ContainsFunc(app.RoutedPorts(before, after, cmp.Or(before.Ports...)), func(p app.RoutedPort) bool { return p.From != p.To })
}

// isByHand reports whether a request is a user's own, rather than a part of a deploy or of other work.
func isByHand(ctx context.Context) bool {
	if server.IsInternal(ctx) || operations.FromContext(ctx) != nil {
		return false
	}
	key := app.ReleaseKeyFromContext(ctx)
	return key == "" || app.IsEditKey(key)
}

// editApp makes a change with the project's claim, and records it. Without a reservation, the change is refused while another operation
// changes the project, because the request would go stale in the queue.
func (r *Runner) editApp(ctx context.Context, e appEdit) (app.App, error) {
	l, err := r.claimEdit(ctx, e)
	if err != nil {
		return app.App{}, err
	}

	if e.isVerified {
		r.notePages(ctx, l)
	}

	changed := entry{subject: subject{ofApp, e.name}, Grants: r.grantsFor(l.rec.Release)}
	changed.Before = r.read(l.rec.Project, changed.subject)
	a, err := e.change()
	if err != nil {
		_ = l.op.End(nil) // it has no record
		return a, err
	}

	changed.After = &state{App: new(a)}
	if err := r.recordEdit(l, changed); err != nil && r.term.Err() == nil { // the app has changed all the same
		r.cfg.Log.Warn("can't record the change of an app as a release", "app", e.name, "err", err)
	}
	return a, nil
}

// claimEdit returns the release for an edit, with the project's claim. The caller must launch it, or end its operation.
func (r *Runner) claimEdit(ctx context.Context, e appEdit) (*runningRelease, error) {
	who := app.PrincipalFromContext(ctx)
	name, _ := app.SplitName(e.name)
	d := newDeploy(Request{
		Project: app.ProjectOf(e.name),
		Name:    name,
		User:    who.Name,
		UserID:  who.ID,
		Trigger: app.TriggerEdit,
		Subject: e.verb + " " + e.name,
	})
	d.ByHand = true
	d.State = app.ReleaseRunning
	d.Apps = []string{e.name}

	rec := record{Release: d, Members: d.Apps}
	if e.neverWaits || r.isReserved(app.ReleaseID(ctx, d.Project)) {
		return r.newLive(rec)
	}
	return r.newClaimed(ctx, rec)
}

// recordEdit stores the release l with its only change, unless that makes no difference. If the change has begun a rollout, or has
// pages to check, the release ends in the background.
func (r *Runner) recordEdit(l *runningRelease, e entry) error {
	before := e.Before.App
	after := e.After.App
	if before != nil && before.Revision == after.Revision && len(appdiff.Diff(*before, *after)) == 0 {
		return l.op.End(nil)
	}

	l.journal = journal{e}
	l.printf("%s is at revision %d: 'ltc app revisions %[1]s' shows what has changed.", e.Name, after.Revision)
	rows := table.Batch{contentKind + l.rec.ID + "/" + entryRow + "0": encode(e)}

	hasRollout := after.Rollout != nil && !after.Rollout.Ended() && before != nil && before.Revision != after.Revision
	if hasRollout || len(l.rec.Pages) > 0 {
		return r.goLive(l, func(l *runningRelease) error {
			l.recordMu.Lock()
			defer l.recordMu.Unlock()
			return r.save(&l.rec, &l.output, rows)
		}, r.watchEdit)
	}

	rec := l.rec
	rec.State = app.ReleaseSucceeded
	rec.EndedAt = time.Now().UTC()
	c := r.resolve(&rec, l.content())
	rec.Bytes = c.addTo(rows, rec.ID) + len(encode(c.journal)) + len(encode(rec))
	return l.op.End(r.save(&rec, &l.output, rows))
}

// watchEdit ends the release of an edit with its rollout. A rollout that fails goes back by itself, so only a cancellation, a
// broken page or a moved route needs an undo.
func (r *Runner) watchEdit(ctx context.Context, l *runningRelease) {
	l.endTurn() // a canary may wait for days

	err := r.awaitVerdict(ctx, l.seal())
	hasMovedRoute := slices.ContainsFunc(l.seal().apps(), func(e entry) bool {
		return e.Before.App != nil && e.After != nil && movesRoute(*e.Before.App, *e.After.App)
	})
	if err != nil && (ctx.Err() != nil || hasMovedRoute) {
		r.fail(l, err)
		return
	}
	if err == nil && slices.ContainsFunc(l.seal().apps(), r.wasSuperseded) {
		err = errSuperseded
	}
	if err != nil {
		r.finish(l, err)
		return
	}
	r.conclude(l, nil)
}

var errSuperseded = errors.New("the app was changed again before this version had been rolled out")

// wasSuperseded reports whether the rollout of an entry's revision has given way to another one before its end.
func (r *Runner) wasSuperseded(e entry) bool {
	written := e.written(state{}).App
	now := r.appNow(e.Name)
	if written == nil || now == nil || now.Rollout == nil {
		return false
	}
	return now.Rollout.From < written.Revision && written.Revision < now.Rollout.To
}

// editedApp returns the app of a release that was made by hand, as the release has left it, or nothing if it's gone.
func (r *Runner) editedApp(name string, j journal) []app.App {
	left := r.read("", subject{ofApp, name})
	if i := j.index(subject{ofApp, name}); i >= 0 { // it may have changed again during the rollout
		left = j[i].written(left)
	}
	if left.App == nil {
		return nil
	}
	return []app.App{*left.App}
}

// laterChanges returns the entries with which releases after target, which was made by hand, have changed its app, newest first.
func (r *Runner) laterChanges(target record, newestFirst []record) (later journal, err error) {
	name := target.Members[0]
	if now := r.appNow(name); now != nil && now.IsDatabase() { // its upgrades are in no journal
		return nil, app.Invalid("%s is a database, whose data may need its current version: use 'ltc rollback %[1]s' instead", name)
	}

	for _, rec := range newestFirst {
		if rec.Number <= target.Number || !slices.Contains(rec.Apps, name) {
			continue
		}
		if !rec.Ended() {
			return nil, errBusy(rec.Project, rec.ID)
		}

		c, err := r.contentOf(rec.ID)
		if err != nil {
			return nil, err
		}
		if i := c.journal.index(subject{ofApp, name}); i >= 0 {
			later = append(later, c.journal[i])
		}
	}
	return later, nil
}
