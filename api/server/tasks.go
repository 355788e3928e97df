package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/app"
	"lattice/internal/changes"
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

	// CreateSchedule returns ErrExists if the name is taken, and ErrInvalid
	// if its cron expression is malformed or never matches.
	CreateSchedule(ctx context.Context, s app.Schedule) (app.Schedule, error)
	Schedule(name string) (app.Schedule, error)
	Schedules() []app.Schedule // sorted by name
	RemoveSchedule(ctx context.Context, name string) error
}

// newTask returns the task into which a request body is decoded; see newApp.
func newTask() app.Task { return app.Task{App: newApp()} }

func (s *server) createTask(c *gin.Context) {
	t := newTask()
	err := readStrict(c, &t)
	if err == nil && t.Build != nil {
		err = app.Invalid("a task can't build an image: use POST /api/v1/builds")
	}
	if err == nil {
		t.Name = cmp.Or(t.Name, t.App.Name, app.TaskName(t.App.Image))
		t = t.WithDefaults()
		err = errors.Join(t.Validate(), validateImage(t.App.Image))
	}
	if err == nil {
		err = s.checkNewTask(c, t.Name, t)
	}
	ctx, loginErr := withPullCredentials(c)
	if err = errors.Join(err, loginErr); err == nil {
		t, err = s.cfg.Tasks.CreateTask(ctx, t)
	}
	s.respond(c, http.StatusCreated, app.HideSecrets(t), err)
}

func (s *server) listTasks(c *gin.Context) {
	respondOrWatch(s, c, []changes.Key{{Kind: changes.Task}}, func() ([]app.Task, error) {
		return app.HideSecrets(nonNil(visible(c, s.cfg.Tasks.Tasks(), taskName))), nil
	})
}

func taskName(t app.Task) string { return t.Name }

func (s *server) showTask(c *gin.Context) {
	name := c.Param("name")
	respondOrWatch(s, c, []changes.Key{{Kind: changes.Task, Name: name}}, func() (app.Task, error) {
		t, err := s.cfg.Tasks.Task(name)
		return app.HideSecrets(t), err
	})
}

func (s *server) cancelTask(c *gin.Context) {
	t, err := s.cfg.Tasks.CancelTask(c.Request.Context(), c.Param("name"))
	s.respond(c, http.StatusOK, app.HideSecrets(t), err)
}

func (s *server) deleteTask(c *gin.Context) {
	s.respondNoContent(c, s.cfg.Tasks.DeleteTask(c.Request.Context(), c.Param("name")))
}

func (s *server) createSchedule(c *gin.Context) {
	sch := app.Schedule{Task: newTask()}
	err := readStrict(c, &sch)
	if err == nil && sch.Task.Build != nil {
		err = app.Invalid("a schedule can't build images: remove build from its task")
	}
	if err == nil {
		sch = sch.WithDefaults()
		err = errors.Join(sch.Validate(), validateImage(sch.Task.App.Image))
	}
	if err == nil {
		err = s.checkNewTask(c, sch.Name, sch.Task)
	}
	ctx, loginErr := withPullCredentials(c)
	if err = errors.Join(err, loginErr); err == nil {
		sch, err = s.cfg.Tasks.CreateSchedule(ctx, sch)
	}
	s.respond(c, http.StatusCreated, app.HideSecrets(sch), err)
}

func (s *server) listSchedules(c *gin.Context) {
	respondOrWatch(s, c, []changes.Key{{Kind: changes.Schedule}}, func() ([]app.Schedule, error) {
		return app.HideSecrets(nonNil(visible(c, s.cfg.Tasks.Schedules(), func(sch app.Schedule) string { return sch.Name }))), nil
	})
}

func (s *server) showSchedule(c *gin.Context) {
	name := c.Param("name")
	respondOrWatch(s, c, []changes.Key{{Kind: changes.Schedule, Name: name}}, func() (app.Schedule, error) {
		sch, err := s.cfg.Tasks.Schedule(name)
		return app.HideSecrets(sch), err
	})
}

func (s *server) removeSchedule(c *gin.Context) {
	s.respondNoContent(c, s.cfg.Tasks.RemoveSchedule(c.Request.Context(), c.Param("name")))
}
