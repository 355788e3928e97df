// Package follow updates apps when new versions of their images appear. The package asks registries and starts
// rollouts; checks, snapshots and rollbacks are the scheduler's. All that has to survive a failover is in
// app.FollowStatus.
//
// Begin with Follower.Run. The decisions are in decide.go.
package follow

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/leader/images"
	"lattice/registry"
	"lattice/scheduler"
)

// passPause is the least time between two passes, however often apps change.
const passPause = 200 * time.Millisecond

// A Follower keeps apps up to date during a term. All fields are required.
type Follower struct {
	Scheduler *scheduler.Scheduler
	Images    *images.Images
	Emit      func(app.Event)
	Log       *slog.Logger

	Releases func(project string) []app.Release // returns the brain's running and past deploys

	// Release calls change, which gives the named apps the version v, as a release of a's set. If change or one of the
	// rollouts fails, all apps go back. The error is app.ErrConflict if the project is busy.
	Release func(ctx context.Context, a *app.App, v app.ImageVersion, apps []string, change func(context.Context) error) error

	// Rehearse tries the version v on a fork of a's project. images has it with its digest, by app. If it doesn't work, Rehearse records
	// a failed release. The error says why it couldn't be tried.
	Rehearse func(ctx context.Context, a *app.App, v app.ImageVersion, images map[string]string) (works bool, err error)

	// Rights returns the current rights of the user who set up f, or an error if that user may not change the project's
	// apps.
	Rights func(f app.Follow, project string) (app.Principal, error)
}

// A project is checked by one goroutine at a time, so that a slow registry delays no other project.
type project struct {
	*Follower
	name    string
	busy    atomic.Bool
	missed  atomic.Bool // a pass was due while it was busy
	answers map[question]*answer
}

// A question is a query to a registry. Apps with the same question share the answer.
type question struct {
	running, rejected   app.ImageVersion // the app's version, and the last that was rolled back; without At
	pattern             string
	isService           bool   // a managed database only changes its major version in an upgrade
	platforms           string // see platformsOf
	restricted, limited bool   // as in app.Principal
	mayPull             bool   // an image of the cluster to which the asker has access
}

type answer struct {
	app.ImageVersion // At is when the question was asked
	err              error
	skipped          string                       // see app.FollowStatus.Skipped
	contents         map[string]registry.Contents // see search.seen
	failed           map[string]error             // why apps couldn't be updated to this version, by name; retried with the next answer
	used             bool                         // in this pass
}

// Run checks apps until ctx is done, and is idle while no app follows a tag.
func (f *Follower) Run(ctx context.Context) error {
	var passes sync.WaitGroup
	defer passes.Wait()

	projects := map[string]*project{}
	again := notify.NewSignal()
	for more := true; more; more = backoff.Sleep(ctx, passPause) {
		all, changed := f.Scheduler.FollowingApps()
		apps := map[string][]app.App{}
		for _, a := range all {
			apps[app.ProjectOf(a.Name)] = append(apps[app.ProjectOf(a.Name)], a)
		}

		maps.DeleteFunc(projects, func(name string, p *project) bool { return apps[name] == nil && !p.busy.Load() })
		for name, apps := range apps {
			if projects[name] == nil {
				projects[name] = &project{Follower: f, name: name, answers: map[question]*answer{}}
			}
			p := projects[name]
			p.missed.Store(true)
			if p.busy.CompareAndSwap(false, true) {
				p.missed.Store(false)
				passes.Go(func() {
					p.pass(ctx, apps)
					p.busy.Store(false)
					if p.missed.Load() {
						again.Notify()
					}
				})
			}
		}

		var tick <-chan time.Time
		if len(all) > 0 {
			tick = time.After(app.MinFollowInterval)
		}

		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		case <-tick:
		}
	}

	return nil
}

// pass takes one step for each app.
func (p *project) pass(ctx context.Context, apps []app.App) {
	for _, a := range apps {
		if err := p.step(ctx, a); err != nil && ctx.Err() == nil && !errors.Is(err, app.ErrConflict) && !errors.Is(err, app.ErrNotFound) {
			p.Log.Warn("can't follow the tags of an image", "app", a.Name, "err", err)
		}
	}

	for q, found := range p.answers {
		if !found.used {
			delete(p.answers, q)
		}
		found.used = false
	}
}

