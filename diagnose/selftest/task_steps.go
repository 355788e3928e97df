package selftest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"lattice/app"
	"lattice/app/sessions"
)

// exitCode is unusual, so that it can only come from the test's own program.
const exitCode = 42

// runTask runs a task and checks its exit code and result.
func runTask(ctx context.Context, t *testRun) error {
	_, err := t.brain.CreateTask(ctx, app.Task{
		Name: t.task,
		App: app.App{
			Spec: app.Spec{
				Image:    image,
				Command:  []string{"/bin/hello", "task", "-exit", fmt.Sprint(exitCode), "-write", "/tmp/result", "-say", t.task},
				MemoryMB: 64,
			},
			Scale: app.Scale{Instances: 1},
		},
		TaskOptions: app.TaskOptions{ResultFile: "/tmp/result"},
	})
	if err != nil {
		return err
	}

	return t.waitFor(ctx, "wait for it to complete", func() error {
		got, err := t.brain.Task(ctx, t.task)
		switch {
		case err != nil:
			return err
		case got.State != app.Completed:
			return fmt.Errorf("it is %s %s", got.State.Text(), got.Reason)
		case got.ExitCode == nil || *got.ExitCode != exitCode:
			return fmt.Errorf("its exit code is not %d: %s", exitCode, got.Reason)
		case got.Result != t.task:
			return fmt.Errorf("its result is %q", got.Result)
		}

		return nil
	})
}

// execCommand runs a command in an instance, as 'ltc exec' does.
func execCommand(ctx context.Context, t *testRun) error {
	link, err := t.brain.Exec(ctx, t.name, app.NoIndex, sessions.Request{
		Kind:    sessions.KindExec,
		Command: []string{"/bin/hello", "task", "-exit", fmt.Sprint(exitCode), "-say", t.name},
	})
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, link.Abort)()
	defer link.Abort()

	var out strings.Builder
	for {
		ch, data, err := link.Receive()
		if err != nil {
			return err
		}

		switch ch {
		case sessions.ChanStdout:
			out.Write(data)
		case sessions.ChanEnd:
			var end sessions.End
			if err := json.Unmarshal(data, &end); err != nil {
				return err
			}
			if end.Code != exitCode || !strings.Contains(out.String(), t.name) {
				return fmt.Errorf("it exited with code %d %s and printed %q", end.Code, end.Reason, out.String())
			}
			return nil
		}
	}
}

// deleteTask deletes the task, if there is one.
func (t *testRun) deleteTask(ctx context.Context) error {
	if err := t.brain.DeleteTask(ctx, t.task); err != nil && !errors.Is(err, app.ErrNotFound) {
		return err
	}
	return nil
}
