package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/app/redact"
	"lattice/internal/changes"
)

// Apps manages apps and reports their state. All methods can be called
// concurrently. Callers must not modify returned values. Arguments are
// already validated, except for conflicts with other apps.
type Apps interface {
	// Create stores a new app, or returns ErrExists if the name is taken.
	Create(ctx context.Context, a app.App) (app.App, error)

	// Status returns ErrNotFound if there is no such app. Statuses is sorted
	// by name.
	Status(name string) (app.Status, error)
	Statuses() []app.Status
	// ProjectStatuses is Statuses for one project, or with "" for all.
	ProjectStatuses(project string) []app.Status
	// StatusIn is Status, with the instances in the memory of buffer if they fit. The caller owns that slice either way.
	StatusIn(buffer []app.Instance, name string) (app.Status, error)
	// StatusesOf returns the apps with the given names, and the names that match no app.
	StatusesOf(names []string) (found []app.Status, missing []string)

	Scale(ctx context.Context, name string, instances int) (app.App, error)
	// Remove also deletes the app's volumes if volumes is true.
	Remove(ctx context.Context, name string, volumes bool) error

	// Update replaces the app's specification, or returns ErrConflict if the app's revision is no longer a.Revision.
	// Changes that need new containers start a rollout. The digest stays the same unless the image changes, pull is
	// true, or the tag has moved to a.Digest. Any other a.Digest is ignored.
	Update(ctx context.Context, a app.App, o app.RolloutOptions, pull bool) (app.App, error)

	// Revisions returns the newest first.
	Revisions(name string) ([]app.Revision, error)

	// Rollback returns to an earlier revision; 0 means the previous revision.
	Rollback(ctx context.Context, name string, revision uint64) (app.App, error)

	// Restart replaces the container of the instance with the given index. A negative index restarts all instances, a
	// few at a time.
	Restart(ctx context.Context, name string, index int) (app.App, error)

	SetStopped(ctx context.Context, name string, stopped bool) (app.App, error)

	// Order acts on the existing containers of a Compose service. No container is replaced.
	Order(ctx context.Context, name string, o app.Order) (app.App, error)

	// SetClient sets whether another app, of another project, may connect to
	// the app.
	SetClient(ctx context.Context, name, client string, connected bool) (app.App, error)

	// Promote continues a paused canary rollout, or returns ErrConflict if no rollout is paused.
	Promote(ctx context.Context, name string) (app.App, error)

	// SetFeature returns ErrNotFound for an unknown feature. Features is
	// sorted by name.
	Features() []app.Feature
	SetFeature(ctx context.Context, name string, enabled bool) (app.Feature, error)

	// DryRunCreate, DryRunUpdate and DryRunScale predict the effects and errors of Create, Update and Scale without
	// changing anything.
	DryRunCreate(ctx context.Context, a app.App) (app.DryRun, error)
	DryRunUpdate(ctx context.Context, a app.App, o app.RolloutOptions) (app.DryRun, error)
	DryRunScale(ctx context.Context, name string, instances int) (app.DryRun, error)

	// Subscribe returns a feed of changes to apps, cells, tasks and schedules. A subscription to all apps or cells
	// begins with the existing apps or cells.
	Subscribe(keys ...changes.Key) *changes.Feed
}

const defaultLines = 100 // log lines returned if the query has no lines parameter

func (s *server) createApp(c *gin.Context, a app.App) (app.App, error) {
	if err := s.prepareApp(c, &a); err != nil {
		return app.App{}, err
	}
	return s.cfg.Apps.Create(c.Request.Context(), a)
}

func (s *server) dryRunCreateApp(c *gin.Context, a app.App) (app.DryRun, error) {
	if err := s.prepareApp(c, &a); err != nil {
		return app.DryRun{}, err
	}
	return inTurn(c, &s.limits.dryRuns, func(ctx context.Context) (app.DryRun, error) { return s.cfg.Apps.DryRunCreate(ctx, a) })
}

// prepareApp applies the defaults to a new app, and runs all checks that don't need the scheduler.
func (s *server) prepareApp(c *gin.Context, a *app.App) error {
	stopped := a.Stopped && a.Compose // its containers are only created
	*a = withAppDefaults(*a)
	a.Stopped = stopped
	if err := errors.Join(a.Validate(), validateImage(a.Image), validateDeclared(*a)); err != nil {
		return err
	}
	return s.checkChange(c, app.App{}, *a)
}

// newApp returns the app into which a request body is decoded. Fields whose
// zero value has a meaning get their defaults here, so that an explicit zero
// is kept.
func newApp() app.App {
	return app.App{Scale: app.Scale{Instances: 1}}
}

// withAppDefaults returns a with defaults and without the fields that only
// the brain sets.
func withAppDefaults(a app.App) app.App {
	a = a.WithDefaults()
	a.AppStatus = app.AppStatus{}
	a.Digest = ""
	a.ImageVolumes = nil
	a.ImageCheck = nil
	a.ImagePlatforms = nil
	return a
}

