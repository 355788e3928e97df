package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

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

	// Remember binds future apps called client to a managed database. A nil bindingName ends that.
	Remember(service, client string, bindingName *string) (wasBound bool, err error)

	// WithBindings returns a new app with the bindings that are remembered for it.
	WithBindings(a app.App) app.App

	// Upgrade copies the data to a new volume with another image. If it fails or ctx ends, the old version runs again.
	Upgrade(ctx context.Context, name, image string, check AppCheck, step func(string)) error

	// RollBack returns to the image and the volume that were last replaced, and keeps the current ones.
	RollBack(ctx context.Context, name string, step func(string)) error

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
	w.run = s.versionJob(c, s.cfg.Databases.RollBack)
	return w, nil
}

func (s *server) versionJob(c *gin.Context, change func(context.Context, string, func(string)) error) job[api.DatabaseProgress] {
	return func(ctx context.Context, progress func(api.DatabaseProgress)) (api.DatabaseProgress, error) {
		err := change(ctx, c.Param("name"), func(step string) { progress(api.DatabaseProgress{Step: step}) })
		return api.DatabaseProgress{Result: s.cfg.Databases.Server(c.Param("name"))}, err
	}
}

func (s *server) bindService(c *gin.Context, r api.BindingRequest) (api.BindingResult, error) {
	return s.setBinding(c, &r.Name)
}

func (s *server) unbindService(c *gin.Context) (api.BindingResult, error) {
	return s.setBinding(c, nil)
}

// setBinding binds an app under a name, which may be empty. Nil unbinds it.
func (s *server) setBinding(c *gin.Context, as *string) (result api.BindingResult, err error) {
	name := c.Param("name")
	binding := app.ServiceBinding{Service: c.Param("service"), Name: *cmp.Or(as, new(""))}
	if err := binding.Validate(name); err != nil {
		return result, err
	}
	service, err := s.findService(app.JoinName(binding.Service, app.ProjectOf(name)))
	if err != nil {
		return result, err
	}

	now, _ := s.cfg.Apps.Status(name) // it need not exist
	next := now.App
	next.Name = name
	wasBound := slices.Contains(next.BoundServices(), service.Name)
	if as == nil {
		next.Unbind(binding.Service)
	} else {
		next.Bind(binding)
	}

	result.Deferred = now.App.Image == ""
	result.Changed = !result.Deferred && !slices.Equal(next.Services, now.App.Services)
	if result.Deferred && service.Template == "" {
		return result, fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}
	if result.Changed {
		if _, err := s.updateApp(c, api.UpdateRequest{App: next}); err != nil {
			return result, err
		}
	}

	wasRemembered := false
	if service.Template != "" {
		if wasRemembered, err = s.cfg.Databases.Remember(service.Name, name, as); err != nil {
			return result, err
		}
	}
	if as == nil && !wasBound && !wasRemembered {
		return result, fmt.Errorf("binding of %s to %s %w", name, binding.Service, app.ErrNotFound)
	}

	if result.Deferred {
		next.Services = nil
		next = s.cfg.Databases.WithBindings(next)
	}
	variables, err := next.URLVariables(func(short string) (app.ServiceSpec, error) {
		bound, err := s.findService(app.JoinName(short, app.ProjectOf(name)))
		return bound.ServiceSpec, err
	})
	result.Variable = variables[binding.Service]
	return result, err
}
