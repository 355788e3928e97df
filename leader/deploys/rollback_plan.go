package deploys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
)

// A rollback is the plan for going back to an earlier release. In its entries, Before is the state that was found, and
// After the state to restore.
type rollback struct {
	app.ProjectRollback
	target record
	undone []record // the later releases of the set, newest first
	source *app.ReleaseSource

	others  journal  // secrets, drains and tags
	apps    journal  // to create or change
	surplus []string // the apps that later releases have added
	notes   []string

	prepared []string // the apps for which mountsIntoChangedApp is true
	oneShots []string // the apps that stay at a later revision, so as not to run again
	jobs     []string // those among apps that go back without being run; see jobsOf

	snapshots []record // for RestoreData, see chooseSnapshots
	part      app.RestorePart
}

// chooseTarget returns the release with a number. For 0, that is the release before the last change of a source. A rollback
// counts as the release that it went to, so a second rollback goes further back.
func chooseTarget(project string, newestFirst []record, number int) (record, error) {
	advice := fmt.Sprintf("'ltc releases --project %s' lists the releases", project)
	good := slices.DeleteFunc(slices.Clone(newestFirst), func(rec record) bool {
		return rec.State != app.ReleaseSucceeded || len(rec.Members) == 0
	})

	if number != 0 {
		if i := slices.IndexFunc(good, func(rec record) bool { return rec.Number == number }); i >= 0 {
			return good[i], nil
		}
		return record{}, app.Invalid("the project %s has no successful release %d: %s", project, number, advice)
	}

	good = slices.DeleteFunc(good, func(rec record) bool { return rec.ByHand })
	if slices.ContainsFunc(good, func(rec record) bool { return rec.Name != good[0].Name }) {
		return record{}, app.Invalid("the project %s has several sources, so name the release to go back to: %s", project, advice)
	}

	hasPassedChange := false
	for _, rec := range good {
		switch {
		case number != 0 && rec.Number > number:
		case hasPassedChange:
			return rec, nil
		case rec.RollbackTo != 0:
			number = rec.RollbackTo
		default:
			hasPassedChange = len(rec.Apps) > 0
		}
	}

	if slices.ContainsFunc(newestFirst, func(rec record) bool { return rec.Number == 0 }) {
		advice = "deploys without a number aren't releases, so roll back each app with 'ltc rollback APP'"
	}
	return record{}, app.Invalid("the project %s has no earlier release to go back to: %s", project, advice)
}

// rewind returns an app without the changes of later releases, whose entries are newest first. What people have set by
// hand stays, unless it is in these entries. then is the app in the earlier release.
func rewind(now, then app.App, later journal) app.App {
	a := now
	for _, e := range later {
		if e.subject != (subject{ofApp, now.Name}) || e.After == nil || e.After.App == nil {
			continue
		}
		a = merge.Apps(*e.After.App, *cmp.Or(e.Before.App, &then), a)
		if e.Before.App == nil { // it was removed and created again, which leaves no trace of the changes before
			break
		}
	}

	a.Image = then.Image
	a.Digest = then.Digest
	a.ImageVolumes = then.ImageVolumes
	a.ImagePlatforms = then.ImagePlatforms
	a.ImageCheck = then.ImageCheck
	a.Revision = then.Revision
	return a
}

// planRollback returns the plan for a request. To carry it out, the caller must have the project's claim.
func (r *Runner) planRollback(req app.ProjectRollback) (p rollback, err error) {
	p.ProjectRollback = req
	if req.RestoreData && req.Release == 0 {
		req.Release = dataTarget(r.recordsOf(req.Project))
	}
	if p.target, err = chooseTarget(req.Project, r.historyOf(req.Project), req.Release); err != nil {
		return p, err
	}
	if p.target.ByHand && req.RestoreData {
		return p, r.errNoDataByHand(p.target)
	}

	later, err := r.findUndone(&p)
	if err != nil {
		return p, err
	}

	if req.RestoreData {
		if err := r.planData(&p); err != nil {
			return p, app.AddRemedy(err, withoutData(p.target))
		}
	}

	then, err := r.contentOf(p.target.ID)
	if err != nil {
		return p, err
	}
	if len(then.apps) == 0 {
		return p, app.Invalid("the apps of release %d weren't kept: deploy its files again", p.target.Number)
	}

	p.source = then.source
	read := func(s subject) state { return r.read(req.Project, s) }
	p.planOthers(later, read)
	p.planApps(then.apps, later, read, r.asOfToday)
	for _, e := range p.apps {
		if e.Before.Running && slices.Contains(p.jobs, e.Name) {
			return p, app.WithRemedies(app.Conflict("nothing was rolled back, because %s is still running, and has to end first", e.Name),
				app.NewRemedy("stops it halfway", "stop", e.Name))
		}

		now := cmp.Or(e.Before.App, &app.App{})
		if err := r.cfg.Scheduler.CheckRestore(*now, *e.After.App); err != nil { // before another app has gone back in vain
			return p, err
		}
	}
	return p, nil
}

