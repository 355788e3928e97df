package compose_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/compose"
)

func TestOverride(t *testing.T) {
	file := []compose.File{{Name: "compose.yaml", Content: []byte(`
services:
  web: {image: x, command: serve, ports: ["8080:80"], environment: {A: file}, cap_drop: [SYS_NICE], volumes: ["data:/data"]}
volumes: {data: }`)}}
	command := func(a app.App) any { return fmt.Sprint(a.Command, a.Args) }
	ports := func(a app.App) any { return a.Ports }
	for _, tt := range []struct {
		o    compose.Override
		part func(app.App) any
		want string
	}{
		{compose.Override{}, command, "[] [serve]"},
		{compose.Override{Command: []string{"sh"}}, command, "[] [sh]"},
		{compose.Override{Entrypoint: new(`sh -c "a b"`)}, command, "[sh -c a b] []"},
		{compose.Override{Entrypoint: new(""), Command: []string{"sh"}}, command, "[sh] []"},
		{compose.Override{}, ports, "[]"},
		{compose.Override{ServicePorts: true}, ports, "[80]"},
		{compose.Override{Publish: []string{"9000:90"}}, ports, "[90]"},
		{compose.Override{Env: []string{"A=given", "B", "UNSET"}}, func(a app.App) any { return a.Env }, "map[A:given B:caller]"},
		{compose.Override{CapAdd: []string{"SYS_NICE"}}, func(a app.App) any { return [][]string{a.CapAdd, a.CapDrop} }, "[[SYS_NICE] []]"},
		{compose.Override{Volumes: []string{"other:/data:ro"}}, func(a app.App) any { return a.Volumes }, "[other:/data:ro,shared]"},
		{compose.Override{Labels: []string{"bare"}}, nil, "NAME=VALUE"},
		{compose.Override{Publish: []string{"http"}}, nil, "--publish http"},
	} {
		tt.o.Service = "web"
		p, err := compose.LoadWith(t.Context(), nil, t.TempDir(), file, map[string]string{"B": "caller"}, compose.Options{Override: &tt.o})
		if (tt.part == nil && !strings.Contains(fmt.Sprint(err), tt.want)) || (tt.part != nil && err != nil) {
			t.Errorf("%+v: got the error %v, want %s", tt.o, err, tt.want)
		} else if tt.part != nil && fmt.Sprint(tt.part(p.Specs[0].App)) != tt.want {
			t.Errorf("%+v: got %v, want %s", tt.o, tt.part(p.Specs[0].App), tt.want)
		}
	}
}

func TestPreStartInheritsNothingFromItsService(t *testing.T) {
	p, err := load(t, `
services:
  web:
    build: .
    user: app
    working_dir: /app
    init: true
    cap_drop: [ALL]
    environment: {A: service}
    pre_start: [{command: chown app /data}, {image: tools, command: seed, user: "7", environment: {A: own}}]`, nil)
	if err != nil || len(p.Unsupported) > 0 {
		t.Fatal(err, p.Unsupported)
	}

	var got []string
	for _, h := range p.Specs[0].App.PreStart {
		got = append(got, fmt.Sprintf("%s|%s|%s|%s|%v", h.Image, h, h.User, h.Dir, h.Env))
	}

	if got, want := strings.Join(got, ", "), "|chown app /data|||map[], tools|seed|7||map[A:own]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
