package agent

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

func TestBuildSpec(t *testing.T) {
	img := cells.Image{Name: "img", Entrypoint: []string{"/run"}, Cmd: []string{"-v"}, Env: []string{"PATH=/bin", "PORT=1", "A=image"},
		User: "web", Dir: "/srv", Ports: []int{80, 443}, StopSignal: "SIGQUIT"}
	p := runtimeInfo{guid: "g", host: "10.1.1.1", domain: "d.test", index: 2,
		attachment: cells.Attachment{
			GUID: "g", IP: netip.MustParseAddr("172.30.0.5"), Ports: []app.PortMapping{{Container: 80, Host: 61000}, {Container: 443, Host: 61001}},
		}}
	for _, c := range []struct {
		name string
		app  app.App
		img  cells.Image
		want func(cells.Spec) any
		is   any
	}{
		{"the image's command", app.App{}, img, func(s cells.Spec) any { return s.Args }, []string{"/run", "-v"}},
		{"the user's replaces both", app.App{Spec: app.Spec{Command: []string{"sh"}}},
			img, func(s cells.Spec) any { return s.Args }, []string{"sh"}},
		{"the user's arguments replace the image's",
			app.App{Spec: app.Spec{Args: []string{"-q"}}}, img, func(s cells.Spec) any { return s.Args }, []string{"/run", "-q"}},
		{"a command with arguments", app.App{Spec: app.Spec{Command: []string{"sh"}, Args: []string{"-c", "ls"}}},
			img, func(s cells.Spec) any { return s.Args }, []string{"sh", "-c", "ls"}},
		{"arguments alone", app.App{Spec: app.Spec{Args: []string{"ls"}}},
			cells.Image{}, func(s cells.Spec) any { return s.Args }, []string{"ls"}},
		{"the image's user and directory", app.App{}, img, func(s cells.Spec) any { return s.User + s.Dir }, "web/srv"},
		{"the user's user and directory",
			app.App{Spec: app.Spec{User: "7", Dir: "/x"}}, img, func(s cells.Spec) any { return s.User + s.Dir }, "7/x"},
		{"the root directory", app.App{}, cells.Image{Cmd: []string{"a"}}, func(s cells.Spec) any { return s.Dir }, "/"},
		{"the image's stop signal", app.App{}, img, func(s cells.Spec) any { return s.StopSignal }, "SIGQUIT"},
		{"the user's stop signal", app.App{Spec: app.Spec{ContainerOptions: app.ContainerOptions{StopSignal: "SIGINT"}}},
			img, func(s cells.Spec) any { return s.StopSignal }, "SIGINT"},
		{"the cell's address",
			app.App{
				Spec: app.Spec{ContainerOptions: app.ContainerOptions{ExtraHosts: map[string]string{"cell": app.HostGateway, "db": "10.0.0.1"}}},
			},
			img,
			func(s cells.Spec) any { return s.ExtraHosts }, map[string]string{"cell": "169.254.1.1", "db": "10.0.0.1"}},
		{"a tmpfs instead of a volume of the image",
			app.App{Spec: app.Spec{ContainerOptions: app.ContainerOptions{Tmpfs: []string{"/cache:size=1m"}}}},
			cells.Image{Cmd: []string{"a"}, Volumes: []string{"/cache/", "/data"}},
			func(s cells.Spec) any { return s.Volumes }, []string{"/data"}},
		{"the default stop signal", app.App{}, cells.Image{Cmd: []string{"a"}}, func(s cells.Spec) any { return s.StopSignal }, "SIGTERM"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := buildSpec(c.app, c.img, p)
			if got := c.want(s); err != nil || !reflect.DeepEqual(got, c.is) {
				t.Errorf("got %v, %v, want %v", got, err, c.is)
			}
		})
	}

	if _, err := buildSpec(app.App{}, cells.Image{}, p); !errors.Is(err, cells.ErrCommand) {
		t.Errorf("no command: got %v, want ErrCommand", err)
	}
}