func (s *server) listApps(c *gin.Context) ([]app.Status, error) {
	return s.cfg.Apps.ProjectStatuses(askedProject(c)), nil
}

// showApp reuses the memory for the instances. They would be most of a request's garbage, which is costly to collect in a large cluster.
func (s *server) showApp(c *gin.Context, _ api.None) {
	name := c.Param("name")
	read := s.cfg.Apps.Status

	if !boolQuery(c, "watch") { // a watcher would keep its buffer for hours
		buffer := getInstanceBuffer()
		defer putInstanceBuffer(buffer)

		read = func(name string) (app.Status, error) {
			status, err := s.cfg.Apps.StatusIn(*buffer, name)
			*buffer = status.Instances
			return status, err
		}
	}

	get := func() (any, error) {
		status, err := read(name)
		return visible(c, api.GetApp, status), err
	}
	s.respondOrWatch(c, api.GetApp.Status, get, []changes.Kind{changes.App, changes.Usage})
}

func (s *server) scaleApp(c *gin.Context, r api.ScaleRequest) (app.App, error) {
	if err := validateScale(r); err != nil {
		return app.App{}, err
	}
	return s.cfg.Apps.Scale(c.Request.Context(), c.Param("name"), *r.Instances)
}

func (s *server) dryRunScaleApp(c *gin.Context, r api.ScaleRequest) (app.DryRun, error) {
	if err := validateScale(r); err != nil {
		return app.DryRun{}, err
	}
	return inTurn(c, &s.limits.dryRuns, func(ctx context.Context) (app.DryRun, error) {
		return s.cfg.Apps.DryRunScale(ctx, c.Param("name"), *r.Instances)
	})
}

func validateScale(r api.ScaleRequest) error {
	if r.Instances == nil {
		return app.Invalid(`missing number of instances: send {"instances":N}`)
	}
	return app.ValidateInstances(*r.Instances)
}

// connectApp lets another app connect to the app, and disconnectApp undoes it.
func (s *server) connectApp(c *gin.Context) (app.App, error) {
	if who := callerOf(c); !who.Sees(c.Param("client")) {
		return app.App{}, who.NotFound(c.Param("client"))
	}
	return s.setClient(c, true)
}

func (s *server) disconnectApp(c *gin.Context) (app.App, error) {
	return s.setClient(c, false)
}

func (s *server) setClient(c *gin.Context, connected bool) (app.App, error) {
	name, client := c.Param("name"), c.Param("client")
	if project := app.ProjectOf(name); project == app.ProjectOf(client) {
		return app.App{}, app.Invalid("%s and %s are both in the project %s, whose apps always reach each other", client, name, project)
	}
	return s.cfg.Apps.SetClient(c.Request.Context(), name, client, connected)
}

func (s *server) removeApp(c *gin.Context) error {
	volumes := boolQuery(c, "volumes")
	if volumes && callerOf(c).Deploy != nil {
		return app.Forbidden("a deploy on the brain never deletes a volume: use 'ltc volume remove VOLUME'")
	}
	return s.cfg.Apps.Remove(c.Request.Context(), c.Param("name"), volumes)
}

// nonNil returns list, or an empty list for nil, so that its JSON is never
// null.
func nonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func (s *server) updateApp(c *gin.Context, r api.UpdateRequest) (app.App, error) {
	if err := s.prepareUpdate(c, &r); err != nil {
		return app.App{}, err
	}
	return s.cfg.Apps.Update(c.Request.Context(), r.App, r.RolloutOptions, r.Pull)
}

func (s *server) dryRunUpdateApp(c *gin.Context, r api.UpdateRequest) (app.DryRun, error) {
	if err := s.prepareUpdate(c, &r); err != nil {
		return app.DryRun{}, err
	}
	return inTurn(c, &s.limits.dryRuns, func(ctx context.Context) (app.DryRun, error) {
		return s.cfg.Apps.DryRunUpdate(ctx, r.App, r.RolloutOptions)
	})
}

// prepareUpdate is prepareApp for an update.
func (s *server) prepareUpdate(c *gin.Context, r *api.UpdateRequest) error {
	name := c.Param("name")
	r.App.Name = cmp.Or(r.App.Name, name)
	if r.App.Name != name {
		return app.Invalid("can't rename the app %.100q to %.100q: create an app with the new name, then delete the old one", name, r.App.Name)
	}
	if r.App.Revision == 0 {
		return app.Invalid(`missing revision of the app: send the one you read, so that no concurrent change gets lost`)
	}

	isUnmerged := r.App.Declared == nil && r.App.CreatedAt.IsZero() // an edited copy of the stored app would have its status
	seen := r.App.Revision
	digest := r.App.Digest
	r.App = withAppDefaults(r.App)
	r.App.Revision = seen
	r.App.Digest = digest
	err := errors.Join(r.App.Validate(), validateImage(r.App.Image), validateDeclared(r.App), r.RolloutOptions.Validate())
	if err != nil || (callerOf(c).IsAdmin() && !isUnmerged) {
		return err
	}

	now, err := s.cfg.Apps.Status(name)
	if err != nil {
		return err
	}
	if isUnmerged {
		r.App = merge.DeployUnmerged(r.App, now.App)
		if err := r.App.Validate(); err != nil {
			return fmt.Errorf("the change conflicts with routes that were set by hand, which 'ltc status %s' lists: %w", name, err)
		}
	}
	return s.checkChange(c, now.App, r.App)
}

