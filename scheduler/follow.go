package scheduler

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/imagetag"
)

// FollowingApps returns the apps that follow tags, or that still have a status from following earlier, sorted by name.
// The channel is closed when any of these apps, or the set of apps, may have changed.
func (s *Scheduler) FollowingApps() (all []app.App, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.apps {
		if s.concernsFollower(name) {
			all = append(all, s.apps[name])
		}
	}
	slices.SortFunc(all, func(a, b app.App) int { return strings.Compare(a.Name, b.Name) })
	return all, s.followChanged.Changed()
}

// concernsFollower reports whether FollowingApps has an app. The caller holds s.mu.
func (s *Scheduler) concernsFollower(name string) bool {
	a := s.apps[name]
	f := a.Following
	return a.Follow.IsOn() || s.projects[app.ProjectOf(name)].Follow.IsOn() ||
		f.Inherited.IsOn() || f.Available.Digest != "" || f.Error != "" || f.Skipped != "" || f.Updating != 0
}

// withFollow returns a, which replaces before, with the user of ctx as the owner of the follow settings if that user
// has changed these settings.
func withFollow(ctx context.Context, before, a app.App) (app.App, error) {
	was, _ := imagetag.Split(before.Image)
	is, _ := imagetag.Split(a.Image)
	if a.Follow.HostAccess && (!before.Follow.HostAccess || is != was) && !app.PrincipalFromContext(ctx).IsAdmin() {
		return a, app.Forbidden("only an admin can let new versions of %s run automatically with access to the host: "+
			"turn that off with --follow-host-access=false, or ask an admin", is)
	}
	if app.PrincipalFromContext(ctx).IsSystem() { // it brings back earlier settings, which keep their owner
		return a, nil
	}
	if is != was { // whoever chooses the image lends the rights to follow it
		a.Follow.By = ""
	}
	a.Follow = a.Follow.SetBy(app.PrincipalFromContext(ctx), before.Follow, time.Now().UTC())
	return a, nil
}

// SetFollowStatus stores the result of a check. seen is the app that was checked: the error is app.ErrConflict if the
// app has changed since.
func (s *Scheduler) SetFollowStatus(seen app.App, status app.FollowStatus) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	a, _ := s.findApp(seen.Name)
	if err := checkUnchanged(seen, a); err != nil {
		return err
	}
	a.Following = status
	return s.write(app.StoreChange{PutApps: []app.App{a}})
}

// UpdateFollowed starts the automatic update of an app to spec, which differs in the image. seen is the app that was
// checked: the error is app.ErrConflict if the app has changed since.
func (s *Scheduler) UpdateFollowed(ctx context.Context, seen app.App, spec app.Spec) error {
	_, err := s.changeApp(seen.Name, s.prepareFollowed(seen, spec), func(_, after app.App) {
		s.emitAppEvent(ctx, app.EventAppUpdated, after.Name, "it follows its image to %s",
			app.ImageVersion{Image: spec.Image, Digest: spec.Digest})
		s.emitRolloutStarted(ctx, after)
	})
	return err
}

// CheckFollowed returns the error that UpdateFollowed would return, and changes nothing.
func (s *Scheduler) CheckFollowed(seen app.App, spec app.Spec) error {
	_, err := s.dryRunChange(seen.Name, s.prepareFollowed(seen, spec))
	return err
}

func (s *Scheduler) prepareFollowed(seen app.App, spec app.Spec) func(app.App) (app.App, app.StoreChange, error) {
	return func(now app.App) (app.App, app.StoreChange, error) {
		if err := checkUnchanged(seen, now); err != nil {
			return now, app.StoreChange{}, err
		}

		a := now
		a.Spec = spec
		a, c, err := s.newRevision(now, a, app.RolloutOptions{}, "follow")
		a.Following.Updating = a.Revision
		a.Following.Error = ""
		a.Following.Unmatched = ""
		a.Following.FailingAt = time.Time{}
		return a, c, err
	}
}

// checkUnchanged returns app.ErrConflict if what was decided for seen may be wrong for now.
func checkUnchanged(seen, now app.App) error {
	if !now.CreatedAt.Equal(seen.CreatedAt) || now.Revision != seen.Revision || now.Follow != seen.Follow ||
		now.DesiredInstances() != seen.DesiredInstances() || !reflect.DeepEqual(now.Following, seen.Following) {
		return fmt.Errorf("app %q was %w", seen.Name, app.ErrChanged)
	}
	return nil
}

// wentBack returns current at the revision of earlier, and remembers that its version was rolled back.
func wentBack(current, earlier app.App) app.App {
	a := withRevision(current, earlier)
	a.FilesChange = filesChangeOfRollback(current, earlier)
	a.Declared = current.DeclaredAt(earlier)
	a.Following = current.Following.AfterChange(&current, &a, true, time.Now().UTC())
	return a
}

// choosesOlderTag reports whether an update goes back from a tag that the app's pattern would return to at once. That is a rollback.
func choosesOlderTag(before, after app.App) bool {
	was, newer := imagetag.Split(before.Image)
	is, older := imagetag.Split(after.Image)
	f := after.Follows()
	return f.HasPattern() && !f.Notify && after.Follow.Settings() == before.Follow.Settings() && was == is && newer != older &&
		imagetag.Newest(f.Tags, older, []string{older, newer}) == newer
}

// ComposeServices returns the apps of a project that are Compose services, in no order.
func (s *Scheduler) ComposeServices(project string) (all []app.App) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.apps {
		if app.ProjectOf(name) == project && s.apps[name].Compose {
			all = append(all, s.apps[name])
		}
	}
	return all
}
