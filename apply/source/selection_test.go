package source

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
)

func selectionOf(options string) app.Selection {
	var change app.SelectionChange
	for word := range strings.FieldsSeq(options) {
		change.Parse(word)
	}
	return app.Selection{}.With(change)
}

func buildableIn(t *testing.T, dir string) Buildable {
	t.Helper()
	b, err := Selected{Top: dir, Dir: dir}.Buildable()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// describeSelected loads or describes what a selection stands for, as the brain does. It returns the apps with their images, or the build.
func describeSelected(t *testing.T, top string, s app.Selection, options map[string]string) (string, error) {
	selected, err := Select(top, s, options)
	if err != nil {
		return "", err
	}
	if !selected.HasFiles() {
		b, err := selected.Buildable()
		if err != nil {
			return "", err
		}
		build, err := b.WithSelection(app.Build{})
		return b.Means() + ": " + build.Dockerfile + build.Inline + " " + b.Dockerfile.Program, err
	}

	files, err := Load(t.Context(), selected.Into(Source{Repository: top, Project: "shop"}))
	if err != nil {
		return "", err
	}
	var apps []string
	for _, spec := range files.Specs {
		apps = append(apps, spec.App.ServiceName()+"="+spec.App.Image)
	}
	return strings.Join(apps, " "), files.ChangeProfiles(nil)
}

func TestSelect(t *testing.T) {
	top := writeFiles(t, map[string]string{
		"compose.yaml":          "services: {web: {image: base}, jobs: {image: jobs, profiles: [jobs, all]}}",
		"compose.override.yaml": "services: {web: {image: dev}}",
		"prod.yml":              "services: {web: {image: prod}}",
		"stack.live":            "services: {web: {image: live}}",
		"broken.yml":            "services: [",
		"app.yml":               "name: one\nimage: app",
		"docker/Web":            "FROM scratch",
		"api/Dockerfile":        "FROM scratch AS prod\nCMD serve\nFROM prod AS test\nCMD check",
		"api/ops/Dockerfile":    "FROM scratch\nCMD ops",
		"api/Procfile":          "web: run",
		"site/index.html":       "",
		"env/.env":              "COMPOSE_FILE=a.yml:b.yml\nCOMPOSE_PROFILES=x\nTAG=1",
		"env/a.yml":             "services: {web: {image: a, profiles: [x]}, db: {image: db, profiles: [y]}}",
		"env/b.yml":             "services: {web: {image: 'b:${TAG}'}}",
		"up/compose.yaml":       "services: {web: {image: up, build: ../..}}",
	})

	for _, tt := range []struct{ options, variable, want string }{
		{"", "", "web=dev"},
		{"file=compose.yaml", "", "web=base"},
		{"file=compose.yaml file=prod.yml profile=jobs", "", "jobs=jobs web=prod"},
		{"profile=*", "", "jobs=jobs web=dev"},
		{"file=stack.live", "", "web=live"},
		{"path=prod.yml", "", "web=prod"},
		{"path=api file=../prod.yml", "", "web=prod"},
		{"file=app.yml", "", "one=app"},
		{"", "COMPOSE_FILE=prod.yml", "web=prod"},
		{"file=compose.yaml", "COMPOSE_FILE=prod.yml", "web=base"},
		{"", "COMPOSE_PROFILES=jobs", "jobs=jobs web=dev"},
		{"path=env", "", "web=b:1"},
		{"path=env", "COMPOSE_PROFILES=y", "db=db"},
		{"path=env profile=y", "COMPOSE_PROFILES=x", "db=db"},
		{"path=api", "COMPOSE_FILE=prod.yml", "api/Dockerfile:  check"},
		{"path=api target=prod", "", "api/Dockerfile with the stage prod:  serve"},
		{"path=api file=ops/Dockerfile", "", "api/ops/Dockerfile: ops/Dockerfile ops"},
		{"path=api file=Procfile file=ops/Dockerfile", "", "api/ops/Dockerfile: ops/Dockerfile ops"},
		{"path=api file=Procfile", "", "api/Dockerfile:  check"},
		{"path=site file=../docker/Web", "", "docker/Web: FROM scratch "},
		{"path=site", "", "a static file server from site:  "},
	} {
		name, value, _ := strings.Cut(tt.variable, "=")
		if got, err := describeSelected(t, top, selectionOf(tt.options), map[string]string{name: value}); got != tt.want || err != nil {
			t.Errorf("%s %s: got %q and %v, want %q", tt.options, tt.variable, got, err, tt.want)
		}
	}

	for options, want := range map[string]string{
		"path=gone":                     `no file or directory "gone"`,
		"path=api file=prod.yml":        `no file "api/prod.yml"`,
		"file=gone.yml":                 "what an earlier deploy has chosen stays",
		"file=api":                      `no file "api"`,
		"file=../x":                     "not inside the repository",
		"file=broken.yml":               "broken.yml",
		"path=prod.yml file=app.yml":    "is a file",
		"file=prod.yml file=docker/Web": "can't be combined",
		"path=api file=../prod.yml file=Procfile": "can't be combined",
		"file=api/Dockerfile file=docker/Web":     "would both be Dockerfiles",
		"profile=job":                             "no service has the profile job; the profiles are all, jobs",
		"file=prod.yml profile=jobs":              "there are no profiles",
		"path=api profile=jobs":                   "-o profile= bring back the default",
		"path=api target=live":                    "api/Dockerfile has no stage live; the named stages are prod, test",
		"target=prod":                             "has Compose files",
		"path=site target=prod":                   "there is no Dockerfile",
		"path=up":                                 `"../.." is not in the repository`,
	} {
		if _, err := describeSelected(t, top, selectionOf(options), nil); err == nil || !strings.Contains(apply.FailureText(err), want) {
			t.Errorf("%s: got %v, want %q", options, err, want)
		}
	}
}

func TestChosenFilesAreAllThatIsUsed(t *testing.T) {
	top := writeFiles(t, map[string]string{"Procfile": "worker: work", "Dockerfile": "FROM scratch", "ops/Dockerfile": "FROM scratch"})
	for options, want := range map[string]string{
		"":                                  "map[worker:work] []",
		"file=ops/Dockerfile file=Procfile": "map[worker:work] []",
		"file=ops/Dockerfile":               "map[] [Procfile isn't used",
	} {
		found, err := ReadProcesses(Buildable{Dir: top, Recipe: FromDockerfile, Selection: selectionOf(options)}, app.ProjectVariables{})
		if got := fmt.Sprint(found.Commands, found.Warnings); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s and %v, want %s", options, got, err, want)
		}
	}
}