// step checks an app, and either starts an update or stores the reason for waiting.
func (p *project) step(ctx context.Context, a app.App) error {
	f := p.settings(&a)
	status := a.Following
	status.Inherited = app.Follow{}
	if a.Follow.Tags == "" {
		status.Inherited = f
	}

	ctx = app.WithPrincipal(ctx, app.Principal{Name: f.By}) // for events; check adds the rights
	if status.Updating != 0 && (a.Revision != status.Updating || !isRollingOut(a)) {
		if p.isDeploying() {
			p.missed.Store(true) // the end of a release doesn't wake Run
			return nil           // the release may yet be taken back
		}
		if err := p.finish(ctx, &a); err != nil {
			return err
		}
		status.Updating = 0
		return p.Scheduler.SetFollowStatus(a, status)
	}

	if f.IsOn() && a.HasTag() && !a.Origin.OneOff {
		if err := p.forgetRejectedTags(&a); err != nil {
			return err
		}
		started, err := p.check(ctx, a, f, &status)
		if started || errors.Is(err, app.ErrConflict) || ctx.Err() != nil {
			return nil
		}
		status = withError(status, err, time.Now().UTC())
		status.Unmatched = ""
		if errors.Is(err, registry.ErrNoTagMatches) {
			status.Unmatched = f.Tags
		}
	} else {
		status = app.FollowStatus{Inherited: status.Inherited, Rejected: status.Rejected, Updating: status.Updating}
	}
	if reflect.DeepEqual(status, a.Following) {
		return nil
	}
	if err := p.Scheduler.SetFollowStatus(a, status); err != nil {
		return err
	}

	if v := status.Available; v.Digest != "" && v != a.Following.Available {
		message := v.String() + " is available"
		if status.Held != "" {
			message += ", but " + status.Held
		}
		p.Emit(app.Event{Kind: app.EventFollowAvailable, App: a.Name, Index: app.NoIndex, Message: message})
	}
	return nil
}

func (p *project) isDeploying() bool {
	return slices.ContainsFunc(p.Releases(p.name), func(d app.Release) bool { return !d.Ended() })
}

// settings returns the settings of an app, or else of its project.
func (p *project) settings(a *app.App) app.Follow {
	if a.Follow.Tags == "" {
		return p.Scheduler.Project(p.name).Follow
	}
	return a.Follow
}

// check looks for a new version of a. It either starts a release, or sets Available and Held in status.
func (p *project) check(ctx context.Context, a app.App, f app.Follow, status *app.FollowStatus) (started bool, err error) {
	u, err := p.examine(ctx, a, f, status, time.Time{})
	if u == nil {
		return false, err
	}

	all, held := p.withCompanions(ctx, *u, status.Available)
	if held != "" {
		status.Held = held
		return false, nil
	}

	started, err = p.release(ctx, all)
	if started && err == nil {
		p.reportLeftBehind(*u)
	}
	if !started && err != nil && !errors.Is(err, app.ErrConflict) {
		u.found.failed[a.Name] = err
		status.Held = heldByFailure
	}
	return started, err
}

const heldByFailure = "the update couldn't begin"

// examine returns the update that a could get now, or nil, and sets Available, Skipped and Held in status.
// It uses no answer from before since.
func (p *project) examine(ctx context.Context, a app.App, f app.Follow, status *app.FollowStatus, since time.Time) (*update, error) {
	rights, err := p.Rights(f, p.name)
	if err != nil {
		return nil, err
	}

	found := p.latestVersion(ctx, &a, f, rights, since)
	if found.err != nil {
		return nil, found.err
	}

	status.Skipped = found.skipped
	status.Held = ""
	status.NeedsPerson = false
	if !isNew(&a, found.ImageVersion) {
		status.Available = app.ImageVersion{}
		return nil, nil
	}
	if v := status.Available; v.Image != found.Image || v.Digest != found.Digest {
		status.Available = found.ImageVersion
	}
	if f.Notify {
		return nil, nil
	}

	s, err := p.Scheduler.Status(a.Name)
	if err != nil {
		return nil, err
	}
	if s.App.Revision != a.Revision || s.App.Follow != a.Follow || !reflect.DeepEqual(s.App.Following, a.Following) {
		return nil, app.ErrConflict // perhaps by a release earlier in this pass
	}

	s.App.Following.Available = status.Available
	status.Held, status.NeedsPerson = hold(s, f, p.services(&a), p.isDeploying(), time.Now())
	if status.Held != "" {
		return nil, nil
	}
	if reached := p.Scheduler.Mounts(p.name).Reach(&a); reached != "" && !f.HostAccess {
		status.Held = a.HostAccessObstacle(reached)
		return nil, nil
	}
	if err := found.failed[a.Name]; err != nil {
		status.Held = heldByFailure
		return nil, err
	}
	return &update{app: a, rights: rights, found: found}, nil
}

