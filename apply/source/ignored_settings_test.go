package source

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIgnoredSettingsAreNamed(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"app.json", `{"cron": [{"command": "python task.py", "schedule": "0 5 * * *"}]}`, "cron in app.json is ignored"},
		{"app.json", `{"scripts": {"dokku": {"predeploy": "migrate"}}}`, "scripts in app.json is ignored"},
		{"app.json", `{"name": "shop", "addons": [], "env": {}}`, ""},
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

		found, err := ReadProcesses(Buildable{Dir: dir, Recipe: FromBuildpacks})
		got := strings.Join(found.Warnings, "\n")
		if err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q and %v, want %q", c.text, got, err, c.want)
		}
	}
}
