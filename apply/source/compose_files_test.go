package source

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/apply/compose"
)

// projectTree writes files, given as pairs of a path and its content, and returns their directory.
func projectTree(t *testing.T, pairs ...string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "shop")
	for pair := range slices.Chunk(pairs, 2) {
		path := filepath.Join(dir, pair[0])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(pair[1]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestOpenProjectFindsFilesAndVariables(t *testing.T) {
	const file = "services: {web: {image: 'img:${TAG:-none}', env_file: missing.env}, tool: {image: t, profiles: [tools]}}"
	dir := projectTree(t, "compose.yaml", file, ".env", "TAG=dot\n", "a.env", "TAG=a\nA=1\n", "b.env", "TAG=b$A\n", "empty.env", "",
		"named/.env", "COMPOSE_PROJECT_NAME=blue\nCOMPOSE_FILE=../compose.yaml\n", "sub/dir/x", "",
		"mixed/compose.yaml", file, "mixed/docker-compose.override.yml", "services: {web: {image: over}}")
	for name, c := range map[string]struct {
		src  Source
		want string // the project, and each app with its image
	}{
		"the usual":          {Source{}, "shop web.shop=img:dot"},
		"from below":         {Source{Dir: "sub/dir"}, "shop web.shop=img:dot"},
		"the shell wins":     {Source{Env: map[string]string{"TAG": "sh"}, EnvFiles: []string{"a.env"}}, "shop web.shop=img:sh"},
		"the later file":     {Source{EnvFiles: []string{"a.env", "b.env"}}, "shop web.shop=img:b1"},
		"instead of .env":    {Source{EnvFiles: []string{"empty.env"}}, "shop web.shop=img:none"},
		"COMPOSE_ENV_FILES":  {Source{Env: map[string]string{"COMPOSE_ENV_FILES": "b.env,a.env"}}, "shop web.shop=img:a"},
		"no .env":            {Source{Env: map[string]string{"COMPOSE_DISABLE_ENV_FILE": "1"}}, "shop web.shop=img:none"},
		"settings in .env":   {Source{Dir: "named"}, "blue web.blue=img:dot"},
		"another directory":  {Source{ComposeFiles: []string{"compose.yaml"}, ProjectDir: "sub"}, "sub web.sub=img:none"},
		"standard input":     {Source{ComposeFiles: []string{"-"}, Stdin: strings.NewReader(file)}, "shop web.shop=img:dot"},
		"any override":       {Source{Dir: "mixed"}, "mixed web.mixed=over"},
		"a named service":    {Source{Services: []string{"tool"}}, "shop tool.shop=t web.shop=img:dot"},
		"a name and a file":  {Source{Project: "red", ComposeFiles: []string{"compose.yaml"}}, "red web.red=img:dot"},
		"a name is enough":   {Source{Project: "red"}, "red"},
		"an unknown service": {Source{Services: []string{"nope"}}, "no such service: nope"},
	} {
		c.src.Dir = filepath.Join(dir, c.src.Dir)
		p, err := OpenProject(t.Context(), c.src)
		got := p.Name
		if err != nil {
			got = err.Error()
		} else if p.Files != nil {
			for _, s := range p.Files.Specs {
				got += " " + s.App.Name + "=" + s.App.Image
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestConfigCanBeLoadedAgain(t *testing.T) {
	dir := projectTree(t, "vars.env", "PRICE='$5'\n", "compose.yaml", `
services:
  web: {image: "img:${TAG:-1}", env_file: vars.env, volumes: ["./src:/src", "data:/data"], depends_on: [db], command: echo $$HOME}
  db: {image: db, ports: ["${PORT:?}:5432"]}
  other: {image: other, volumes: ["spare:/spare"]}
volumes: {data: , spare: }
`)

	src := Source{Dir: dir, Env: map[string]string{"PORT": "1"}}
	config, err := LoadConfig(t.Context(), src, compose.ConfigOptions{Services: []string{"web"}})
	if err != nil {
		t.Fatal(err)
	}
	if got := slices.Concat(config.List("services"), config.List("volumes")); !slices.Equal(got, []string{"db", "web", "data"}) {
		t.Errorf("services and volumes: %q", got)
	}

	for _, format := range []string{"yaml", "json"} {
		text, err := config.Marshal(format)
		if err != nil {
			t.Fatal(err)
		}

		again, err := LoadConfig(t.Context(), Source{Dir: projectTree(t, "compose.yaml", string(text))}, compose.ConfigOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if second, _ := again.Marshal(format); string(second) != string(text) || !strings.Contains(string(text), "$$5") {
			t.Errorf("first:\n%s\nthen:\n%s", text, second)
		}
	}

	raw, err := LoadConfig(t.Context(), Source{Dir: dir}, compose.ConfigOptions{NoInterpolate: true})
	if err != nil {
		t.Fatal(err)
	}
	if v := raw.Variables(); len(v) != 2 || v["TAG"].DefaultValue != "1" || !v["PORT"].Required {
		t.Errorf("variables: %+v", v)
	}
}
