package source

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"lattice/app"
)

func writeFiles(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestLoadIgnoresTheProcess(t *testing.T) {
	dir := writeFiles(t, map[string]string{
		"deploy/compose.yaml": `{name: shop, include: [db.yaml], services: {
			web: {extends: {file: base.yaml, service: base}, env_file: web.env, environment: [FROM_PROCESS, "TAG=${TAG}"]},
			debug: {image: busybox, profiles: [debug]}, tool: {image: busybox, profiles: [tool]}}}`,
		"deploy/db.yaml":   `services: {db: {image: "redis:${FROM_PROCESS:-7}"}}`,
		"deploy/base.yaml": "services: {base: {image: nginx}}",
		"deploy/web.env":   "MODE=production",
		"vars.env":         "TAG=file\nCOMPOSE_FILE=deploy/compose.yaml",
	})

	t.Chdir(writeFiles(t, map[string]string{"vars.env": "TAG=wrong", "deploy/db.yaml": "wrong", "web.env": "MODE=wrong"}))
	t.Setenv("FROM_PROCESS", "wrong")
	t.Setenv("COMPOSE_PROFILES", "debug")
	env := map[string]string{}
	f, err := Load(t.Context(), Source{Dir: dir, Env: env, EnvFiles: []string{"vars.env"}, Profiles: []string{"tool"}})
	if err != nil {
		t.Fatal(err)
	}

	got := ""
	for _, s := range f.Specs {
		got += fmt.Sprintln(s.App.Name, s.App.Image, s.App.Env)
	}

	if want := "db.shop redis:7 map[]\ntool.shop busybox map[]\nweb.shop nginx map[MODE:production TAG:file]\n"; got != want || len(env) > 0 {
		t.Errorf("got %q and the variables %v, want %q and none", got, env, want)
	}
}

func TestTakeMounts(t *testing.T) {
	named := app.Volume{Source: "db", Path: "/db"}
	have := app.App{Spec: app.Spec{Volumes: []app.Volume{
		named, {Source: "site", Path: "/site", Files: "sha256:1"}, {Source: "uploads", Path: "/site/uploads", Files: "sha256:2"},
		{Source: "/shop/a.conf", Path: "/a.conf", Grant: app.Grant{Dir: "/shop"}},
	}}}
	loaded := app.App{Spec: app.Spec{
		Volumes: []app.Volume{{Folder: "/shop/site", Path: "/site"}, named}, ConfigFiles: []app.ConfigFile{{Source: "a.conf", Path: "/a.conf"}},
	}}

	a := loaded
	if !takeMounts(&a, have) || !reflect.DeepEqual(a.Volumes, have.Volumes) || len(a.ConfigFiles) > 0 {
		t.Errorf("got %+v and %+v", a.Volumes, a.ConfigFiles)
	}
	have.Volumes = slices.Delete(have.Volumes, 1, 2)
	if takeMounts(&loaded, have) {
		t.Error("a directory that the app doesn't have would be empty")
	}
}
