package deploys

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply/probe"
	"lattice/internal/table"
)

// Kinds of rows in the store. The output and the content of each release have their own kinds, and so are only loaded on demand.
const (
	recordKind  = "deploys"
	outputKind  = "deploy-output/"
	contentKind = "release/"
)

const (
	keptPerProject  = 20
	maxProjectBytes = 64 << 20 // of the releases of a project
	keptInAll       = 1000
	maxSpared       = 1000 // releases of a project that are kept beyond these limits, see expired
	maxSubjectBytes = 200
	maxErrorBytes   = 4000
)

// A record is a release in the store, without its content. A deploy on the brain is stored as queued until it has ended.
type record struct {
	app.Release
	Members      []string `json:"members,omitempty"`       // the apps of its set
	SourceDigest string   `json:"source_digest,omitempty"` // empty if the release is to inherit the source
	Bytes        int      `json:"bytes,omitempty"`         // its size with the content, once it has ended

	OnChangedData bool `json:"on_changed_data,omitempty"` // at its Snapshot, an app waited because a failed update had changed its data
	AwaitsData    bool `json:"awaits_data,omitempty"`     // it is a rollback that has yet to restore the data
	UndoneForApp  bool `json:"undone_for_app,omitempty"`  // an app's rollback has restored the data from before it

	KeptJobs []string `json:"kept_jobs,omitempty"` // the one-shot services that stayed at a newer version when the others went back

	// RolledBackJobs went back with a rollback. Variables don't, so a deploy for variables could give them the rejected version again.
	RolledBackJobs []string `json:"rolled_back_jobs,omitempty"`

	Built []string `json:"built,omitempty"` // the digests of images that it has built

	// Until its watch is over:
	Pages []probe.Page `json:"pages,omitempty"` // that worked before it

	// Hooks are the services whose pre_start hooks it has run.
	Hooks []string `json:"hooks,omitempty"`

	// Until the release has ended:
	Planned []string `json:"planned,omitempty"` // the apps to create or update
	Failure string   `json:"failure,omitempty"` // why it is being undone
	Crashed string   `json:"crashed,omitempty"` // the app for which it was revoked

	Migrations []string          `json:"migrations,omitempty"` // see app.ReleaseRequest
	DataUsers  []string          `json:"data_users,omitempty"` // the apps whose new versions could change data, with or without snapshots
	Converting map[string]uint64 `json:"converting,omitempty"` // the revisions of the running apps in app.ReleaseRequest.Converting

	AwaitsJob      bool `json:"awaits_job,omitempty"`      // the leader has its plan, and only that job can make it succeed
	IsFinal        bool `json:"is_final,omitempty"`        // its job only has apps left to remove, so it is never undone
	WasInterrupted bool `json:"was_interrupted,omitempty"` // Failure is that its job or its client has stopped halfway

	CancelledByAdmin bool `json:"cancelled_by_admin,omitempty"`

	// Once it has succeeded:
	Revisions    map[string]uint64 `json:"revisions,omitempty"` // that it has made, by app
	Watched      []string          `json:"watched,omitempty"`   // the apps whose crashes can still revoke it
	Images       []usedImage       `json:"images,omitempty"`
	Fingerprints fingerprints      `json:"fingerprints,omitempty"` // of the last commit; nil if other files were deployed since
	RolledBack   bool              `json:"rolled_back,omitempty"`  // the project was rolled back since that commit
}

// A setName identifies the releases that follow each other. Most projects have one set.
type setName struct{ project, name string }

func (rec record) set() setName { return setName{rec.Project, rec.Name} }

// A recordStore lets a change of the records write other rows in the same transaction.
type recordStore struct {
	table.Store
	along table.Batch // set during table.Table.Change, which serializes the writes
}

func (s *recordStore) Write(b table.Batch) error {
	maps.Copy(b, s.along)
	s.along = nil
	return s.Store.Write(b)
}

// find returns a deploy, and the live part if the deploy is still active in this term.
func (r *Runner) find(id string) (d app.Release, l *runningRelease, isLive bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if end, isUnsaved := r.unsaved[id]; isUnsaved && end.rec.State != app.ReleaseSucceeded {
		return end.rec.Release, end.release, false
	}

	rec, _ := r.records.Get(id)
	if l = r.running[id]; l != nil && l.started && !rec.Ended() {
		rec.State = app.ReleaseRunning
	}
	return rec.Release, l, l != nil && (rec.ID == "" || !rec.Ended())
}

// Release implements server.Deploys.
func (r *Runner) Release(id string) (app.Release, bool) {
	d, _, _ := r.find(id)
	return d, d.ID != ""
}

// History returns the last releases of a project, or of all projects if project is empty, newest first.
func (r *Runner) History(project string) []app.Release { return r.releasesOf(r.historyOf(project)) }

// Releases is History without the releases that were made by hand.
func (r *Runner) Releases(project string) []app.Release { return r.releasesOf(r.recordsOf(project)) }

func (r *Runner) releasesOf(records []record) (all []app.Release) {
	for _, rec := range records {
		if d, ok := r.Release(rec.ID); ok {
			all = append(all, d)
		}
	}
	return all
}

// recordsOf is Deploys for records.
func (r *Runner) recordsOf(project string) []record {
	return slices.DeleteFunc(r.historyOf(project), func(rec record) bool { return rec.ByHand })
}

// historyOf is History for records.
func (r *Runner) historyOf(project string) (all []record) {
	for _, rec := range r.records.Each {
		if project == "" || rec.Project == project {
			all = append(all, rec)
		}
	}

	slices.SortFunc(all, func(a, b record) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), b.Number-a.Number, strings.Compare(a.ID, b.ID))
	})
	return all
}