func TestCommandInAnImageFromBuildpacks(t *testing.T) {
	const web = "/cnb/process/web"
	built := app.ComposeOrigin{Image: "shop-worker"}
	for name, c := range map[string]struct {
		origin    app.ComposeOrigin
		processOf string
		args      []string
		want      []string
	}{
		"a service":      {built, "", []string{"rq", "worker"}, cells.Launched([]string{"rq", "worker"})},
		"a job":          {app.ComposeOrigin{}, "report", []string{"rake"}, cells.Launched([]string{"rake"})},
		"no command":     {built, "", nil, []string{web}},
		"an option":      {built, "", []string{"--debug"}, []string{web, "--debug"}},
		"a pulled image": {app.ComposeOrigin{}, "", []string{"serve"}, []string{web, "serve"}},
	} {
		a := app.App{Spec: app.Spec{Compose: true, Args: c.args}}
		a.Origin = c.origin
		a.ProcessOf = c.processOf
		if got, err := commandLine(a, cells.Image{Entrypoint: []string{web}}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}

func TestEnvironment(t *testing.T) {
	a := app.App{Name: "web", Spec: app.Spec{MemoryMB: 64, Env: map[string]string{"A": "user", "EMPTY": "", "CF_INSTANCE_INDEX": "9"}},
		AppStatus: app.AppStatus{Revision: 3},
		Routing:   app.Routing{Routes: []app.Route{{Host: "www"}, {Host: "x.y", Path: "/z"}}}}
	p := runtimeInfo{guid: "g", host: "10.1.1.1", domain: "d.test", index: 2,
		attachment: cells.Attachment{IP: netip.MustParseAddr("172.30.0.5"), Ports: []app.PortMapping{{Container: 80, Host: 61000}}}}
	env, err := environment(a, cells.Image{Env: []string{"PORT=1", "A=image", "B=image"}}, p)
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"PORT=80", "A=user", "B=image", "EMPTY=", "MEMORY_LIMIT=64M", "PROCESS_GUID=web", defaultPath,
		"INSTANCE_INDEX=2", "INSTANCE_GUID=g", "CF_INSTANCE_INDEX=2", "CF_INSTANCE_IP=10.1.1.1", "CF_INSTANCE_INTERNAL_IP=172.30.0.5",
		"CF_INSTANCE_ADDR=10.1.1.1:61000", "CF_INSTANCE_PORT=61000", `CF_INSTANCE_PORTS=[{"external":61000,"internal":80}]`, "VCAP_SERVICES={}"} {
		if !slices.Contains(env, want) {
			t.Errorf("%s is missing from %q", want, env)
		}
	}

	p.private = true
	private, err := environment(a, cells.Image{}, p)
	if err != nil || !slices.Contains(private, "CF_INSTANCE_ADDR=172.30.0.5:80") ||
		!slices.Contains(private, `CF_INSTANCE_PORTS=[{"external":80,"internal":80}]`) {
		t.Errorf("in a private network: %q, %v", private, err)
	}

	seen := map[string]bool{}
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		if seen[name] {
			t.Errorf("%s is duplicated", name)
		}

		seen[name] = true
		if name == "VCAP_APPLICATION" {
			var v struct {
				URIs   []string `json:"application_uris"`
				Limits map[string]int
			}
			if err := json.Unmarshal([]byte(value), &v); err != nil ||
				!slices.Equal(v.URIs, []string{"www.d.test", "x.y/z"}) || v.Limits["mem"] != 64 {
				t.Errorf("VCAP_APPLICATION = %s, %v", value, err)
			}
		}
	}
}

