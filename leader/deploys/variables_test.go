package deploys

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/internal/table"
	"lattice/operations"
)

// userNamed returns an admin for app.AdminName, and otherwise an editor.
func userNamed(name string) app.Principal {
	if name == app.AdminName {
		return app.AdminToken()
	}
	return app.Principal{ID: name, Name: name, Role: app.RoleEditor}
}

// runnerWithEditors returns a Runner that can only store variables. Only the project shop is listed as having an editor.
func runnerWithEditors(t *testing.T) *Runner {
	r, err := Open(Config{
		Store: &table.Memory{}, Term: t.Context(),
		Operations: operations.InMemory(func(app.Event) {}, slog.New(slog.DiscardHandler)),
		Caller:     func(name string) (app.Principal, bool) { return userNamed(name), true },
		Users:      func() []api.UserStatus { return []api.UserStatus{{Role: "editor", Projects: []string{"shop"}}} },
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// deployDir ends a local release that has taken DIR from the shell, unless value is empty.
func deployDir(t *testing.T, r *Runner, project, user, value string) {
	t.Helper()
	l := &runningRelease{source: &app.ReleaseSource{Remembered: &app.Remembered{}}}
	l.rec.Release = app.Release{ID: "id", Project: project, User: user, UserID: user, Trigger: app.TriggerUp}
	if value != "" {
		l.source.Remembered.Values = []app.Variable{{Name: "DIR", Value: value}}
	}
	if err := r.commitVariables(l); err != nil {
		t.Fatal(err)
	}
}

func TestDroppedValuesAreRecorded(t *testing.T) {
	for name, tt := range map[string]struct {
		deploys   [][2]string // user and value
		isForeign bool
	}{
		"dropped":           {[][2]string{{"admin", "a"}, {"ann", ""}}, true},
		"replaced, dropped": {[][2]string{{"admin", "a"}, {"ann", "b"}, {"ann", ""}}, true},
		"kept":              {[][2]string{{"admin", "a"}, {"ann", "a"}}, false},
		"her own":           {[][2]string{{"ann", "a"}, {"ann", ""}}, false},
		"by the admin":      {[][2]string{{"admin", "a"}, {"ann", "b"}, {"admin", ""}}, false},
	} {
		r := runnerWithEditors(t)
		for _, d := range tt.deploys {
			deployDir(t, r, "shop", d[0], d[1])
		}
		if vars, err := r.VariablesFor(app.AdminToken(), "shop"); err != nil || vars.Removed["DIR"].Foreign != tt.isForeign {
			t.Errorf("%s: got %+v and %v", name, vars.Removed, err)
		}
	}
}

func TestVariablesOfProjectsWithoutReleases(t *testing.T) {
	r := runnerWithEditors(t)
	deployDir(t, r, "shop", "admin", "a")
	deployDir(t, r, "ci", "admin", "a")
	deployDir(t, r, "anns", "ann", "a")
	deployDir(t, r, "blog", "admin", "a")
	deployDir(t, r, "blog", "ann", "")
	deployDir(t, r, "last", "admin", "a")

	for project, want := range map[string]bool{"shop": true, "blog": true, "ci": false, "anns": false} {
		if _, isKept := r.variables.Get(project); isKept != want {
			t.Errorf("%s is kept: %t", project, isKept)
		}
	}
}

func TestVariablesThatAreLimitedToARepository(t *testing.T) {
	const url = "https://example.com/shop"
	r := runnerWithEditors(t)
	limited := variablesRow{}
	limited.Values = map[string]app.Variable{}
	for _, name := range []string{"OLD", "NEW"} {
		limited.Values[name] = app.Variable{Name: name, Value: "1", User: "ann", UserID: userNamed("ann").ID, Repository: url}
	}
	err := errors.Join(r.variables.Put("shop", limited),
		r.StoreVariables(userNamed("ann").Owner(), "shop", app.VariablesChange{Set: map[string]string{"NEW": "2"}}))
	if vars, _ := r.VariablesFor(userNamed("bob"), "shop"); err != nil || fmt.Sprint(vars.Env()) != "map[NEW:2]" {
		t.Fatalf("an editor reads %v; error: %v", vars.Env(), err)
	}

	sourceOf := func(user string) *app.ReleaseSource {
		return &app.ReleaseSource{Author: app.SourceAuthor{User: user, Repository: url}}
	}
	for name, tt := range map[string]struct {
		user, repository string
		storedSource     *app.ReleaseSource
		want             string
	}{
		"its owner":          {"ann", url, nil, "1"},
		"an admin":           {"admin", url, nil, "1"},
		"another editor":     {"bob", url, nil, ""},
		"other files":        {"ann", "", nil, ""},
		"the owner's source": {"bob", "", sourceOf("ann"), "1"},
		"another's source":   {"admin", "", sourceOf("bob"), ""},
	} {
		d := app.Release{Project: "shop", User: tt.user, Repository: tt.repository}
		vars, err := r.variablesFor(d, Request{storedSource: tt.storedSource})
		if err != nil || vars.Env()["OLD"] != tt.want {
			t.Errorf("%s: got %v and %v", name, vars.Env(), err)
		}
	}
}
