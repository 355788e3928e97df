package app_test

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/redact"
)

func TestTaskValidate(t *testing.T) {
	for _, tt := range []struct {
		change func(*app.Task)
		want   string // a part of the sentence; empty: valid
	}{
		{func(*app.Task) {}, ""},
		{func(x *app.Task) { x.App.Ports = []int{80} }, ""},
		{func(x *app.Task) {
			x.ResultFile = "/r"
			x.CallbackURL = "https://u:p@x/y?z"
			x.Timeout = 1
			x.Retries = 20
		}, ""},
		{func(x *app.Task) { x.Name = "Job" }, `use "job"`},
		{func(x *app.Task) { x.App.Image = "" }, "needs an image"},
		{func(x *app.Task) { x.App.MemoryMB = 3 }, "memory is 3 MiB"},
		{func(x *app.Task) { x.App.Instances = 2 }, "can't have 2 instances"},
		{func(x *app.Task) { x.App.Routes = []app.Route{{Host: "x"}} }, "can't have routes"},
		{func(x *app.Task) { x.App.Check.Type = app.CheckPort }, "can't have health checks"},
		{func(x *app.Task) { x.App.Readiness = &app.Check{Type: app.CheckPort} }, "can't have health checks"},
		{func(x *app.Task) { x.Timeout = -1 }, "invalid timeout"},
		{func(x *app.Task) { x.Retries = 21 }, "can't retry 21 times"},
		{func(x *app.Task) { x.TTL = 1 }, "invalid ttl 1ns"},
		{func(x *app.Task) { x.ResultFile = "out" }, "absolute path"},
		{func(x *app.Task) { x.ResultFile = "/" }, "absolute path"},
		{func(x *app.Task) { x.ResultFile = "/out/" }, "absolute path"},
		{func(x *app.Task) { x.CallbackURL = "x" }, "use http"},
		{func(x *app.Task) { x.CallbackURL = "ftp://user:sesame@x" }, "use http"},
		{func(x *app.Task) { x.CallbackURL = "http://x/" + strings.Repeat("x", app.MaxURLBytes) }, "maximum 2048"},
	} {
		x := app.Task{Name: "job", App: app.App{Spec: app.Spec{Image: "i"}}}
		tt.change(&x)
		err := x.WithDefaults().Validate()
		if (err == nil) != (tt.want == "") ||
			(err != nil && (!strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "sesame"))) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
}

func TestTaskWithDefaultsDropsBrainFields(t *testing.T) {
	x := app.Task{Name: "job", App: app.App{Spec: app.Spec{Image: "i"}, AppStatus: app.AppStatus{Revision: 3, Stopped: true}},
		State: app.Completed, Failed: true,
		Attempts: []app.Attempt{{ID: "x"}}, TaskOptions: app.TaskOptions{Retries: 2}}.WithDefaults()
	if x.State != "" || x.Failed || x.Attempts != nil || x.App.Revision != 0 || x.App.Stopped ||
		x.Retries != 2 || time.Duration(x.TTL) != app.DefaultTaskTTL || !x.App.NoRoutes {
		t.Errorf("%+v", x)
	}
}

func TestTaskRedacted(t *testing.T) {
	x := app.Task{App: app.App{Spec: app.Spec{Env: map[string]string{"KEY": "sesame"}}}, TaskOptions: app.TaskOptions{
		CallbackURL: "https://user:sesame@example.com/sesame?sesame",
	}}
	got := redact.HideSecrets(x)
	if got.App.Env["KEY"] != app.HiddenValue || got.CallbackURL != "https://example.com/"+app.HiddenValue {
		t.Errorf("%+v", got)
	}
	if x.App.Env["KEY"] != "sesame" {
		t.Error("the original was changed")
	}
}

func TestTaskName(t *testing.T) {
	for image, want := range map[string]string{
		"alpine": "alpine-", "registry:5000/team/My.App:v2": "my-app-", "a@sha256:00": "a-", "": "task-", "..": "task-",
		strings.Repeat("x", 100): strings.Repeat("x", 40) + "-",
	} {
		got := app.TaskName(image)
		if !strings.HasPrefix(got, want) || len(got) != len(want)+6 {
			t.Errorf("%s: got %s", image, got)
		}
		if err := (app.Task{Name: got, App: app.App{Spec: app.Spec{Image: "i"}}}).WithDefaults().Validate(); err != nil {
			t.Error(err)
		}
	}
}

func TestScheduleValidate(t *testing.T) {
	for _, tt := range []struct {
		change func(*app.Schedule)
		want   string
	}{
		{func(*app.Schedule) {}, ""},
		{func(s *app.Schedule) { s.Name = strings.Repeat("x", 52) }, ""},
		{func(s *app.Schedule) { s.Name = strings.Repeat("x", 53) }, "NAME-1"},
		{func(s *app.Schedule) { s.Concurrency = "never" }, "allow, forbid or replace"},
		{func(s *app.Schedule) { s.KeepTasks = 101 }, "1 to 100"},
		{func(s *app.Schedule) { s.Task.Retries = -1 }, "can't retry -1 times"},
	} {
		s := app.Schedule{Name: "tick", Task: app.Task{App: app.App{Spec: app.Spec{Image: "i"}}}}
		tt.change(&s)
		if err := s.WithDefaults().Validate(); (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
}
