package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/leader/rollout"
)

// An update is a new version that an app could get now.
type update struct {
	app    app.App
	rights app.Principal // of the user who set up the app's updates
	found  *answer
	spec   app.Spec // with the new version; set by release
}

// withCompanions returns u and the updates of the services that have to get the same version, in the order of their
// rollouts. If one of these services can't get it now, held says so. available is the version with the time of its discovery.
func (p *project) withCompanions(ctx context.Context, u update, available app.ImageVersion) (all []update, held string) {
	all = []update{u}
	for _, other := range p.services(&u.app) {
		f := p.settings(&other)
		s, err := p.Scheduler.Status(other.Name)
		if err != nil || !isCompanion(&u.app, p.settings(&u.app), s, f) {
			continue
		}

		status := s.App.Following
		theirs, err := p.examine(ctx, s.App, f, &status, available.At)
		switch {
		case err != nil:
			return nil, "it is waiting for " + other.Name + ", which has the same image and can't be updated"
		case status.Available.Image != available.Image || status.Available.Digest != available.Digest:
		case theirs == nil:
			return nil, "it is waiting for " + other.Name + ", which has the same image: " + status.Held
		default:
			all = append(all, *theirs)
		}
	}
	return inOrder(all), ""
}

// reportLeftBehind emits an event for each service that has the image of u, but follows nothing.
func (p *project) reportLeftBehind(u update) {
	for _, other := range p.services(&u.app) {
		if u.app.LeavesBehind(&other, p.settings(&other)) {
			message := u.found.String() + " is available; " + u.app.LeftBehindWarning(other.Name)
			p.Emit(app.Event{Kind: app.EventFollowAvailable, App: other.Name, Index: app.NoIndex, Message: message})
		}
	}
}

// isCompanion reports whether another service, with the settings theirs, is only updated together with a, which has the settings f.
func isCompanion(a *app.App, f app.Follow, other app.Status, theirs app.Follow) bool {
	staggered := f.Window != "" && theirs.Window != "" && f.Window != theirs.Window // they may never be open together
	return a.SharesImage(&other.App) && theirs.IsOn() && !theirs.Notify && !staggered && !isIdle(other)
}

// inOrder sorts updates so that services follow their dependencies. Otherwise those whose failure is likelier to be
// noticed come first, so that a worker doesn't run a version that the web server rejects.
func inOrder(rest []update) (all []update) {
	slices.SortFunc(rest, func(a, b update) int {
		return cmp.Or(checkStrength(b.app)-checkStrength(a.app), cmp.Compare(a.app.Name, b.app.Name))
	})

	isPending := func(d app.ComposeDependency) bool {
		return slices.ContainsFunc(rest, func(u update) bool { return u.app.ServiceName() == d.Service })
	}
	for len(rest) > 0 {
		i := max(0, slices.IndexFunc(rest, func(u update) bool { return !slices.ContainsFunc(u.app.Origin.DependsOn, isPending) }))
		all = append(all, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return all
}

// checkStrength is higher for apps whose rollouts are likelier to notice a broken version.
func checkStrength(a app.App) int {
	switch {
	case a.ReadinessCheck() != nil:
		return 2
	case len(a.Ports) > 0:
		return 1
	}
	return 0
}

// release makes one release of all updates, and returns when the last rollout has begun. The rollouts take turns,
// because services with the same image may be the members of a database cluster. begun reports whether an app has changed.
func (p *project) release(ctx context.Context, all []update) (begun bool, err error) {
	var names []string
	for i, u := range all {
		next, err := p.Images.WithVersion(p.withRights(ctx, u.rights, u.app.Image), u.app, u.found.ImageVersion)
		if err != nil {
			return false, err
		}
		if err := next.CheckPlatform(p.Scheduler.Cells()); err != nil {
			return false, err
		}
		if err := p.Scheduler.CheckFollowed(u.app, next.Spec); err != nil { // or every check would add a failed release
			return false, err
		}

		all[i].spec = next.Spec
		names = append(names, u.app.Name)
	}

	if err := p.rehearse(ctx, all); err != nil {
		return false, err
	}

	first := all[0]
	err = p.Release(app.WithPrincipal(ctx, first.rights), &first.app, first.found.ImageVersion, names, func(ctx context.Context) error {
		for i, u := range all {
			if err := p.start(p.withRights(ctx, u.rights, u.app.Image), u); err != nil {
				return err
			}
			begun = true
			if i == len(all)-1 {
				break
			}
			if err := p.await(ctx, u); err != nil {
				return err
			}
		}
		return nil
	})
	return begun, err
}

// rehearse tries updates on a fork, if the project asks for that. A version that fails there is rejected like one that was rolled back.
// The error is then app.ErrConflict, because the apps have changed.
func (p *project) rehearse(ctx context.Context, all []update) error {
	if !p.Scheduler.Project(p.name).Forks.Rehearse {
		return nil
	}

	images := map[string]string{}
	for _, u := range all {
		images[u.app.Name] = app.App{Spec: u.spec}.PinnedImage()
	}

	first := all[0]
	works, err := p.Rehearse(p.withRights(ctx, first.rights, first.app.Image), &first.app, first.found.ImageVersion, images)
	if err != nil {
		return errors.New(err.Error()) // after an ErrConflict, the next pass would fork again at once
	}

	for _, u := range all {
		if works {
			if err := p.Scheduler.CheckFollowed(u.app, u.spec); err != nil {
				return err
			}
			continue
		}
		status := u.app.Following.AfterChange(&app.App{Spec: u.spec}, &u.app, true, time.Now().UTC())
		unsaved := p.Scheduler.SetFollowStatus(u.app, status)
		err = cmp.Or(unsaved, err, app.ErrConflict)
	}
	return err
}

// start begins the rollout of an update.
func (p *project) start(ctx context.Context, u update) error {
	if s, err := p.Scheduler.Status(u.app.Name); err == nil && !isIdle(s) { // scaling it while it waited fails no release
		u.app.Instances = s.App.Instances
	}
	if u.app.IsFromCompose() { // first, or 'compose up' could go back to the old version
		if err := p.Images.Registry.SetProjectTag(p.name, u.found.ImageVersion); err != nil {
			return err
		}
	}
	return p.Scheduler.UpdateFollowed(ctx, u.app, u.spec)
}

// await waits until the rollout of an update has succeeded.
func (p *project) await(ctx context.Context, u update) error {
	judge := func(name string, now app.Status) (bool, error) {
		switch a := now.App; {
		case a.Image == "":
			return true, fmt.Errorf("app %s %w", name, app.ErrNotFound)
		case a.Rollout != nil && a.Rollout.State == app.RolloutFailed:
			return true, fmt.Errorf("the update of %s has failed: %s", name, a.Rollout.Reason)
		case a.Digest != u.spec.Digest:
			return true, errors.New(name + " was given another image in the meantime")
		}
		return !isRollingOut(now.App), nil
	}
	return rollout.Await(ctx, p.Scheduler, judge, u.app.Name)
}
