package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// An AppCheck returns an error unless an app is valid, and the caller may make that change. before is zero for a new app.
type AppCheck func(before, after app.App) error

// Databases manages the databases that are made from templates. Names are unique names. All methods can be called concurrently.
type Databases interface {
	Templates() []app.DatabaseTemplate

	// Create returns once the app is stored, or ErrExists if a service or an app has the name.
	Create(ctx context.Context, name string, r api.DatabaseRequest, check AppCheck) error

	// Remove removes a service with its app, or returns ErrConflict if it's in use. deleteData also works after the removal.
	Remove(ctx context.Context, name string, deleteData bool) error

	// Server returns nil unless there is such a managed database.
	Server(name string) *app.Database

	// Remember gives future apps with the name of a the bindings that a has, as far as they were remembered before, and its binding
	// to the database added, which may be empty.
	Remember(a app.App, added string) error

	// WithBindings returns a new app with the bindings that are remembered for it.
	WithBindings(a app.App) app.App

	// Upgrade copies the data to a new volume with another image. If it fails or ctx ends, the old version runs again.
	Upgrade(ctx context.Context, name, image string, check AppCheck, step func(string)) error

	// RollBack returns to a kept volume and its image, and keeps the current ones. An empty volume is the one that was last replaced.
	RollBack(ctx context.Context, name, volume string, step func(string)) error

	// RestoreAt gives a database, or a new one, the data of a moment. If it fails or ctx ends, all is as it was.
	RestoreAt(ctx context.Context, name string, r api.DatabaseRestore, check AppCheck, step func(string)) error

	// SetRecovery changes the settings of point-in-time recovery.
	SetRecovery(ctx context.Context, name string, r api.RecoverySettings) error

	// ChangePassword gives a database a new password, and returns when its apps run with that.
	ChangePassword(ctx context.Context, name string, step func(string)) error

	// KeptData returns the kept data of all volumes, and of the databases that the principal of ctx may enter.
	// Unless project is "", it only looks at that project.
	KeptData(ctx context.Context, project string) []app.KeptData

	// Import replaces the data in any app with a known engine, and returns the name under which the server keeps the old data. ctx has
	// an operation that claims late. An error says what has become of the data. A read from dump may outlast the call.
	Import(ctx context.Context, name string, r api.DatabaseImport, dump io.Reader) (kept string, err error)
}

func (s *server) listDatabaseTemplates(*gin.Context) ([]app.DatabaseTemplate, error) {
	return s.cfg.Databases.Templates(), nil
}

func (s *server) createDatabase(c *gin.Context, r api.DatabaseRequest) (app.Service, error) {
	if err := s.cfg.Databases.Create(c.Request.Context(), c.Param("name"), r, s.appCheck(c)); err != nil {
		return app.Service{}, err
	}
	created, err := s.showService(c)
	created.Credentials = nil
	return created, err
}

func (s *server) appCheck(c *gin.Context) AppCheck {
	return func(before, after app.App) error {
		if err := errors.Join(after.Validate(), validateImage(after.Image)); err != nil {
			return err
		}
		return s.checkChange(c, before, after)
	}
}

func (s *server) upgradeDatabase(c *gin.Context, r api.DatabaseUpgrade) (w work[api.DatabaseProgress], err error) {
	if r.Image == "" {
		return w, app.Invalid(`missing field "image": send an image, or a tag such as 18`)
	}
	w.Spec = OnDatabase(c.Param("name"))
	w.run = copyJob(s, s.versionJob(c, func(ctx context.Context, name string, step func(string)) error {
		return s.cfg.Databases.Upgrade(ctx, name, r.Image, s.appCheck(c), step)
	}))
	return w, nil
}

func (s *server) rollBackDatabase(c *gin.Context, _ api.None) (w work[api.DatabaseProgress], err error) {
	w.Spec = OnDatabase(c.Param("name"))
	w.run = s.versionJob(c, func(ctx context.Context, name string, step func(string)) error {
		return s.cfg.Databases.RollBack(ctx, name, c.Query("volume"), step)
	})
	return w, nil
}

func (s *server) restoreDatabase(c *gin.Context, r api.DatabaseRestore) (w work[api.DatabaseProgress], err error) {
	name := c.Param("name")
	if r.At.IsZero() {
		return w, app.Invalid(`missing field "at": send a time such as 2027-01-05T14:01:00Z`)
	}
	if strings.Contains(r.As, ".") || len(r.As) > app.MaxNameBytes {
		return w, app.Invalid("the new database is in the project of %s: give it a short name without a dot", name)
	}

	restored := name
	if r.As != "" {
		restored = app.JoinName(r.As, app.ProjectOf(name))
	}
	w.Spec = OnDatabase(restored)
	w.Kind = app.OperationRewind
	w.run = copyJob(s, func(ctx context.Context, progress func(api.DatabaseProgress)) (api.DatabaseProgress, error) {
		err := s.cfg.Databases.RestoreAt(ctx, name, r, s.appCheck(c), func(step string) { progress(api.DatabaseProgress{Step: step}) })
		return api.DatabaseProgress{Result: s.cfg.Databases.Server(restored)}, err
	})
	return w, nil
}