// withoutData returns the plain rollback to a release. It needs the number, because the default differs from that of a restore.
func withoutData(target record) app.Remedy {
	return app.NewRemedy("only takes the apps back, without their data", "rollback", "--project", target.Project, strconv.Itoa(target.Number))
}

// asOfToday returns an earlier version of an app with what a rollback leaves alone: where its data is, and which databases it has.
func (r *Runner) asOfToday(earlier app.App) app.App {
	if now := r.appNow(earlier.Name); now != nil {
		earlier = r.cfg.Scheduler.WithDatabasesOf(*now, earlier)
	}
	return r.cfg.Scheduler.WithConversions(earlier)
}

// planData sets p.snapshots and p.part, or says why the data of p.target can't be restored.
func (r *Runner) planData(p *rollback) (err error) {
	if p.snapshots, err = chooseSnapshots(p.target, p.undone); err != nil {
		return err
	}
	p.part, err = r.choosePart(*p)
	return err
}

// choosePart returns the data that a rollback restores. Only the apps of the undone releases and their dependencies can have changed any.
func (r *Runner) choosePart(p rollback) (app.RestorePart, error) {
	var changed []string
	for _, rec := range p.snapshots {
		changed = append(changed, rec.Apps...)
	}
	for _, rec := range p.undone {
		changed = append(changed, rec.DataUsers...)
	}
	changed = slices.DeleteFunc(changed, func(name string) bool { return !slices.Contains(p.target.Members, name) })

	remedy := func(part string) app.Remedy {
		number := strconv.Itoa(p.target.Number)
		return app.NewRemedy("rolls back that part", "rollback", "--project", p.Project, number, "--restore-data", "--only", part)
	}
	snapshots := withoutLateSnapshots(p.target, p.undone, p.snapshots, r.cfg.Snapshots.VolumesOf)
	return r.cfg.Snapshots.ChoosePart(changed, snapshots, p.Only, remedy)
}

// errNoDataByHand refuses to restore the data of a change by hand, and names the deploy before it if that has the data.
func (r *Runner) errNoDataByHand(target record) error {
	name := target.Members[0]
	advice := withoutData(target).Advice("ltc") + ", or choose a snapshot from 'ltc volume snapshots --project " + target.Project + "'"

	history := r.historyOf(target.Project)
	i := slices.IndexFunc(history, func(rec record) bool {
		isEarlierDeploy := !rec.ByHand && rec.Number > 0 && rec.Number < target.Number
		return isEarlierDeploy && rec.State == app.ReleaseSucceeded && slices.Contains(rec.Members, name)
	})
	if i >= 0 {
		instead := app.ProjectRollback{Project: target.Project, Release: history[i].Number, RestoreData: true}
		if _, err := r.planRollback(instead); err == nil {
			advice = fmt.Sprintf("for the data from before the next deploy, go back to release %d with "+
				"'ltc rollback --project %s %[1]d --restore-data', which keeps what was set by hand", instead.Release, target.Project)
		}
	}
	return app.Invalid("release %d has only changed %s, and has no snapshot: %s", target.Number, name, advice)
}

// findUndone sets p.undone, and returns the changes that the rollback takes back, newest first.
func (r *Runner) findUndone(p *rollback) (later journal, err error) {
	if p.target.ByHand {
		return r.laterChanges(p.target, r.historyOf(p.Project))
	}

	for _, rec := range r.recordsOf(p.Project) {
		if rec.Name != p.target.Name || rec.Number <= p.target.Number {
			continue
		}
		if !rec.Ended() {
			return nil, errBusy(p.Project, rec.ID)
		}
		c, err := r.contentOf(rec.ID)
		if err != nil {
			return nil, err
		}
		later = append(later, c.journal...)
		p.undone = append(p.undone, rec)
	}
	return later, nil
}