func (s *server) listRevisions(c *gin.Context) ([]appdiff.ComparedRevision, error) {
	list, err := s.cfg.Apps.Revisions(c.Param("name"))
	if mustRedact(c) {
		list = redact.ForViewer(list) // first, because changes show digests, and which secrets differ
	}
	return appdiff.CompareRevisions(list), err
}

func (s *server) showSettings(c *gin.Context) ([]appdiff.Setting, error) {
	st, err := s.cfg.Apps.Status(c.Param("name"))
	st.App = withoutCheckout(st.App)
	if mustRedact(c) { // first, because settings are text
		st = redact.ForViewer(st)
	}
	return appdiff.Settings(st), err
}

func (s *server) rollbackApp(c *gin.Context, r api.RollbackRequest) (app.App, error) {
	if r.Data != "" || r.IfWaiting {
		return s.rollBackData(c, r)
	}
	if err := s.checkRollback(c, c.Param("name"), r.Revision); err != nil {
		return app.App{}, err
	}
	return s.cfg.Apps.Rollback(c.Request.Context(), c.Param("name"), r.Revision)
}

func (s *server) restartApp(c *gin.Context, r api.RestartRequest) (app.App, error) {
	if r.Index == nil {
		return s.cfg.Apps.Restart(c.Request.Context(), c.Param("name"), allInstances)
	}
	if *r.Index < 0 {
		return app.App{}, app.Invalid("invalid instance index %d: omit it to restart all instances", *r.Index)
	}
	return s.cfg.Apps.Restart(c.Request.Context(), c.Param("name"), *r.Index)
}

const allInstances = -1

func (s *server) stopApp(c *gin.Context) (app.App, error) {
	return s.cfg.Apps.SetStopped(c.Request.Context(), c.Param("name"), true)
}

func (s *server) startApp(c *gin.Context) (app.App, error) {
	return s.cfg.Apps.SetStopped(c.Request.Context(), c.Param("name"), false)
}

func (s *server) orderApp(c *gin.Context, o app.Order) (app.App, error) {
	if err := o.Validate(); err != nil {
		return app.App{}, err
	}
	return s.cfg.Apps.Order(c.Request.Context(), c.Param("name"), o)
}

func (s *server) promoteApp(c *gin.Context) (app.App, error) {
	return s.cfg.Apps.Promote(c.Request.Context(), c.Param("name"))
}

func (s *server) drainCell(c *gin.Context, r api.DrainRequest) error {
	if err := app.ValidateMaxInFlight(r.MaxInFlight); err != nil {
		return err
	}
	return s.cfg.Cells.Drain(c.Request.Context(), c.Param("id"), r.MaxInFlight)
}

func (s *server) undrainCell(c *gin.Context) error {
	return s.cfg.Cells.Undrain(c.Request.Context(), c.Param("id"))
}

func (s *server) adoptStrays(c *gin.Context, r api.StraysRequest) ([]app.Instance, error) {
	return s.cfg.Cells.Adopt(c.Request.Context(), r.App)
}

func (s *server) discardStrays(c *gin.Context, r api.StraysRequest) ([]app.Instance, error) {
	return s.cfg.Cells.Discard(c.Request.Context(), r.App)
}

func (s *server) listFeatures(*gin.Context) ([]app.Feature, error) {
	return s.cfg.Apps.Features(), nil
}

func (s *server) setFeature(c *gin.Context, r api.FeatureRequest) (app.Feature, error) {
	if r.Enabled == nil {
		return app.Feature{}, app.Invalid(`missing field "enabled": send {"enabled":true} or {"enabled":false}`)
	}
	return s.cfg.Apps.SetFeature(c.Request.Context(), c.Param("name"), *r.Enabled)
}

// maxDeclaredSurplus is how many more elements the lists and maps of app.App.Declared may have than the app's.
const maxDeclaredSurplus = 5000

// validateDeclared limits the record of an app's source, which a rollback merges while other changes wait.
func validateDeclared(a app.App) error {
	if a.Declared != nil && countElements(*a.Declared) > countElements(a)+maxDeclaredSurplus {
		return app.Invalid("declared has far more settings than the app: send it as an empty object")
	}
	return nil
}

// countElements returns the total length of the lists and maps among the fields of a struct.
func countElements(of any) (n int) {
	v := reflect.ValueOf(of)
	for _, f := range reflect.VisibleFields(v.Type()) {
		if kind := f.Type.Kind(); kind == reflect.Slice || kind == reflect.Map {
			n += v.FieldByIndex(f.Index).Len()
		}
	}
	return n
}
