package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/changes"
)

// Apps manages apps and reports their state. All methods can be called
// concurrently. Callers must not modify returned values. Arguments are
// already validated, except for conflicts with other apps.
type Apps interface {
	// Create stores a new app. It returns ErrExists if the name is taken.
	Create(ctx context.Context, a app.App) (app.App, error)

	// Status returns ErrNotFound if there is no such app. Statuses is sorted
	// by name.
	Status(name string) (app.Status, error)
	Statuses() []app.Status
	// StatusesOf returns the apps with these names, and the names of those
	// that don't exist.
	StatusesOf(names []string) (found []app.Status, missing []string)

	Scale(ctx context.Context, name string, instances int) (app.App, error)
	// Remove also deletes the app's volumes if volumes is true.
	Remove(ctx context.Context, name string, volumes bool) error

	// Update replaces the app's specification. It returns ErrConflict if the
	// app's revision is no longer a.Revision. Changes that need new
	// containers start a rollout. The image keeps its digest unless the
	// image changes, pull is true, or a.Digest is where its tag has moved to. Any other a.Digest is ignored.
	Update(ctx context.Context, a app.App, o app.RolloutOptions, pull bool) (app.App, error)

	// Revisions returns the newest first.
	Revisions(name string) ([]app.Revision, error)

	// Rollback returns to an earlier revision; 0 is the one before the
	// current.
	Rollback(ctx context.Context, name string, revision uint64) (app.App, error)

	// Restart replaces the container of one instance, or if index is
	// negative, of all instances, a few at a time.
	Restart(ctx context.Context, name string, index int) (app.App, error)

	SetStopped(ctx context.Context, name string, stopped bool) (app.App, error)

	// Order acts on the containers of a Compose service without replacing them.
	Order(ctx context.Context, name string, o app.Order) (app.App, error)

	// SetClient sets whether another app, of another project, may connect to
	// the app.
	SetClient(ctx context.Context, name, client string, connected bool) (app.App, error)

	// Promote continues a paused canary rollout. It returns ErrConflict if
	// there is none.
	Promote(ctx context.Context, name string) (app.App, error)

	// SetFeature returns ErrNotFound for an unknown feature. Features is
	// sorted by name.
	Features() []app.Feature
	SetFeature(ctx context.Context, name string, enabled bool) (app.Feature, error)

	// DryRunCreate, DryRunUpdate and DryRunScale predict the effect of
	// Create, Update and Scale without changing anything. They return the
	// same errors.
	DryRunCreate(ctx context.Context, a app.App) (app.DryRun, error)
	DryRunUpdate(ctx context.Context, a app.App, o app.RolloutOptions) (app.DryRun, error)
	DryRunScale(ctx context.Context, name string, instances int) (app.DryRun, error)

	// Subscribe returns a feed of changes of apps, cells, tasks and
	// schedules. A subscription to all apps or cells begins with those that
	// exist.
	Subscribe(keys ...changes.Key) *changes.Feed
}

const defaultLines = 100 // log lines returned if the query has no lines parameter