func (s *server) setDatabaseRecovery(c *gin.Context, r api.RecoverySettings) (app.Database, error) {
	err := s.cfg.Databases.SetRecovery(c.Request.Context(), c.Param("name"), r)
	return *cmp.Or(s.cfg.Databases.Server(c.Param("name")), &app.Database{}), err
}

func (s *server) changeDatabasePassword(c *gin.Context, _ api.None) (w work[api.DatabaseProgress], err error) {
	w.Spec = OnDatabase(c.Param("name"))
	w.Kind = app.OperationRotation
	w.Subject = "the password of " + c.Param("name")
	w.run = s.versionJob(c, s.cfg.Databases.ChangePassword)
	return w, nil
}

func (s *server) listKeptData(c *gin.Context) ([]app.KeptData, error) {
	all := append([]app.KeptData{}, s.cfg.Databases.KeptData(c.Request.Context(), askedProject(c))...)
	slices.SortFunc(all, func(a, b app.KeptData) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.From+a.Name, b.From+b.Name))
	})
	return all, nil
}

func (s *server) versionJob(c *gin.Context, change func(context.Context, string, func(string)) error) job[api.DatabaseProgress] {
	return func(ctx context.Context, progress func(api.DatabaseProgress)) (api.DatabaseProgress, error) {
		err := change(ctx, c.Param("name"), func(step string) { progress(api.DatabaseProgress{Step: step}) })
		return api.DatabaseProgress{Result: s.cfg.Databases.Server(c.Param("name"))}, err
	}
}

func (s *server) bindService(c *gin.Context, r api.BindingRequest) (api.BindingResult, error) {
	binding := app.ServiceBinding{Service: c.Param("service"), Name: r.Name}
	now, result, err := s.bindingsOf(c.Param("name"), binding)
	if err != nil {
		return result, err
	}
	service, err := s.findService(app.JoinName(binding.Service, app.ProjectOf(now.Name)))
	if err != nil {
		return result, err
	}
	if result.Deferred && service.Template == "" {
		return result, fmt.Errorf("app %q %w", now.Name, app.ErrNotFound)
	}

	next, err := now.WithBinding(binding, s.servicesOf(now))
	if err != nil {
		return result, err
	}
	variables, err := next.URLVariables(s.servicesOf(now))
	if err != nil {
		return result, err
	}

	result.Variable = variables[binding.Service]
	for name, service := range next.BoundVariables(s.servicesOf(now)) {
		if _, isHidden := now.Env[name]; isHidden && service == binding.Service { // the client warns, also for an outside database
			result.Variable = cmp.Or(result.Variable, name)
		}
	}
	result.Changed = !result.Deferred && !slices.Equal(next.Services, now.Services)
	return result, s.saveBindings(c, next, result, service.Name)
}

func (s *server) unbindService(c *gin.Context) (api.BindingResult, error) {
	binding := app.ServiceBinding{Service: c.Param("service")}
	now, result, err := s.bindingsOf(c.Param("name"), binding)
	if err != nil {
		return result, err
	}

	next, heir, err := now.WithoutBinding(binding.Service, s.servicesOf(now))
	if err != nil {
		return result, err
	}
	if len(next.Services) == len(now.Services) {
		return result, fmt.Errorf("binding of %s to %s %w", now.Name, binding.Service, app.ErrNotFound)
	}

	result.Changed = !result.Deferred
	result.Heir = heir.Service
	result.Variable = heir.Alias
	return result, s.saveBindings(c, next, result, "")
}

// bindingsOf returns an app whose binding is to be changed. One that doesn't exist only has a name, and the bindings that await it.
func (s *server) bindingsOf(name string, changed app.ServiceBinding) (app.App, api.BindingResult, error) {
	if err := changed.Validate(name); err != nil {
		return app.App{}, api.BindingResult{}, err
	}
	if now, err := s.cfg.Apps.Status(name); err == nil && now.App.Image != "" {
		return now.App, api.BindingResult{}, nil
	}
	return s.cfg.Databases.WithBindings(app.App{Name: name}), api.BindingResult{Deferred: true}, nil
}

// servicesOf finds the services in the project of a. A database that was removed keeps its bindings, so it's no error.
func (s *server) servicesOf(a app.App) app.ServiceLookup {
	return func(short string) (app.ServiceSpec, error) {
		bound, _ := s.findService(app.JoinName(short, app.ProjectOf(a.Name)))
		return bound.ServiceSpec, nil
	}
}

// saveBindings stores the bindings of next, of which added may be a new one.
func (s *server) saveBindings(c *gin.Context, next app.App, result api.BindingResult, added string) error {
	if result.Changed {
		if _, err := s.updateApp(c, api.UpdateRequest{App: next}); err != nil {
			return err
		}
	}
	return s.cfg.Databases.Remember(next, added)
}
