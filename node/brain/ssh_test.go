package brain

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/auth/access"
	"lattice/internal/table"
	"lattice/scheduler"
	"lattice/store/storetest"
)

func TestSSHTargetsOfLimitedUsers(t *testing.T) {
	users, err := auth.OpenUsers(&table.Memory{})
	if err != nil {
		t.Fatal(err)
	}

	secrets, err := auth.OpenSecrets(&table.Memory{})
	if err != nil {
		t.Fatal(err)
	}

	l := &leader{directory: access.New(secrets, users, nil)}
	noCells := func() ([]app.Cell, <-chan struct{}) { return nil, nil }
	if l.sched, err = scheduler.New(scheduler.Config{
		Store: storetest.Open(t), Members: noCells, RestartGrace: time.Minute, Log: slog.New(slog.DiscardHandler),
	}); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"web.shop", "web.zebra"} {
		if _, err := l.sched.Create(app.WithPrincipal(t.Context(), app.AdminToken()),
			app.App{Name: name, Spec: app.Spec{Image: "x"}}.WithDefaults()); err != nil {
			t.Fatal(err)
		}
	}

	build := app.BuildRequest{Build: app.Build{Image: "cluster/zebra/web"}, Project: "shop"}.Task().WithDefaults()
	if _, err := l.sched.CreateTask(app.WithPrincipal(t.Context(), app.AdminToken()), build); err != nil {
		t.Fatal(err)
	}
	if _, _, err := users.Add("ann", app.RoleEditor, []string{"shop"}, ""); err != nil {
		t.Fatal(err)
	}

	ann, err := l.directory.SSHUserByName("ann")
	if err != nil || ann.CheckAccess() != nil {
		t.Fatalf("an editor can't log in: %v", err)
	}

	for _, tt := range []struct {
		user, target string
		want         error
	}{
		{"ann", "web.shop", app.ErrConflict}, // it has no instance
		{"ann", "web.zebra", app.ErrNotFound},
		{"ann", "nothing.zebra", app.ErrNotFound},
		{"ann", "web", app.ErrNotFound},
		{"bob", "web.shop", app.ErrUnauthorized},
		{app.AdminName, "web.zebra", app.ErrConflict},
		{"ann", build.Name, app.ErrForbidden},
		{app.AdminName, build.Name, app.ErrConflict},
	} {
		if _, err := l.sshTarget(tt.user, tt.target, app.NoIndex); !errors.Is(err, tt.want) {
			t.Errorf("%s to %s: got %v", tt.user, tt.target, err)
		}
	}

	if _, err := users.SetRights("ann", app.RoleEditor, []string{"zebra"}); err != nil {
		t.Fatal(err)
	}
	if err := ann.CheckAccess(); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("after a change of rights: got %v", err)
	}
}