func (s *server) createApp(c *gin.Context) {
	a, err := readApp(c)
	if err == nil {
		err = s.checkChange(c, app.App{}, a)
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	if s.handleDryRun(c, func(ctx context.Context) (app.DryRun, error) { return s.cfg.Apps.DryRunCreate(ctx, a) }) {
		return
	}
	ctx, err := withPullCredentials(c)
	if err == nil {
		a, err = s.cfg.Apps.Create(ctx, a)
	}
	s.respond(c, http.StatusCreated, a, err)
}

// readApp decodes the app in the request body and validates it as far as
// possible without the scheduler.
func readApp(c *gin.Context) (app.App, error) {
	a := newApp()
	if err := readStrict(c, &a); err != nil {
		return app.App{}, err
	}
	stopped := a.Stopped && a.Compose // its containers are only created
	a = withAppDefaults(a)
	a.Stopped = stopped
	return a, errors.Join(a.Validate(), validateImage(a.Image))
}

// newApp returns the app into which a request body is decoded. Fields whose
// zero value has a meaning get their defaults here, so that an explicit zero
// is kept.
func newApp() app.App {
	return app.App{Scale: app.Scale{Instances: 1}, Spec: app.Spec{MemoryMB: app.DefaultMemoryMB}}
}

// withAppDefaults returns a with defaults and without the fields that only
// the brain sets.
func withAppDefaults(a app.App) app.App {
	a = a.WithDefaults()
	a.AppStatus, a.Digest, a.ImageVolumes, a.ImageCheck = app.AppStatus{}, "", nil, nil
	a.ImagePlatforms = nil
	return a
}

func (s *server) listApps(c *gin.Context) {
	respondOrWatch(s, c, appKeys(""), func() ([]app.Status, error) {
		return nonNil(visible(c, s.cfg.Apps.Statuses(), func(st app.Status) string { return st.App.Name })), nil
	})
}

func (s *server) showApp(c *gin.Context) {
	name := c.Param("name")
	respondOrWatch(s, c, appKeys(name), func() (app.Status, error) { return s.cfg.Apps.Status(name) })
}

// appKeys returns what changes the Status of an app.
func appKeys(name string) []changes.Key {
	return []changes.Key{{Kind: changes.App, Name: name}, {Kind: changes.Usage, Name: name}}
}

func (s *server) scaleApp(c *gin.Context) {
	var r api.ScaleRequest
	err := readStrict(c, &r)
	if err == nil && r.Instances == nil {
		err = app.Invalid(`missing number of instances: send {"instances":N}`)
	}
	if err == nil {
		err = app.ValidateInstances(*r.Instances)
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	name := c.Param("name")
	if s.handleDryRun(c, func(ctx context.Context) (app.DryRun, error) {
		return s.cfg.Apps.DryRunScale(ctx, name, *r.Instances)
	}) {
		return
	}
	a, err := s.cfg.Apps.Scale(c.Request.Context(), name, *r.Instances)
	s.respond(c, http.StatusOK, a, err)
}

// connectApp lets another app connect to the app, and disconnectApp undoes it.
func (s *server) connectApp(c *gin.Context)    { s.setClient(c, true) }
func (s *server) disconnectApp(c *gin.Context) { s.setClient(c, false) }

func (s *server) setClient(c *gin.Context, connected bool) {
	name, client := c.Param("name"), c.Param("client")
	project := app.ProjectOf(name)
	if _, other := app.SplitName(client); other == project {
		s.respondError(c, app.Invalid("%s and %s are both in the project %s, whose apps always reach each other", client, name, project))
		return
	}
	if who := callerOf(c); connected && !who.Sees(client) {
		s.respondError(c, who.NotFound(client))
		return
	}
	a, err := s.cfg.Apps.SetClient(c.Request.Context(), name, client, connected)
	s.respond(c, http.StatusOK, a, err)
}

func (s *server) removeApp(c *gin.Context) {
	volumes, err := boolQuery(c, "volumes")
	if err == nil {
		err = s.cfg.Apps.Remove(c.Request.Context(), c.Param("name"), volumes)
	}
	s.respondNoContent(c, err)
}

// nonNil returns list, or an empty list for nil, so that its JSON is never
// null.
func nonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func (s *server) updateApp(c *gin.Context) {
	r, err := readUpdate(c)
	if err == nil && !callerOf(c).IsAdmin() {
		var now app.Status
		if now, err = s.cfg.Apps.Status(r.App.Name); err == nil {
			err = s.checkChange(c, now.App, r.App)
		}
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	if s.handleDryRun(c, func(ctx context.Context) (app.DryRun, error) {
		return s.cfg.Apps.DryRunUpdate(ctx, r.App, r.RolloutOptions)
	}) {
		return
	}
	ctx, err := withPullCredentials(c)
	if err == nil {
		r.App, err = s.cfg.Apps.Update(ctx, r.App, r.RolloutOptions, r.Pull)
	}
	s.respond(c, http.StatusOK, r.App, err)
}

// readUpdate decodes the request body and validates it as far as possible
// without the scheduler.
func readUpdate(c *gin.Context) (api.UpdateRequest, error) {
	name, r := c.Param("name"), api.UpdateRequest{App: newApp()}
	if err := readStrict(c, &r); err != nil {
		return r, err
	}
	if r.App.Name == "" {
		r.App.Name = name
	}
	if r.App.Name != name {
		return r, app.Invalid("can't rename the app %.100q to %.100q: create an app with the new name, then delete the old one", name, r.App.Name)
	}
	if r.App.Revision == 0 {
		return r, app.Invalid(`missing revision of the app: send the one you read, so that no concurrent change gets lost`)
	}
	seen, digest := r.App.Revision, r.App.Digest
	r.App = withAppDefaults(r.App)
	r.App.Revision, r.App.Digest = seen, digest
	return r, errors.Join(r.App.Validate(), validateImage(r.App.Image), r.RolloutOptions.Validate())
}

func (s *server) listRevisions(c *gin.Context) {
	list, err := s.cfg.Apps.Revisions(c.Param("name"))
	if mustRedact(c) {
		list = app.Redact(list) // first, because changes show digests, and which secrets differ
	}
	s.respond(c, http.StatusOK, app.CompareRevisions(list), err)
}

func (s *server) showSettings(c *gin.Context) {
	st, err := s.cfg.Apps.Status(c.Param("name"))
	st.App = withoutCheckout(st.App)
	s.respond(c, http.StatusOK, st.Settings(), err)
}

func (s *server) rollbackApp(c *gin.Context) {
	var r api.RollbackRequest
	err := readStrict(c, &r)
	if err == nil && r.Data != "" {
		a, err := s.rollBackData(c, r)
		s.respond(c, http.StatusOK, a, err)
		return
	}
	if err == nil {
		err = s.checkRollback(c, c.Param("name"), r.Revision)
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	a, err := s.cfg.Apps.Rollback(c.Request.Context(), c.Param("name"), r.Revision)
	s.respond(c, http.StatusOK, a, err)
}

func (s *server) restartApp(c *gin.Context) {
	var r api.RestartRequest
	err := readStrict(c, &r)
	index := allInstances
	if r.Index != nil {
		if index = *r.Index; index < 0 {
			err = errors.Join(err, app.Invalid("invalid instance index %d: omit it to restart all instances", index))
		}
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	a, err := s.cfg.Apps.Restart(c.Request.Context(), c.Param("name"), index)
	s.respond(c, http.StatusOK, a, err)
}

const allInstances = -1

func (s *server) stopApp(c *gin.Context) {
	a, err := s.cfg.Apps.SetStopped(c.Request.Context(), c.Param("name"), true)
	s.respond(c, http.StatusOK, a, err)
}

func (s *server) startApp(c *gin.Context) {
	a, err := s.cfg.Apps.SetStopped(c.Request.Context(), c.Param("name"), false)
	s.respond(c, http.StatusOK, a, err)
}

func (s *server) orderApp(c *gin.Context) {
	var o app.Order
	err := readStrict(c, &o)
	if err == nil {
		err = o.Validate()
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	a, err := s.cfg.Apps.Order(c.Request.Context(), c.Param("name"), o)
	s.respond(c, http.StatusOK, a, err)
}

func (s *server) promoteApp(c *gin.Context) {
	a, err := s.cfg.Apps.Promote(c.Request.Context(), c.Param("name"))
	s.respond(c, http.StatusOK, a, err)
}

func (s *server) drainCell(c *gin.Context) {
	var r api.DrainRequest
	err := readStrict(c, &r)
	if err == nil {
		err = app.ValidateMaxInFlight(r.MaxInFlight)
	}
	if err == nil {
		err = s.cfg.Cells.Drain(c.Request.Context(), c.Param("id"), r.MaxInFlight)
	}
	s.respondNoContent(c, err)
}

func (s *server) undrainCell(c *gin.Context) {
	s.respondNoContent(c, s.cfg.Cells.Undrain(c.Request.Context(), c.Param("id")))
}

func (s *server) adoptStrays(c *gin.Context) { s.resolveStrays(c, s.cfg.Cells.Adopt) }

func (s *server) discardStrays(c *gin.Context) { s.resolveStrays(c, s.cfg.Cells.Discard) }

// resolveStrays adopts or discards strays.
func (s *server) resolveStrays(c *gin.Context, do func(ctx context.Context, app string) ([]app.Instance, error)) {
	var r api.StraysRequest
	if err := readStrict(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	list, err := do(c.Request.Context(), r.App)
	s.respond(c, http.StatusOK, nonNil(list), err)
}

// handleDryRun responds with the predicted effect of a change if the query
// has dry_run=true. It reports whether it has responded.
func (s *server) handleDryRun(c *gin.Context, rehearse func(context.Context) (app.DryRun, error)) bool {
	dry, err := boolQuery(c, "dry_run")
	switch {
	case err != nil:
		s.respondError(c, err)
	case dry:
		var r app.DryRun
		release, err := waitForSlot(c.Request.Context(), &s.limits.dryRuns, callerOf(c))
		if err == nil {
			r, err = rehearse(c.Request.Context())
			release()
		}
		s.respond(c, http.StatusOK, r, err)
	}
	return err != nil || dry
}

func (s *server) listFeatures(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, s.cfg.Apps.Features())
}

func (s *server) setFeature(c *gin.Context) {
	var r api.FeatureRequest
	err := readStrict(c, &r)
	if err == nil && r.Enabled == nil {
		err = app.Invalid(`missing field "enabled": send {"enabled":true} or {"enabled":false}`)
	}
	var f app.Feature
	if err == nil {
		f, err = s.cfg.Apps.SetFeature(c.Request.Context(), c.Param("name"), *r.Enabled)
	}
	s.respond(c, http.StatusOK, f, err)
}