// Output implements server.Deploys.
func (r *Runner) Output(ctx context.Context, id string, offset int64) (app.ReleaseOutput, error) {
	for {
		d, l, _ := r.find(id)
		if d.ID == "" {
			return app.ReleaseOutput{}, api.Errorf(app.ErrNotFound, "there is no release %.100q", id)
		}

		out := &output{}
		if l != nil {
			out = &l.output
		} else {
			out.load(r.storedOutput(id))
		}

		changed := out.changed.Changed()
		part := out.read(offset)
		if part.Deploy.ID == "" {
			part.Deploy = d
		}
		if part.Text != "" || part.Deploy.Ended() || ctx.Err() != nil {
			return part, nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (r *Runner) storedOutput(id string) (text savedOutput) {
	rows, err := r.cfg.Store.Rows(outputKind + id)
	if data, ok := rows["text"]; ok {
		err = json.Unmarshal(data, &text)
	}
	if err != nil {
		r.cfg.Log.Warn("can't read the output of a deploy", "deploy", id, "err", err)
	}
	return text
}

// saveLive stores a release that hasn't ended.
func (r *Runner) saveLive(l *runningRelease) error {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()

	rows := table.Batch{}
	content{source: l.source}.addTo(rows, l.rec.ID)
	return r.save(&l.rec, &l.output, rows)
}

// save stores a release together with its output and other rows. A new release gets its number, and displaces old ones.
func (r *Runner) save(rec *record, out *output, rows table.Batch) error {
	if err := rows.Put(outputKind+rec.ID, "text", out.saved()); err != nil {
		return err
	}

	err := r.records.Change(func(changes map[string]*record) error {
		stored, exists := r.records.Get(rec.ID)
		if exists && stored.Ended() && !rec.Ended() && rec.Failure == "" {
			return errEnded(stored.Release)
		}

		if !exists {
			all := r.historyOf("")
			rec.number(all, time.Now().UTC())
			for _, id := range displacedBy(*rec, all, r.hasApps) {
				if len(rows) > maxEntries { // a transaction is limited, so the next release deletes the rest
					break
				}
				changes[id] = nil
				if err := r.deleteContent(rows, id); err != nil {
					return err
				}
			}
		}

		changes[rec.ID] = new(*rec)
		r.store.along = rows
		return nil
	})
	if err != nil {
		return fmt.Errorf("record the release: %w", err)
	}
	return nil
}

// deleteContent adds the deletion of a release's output and content to rows.
func (r *Runner) deleteContent(rows table.Batch, id string) error {
	rows.Delete(outputKind+id, "text")
	return rows.DeleteAll(r.cfg.Store, contentKind+id)
}

// number makes rec the newest release of its project.
func (rec *record) number(newestFirst []record, now time.Time) {
	rec.Number = 1
	rec.CreatedAt = cmp.Or(rec.EndedAt, now)
	if i := slices.IndexFunc(newestFirst, func(other record) bool { return other.Project == rec.Project }); i >= 0 {
		last := newestFirst[i]
		rec.Number = last.Number + 1
		if rec.CreatedAt.Before(last.CreatedAt) { // the clock was set back
			rec.CreatedAt = last.CreatedAt
		}
	}
}

// displacedBy returns the IDs of the releases that make room for a new one. Those that were made by hand have limits of their own, so
// that they never displace the release of a source.
func displacedBy(rec record, newestFirst []record, hasApps func(record) bool) []string {
	rivals := slices.DeleteFunc(newestFirst, func(other record) bool { return other.ByHand != rec.ByHand })
	if rec.ByHand {
		hasApps = func(record) bool { return false } // an app's revisions remain
	}
	return expired(slices.Insert(rivals, 0, rec), hasApps)
}

// expired returns the IDs of the releases that are no longer kept. As long as a set has apps, neither failures nor other
// sets and projects displace its last two successes.
func expired(newestFirst []record, hasApps func(record) bool) (ids []string) {
	count := map[string]int{}
	bytes := map[string]int{}
	spared := map[string]int{}
	sparedBytes := map[string]int{}
	successes := map[setName]int{}
	kept := 0 // within the limits, so that what one project has beyond them costs the others nothing

	for _, rec := range newestFirst {
		count[rec.Project]++
		bytes[rec.Project] += rec.Bytes
		if rec.State == app.ReleaseSucceeded {
			successes[rec.set()]++
		}

		fits := count[rec.Project] <= keptPerProject && bytes[rec.Project] <= maxProjectBytes && kept < keptInAll
		isNeeded := count[rec.Project] == 1 || (rec.State == app.ReleaseSucceeded && successes[rec.set()] <= 2)
		switch {
		case fits:
			kept++
		case !rec.Ended():
		case isNeeded && spared[rec.Project] < maxSpared && sparedBytes[rec.Project] < maxProjectBytes && hasApps(rec):
			spared[rec.Project]++
			sparedBytes[rec.Project] += rec.Bytes
		default:
			ids = append(ids, rec.ID)
		}
	}
	return ids
}

// endEvent returns the event for a release that has ended.
func endEvent(d app.Release) app.Event {
	what := fmt.Sprintf("release %d", d.Number)
	if d.Commit != "" {
		what += " of the commit " + app.ShortCommit(d.Commit)
	}

	e := app.Event{Kind: app.EventDeploySucceeded, App: app.JoinName(d.Name, d.Project), Index: app.NoIndex, Actor: d.Actor()}
	e.Message = what + " has succeeded"
	if d.State != app.ReleaseSucceeded { // the error could quote a secret
		e.Kind = app.EventDeployFailed
		e.Message = fmt.Sprintf("%s has ended as %s: 'ltc release show %s' says why", what, d.State, d.ID)
	}
	return e
}
