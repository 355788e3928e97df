package apply

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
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
	for _, s := range f.specs {
		got += fmt.Sprintln(s.App.Name, s.App.Image, s.App.Env)
	}

	if want := "db.shop redis:7 map[]\ntool.shop busybox map[]\nweb.shop nginx map[MODE:production TAG:file]\n"; got != want || len(env) > 0 {
		t.Errorf("got %q and the variables %v, want %q and none", got, env, want)
	}
}

// What the brain adds to an app isn't a change, and planning leaves its input alone.
func TestPlanIsPureAndSettles(t *testing.T) {
	f, err := Load(t.Context(), Source{Dir: writeFiles(t, map[string]string{"compose.yaml": `{name: shop, volumes: {data: {external: true}},
		services: {agent: {image: nginx, deploy: {mode: global}},
			web: {image: nginx, ports: ["7000:80", "7001:81"], volumes: ["data:/data"]}}}`})})
	if err != nil {
		t.Fatal(err)
	}

	state := State{ReservedPorts: map[int]string{7000: "the API"}}
	before, _ := json.Marshal(f.specs)
	d, err := Plan(f, state, Options{})
	if err != nil || len(d.Notes) != 2 {
		t.Fatalf("got %+v, %v, want notes about the volume and the port", d, err)
	}
	if after, _ := json.Marshal(f.specs); string(after) != string(before) {
		t.Errorf("Plan changed the files from %s to %s", before, after)
	}

	stored := d.Steps[0].Want
	stored.Digest = "sha256:1"
	stored.ImageVolumes = []string{"/cache"}
	stored.ImageCheck = &app.Check{Type: app.CheckCommand}
	stored.Instances = 5
	stored.SecretVersions = map[string]string{"key": "1"}
	stored.Revision = 3
	state.Apps = []app.Status{{App: stored}}
	if d, err = Plan(f, state, Options{}); err != nil || d.Steps[0].Action != Keep {
		t.Errorf("got %+v, %v, want to keep the app", d, err)
	}
}
