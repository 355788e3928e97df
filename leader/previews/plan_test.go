package previews

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/leader/repositories"
)

func TestPlan(t *testing.T) {
	now := time.Now()
	failed := record{Trigger: app.TriggerGit, Repository: "url", Commit: "1", Tries: 1, TriedAt: now, Problem: "failed"}
	pushed := record{Trigger: app.TriggerPush, Commit: "1", Done: true}

	for _, tt := range []struct {
		name   string
		change func(*situation)
		want   string // due, skipped, deleted, abandoned
	}{
		{"nothing new", func(*situation) {}, "[] [] [] []"},
		{"a commit", func(s *situation) { s.remote.Commits["a"] = "2" }, "[a] [] [] []"},
		{"too many branches", func(s *situation) { s.remote.Commits["b/x"], s.remote.Commits["c"] = "1", "1" }, "[b/x] [c] [] []"},
		{"the longest waiting first", func(s *situation) { s.remote.Commits["a"], s.remote.Commits["b"] = "2", "1" }, "[b a] [] [] []"},
		{"a bad name", func(s *situation) { s.remote.Commits["\x1b[2J"] = "1" }, "[] [] [] []"},
		{"deleted", func(s *situation) { delete(s.remote.Commits, "a") }, "[] [] [a] []"},
		{"no list", func(s *situation) { s.remote.Commits = nil }, "[] [] [] []"},
		{"no repository", func(s *situation) { s.remote = repositories.Branches{} }, "[] [] [] [a]"},
		{"another repository", func(s *situation) { s.remote.URL, s.remote.Commits = "other", map[string]string{} }, "[] [] [] [a]"},
		{"turned off", func(s *situation) { s.parent.Forks.Previews.Branches = nil }, "[] [] [] [a]"},
		{"now for production", func(s *situation) { s.remote.Production = "a" }, "[main] [] [] [a]"},
		{"removed by hand", func(s *situation) { clear(s.forks) }, "[] [] [] []"},
		{"just failed", func(s *situation) { s.records["a"] = failed }, "[] [] [] []"},
		{"failed, and synced", func(s *situation) { s.records["a"], s.remote.SyncedAt = failed, now.Add(1) }, "[a] [] [] []"},
		{"pushed", func(s *situation) { s.records["b"], s.forks["b"] = pushed, app.Project{} }, "[] [] [] []"},
		{"from CI", func(s *situation) { s.forks["ci"], s.remote.Commits["b"] = app.Project{}, "1" }, "[] [b] [] []"},
		{"a failure keeps its place", func(s *situation) {
			s.records["b"] = failed
			s.remote.Commits["b"], s.remote.Commits["c"] = "1", "1"
		}, "[] [c] [] []"},
	} {
		s := situation{
			remote:  repositories.Branches{URL: "url", Production: "main", Commits: map[string]string{"main": "1", "a": "1"}},
			records: map[string]record{"a": {Trigger: app.TriggerGit, Repository: "url", Commit: "1", TriedAt: now, Done: true}},
			forks:   map[string]app.Project{"a": {}},
		}
		s.parent.Forks.Previews = app.PreviewSettings{Branches: []string{"*"}, Max: 2}
		tt.change(&s)

		p := s.plan(now)
		if got := fmt.Sprint(p.due, p.skipped, p.deleted, slices.Sorted(maps.Keys(p.abandoned))); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestRetriesSlowDownAndEnd(t *testing.T) {
	began := time.Now()
	r := record{Trigger: app.TriggerGit, Commit: "1", Tries: 1, TriedAt: began, Problem: "failed"}
	for now := began; now.Sub(began) < 24*time.Hour; now = now.Add(time.Second) {
		if r.isDue("1", time.Time{}, now) {
			r.Tries++
			r.TriedAt = now
		}
	}
	if took := r.TriedAt.Sub(began); r.Tries != maxTries || took < time.Hour {
		t.Errorf("%d tries in %s", r.Tries, took)
	}
}

func TestDirectoriesNeedTheRepositorysPermission(t *testing.T) {
	folders := []app.Permission{app.PermissionFolders}
	parent := app.Project{Name: "shop", Allowed: folders, Repositories: map[string][]app.Permission{"trusted": folders}}
	directory := app.Data{Kind: app.DataHostPath, Path: "/srv"}
	volumeOf := func(project string) app.Data {
		return app.Data{Kind: app.DataVolume, Volume: app.VolumeKey{Project: project, Name: "data"}}
	}

	for _, tt := range []struct {
		repository string
		data       app.Data
		ok         bool
	}{{"other", volumeOf("shop"), true}, {"other", directory, false}, {"trusted", directory, true}, {"trusted", volumeOf("bank"), false}} {
		if err := checkData(parent, tt.repository, []app.ForkedData{{From: tt.data}}); (err == nil) != tt.ok {
			t.Errorf("%s for %s: got %v", tt.data, tt.repository, err)
		}
	}
}
