package server

import (
	"context"
	"errors"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/redact"
)

// Tasks manages tasks and schedules. All methods can be called concurrently.
// Callers must not modify returned values. Arguments are already validated,
// except for conflicts with other tasks and apps.
type Tasks interface {
	// CreateTask returns ErrExists if an app or task has the name.
	CreateTask(ctx context.Context, t app.Task) (app.Task, error)

	// Task returns ErrNotFound if there is no such task. Tasks returns the
	// newest first, without results.
	Task(name string) (app.Task, error)
	Tasks() []app.Task

	// CancelTask returns ErrConflict if the task has ended.
	CancelTask(ctx context.Context, name string) (app.Task, error)
	DeleteTask(ctx context.Context, name string) error

	// CreateSchedule returns ErrExists if the name is taken, and ErrInvalid if the cron expression is malformed or
	// never matches.
	CreateSchedule(ctx context.Context, s app.Schedule) (app.Schedule, error)
	Schedule(name string) (app.Schedule, error)
	Schedules() []app.Schedule // sorted by name
	RemoveSchedule(ctx context.Context, name string) error

	// RunSchedule starts a task now. It returns ErrConflict if the schedule's concurrency policy forbids that.
	RunSchedule(ctx context.Context, name string) (app.Task, error)
}

func (s *server) createTask(c *gin.Context, t app.Task) (app.Task, error) {
	if t.Build != nil {
		return app.Task{}, app.Invalid("a task can't build an image: use %s", api.CreateBuild.Route())
	}

	t.Name = t.DefaultName()
	t = t.WithDefaults()
	if err := errors.Join(t.Validate(), validateImage(t.App.Image)); err != nil {
		return app.Task{}, err
	}
	if err := s.checkNewTask(c, t.Name, t); err != nil {
		return app.Task{}, err
	}
	return withoutSecrets(s.cfg.Tasks.CreateTask(c.Request.Context(), t))
}

// withoutSecrets is redact.HideSecrets for the results of a call.
func withoutSecrets[T any](v T, err error) (T, error) {
	return redact.HideSecrets(v), err
}

func (s *server) listTasks(*gin.Context) ([]app.Task, error) {
	return redact.HideSecrets(s.cfg.Tasks.Tasks()), nil
}

func (s *server) showTask(c *gin.Context) (app.Task, error) {
	return withoutSecrets(s.cfg.Tasks.Task(c.Param("name")))
}

func (s *server) cancelTask(c *gin.Context) (app.Task, error) {
	return withoutSecrets(s.cfg.Tasks.CancelTask(c.Request.Context(), c.Param("name")))
}

func (s *server) deleteTask(c *gin.Context) error {
	return s.cfg.Tasks.DeleteTask(c.Request.Context(), c.Param("name"))
}

func (s *server) createSchedule(c *gin.Context, sch app.Schedule) (app.Schedule, error) {
	if sch.Task.Build != nil {
		return app.Schedule{}, app.Invalid("a schedule can't build images: remove build from its task")
	}

	sch = sch.WithDefaults()
	if err := errors.Join(sch.Validate(), validateImage(sch.Task.App.Image)); err != nil {
		return app.Schedule{}, err
	}
	if err := s.checkNewTask(c, sch.Name, sch.Task); err != nil {
		return app.Schedule{}, err
	}
	return withoutSecrets(s.cfg.Tasks.CreateSchedule(c.Request.Context(), sch))
}

func (s *server) listSchedules(*gin.Context) ([]app.Schedule, error) {
	return redact.HideSecrets(s.cfg.Tasks.Schedules()), nil
}

func (s *server) showSchedule(c *gin.Context) (app.Schedule, error) {
	return withoutSecrets(s.cfg.Tasks.Schedule(c.Param("name")))
}

func (s *server) runSchedule(c *gin.Context) (app.Task, error) {
	return withoutSecrets(s.cfg.Tasks.RunSchedule(c.Request.Context(), c.Param("name")))
}

func (s *server) removeSchedule(c *gin.Context) error {
	return s.cfg.Tasks.RemoveSchedule(c.Request.Context(), c.Param("name"))
}
