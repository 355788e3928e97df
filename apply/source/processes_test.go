package source

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/internal/procfile"
	"lattice/internal/usertoml"
)

func readProcessesIn(t *testing.T, files map[string]string) Processes {
	dir := t.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	p, err := ReadProcesses(buildableIn(t, dir), app.ProjectVariables{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestWhichFileHasTheProcesses(t *testing.T) {
	const (
		docker  = "build: {docker: {web: Dockerfile}}\nrun: {web: h}"
		railway = `{"deploy": {"startCommand": "r"}}`
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		files         files
		want, warning string
	}{
		"none":              {files{"Dockerfile": ""}, "", ""},
		"Railway":           {files{"Dockerfile": "", "railway.json": railway}, "r", ""},
		"both":              {files{"Procfile": "web: p", "railway.json": railway}, "p", ""},
		"a useless one":     {files{"Procfile": "# web: p", "railway.json": "\ufeff" + railway}, "r", ""},
		"containers":        {files{"Dockerfile": "", "Procfile": "web: p", "heroku.yml": docker}, "h", "the Procfile is ignored"},
		"no Dockerfile":     {files{"Procfile": "web: p", "heroku.yml": docker}, "p", ""},
		"buildpacks":        {files{"Dockerfile": "", "Procfile": "web: p", "heroku.yml": "build: {languages: [go]}\nrun: {web: h}"}, "p", ""},
		"a broken manifest": {files{"Dockerfile": "", "Procfile": "web: p", "heroku.yml": "run: [a]"}, "p", "must be mappings"},
	} {
		p := readProcessesIn(t, c.files)
		warnings := strings.Join(p.Warnings, "\n")
		if p.Commands[WebProcess] != c.want || !strings.Contains(warnings, c.warning) || (c.warning == "") != (warnings == "") {
			t.Errorf("%s: got %+v, want %q and the warning %q", name, p, c.want, c.warning)
		}
	}
}

func TestMigrationInATooLargeFileIsNotSkipped(t *testing.T) {
	dir := t.TempDir()
	text := `{"scripts": {"dokku": {"predeploy": "migrate"}}}` + strings.Repeat(" ", 1<<20)
	if err := os.WriteFile(filepath.Join(dir, "app.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := checkNoOtherMigration(dir); err == nil || !strings.Contains(err.Error(), "app.json: file is too large") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestMigrationAmongTooManyKeysIsNotSkipped(t *testing.T) {
	text := "deploy.preDeployCommand = 'migrate'\n"
	for i := range usertoml.MaxKeys {
		text += fmt.Sprintf("key%d = 1\n", i)
	}
	err := checkNoOtherMigration(writeFiles(t, map[string]string{"railway.toml": text}))
	if err == nil || !strings.Contains(err.Error(), "railway.toml has more than") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestMigrationsOfOtherPlatformsAreNotSkipped(t *testing.T) {
	for name, text := range map[string]string{
		"app.json":     `{"scripts": {"dokku": {"predeploy": "migrate"}}}`,
		"railway.toml": "[deploy]\npreDeployCommand = ['migrate']\n",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadProcesses(buildableIn(t, dir), app.ProjectVariables{}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}

		p := readProcessesIn(t, map[string]string{name: text, "Procfile": "release: migrate"})
		if fmt.Sprint(ProcfileApp{Processes: p.Commands}.Types()) != "[release web]" {
			t.Errorf("%s with the Procfile that the error advises: got %+v", name, p)
		}
	}
}

func TestProgramsAreFoundInTheImage(t *testing.T) {
	type files = map[string]string
	goSource := files{"go.mod": "", "bin/setup": ""}
	for _, c := range []struct {
		files      files
		line, want string
	}{
		{goSource, "bin/shop --from bin/shop", "shop --from bin/shop"},
		{goSource, "./bin/migrate && A=bin/a exec /app/bin/shop -p $PORT", "migrate && A=bin/a exec shop -p $PORT"},
		{goSource, "bin/setup; /app/bin/setup", "bin/setup; /app/bin/setup"},
		{goSource, `/bin/sh -c 'a; bin/b' "c; bin/d" \; bin/e`, `/bin/sh -c 'a; bin/b' "c; bin/d" \; bin/e`},
		{goSource, "build/bin/shop", "build/bin/shop"},
		{files{"Gemfile": ""}, "bin/generated", "bin/generated"},
		{files{"Dockerfile": "FROM a\nCMD /app/bin/shop"}, "shop -v", "/app/bin/shop -v"},
		{files{"Dockerfile": "FROM a\n" + `ENTRYPOINT ["./shop"]` + "\nCMD serve"}, "bin/shop work", "./shop work"},
		{files{"Dockerfile": "FROM a\n" + `CMD ["/shop"]`}, "/usr/bin/shop", "/usr/bin/shop"},
		{files{"Dockerfile": "FROM a\n" + `CMD ["/shop"]`}, "other", "other"},
		{files{"Dockerfile": "FROM a\n" + `CMD ["/my apps/shop"]`}, "shop", "shop"},
		{files{"Dockerfile": "FROM a\nCMD $HOME/shop"}, "shop", "shop"},
		{files{"Dockerfile": "FROM a\nCMD /a/rails", "bin/rails": ""}, "bin/rails", "bin/rails"},
		{files{"Dockerfile": "FROM a", "go.mod": ""}, "bin/shop", "bin/shop"},
	} {
		c.files["Procfile"] = "web: " + c.line
		p := readProcessesIn(t, c.files)
		if got := p.Commands[WebProcess]; got != c.want || (len(p.Notes) > 0) != (c.line != c.want) {
			t.Errorf("%q: got %q with the notes %q, want %q", c.files, got, p.Notes, c.want)
		}
	}
}

func FuzzRelocateOnlyChangesPrograms(f *testing.F) {
	f.Add(`a; B=1 exec a 'a; a' "\"; a" | a`)
	f.Fuzz(func(t *testing.T, line string) {
		p := Processes{Commands: map[string]string{WebProcess: line}}
		p.relocate(func(program string) string { return "\x00" + program })
		got := p.Commands[WebProcess]
		if strings.ReplaceAll(got, "\x00", "") != strings.ReplaceAll(line, "\x00", "") || len(got)-len(line) != len(p.Notes) {
			t.Errorf("%q has become %q", line, got)
		}
	})
}

func TestParseRailwayFile(t *testing.T) {
	for text, want := range map[string]string{
		`{"deploy": {"startCommand": "a"}}`:                                     "map[web:a]",
		`{"deploy": {"startCommand": "a", "preDeployCommand": "b"}}`:            "map[release:b web:a]",
		`{"deploy": {"startCommand": "a", "preDeployCommand": ["b", "", "c"]}}`: "map[release:b && c web:a]",
		`{"deploy": {"preDeployCommand": "b"}}`:                                 "map[release:b web:]",
		`{"deploy": {}}`:                                                        "map[]",
		`[`:                                                                     "map[]",
	} {
		if got := fmt.Sprint(parseRailwayFile(text).Commands); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

const herokuBuild = "build: {docker: {web: Dockerfile}}\n"

// The results are the commands and the number of warnings.
var herokuFiles = map[string]string{
	"":          "map[] 0",
	"[":         "map[] 1",
	herokuBuild: "map[web:] 0",

	herokuBuild + "run: {web: a $PORT, worker: {command: [b c], image: web}}": "map[web:a $PORT worker:b c] 0",
	herokuBuild + "release: {command: [a, b c], image: web}":                  "map[release:a 'b c' web:] 0",
	herokuBuild + "release: {image: web}":                                     "map[web:] 1",
	herokuBuild + "run: {a b: c}":                                             "map[web:] 1",
	herokuBuild + "setup: {addons: [{plan: x}], config: {A: b}}":              "map[web:] 2",

	"build: {docker: {web: ./Dockerfile, worker: worker/Dockerfile}}":                                "map[web:] 1",
	"build: {docker: {web: {dockerfile: Dockerfile}, release: {dockerfile: Dockerfile, target: a}}}": "map[web:] 0",
	"build: {docker: {web: {dockerfile: Dockerfile, target: a}}}":                                    "map[] 1",
}

func TestParseHerokuFile(t *testing.T) {
	for text, want := range herokuFiles {
		if p := parseHerokuFile(text); fmt.Sprint(p.Commands, len(p.Warnings)) != want {
			t.Errorf("%q: got %+v, want %s", text, p, want)
		}
	}
}

func FuzzParseHerokuFile(f *testing.F) {
	for text := range herokuFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for process, command := range parseHerokuFile(text).Commands {
			if !procfile.IsType(process) || (process == ReleaseProcess && command == "") {
				t.Errorf("%q has the process %q with the command %q", text, process, command)
			}
		}
	})
}
