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
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/node/leader/images"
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

	Deploys func(project string) []app.Deploy // returns the brain's running and past deploys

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
	image, pattern      string
	restricted, limited bool // as in app.Principal
	mayPull             bool // an image of the cluster to which the asker has access
}

type answer struct {
	app.ImageVersion // At is when the question was asked
	err              error
	failed           map[string]error // why apps couldn't be updated to this version, by name; retried with the next answer
	used             bool             // in this pass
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
	f := a.Follow
	status := a.Following
	status.Inherited = app.Follow{}
	if f.Tags == "" {
		f = p.Scheduler.Project(p.name).Follow
		status.Inherited = f
	}

	ctx = app.WithPrincipal(ctx, app.Principal{Name: f.By}) // for events; check adds the rights
	if status.Updating != 0 && (a.Revision != status.Updating || !isRollingOut(a)) {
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

// check looks for a new version of a. It either starts the update, or sets Available and Held in status.
func (p *project) check(ctx context.Context, a app.App, f app.Follow, status *app.FollowStatus) (started bool, err error) {
	rights, err := p.Rights(f, p.name)
	if err != nil {
		return false, err
	}

	found := p.ask(ctx, &a, f, rights)
	if found.err != nil {
		return false, found.err
	}
	if !isNew(&a, found.ImageVersion) {
		status.Available = app.ImageVersion{}
		status.Held = ""
		return false, nil
	}

	if v := status.Available; v.Image != found.Image || v.Digest != found.Digest {
		status.Available = found.ImageVersion
	}
	if f.Notify {
		status.Held = ""
		return false, nil
	}

	s, err := p.Scheduler.Status(a.Name)
	if err != nil {
		return false, err
	}

	s.App.Following.Available = status.Available
	deploying := slices.ContainsFunc(p.Deploys(p.name), func(d app.Deploy) bool { return !d.Ended() })
	status.Held = hold(s, f, p.services(&a), deploying, time.Now())
	if status.Held != "" {
		return false, nil
	}
	if reached := p.Scheduler.Mounts(p.name).Reach(&a); reached != "" && !f.HostAccess {
		status.Held = a.HostAccessObstacle(reached)
		return false, nil
	}

	if err = found.failed[a.Name]; err == nil {
		err = p.update(p.withRights(ctx, rights, a.Image), a, found.ImageVersion)
	}
	if err != nil && !errors.Is(err, app.ErrConflict) {
		found.failed[a.Name] = err
		status.Held = "the update couldn't begin"
	}
	return err == nil, err
}

// ask returns the newest version for a, from its registry if the last answer is too old.
func (p *project) ask(ctx context.Context, a *app.App, f app.Follow, rights app.Principal) *answer {
	q := question{image: a.Image, restricted: !rights.IsAdmin(), limited: !rights.HasAllProjects()}
	if repo, own := app.ClusterRepo(a.Image); own {
		q.mayPull = rights.MayPull(repo)
	}
	if f.HasPattern() {
		q.pattern = f.Tags
	}

	now := time.Now().UTC()
	found := p.answers[q]
	// After a rollout, the app may have a version that is newer than the answer.
	if found == nil || now.Sub(found.At).Abs() >= interval(f, a.Image, found.err != nil || found.failed[a.Name] != nil) ||
		(found.At.Before(f.Since) && f.Since.Before(now)) ||
		(found.Digest != a.Digest && found.At.Before(changedAt(a)) && changedAt(a).Before(now)) {
		found = &answer{failed: map[string]error{}}
		found.ImageVersion, found.err = p.Images.Newest(p.withRights(ctx, rights, a.Image), p.name, q.image, q.pattern)
		found.At, p.answers[q] = now, found
	}

	found.used = true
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

// update starts the rollout of a version.
func (p *project) update(ctx context.Context, a app.App, v app.ImageVersion) error {
	next, err := p.Images.WithVersion(ctx, a, v)
	if err != nil {
		return err
	}
	if err := next.CheckPlatform(p.Scheduler.Cells()); err != nil {
		return err
	}

	if a.IsFromCompose() { // first, or 'compose up' could go back to the old version
		if err := p.Images.Registry.SetProjectTag(p.name, v); err != nil {
			return err
		}
	}
	return p.Scheduler.UpdateFollowed(ctx, a, next.Spec)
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

	p.Emit(app.Event{Kind: app.EventFollowUpdated, App: a.Name, Index: app.NoIndex, Actor: app.ActorFromContext(ctx),
		Message: "it runs " + app.ImageVersion{Image: a.Image, Digest: a.Digest}.String()})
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

// services returns the other Compose services of the project if a is one.
func (p *project) services(a *app.App) []app.App {
	if !a.Compose {
		return nil
	}
	return slices.DeleteFunc(p.Scheduler.ComposeServices(p.name), func(o app.App) bool { return o.Name == a.Name })
}