func TestServicesOfDroppedProfilesAreOrphans(t *testing.T) {
	top := writeFiles(t, map[string]string{"compose.yaml": `services:
  old: {image: a, profiles: [old]}
  new: {image: a, profiles: [new]}
  tool: {image: a, profiles: [tool]}`})
	files, err := Load(t.Context(), Source{Dir: top, Repository: top, Project: "shop", Profiles: []string{"new"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := files.ChangeProfiles([]string{"old", "new"}); err != nil {
		t.Fatal(err)
	}

	for service, want := range map[string]bool{"old": true, "new": false, "tool": false} {
		a := app.App{Name: service + ".shop", Spec: app.Spec{Image: "a"}}
		a.ApplySet = "shop"
		if got := files.IsOrphan(app.Status{App: a}); got != want {
			t.Errorf("%s: got %v", service, got)
		}
	}
}

func TestDeployCommandRepeatsOnlyANewChoice(t *testing.T) {
	former := app.Selection{Path: "api", Files: []string{"a.yml"}, Profiles: []string{"jobs"}}
	for want, chosen := range map[string]app.Selection{
		"":                               former,
		` --file=a.yml --file="b c.yml"`: {Path: "api", Files: []string{"a.yml", "b c.yml"}, Profiles: []string{"jobs"}},
		" --profile= --target=prod":      {Path: "api", Files: []string{"a.yml"}, Target: "prod"},
		" --path= --file= --profile=":    {},
	} {
		got := DeployCommand(app.Release{Project: "shop", Name: "web", Selection: chosen}, former)
		if got != "ltc deploy --project shop --name web"+want {
			t.Errorf("for %s: got %s", chosen, got)
		}
		if after := former.With(chosen.ChangeFrom(former)); !after.Equal(chosen) {
			t.Errorf("the change to %s gives %s", chosen, after)
		}
	}
}