func TestEnvironmentOfCloudFoundry(t *testing.T) {
	const services = `{"user-provided":[{"credentials":{"uri":"postgresql://service"}}]}`
	cf := map[string]string{"VCAP_APPLICATION": "{}"}
	inImage := []string{"DATABASE_URL=image"}
	for name, c := range map[string]struct {
		env   map[string]string
		image []string
		task  bool
		want  string // a name alone must be missing
	}{
		"an app from cf":  {cf, inImage, false, "DATABASE_URL=postgres://service MEMORY_LIMIT=64m CF_INSTANCE_INDEX=0"},
		"a task from cf":  {cf, nil, true, "DATABASE_URL=postgres://service CF_INSTANCE_INDEX CF_INSTANCE_ADDR= CF_INSTANCE_PORTS=[]"},
		"a task from ltc": {nil, nil, true, "DATABASE_URL=postgres://service MEMORY_LIMIT=64M CF_INSTANCE_INDEX=0"},
		"the image's URL": {nil, inImage, false, "DATABASE_URL=image"},
		"the user's URL":  {map[string]string{"VCAP_APPLICATION": "{}", "DATABASE_URL": "own"}, nil, false, "DATABASE_URL=own"},
	} {
		a := app.App{Name: "web", Spec: app.Spec{MemoryMB: 64, Env: c.env}}
		env, err := environment(a, cells.Image{Env: c.image}, runtimeInfo{services: services, task: c.task})
		for want := range strings.FieldsSeq(c.want) {
			isMissing := !slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, want+"=") })
			if err != nil || !isMissing || (strings.Contains(want, "=") && !slices.Contains(env, want)) {
				t.Errorf("%s: got %q, %v, want %s", name, env, err, want)
			}
		}
	}
}

func TestAppPorts(t *testing.T) {
	for _, c := range []struct{ app, img, want []int }{
		{nil, nil, []int{8080}}, {nil, []int{80, 443}, []int{80, 443}}, {[]int{9, 1}, []int{80}, []int{9, 1}},
	} {
		if got := appPorts(app.App{Spec: app.Spec{Ports: c.app}}, cells.Image{Ports: c.img}); !slices.Equal(got, c.want) {
			t.Errorf("appPorts(%v, %v) = %v, want %v", c.app, c.img, got, c.want)
		}
	}
}

func TestDamagedRecordsAreSkipped(t *testing.T) {
	r := recordStore{dir: filepath.Join(t.TempDir(), "instances")}
	if recs, err := r.load(); err != nil || len(recs) != 0 {
		t.Fatalf("new directory: %v, %v", recs, err)
	}

	want := lifecycle.Record{Store: "s", Assignment: &wire.Assignment{ID: "p1"}, GUID: "g",
		CrashCounter: lifecycle.CrashCounter{Crashes: 2, FailedStarts: 1},
		Attachment:   cells.Attachment{GUID: "g", IP: netip.MustParseAddr("172.30.0.5"), Ports: []app.PortMapping{{Container: 80, Host: 61000}}}}
	if err := r.save(want); err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string]string{"p2.json": "{", "p3.json.new": "half"} {
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	recs, err := r.load()
	if len(recs) != 1 || !reflect.DeepEqual(recs[0], want) || err == nil || !strings.Contains(err.Error(), "p2.json") {
		t.Errorf("got %+v, %v; want the intact record and an error about p2.json only", recs, err)
	}
	if err := errors.Join(r.remove("p1"), r.remove("p1")); err != nil {
		t.Errorf("removing twice: %v", err)
	}
}

func TestServiceGetsOnlyItsVariables(t *testing.T) {
	a := app.App{Name: "api", Spec: app.Spec{Compose: true, MemoryMB: 64, Env: map[string]string{"A": "file", "VCAP_APPLICATION": "own"}}}
	lease := cells.Attachment{IP: netip.MustParseAddr("10.0.0.2"), Ports: []app.PortMapping{{Container: 8080}}}
	s, err := buildSpec(a, cells.Image{Cmd: []string{"api"}, Env: []string{"A=image", "B=image"}}, runtimeInfo{attachment: lease})
	if want := []string{defaultPath, "A=file", "B=image", "VCAP_APPLICATION=own"}; err != nil || !slices.Equal(s.Env, want) {
		t.Errorf("got %q, %v, want %q", s.Env, err, want)
	}
}
