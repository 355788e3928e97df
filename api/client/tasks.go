package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// CreateTask creates a task and returns the stored task, or ErrExists if the name is taken. The brain names an unnamed
// task. As in all methods for tasks, the result omits the values of environment variables.
func (c *Client) CreateTask(ctx context.Context, t app.Task) (app.Task, error) {
	return c.call(ctx, api.CreateTask, t)
}

// Tasks returns all tasks without their results, newest first.
func (c *Client) Tasks(ctx context.Context) ([]app.Task, error) {
	return c.call(ctx, api.ListTasks, nil)
}

// Task returns the named task, or ErrNotFound.
func (c *Client) Task(ctx context.Context, name string) (app.Task, error) {
	return c.call(ctx, api.GetTask.At(name), nil)
}

// WatchTask streams the results of Task; see WatchApp.
func (c *Client) WatchTask(ctx context.Context, name string, fn func(app.Task) error) error {
	return c.stream(ctx, api.GetTask.At(name).With("watch", true), nil, fn)
}

// CancelTask stops a task, or returns ErrConflict if the task has ended. The container may still be stopping when the
// call returns.
func (c *Client) CancelTask(ctx context.Context, name string) (app.Task, error) {
	return c.call(ctx, api.CancelTask.At(name), nil)
}

// DeleteTask deletes a task and stops it if necessary.
func (c *Client) DeleteTask(ctx context.Context, name string) error {
	return c.send(ctx, api.DeleteTask.At(name), nil)
}

// CreateSchedule creates a schedule and returns the stored schedule, or ErrExists if the name is taken.
func (c *Client) CreateSchedule(ctx context.Context, s app.Schedule) (app.Schedule, error) {
	return c.call(ctx, api.CreateSchedule, s)
}

// Schedules returns all schedules, sorted by name.
func (c *Client) Schedules(ctx context.Context) ([]app.Schedule, error) {
	return c.call(ctx, api.ListSchedules, nil)
}

// Schedule returns the named schedule, or ErrNotFound.
func (c *Client) Schedule(ctx context.Context, name string) (app.Schedule, error) {
	return c.call(ctx, api.GetSchedule.At(name), nil)
}

// RunSchedule starts a task of a schedule now, and returns it. The error is ErrConflict if the schedule's concurrency policy forbids that.
func (c *Client) RunSchedule(ctx context.Context, name string) (app.Task, error) {
	return c.call(ctx, api.RunSchedule.At(name), nil)
}

// RemoveSchedule deletes a schedule. Tasks that were already created are kept.
func (c *Client) RemoveSchedule(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveSchedule.At(name), nil)
}
