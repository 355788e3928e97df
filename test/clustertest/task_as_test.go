package clustertest_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func taskAs(name string, command ...string) app.Task {
	return app.Task{App: app.App{Spec: app.Spec{Command: command}}, TaskOptions: app.TaskOptions{As: name}}
}

func TestScheduleRunsAsTheCurrentApp(t *testing.T) {
	clustertest.Virtual(t, testScheduleRunsAsTheCurrentApp)
}

func testScheduleRunsAsTheCurrentApp(t *testing.T) {
	ctx := t.Context()
	c := clustertest.New(t)
	c.AddCell("a", "--allow-privileged")
	c.Program("needs-new-password", func(p *clustertest.Process) int {
		if slices.Contains(p.Env, "PASSWORD=new-sesame") && len(p.Secrets) == 1 {
			return 0
		}
		return 1
	})
	must(c.SetSecret(ctx, "key.shop", []byte("sesame"), false))(t)
	c.Create("web.shop", 2, app.Spec{Env: map[string]string{"PASSWORD": "old-sesame"}, Secrets: []app.SecretFile{{Secret: "key"}}})
	c.WaitRunning("web.shop", 2)

	ann := c.ClientWithToken(must(c.AddUser(ctx, api.UserRequest{Name: "ann", Role: "admin"}))(t).Token)
	must(ann.CreateSchedule(ctx, app.Schedule{Name: "web.shop", Cron: "@every 30s", Task: taskAs("web.shop", "needs-new-password")}))(t)
	time.Sleep(15 * time.Second)
	update := func(change func(*app.App)) func() {
		return func() {
			a := c.Status("web.shop").App
			change(&a)
			must(c.UpdateApp(ctx, a, app.RolloutOptions{Strategy: app.Canary}, false))(t)
		}
	}
	promote := func() { must(c.Promote(ctx, "web.shop"))(t) }

	for _, step := range []struct {
		name    string
		do      func()
		fails   bool
		skipped string
	}{
		{"an unfinished update", update(func(a *app.App) { a.Env["PASSWORD"] = "new-sesame" }), true, ""},
		{"a finished update", promote, false, ""},
		{"more access", update(func(a *app.App) { a.Privileged = true }), false, ""},
		{"an admin's rights", promote, false, ""},
		{"the admin has left", func() { must(0, c.RemoveUser(ctx, "ann"))(t) }, false, "may not use privileged"},
		{"a rollback", func() { must(c.Rollback(ctx, "web.shop", 0))(t) }, false, ""},
		{"a stop", func() { must(c.SetStopped(ctx, "web.shop", true))(t) }, false, "is stopped"},
		{"a removal", func() { must(0, c.RemoveApp(ctx, "web.shop", false))(t) }, false, "no app web.shop"},
	} {
		step.do()
		time.Sleep(time.Minute)
		history := must(c.Schedule(ctx, "web.shop"))(t).History
		r := history[len(history)-1]
		if r.Failed != step.fails || !strings.Contains(r.Note, step.skipped) || (r.State == app.Completed) != (step.skipped == "") {
			t.Errorf("%s: got %+v", step.name, r)
		}
	}

	lists := must(json.Marshal([]any{must(c.Tasks(ctx))(t), must(c.Schedules(ctx))(t)}))(t)
	if strings.Contains(string(lists), "sesame") {
		t.Errorf("the lists have a secret: %s", lists)
	}
}

func TestTaskAsAnAppGainsNoRights(t *testing.T) { clustertest.Virtual(t, testTaskAsAnAppGainsNoRights) }

func testTaskAsAnAppGainsNoRights(t *testing.T) {
	ctx := t.Context()
	c := clustertest.New(t)
	c.AddCell("a", "--allow-privileged")
	c.Create("web.shop", 1, app.Spec{Compose: true})
	c.Create("vpn.shop", 0, app.Spec{Privileged: true})
	c.Create("web.bank", 0, app.Spec{})
	ann := c.ClientWithToken(must(c.AddUser(ctx, api.UserRequest{Name: "ann", Role: "editor", Projects: []string{"shop"}}))(t).Token)

	name := must(ann.CreateTask(ctx, taskAs("web.shop", "exit", "0")))(t).Name
	if got := waitForTask(t, c, name); got.Failed || app.ProjectOf(name) != "shop" {
		t.Errorf("got %+v", got)
	}

	for as, want := range map[string]error{"vpn.shop": api.ErrForbidden, "web.bank": app.ErrInvalid, "none.shop": app.ErrInvalid} {
		task := taskAs(as, "exit", "0")
		task.Name = "job.shop"
		task.Owner = app.AdminToken().Owner()
		if _, err := ann.CreateTask(ctx, task); !errors.Is(err, want) {
			t.Errorf("a task as %s: got %v, want %v", as, err, want)
		}
		if _, err := ann.CreateSchedule(ctx, app.Schedule{Name: task.Name, Cron: "@daily", Task: task}); !errors.Is(err, want) {
			t.Errorf("a schedule as %s: got %v, want %v", as, err, want)
		}
	}
	if _, err := ann.CreateTask(ctx, taskAs("web.bank", "exit", "0")); err == nil {
		t.Error("an unnamed task runs in another project")
	}
}

func TestTaskAsAnAppWithItsOwnVolume(t *testing.T) {
	clustertest.Virtual(t, testTaskAsAnAppWithItsOwnVolume)
}

func testTaskAsAnAppWithItsOwnVolume(t *testing.T) {
	ctx := t.Context()
	c := clustertest.NewWithCell(t)
	c.Create("web", 1, app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}})

	task := taskAs("web", "exit", "0")
	if _, err := c.CreateTask(ctx, task); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a task: got %v, want a refusal", err)
	}
	if _, err := c.CreateSchedule(ctx, app.Schedule{Name: "dump", Cron: "@daily", Task: task}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a schedule: got %v, want a refusal", err)
	}

	task.LeaveData = []string{"/data"}
	must(c.CreateSchedule(ctx, app.Schedule{Name: "dump", Cron: "@daily", Task: task}))(t)
	if got := waitForTask(t, c, must(c.CreateTask(ctx, task))(t).Name); got.Failed {
		t.Errorf("got %+v", got)
	}
}
