package source

import (
	"os"
	"path/filepath"
	"testing"

	"lattice/app"
)

func TestFindDirectory(t *testing.T) {
	top := t.TempDir()
	for name, content := range map[string]string{
		"shop/compose.yaml":       "services: {}",
		"shop/backend/Dockerfile": "",
		"named/compose.yaml":      "name: other\nservices: {}",
		"My_Blog/Dockerfile":      "",
		"site/docs/a.md":          "",
		"pushed/.git/config":      "[remote \"lattice\"]\n\turl = ssh://git@lab:2222/team/web.git\n",
		"notes/a.py":              "",
	} {
		path := filepath.Join(top, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	deployed := map[string]string{filepath.Join(top, "site"): "web.marketing"}
	for dir, want := range map[string]Directory{
		"shop":         {Project: "shop", IsOwn: true, IsCompose: true, IsTop: true},
		"shop/backend": {Project: "shop", IsOwn: true, IsCompose: true},
		"named":        {Project: "other", IsOwn: true, IsCompose: true, IsTop: true},
		"My_Blog":      {Project: "my-blog", IsTop: true},
		"site/docs":    {Project: "marketing", IsRecorded: true},
		"pushed":       {Project: "team", IsRecorded: true, IsTop: true},
		"notes":        {},
	} {
		if got := FindDirectory(Source{Dir: filepath.Join(top, dir)}, deployed); got != want {
			t.Errorf("%s: got %+v, want %+v", dir, got, want)
		}
	}
}

func TestProjectOfADirectory(t *testing.T) {
	fresh := Directory{Project: "shop", IsTop: true}
	for name, c := range map[string]struct {
		dir      Directory
		facts    ClusterFacts
		prepares bool
		want     string
	}{
		"deployed from here":          {Directory{Project: "shop", IsRecorded: true}, ClusterFacts{}, false, "shop"},
		"deployed from elsewhere":     {Directory{Project: "shop"}, ClusterFacts{HasProject: true}, false, "shop"},
		"never deployed":              {fresh, ClusterFacts{}, false, ""},
		"before the first deploy":     {fresh, ClusterFacts{}, true, "shop"},
		"below files never deployed":  {Directory{Project: "shop"}, ClusterFacts{}, true, ""},
		"its app is in default":       {fresh, ClusterFacts{HasApp: true}, true, ""},
		"the user can't have it":      {fresh, ClusterFacts{UserProjects: []string{"team"}}, true, ""},
		"a Compose file and namesake": {Directory{Project: "shop", IsTop: true, IsCompose: true}, ClusterFacts{HasApp: true}, true, "shop"},
	} {
		if got := c.dir.ProjectGiven(c.facts, c.prepares); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMovesDirectory(t *testing.T) {
	projects := []app.Project{{Name: "shop"}, {Name: "trial"}, {Name: "staging", Fork: &app.Fork{Parent: "shop"}}}
	for _, tt := range []struct {
		chosen, usual string
		want          bool
	}{
		{"shop", "shop", true},
		{"shop", "checkout", true},
		{"trial", "shop", false},
		{"staging", "shop", false},
		{"staging", "checkout", false},
		{"shop", "staging", false},
	} {
		if got := MovesDirectory(tt.chosen, tt.usual, projects); got != tt.want {
			t.Errorf("from %s to %s: got %v, want %v", tt.usual, tt.chosen, got, tt.want)
		}
	}
}
