package compose_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/compose"
)

func TestCommands(t *testing.T) {
	for text, want := range map[string]string{
		`./migrate && ./serve`:          `sh|-c|./migrate && ./serve`,
		`./migrate; ./serve`:            `sh|-c|./migrate; ./serve`,
		`a&&b`:                          `sh|-c|a&&b`,
		`serve >/dev/null 2>&1`:         `sh|-c|serve >/dev/null 2>&1`,
		`sh -c 'a && b'`:                `sh|-c|a && b`,
		`sh -c "echo $$(a; b) | cat"`:   `sh|-c|echo $(a; b) | cat`,
		`echo a\;b`:                     `echo|a;b`,
		`curl http://x/?a=1&b=2`:        `curl|http://x/?a=1&b=2`,
		`--password=a&b --port 1`:       `--password=a&b|--port|1`,
		`serve --db "Server=db;User=x"`: `serve|--db|Server=db;User=x`,
		`nginx -g 'daemon off;'`:        `nginx|-g|daemon off;`,
	} {
		p, err := load(t, "services: {web: {image: x, command: '"+strings.ReplaceAll(text, "'", "''")+"'}}", nil)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := strings.Join(p.Specs[0].App.Args, "|"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestShortVolumes(t *testing.T) {
	for text, want := range map[string]app.Volume{
		"data:/data":           {Source: "data", Path: "/data", Shared: true},
		"data:/data:readonly":  {Source: "data", Path: "/data", ReadOnly: true, Shared: true},
		"data:/data:ro,z":      {Source: "data", Path: "/data", ReadOnly: true, Shared: true},
		"data:/data:delegated": {Source: "data", Path: "/data", Shared: true},
		"d:/data":              {Source: "d", Path: "/data", Shared: true},
		"d:/data:ro":           {Source: "d", Path: "/data", ReadOnly: true, Shared: true},
	} {
		p, err := load(t, "services: {web: {image: x, volumes: ['"+text+"']}}\nvolumes: {data: {}, d: {}}", nil)
		if want.Shared {
			want.ComposeName = p.Name + "_" + want.Source
		}
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := p.Specs[0].App.Volumes; !reflect.DeepEqual(got, []app.Volume{want}) {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

func TestEnvFiles(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("a.env", "\ufeff# comment\nUSER=me\nHOME=/home/${USER}\nSHELL_IS=$SHELL\nQUOTED='a $b'\nexport X=\"1\"\nFROM_CALLER\nNOT_SET\n")
	write("raw.env", "RAW='a $b' # c\nFROM_CALLER\n")
	write("bad.env", "A=1\nB='s3cr3t\n")
	env := map[string]string{"USER": "root", "SHELL": "/bin/sh", "FROM_CALLER": "yes"}
	text := `services: {web: {image: x, env_file: [./a.env, {path: raw.env, format: ` +
		`raw}, {path: none.env, required: false}], environment: {X: "2"}}}`
	p, err := compose.Load(t.Context(), nil, dir, []compose.File{{Name: "compose.yaml", Content: []byte(text)}}, env)
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]string{
		"USER": "me", "HOME": "/home/me", "SHELL_IS": "/bin/sh", "QUOTED": "a $b", "X": "2", "FROM_CALLER": "yes", "RAW": "'a $b' # c",
	}
	if got := p.Specs[0].App.Env; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}

	_, err = compose.Load(t.Context(), nil, dir,
		[]compose.File{{Name: "compose.yaml", Content: []byte(`services: {web: {image: x, env_file: bad.env}}`)}}, env)
	if err == nil || !strings.Contains(err.Error(), "line ") || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("got %v", err)
	}
}

func FuzzReadEnvFile(f *testing.F) {
	f.Add("A=1\nB=${A:-x}\n#c\n\nC\nexport D='x y'\n")
	f.Add("\ufeff=\r\n")
	path := filepath.Join(f.TempDir(), "env")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := compose.ReadEnvFile(nil, path, func(string) (string, bool) { return "", false })
		if err != nil && !errors.Is(err, app.ErrInvalid) {
			t.Fatalf("%v is not ErrInvalid", err)
		}
	})
}
