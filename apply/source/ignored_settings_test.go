package source

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
)

func TestIgnoredSettingsAreNamed(t *testing.T) {
	have := app.ProjectVariables{Values: map[string]app.Variable{"SET": {}}, Bound: app.BoundVariables{"web": {"DATABASE_URL": "db"}}}
	for _, c := range []struct{ file, text, want string }{
		{"app.json", `{"cron": [{"command": "python task.py", "schedule": "0 5 * * *"}]}`, "cron in app.json is ignored"},
		{"app.json", `{"scripts": {"postdeploy": "seed"}}`, "scripts in app.json is ignored"},
		{"app.json", `{"name": "shop", "addons": [], "env": {}}`, ""},
		{"app.json", `{"addons": ["heroku-postgresql:mini"], "env": {"SET": "1", "MAY": {"required": false}}}`, ""},
		{"app.json", `{"addons": [{"plan": "heroku-postgresql"}, "heroku-redis", "sendgrid"]}`, "addons (heroku-redis, sendgrid) in"},
		{"app.json", `{"addons": [{"plan": "heroku-postgresql", "as": "SECOND"}]}`, "addons (heroku-postgresql) in"},
		{"app.json", `{"env": {"SET": "1", "KEY": {"generator": "secret"}, "N": {"required": false, "value": "2"}}}`, "env (KEY, N) in"},
		{"app.json", `{"env": ["A"], "formation": {"web": {"quantity": []}}}`, "env (all) in"},
		{"app.json", `{"formation": {"web": {"quantity": 1}}}`, ""},
		{"app.json", `{"formation": {"web": {"quantity": 1}, "worker": {"quantity": 0}}}`, "formation (worker) in"},
		{"app.json", `[1`, ""},
		{".buildpacks", "heroku/nodejs\nheroku/ruby\n", ".buildpacks is ignored"},
		{"railway.toml", "[deploy]\nstartCommand = 'serve'\n", "railway.toml is ignored"},
		{"railway.json", `{"deploy": {"startCommand": "report", "cronSchedule": "0 5 * * *"}}`, "deploy.cronSchedule in railway.json"},
		{"railway.json", `{"build": "x", "deploy": {"startCommand": "serve", "cronSchedule": null}}`, ""},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}

		found, err := ReadProcesses(Buildable{Dir: dir, Recipe: FromBuildpacks}, have)
		got := strings.Join(found.Warnings, "\n")
		if err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q and %v, want %q", c.text, got, err, c.want)
		}
	}
}