// planOthers takes back the changes to secrets, drains and tags, as far as nobody else has changed them since.
func (p *rollback) planOthers(later journal, read func(subject) state) {
	for _, e := range later {
		if e.Type == ofApp || e.After == nil || (e.Type == ofSecret && e.Before.Secret == nil) { // a new secret does no harm
			continue
		}

		i := p.others.index(e.subject)
		if i < 0 {
			now := read(e.subject)
			i = len(p.others)
			p.others = append(p.others, entry{subject: e.subject, Before: now, After: &now})
		}
		if p.others[i].After.version() == e.After.version() {
			p.others[i].After = &e.Before
		}
	}
	p.others = slices.DeleteFunc(p.others, func(e entry) bool { return e.Before.version() == e.After.version() })
}

// planApps plans the way back to the apps of the target. It needs the result of planOthers.
func (p *rollback) planApps(apps []app.App, later journal, read func(subject) state, asOfToday func(app.App) app.App) {
	for _, then := range apps {
		s := subject{ofApp, then.Name}
		now := read(s)
		want := then
		if now.App != nil {
			want = rewind(*now.App, then, later)
		}
		want = asOfToday(want)

		want.SecretVersions = map[string]string{}
		for _, name := range want.UsedSecrets() {
			secret := subject{ofSecret, want.SecretName(name)}
			want.SecretVersions[name] = read(secret).version()
			if i := p.others.index(secret); i >= 0 {
				want.SecretVersions[name] = p.others[i].After.version()
			}
		}

		isJob := then.IsOneShot(apps) || (now.Done && later.foundFinished(s))
		if now.App != nil && now.App.Stopped && !then.Stopped && !isJob {
			p.notes = append(p.notes, fmt.Sprintf("%s stays stopped: 'ltc start %[1]s' starts it.", then.Name))
		}

		switch {
		case now.App != nil && len(appdiff.Diff(*now.App, want)) == 0:
		case !app.DatabasesIn(p.part.Snapshots)[then.Name].IsZero():
			p.notes = append(p.notes, then.Name+" keeps its image and settings, and only its data goes back.")
		case now.App != nil && now.App.ApplySet != then.ApplySet:
			p.notes = append(p.notes, then.Name+" stays as it is, because another source has deployed it since.")
		case isJob && then.Compose:
			want.Stopped = true
			p.notes = append(p.notes, then.Name+" goes back without being run. It next runs when the project is started or deployed.")
			p.jobs = append(p.jobs, then.Name)
			p.apps = append(p.apps, entry{subject: s, Before: now, After: &state{App: &want}})
		case isJob:
			p.notes = append(p.notes, then.Name+" stays as it is, so that its old version doesn't run again.")
			p.oneShots = append(p.oneShots, then.Name)
		default:
			p.apps = append(p.apps, entry{subject: s, Before: now, After: &state{App: &want}})
			if now.App != nil && mountsIntoChangedApp(*now.App, then, want) {
				p.prepared = append(p.prepared, then.Name)
			}
		}
	}

	for _, e := range later.apps() {
		created := e.written(state{}).App
		if e.Before.App != nil || created == nil || slices.Contains(p.target.Members, e.Name) {
			continue
		}
		if now := read(e.subject).App; now != nil && now.CreatedAt.Equal(created.CreatedAt) {
			p.surplus = append(p.surplus, e.Name)
		}
	}
}

// foundFinished reports whether an app had run to its end when the oldest of these entries, which are newest first,
// changed it.
func (j journal) foundFinished(s subject) bool {
	for _, e := range slices.Backward(j) {
		if e.subject == s {
			return e.Before.Finished
		}
	}
	return false
}

// skipUnrestorableTags removes the tags that the principal of ctx can't move back. Apps have digests, and don't need them.
func (r *Runner) skipUnrestorableTags(ctx context.Context, p *rollback) {
	p.others = slices.DeleteFunc(p.others, func(e entry) bool {
		if e.After.Tag == nil {
			return false
		}
		err := r.cfg.Registry.CheckRestoreTag(ctx, app.PrincipalFromContext(ctx), *e.After.Tag)
		if err != nil {
			p.notes = append(p.notes, fmt.Sprintf("The tag %s stays as it is: %v.", e.Name, err))
		}
		return err != nil
	})
}
