package deploys

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

func TestFilesOfARelease(t *testing.T) {
	const dir = "/repository/shop"
	type source = app.ReleaseSource
	with := func(path, content string) func(*source) {
		return func(s *source) { s.Files = []app.SourceFile{{Path: path, Content: content}} }
	}
	mount := func(trigger app.ReleaseTrigger) func(*source) {
		return func(s *source) {
			s.Author.Trigger = trigger
			s.Apps = map[string]app.AppInputs{"db": {Mounts: "digest"}}
		}
	}

	for _, tt := range []struct {
		name            string
		change          func(*source)
		files, readOnly string
	}{
		{"a Compose file", func(*source) {}, "compose.yaml", ""},
		{"an app file", func(s *source) { s.Parts[0].Compose = nil }, "lattice.yaml", ""},
		{"an included file", with(dir+"/db/db.yaml", "x"), "compose.yaml db/db.yaml", ""},
		{"an empty .env", with(dir+"/.env", ""), ".env compose.yaml", ""},
		{"the time zone", with("/etc/localtime", ""), "compose.yaml", ""},
		{"a directory that began empty", mount(app.TriggerAPI), "compose.yaml", ""},
		{"a user's directory", mount(app.TriggerUp), "prod.yml", "db mounts files"},
		{"a mounted file", with(dir+"/nginx.conf", ""), "prod.yml", "need nginx.conf"},
		{"a file elsewhere", with("/base.yaml", "x"), "/base.yaml prod.yml", "outside"},
		{"a name that is taken", with(dir+"/compose.yaml", "x"), "compose.yaml prod.yml", "another file"},
		{"a build", func(s *source) { s.Apps = map[string]app.AppInputs{"web": {Build: "digest"}} }, "prod.yml", "web is built"},
		{"profiles", func(s *source) { s.Parts[0].Compose["COMPOSE_PROFILES"] = "debug" }, "prod.yml", "profiles"},
		{"a chosen file", func(s *source) { s.Parts[0].Compose["COMPOSE_FILE"] = "prod.yml" }, "prod.yml", "COMPOSE_FILE"},
		{"too large", func(s *source) { s.Parts = nil }, "", "weren't kept"},
	} {
		s := source{Parts: []app.SourcePart{{
			Dir: dir, Files: []app.SourceFile{{Path: dir + "/prod.yml", Content: "x"}}, Compose: map[string]string{"COMPOSE_PROJECT_NAME": "shop"},
		}}}
		tt.change(&s)

		got := filesOf(&s)
		names := strings.Join(slices.Sorted(maps.Keys(got.Files)), " ")
		if names != tt.files || !strings.Contains(got.ReadOnly, tt.readOnly) || (got.ReadOnly == "") != (tt.readOnly == "") {
			t.Errorf("%s: got %q and %q, want %q and %q", tt.name, names, got.ReadOnly, tt.files, tt.readOnly)
		}
	}
}

func TestUploadedEnvFilesAreWithheld(t *testing.T) {
	colleague := app.Principal{Name: "bob", ID: "2", Role: app.RoleEditor}
	for _, tt := range []struct {
		name, commit, env string
		withheld          bool
	}{
		{"an upload", "", "KEY=secret", true},
		{"a pushed commit", "abc123", "KEY=shared", false},
		{"a template", "", "", false},
	} {
		source := &app.ReleaseSource{
			Author: app.SourceAuthor{User: "ann", UserID: "1", Trigger: app.TriggerPush, Commit: tt.commit},
			Files:  []app.SourceFile{{Path: "/repository/shop/.env", Content: tt.env}},
		}
		if got := whyWithheld(colleague, app.Project{Name: "shop"}, source); (got != "") != tt.withheld {
			t.Errorf("%s: got %q, want withheld = %t", tt.name, got, tt.withheld)
		}
	}
}

func TestFilesAreWithheld(t *testing.T) {
	editor := func(name, id string, projects ...string) app.Principal {
		return app.Principal{Name: name, ID: id, Role: app.RoleEditor, Projects: projects}
	}
	shop := app.Project{Name: "shop"}
	staging := app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}

	for _, tt := range []struct {
		name     string
		who      app.Principal
		project  app.Project
		trigger  app.ReleaseTrigger
		withheld bool
	}{
		{"a colleague's commit", editor("bob", "2", "shop"), shop, app.TriggerGit, false},
		{"a colleague's local files", editor("bob", "2", "shop"), shop, app.TriggerApply, true},
		{"one's own local files", editor("ann", "1", "shop"), shop, app.TriggerUp, false},
		{"a namesake's local files", editor("ann", "3", "shop"), shop, app.TriggerUp, true},
		{"an admin", app.Principal{Name: "root", Role: app.RoleAdmin}, shop, app.TriggerUp, false},
		{"an editor of only the fork", editor("bob", "2", "staging"), staging, app.TriggerGit, true},
		{"an editor of the parent", editor("bob", "2", "shop", "staging"), staging, app.TriggerGit, false},
	} {
		source := &app.ReleaseSource{Author: app.SourceAuthor{User: "ann", UserID: "1", Trigger: tt.trigger}}
		if got := whyWithheld(tt.who, tt.project, source); (got != "") != tt.withheld {
			t.Errorf("%s: got %q, want withheld = %t", tt.name, got, tt.withheld)
		}
	}
}

func TestDeployCommand(t *testing.T) {
	const upload = "ltc deploy --project shop --name web"
	for _, tt := range []struct {
		name    string
		trigger app.ReleaseTrigger
		commit  string
		isFork  bool
		want    string
	}{
		{"an upload", app.TriggerPush, "", false, upload},
		{"a push", app.TriggerPush, "abc123", false, "git push lattice HEAD"},
		{"a fork of a push", app.TriggerPush, "abc123", true, upload},
		{"a repository", app.TriggerGit, "abc123", false, upload},
		{"compose up", app.TriggerUp, "", false, "ltc compose -p shop up --detach --build"},
		{"apply", app.TriggerApply, "", false, "ltc apply --project shop -f FILE"},
	} {
		rollback := app.Release{Project: "shop", Name: "web", Trigger: app.TriggerRollback}
		source := &app.ReleaseSource{Author: app.SourceAuthor{Trigger: tt.trigger, Commit: tt.commit}}
		if got := deployCommand(rollback, source, tt.isFork); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