// latestVersion returns the newest version for a, from its registry if the last answer is too old or from before since.
func (p *project) latestVersion(ctx context.Context, a *app.App, f app.Follow, rights app.Principal, since time.Time) *answer {
	q := question{
		running:    app.ImageVersion{Image: a.Image, Digest: a.Digest},
		platforms:  platformsOf(a, p.Scheduler.Cells()),
		rejected:   lastRejected(a, p.services(a)),
		restricted: !rights.IsAdmin(),
		limited:    !rights.HasAllProjects(),
		isService:  a.IsDatabase(),
	}
	if repo, own := app.ClusterRepo(a.Image); own {
		q.mayPull = rights.MayPull(repo, p.Images.ImageOwners)
	}
	if f.HasPattern() {
		q.pattern = f.Tags
	}

	now := time.Now().UTC()
	found := p.answers[q]
	predates := func(at time.Time) bool { return found.At.Before(at) && !at.After(now) }
	// After a rollout, the app may have a version that is newer than the answer.
	if found == nil || now.Sub(found.At).Abs() >= interval(f, a.Image, found.err != nil || found.failed[a.Name] != nil) ||
		predates(f.Since) || predates(since) || (found.Digest != a.Digest && predates(changedAt(a))) {
		found = p.queryRegistry(p.withRights(ctx, rights, a.Image), q)
		found.At, p.answers[q] = now, found
	}

	found.used = true
	return found
}

// queryRegistry gets a new answer to q.
func (p *project) queryRegistry(ctx context.Context, q question) *answer {
	s := search{question: q, registry: p.Images.Registry, project: p.name, seen: map[string]registry.Contents{}}
	if previous := p.answers[q]; previous != nil {
		s.known = previous.contents
	}

	found := &answer{err: p.Images.CheckAllowed(q.running.Image), contents: s.seen, failed: map[string]error{}}
	if found.err == nil {
		found.ImageVersion, found.err = s.newest(ctx)
		found.skipped = s.skipped
	}
	return found
}

// withRights returns the context for requests to the registry of an image. An admin's rights don't cover a registry
// that others have chosen.
func (p *project) withRights(ctx context.Context, rights app.Principal, image string) context.Context {
	if p.Images.Registry.IsRestricted(image) {
		rights.Role = app.RoleEditor
	}
	return registry.Polling(app.WithPrincipal(ctx, rights))
}

// changedAt returns when a last got another revision.
func changedAt(a *app.App) time.Time {
	if a.Rollout != nil {
		return a.Rollout.StartedAt
	}
	return a.CreatedAt
}

// finish does the follow-up work after the rollout of an automatic update. After a failover, the work may be done
// twice.
func (p *project) finish(ctx context.Context, a *app.App) error {
	if a.Revision != a.Following.Updating {
		return nil // it was rolled back, or replaced by another update
	}

	for _, other := range p.services(a) {
		if s, err := p.Scheduler.Status(other.Name); err == nil && restartsWith(s, a) {
			if _, err := p.Scheduler.Order(ctx, other.Name, app.Order{Action: app.OrderRestart}); err != nil {
				return err
			}
		}
	}

	p.Emit(app.Event{
		Kind:    app.EventFollowUpdated,
		App:     a.Name,
		Index:   app.NoIndex,
		Actor:   app.ActorFromContext(ctx),
		Message: "it runs " + app.ImageVersion{Image: a.Image, Digest: a.Digest}.String(),
	})
	return nil
}

// forgetRejectedTags takes the versions of a Compose service that were rolled back out of the project's tags, or these
// versions would return after 'compose down' and 'up'. Versions that were pulled again, or that another service runs,
// stay.
func (p *project) forgetRejectedTags(a *app.App) error {
	for _, v := range a.Following.Rejected {
		t := p.Images.Registry.ProjectTag(p.name, v.Image)
		if !a.Compose || t.Digest != v.Digest || t.At.After(v.At) ||
			slices.ContainsFunc(p.services(a), func(o app.App) bool { return o.Digest == v.Digest }) {
			continue
		}

		t.Digest = ""
		if v.Image == a.Image {
			t.Digest = a.Digest
		}
		if err := p.Images.Registry.SetProjectTag(p.name, t); err != nil {
			return err
		}
	}

	return nil
}

// services returns the other Compose services of the project if a is one, sorted by name.
func (p *project) services(a *app.App) []app.App {
	if !a.Compose {
		return nil
	}

	all := slices.DeleteFunc(p.Scheduler.ComposeServices(p.name), func(o app.App) bool { return o.Name == a.Name })
	slices.SortFunc(all, func(a, b app.App) int { return strings.Compare(a.Name, b.Name) })
	return all
}
