package plan

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/source"
)

// loadCompose writes the Compose file of the project shop to dir, and loads it.
func loadCompose(t *testing.T, dir, text string) *source.Files {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := source.Load(t.Context(), source.Source{Dir: dir, Project: "shop", Host: "laptop"})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// planOn returns the plan for a cluster that has apps, and the apps of that plan.
func planOn(t *testing.T, f *source.Files, apps []app.Status, o Options) (d *Deployment, after []app.Status) {
	t.Helper()
	d, err := New(f, directories.Layout{}, apply.State{Apps: apps}, o)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range d.Steps {
		after = append(after, app.Status{App: s.Want})
	}
	return d, after
}

// loadWithVariable loads a stored source after the variable A was set.
func loadWithVariable(t *testing.T, stored app.ReleaseSource, apps []app.Status) *source.Files {
	t.Helper()
	vars := app.ProjectVariables{Values: map[string]app.Variable{"A": {Name: "A", Value: "new"}}}
	f, err := source.LoadStored(t.Context(), "shop", stored, vars, apps)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestVariablesApplyNoEdits(t *testing.T) {
	onlyDB := Options{Services: []string{"db"}}
	noRecreate := Options{UpOptions: UpOptions{NoRecreate: true}}
	for name, tt := range map[string]struct {
		edit    string
		options Options
		applied bool // web has the edit
		held    bool
	}{
		"no edit":                {options: onlyDB},
		"skipped replicas":       {edit: "scale: 3", options: onlyDB, held: true},
		"skipped restart policy": {edit: "restart: always", options: onlyDB, held: true},
		"skipped command":        {edit: "command: new", options: onlyDB, held: true},
		"not recreated":          {edit: "restart: always", options: noRecreate, held: true},
		"only scaled":            {edit: "scale: 3", options: noRecreate},
		"applied":                {edit: "command: new", applied: true},
		"rolled back":            {edit: "command: new", held: true},
	} {
		t.Run(name, func(t *testing.T) {
			const start = "services: {db: {image: db}, web: {image: web, environment: ['A=${A:-}'], "
			dir := t.TempDir()
			_, apps := planOn(t, loadCompose(t, dir, start+"}}"), nil, Options{})
			second, edited := planOn(t, loadCompose(t, dir, start+tt.edit+"}}"), apps, tt.options)
			if tt.applied {
				apps = edited
			}

			d, _ := planOn(t, loadWithVariable(t, second.Source(), apps), apps, Options{})
			held := d.HoldOtherVersions(nil)
			if value := d.StepOf("web").Want.Env["A"]; (len(held) > 0) != tt.held || (value == "") != tt.held {
				t.Errorf("%v are held and web has A=%q; want web held: %t", held, value, tt.held)
			}
		})
	}
}

func TestVariablesKeepTheRestartPolicyOfTheForeground(t *testing.T) {
	up, _ := planOn(t, loadCompose(t, t.TempDir(), "services: {web: {image: web}}"), nil, Options{})
	up.ApplyUpOptions(true)
	apps := []app.Status{{App: up.Steps[0].Want}}

	if d, _ := planOn(t, loadWithVariable(t, up.Source(), apps), apps, Options{}); d.Steps[0].Action != Keep {
		t.Errorf("got the changes %v", d.Steps[0].Changes)
	}
}

func TestVariablesSayHowToRebuild(t *testing.T) {
	const file = "services: {web: {build: {dockerfile_inline: FROM web, args: ['A=${A:-}']}}}"
	d, apps := planOn(t, loadCompose(t, t.TempDir(), file), nil, Options{})
	for trigger, want := range map[app.ReleaseTrigger]string{
		app.TriggerGit:   "'ltc repository sync shop --force'",
		app.TriggerPush:  "'ltc deploy --project shop', or 'git commit --allow-empty",
		app.TriggerUp:    "'ltc compose --project shop up -d --build'",
		app.TriggerApply: "'ltc apply --project shop'",
		app.TriggerAPI:   "deploy its files to the project shop again",
	} {
		source := d.Source()
		source.Author.Trigger = trigger
		if got := strings.Join(loadWithVariable(t, source, apps).Warnings, "\n"); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", trigger, got, want)
		}
	}
}
