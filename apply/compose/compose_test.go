package compose_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/manifest"
)

func load(t *testing.T, text string, env map[string]string) (compose.Project, error) {
	t.Helper()
	return compose.Load(t.Context(), nil, t.TempDir(), []compose.File{{Name: "compose.yaml", Content: []byte(text)}}, env)
}

func TestLoad(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{".env": "TAG=1.29\nOVER=dotenv\n", "db.env": "USER=me\nPASSWORD=s3cr3t\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	base := `
name: shop
services:
  web:
    image: "nginx:${TAG}"
    command: ["nginx", "-g", "daemon off;"]
    working_dir: /srv
    user: "1000:1000"
    ports: ["8080:80", "9090"]
    expose: ["9091"]
    environment:
      OVER: ${OVER}
      DOLLAR: a$$b
      DEFAULT: ${NIX:-fallback}
      GONE: ${MISSING}
      FROM_CALLER:
      NOT_SET:
    depends_on:
      db: {condition: service_healthy}
    deploy:
      replicas: 3
      resources: {limits: {memory: 256M}}
    stop_grace_period: 30s
  db:
    image: postgres:17
    entrypoint: docker-entrypoint.sh postgres
    env_file: db.env
    volumes: ["data:/var/lib/data", "share:/share:ro", "/scratch"]
    environment: [PASSWORD=other]
    mem_limit: 1000000001
    cpu_shares: 512
    healthcheck:
      test: ["CMD", "pg_isready", "-U", "it's me"]
      interval: 2s
      timeout: 3s
      retries: 4
      start_period: 10s
      start_interval: 500ms
  old:
    image: x
    profiles: [debug]
    privileged: true
volumes:
  data: {}
  share: {driver_opts: {type: nfs, o: 'addr=10.0.0.1,rw', device: ':/export'}}
`

	p, err := compose.Load(t.Context(), nil, dir, []compose.File{
		{Name: "compose.yaml", Content: []byte(base)},
		{Name: "compose.override.yaml", Content: []byte("services:\n  web:\n    healthcheck: {test: curl -f localhost}\n")},
	}, map[string]string{"OVER": "caller", "FROM_CALLER": "yes"})
	if err != nil {
		t.Fatal(err)
	}
	if p.Name != "shop" || len(p.Specs) != 2 || len(p.Unsupported) > 0 {
		t.Fatalf("got %+v", p)
	}

	db, web := p.Specs[0], p.Specs[1]
	second := app.Duration(time.Second)
	want := app.App{
		Name: "web", Origin: app.ComposeOrigin{Service: "web"}, Spec: app.Spec{
			Compose: true, Image: "nginx:1.29", Args: []string{"nginx", "-g", "daemon off;"}, Dir: "/srv", User: "1000:1000",
			Ports: []int{80, 9090}, MemoryMB: 256, Check: app.Check{Type: app.CheckNone},
			Env:       map[string]string{"OVER": "caller", "DOLLAR": "a$b", "DEFAULT": "fallback", "GONE": "", "FROM_CALLER": "yes"},
			RemoveEnv: []string{"NOT_SET"},
			Readiness: &app.Check{Type: app.CheckCommand, Command: "curl -f localhost", Interval: 30 * second, Timeout: 30 * second},
		}, Scale: app.Scale{Instances: 3, StopGrace: 30 * second, Restart: app.RestartOnFailure, StopBefore: []string{"db"}},
		Routing: app.Routing{PortRoutes: []app.PortRoute{{ExternalPort: 8080, Port: 80}, {Port: 9090, PerInstance: true}}},
	}.WithDefaults()

	want.Origin.DependsOn = []app.ComposeDependency{{Service: "db", Condition: "service_healthy"}}
	if !reflect.DeepEqual(web.App, want) || !web.HasInstances ||
		!slices.Equal(web.DependsOn, []manifest.Dependency{{App: "db", Condition: manifest.Healthy}}) {
		t.Errorf("got  %+v\nwant %+v", web, want)
	}

	check := app.Check{
		Type: app.CheckCommand, Exec: []string{"pg_isready", "-U", "it's me"}, Interval: 2 * second, Timeout: 3 * second, Failures: 4,
		StartPeriod: 10 * second, StartInterval: second / 2,
	}
	want = app.App{
		Name: "db", Origin: app.ComposeOrigin{Service: "db"}, Spec: app.Spec{
			Compose: true, Image: "postgres:17", Command: []string{"docker-entrypoint.sh", "postgres"}, MemoryMB: 954, CPUWeight: 50,
			Env: map[string]string{"USER": "me", "PASSWORD": "other"},
			Volumes: []app.Volume{{Source: "data", Path: "/var/lib/data", Shared: true, ComposeName: p.Name + "_data"},
				{Source: "nfs://10.0.0.1/export", Path: "/share", ReadOnly: true}, {Source: "path_scratch", Path: "/scratch"}},
			Check: app.Check{Type: app.CheckNone}, Readiness: &check,
		}, Scale: app.Scale{Instances: 1, Restart: app.RestartOnFailure}, Routing: app.Routing{NoRoutes: true},
	}.WithDefaults()
	if !reflect.DeepEqual(db.App, want) || db.HasInstances {
		t.Errorf("got  %+v %+v\nwant %+v", db.App, db.App.Readiness, want)
	}
	if want := []string{`The "MISSING" variable is not set. Defaulting to a blank string.`}; !slices.Equal(p.Warnings, want) {
		t.Errorf("got warnings %q, want %q", p.Warnings, want)
	}
	if !slices.Equal(p.Disabled, []string{"old"}) {
		t.Errorf("got the disabled services %q, want old", p.Disabled)
	}
	if notes := strings.Join(p.Notes, "\n"); strings.Contains(notes, "NIX") || strings.Contains(notes, "s3cr3t") {
		t.Errorf("got notes\n%s", notes)
	}
}

func TestUnsupportedIsReported(t *testing.T) {
	p, err := load(t, `
version: "3"
services:
  web:
    build: .
    container_name: web
    runtime: crun
    pid: "service:job"
    external_links: [other]
    network_mode: "container:gone"
    privileged: true
    volumes: ["data:/data", "./src:/src", "/var/run/docker.sock:/var/run/docker.sock"]
    cap_add: [SYS_TIME, SYS_MODULE, MKNOD]
    sysctls: [vm.max_map_count=262144]
    labels: {a.b: c}
    deploy: {mode: global, placement: {constraints: [node.role == manager]}}
    depends_on: {job: {condition: service_completed_successfully}}
    x-mine: {y: z}
  job:
    image: x
    healthcheck: {disable: true}
    volumes: ["data:/data"]
    deploy: {mode: replicated}
networks: {back: {}}
volumes: {data: {}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}

	all := "UNSUPPORTED\n" + strings.Join(p.Unsupported, "\n") + "\nNOTES\n" + strings.Join(p.Notes, "\n")
	for _, want := range []string{
		"service web: cap_add SYS_TIME", "service web: cap_add SYS_MODULE: containers can't load kernel modules",
		"docker.sock: there is no Docker here", "service web: sysctls vm.max_map_count",
		"service web: pid: services don't see", "service web: external_links other: it only reaches",
		"service web: network_mode container:gone: there is no such service",
		"NOTES", "service web: runtime: apps run with runc", "service web: labels: there is no Docker",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("not named: %q", want)
		}
	}

	for _, harmless := range []string{"x-mine", "logging", "security_opt", "platform", "deploy.placement", "endpoint_mode"} {
		if strings.Contains(all, harmless) {
			t.Errorf("named: %s", harmless)
		}
	}

	if strings.Contains(all, "service job: deploy.mode: not") || p.Specs[0].App.Check.Type != app.CheckNone {
		t.Errorf("got %+v", p.Specs[0].App)
	}
	t.Log(all)
}

func TestVolumes(t *testing.T) {
	p, err := load(t, `
name: shop
services:
  web: {image: x, volumes: ["data:/a/", "data:/b:ro", "Named.1:/c", "own:/d", "other:/e"]}
volumes:
  data: {}
  Named.1: {name: shop_Named.1}
  own: {name: Shop-Files}
  other: {external: true, name: blog_data}
`, nil)
	if err != nil {
		t.Fatal(err)
	}

	var lines []string
	for _, v := range p.Specs[0].App.Volumes {
		lines = append(lines, v.String())
	}

	got := strings.Join(lines, " ")
	if want := "data:/a:shared data:/b:ro,shared named-1:/c:shared shop-files:/d:shared blog_data:/e:shared"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if err := p.Specs[0].App.Validate(); err != nil ||
		!reflect.DeepEqual(p.ExternalVolumes, map[string]string{"blog_data": "blog_data", "shop-files": "Shop-Files"}) {
		t.Errorf("got %v, external %v", err, p.ExternalVolumes)
	}
}

// Two databases must never end up in one directory.
func TestVolumesWithTheSameNameHereAreRefused(t *testing.T) {
	for volumes, refused := range map[string]bool{
		"{a: {name: my.data}, b: {name: my-data}}": true,
		"{a: {}, b: {external: true, name: a}}":    true,
		"{a: {name: data}, b: {name: data}}":       false,
		"{a: {}, b: {}, A: {}}":                    false,
	} {
		_, err := load(t, "services: {x: {image: x, volumes: ['a:/data']}, y: {image: x, volumes: ['b:/data']}}\nvolumes: "+volumes, nil)
		if (err != nil) != refused {
			t.Errorf("%s: got %v", volumes, err)
		}
	}
}

// Notes that are the same for several services are printed once.
func TestNotesAreJoined(t *testing.T) {
	p, err := load(t, `
services:
  a: {image: x, uts: host}
  b: {image: x, uts: host, labels: [traefik.enable=true], deploy: {labels: {a: b}}}
  c: {image: x, networks: {lan: {ipv4_address: 172.20.0.3}}}
networks:
  lan: {driver: macvlan, internal: false, ipam: {driver: default, config: [{subnet: 172.20.0.0/16}]}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}

	all := strings.Join(p.Notes, "\n")
	for _, want := range []string{"services a, b: uts: it has its own host name",
		"service b: labels: ", "networks.lan.driver: services get no addresses in your own network", "networks.lan.ipam: "} {
		if !strings.Contains(all, want) {
			t.Errorf("no note with %q in\n%s", want, all)
		}
	}

	if strings.Contains(all, "internal") || !slices.Equal(p.Specs[2].App.Addresses, []string{"172.20.0.3"}) {
		t.Errorf("got %+v\n%s", p.Specs[2].App, all)
	}
}

// Services often run the image that another one builds.
func TestSharedImages(t *testing.T) {
	p, err := load(t, `
name: shop
services:
  admin: {image: example/shop, command: admin}
  web: {image: example/shop, build: .}
  worker: {image: example/shop, build: .}
  other: {build: .}
  db: {image: postgres}
`, nil)
	if err != nil || len(p.Notes) != 0 {
		t.Fatalf("got %q, %v", p.Notes, err)
	}

	var got []string
	for _, s := range p.Specs {
		got = append(got, fmt.Sprint(s.App.Name, " ", s.App.ComposeImage(), " ", s.Build != nil && s.Build.Image == s.App.Image))
	}

	if want := "admin example/shop false, db postgres false, other shop-other true, " +
		"web example/shop true, worker example/shop true"; strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
}

func TestLoadErrors(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", ""},
		{"services: {}\n", "no service"},
		{"services:\n  web:\n    imag: x\n", "services.web.imag: unknown attribute"},
		{"services:\n  web:\n    image: ${NEEDED:?say which}\n", "NEEDED"},
		{"services:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: [a]}\n", "cycle"},
		{"services:\n  a: {image: x, depends_on: [nix]}\n", "nix"},
		{"services: [\n", ""},
		{"services:\n  a: {image: x, env_file: nix.env}\n", "nix.env"},
		{"services:\n  a: {image: x, ports: [nix]}\n", "containerPort"},
		{"services:\n  a: {extends: {service: nix}}\n", "nix"},
	} {
		p, err := load(t, c.text, nil)
		if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %+v, %v, want %q", c.text, p, err, c.want)
		} else {
			t.Log(err)
		}
	}
}

func FuzzLoad(f *testing.F) {
	f.Add("services:\n  web:\n    image: x\n    ports: ['80-82:80-82', 9/udp]\n    healthcheck: {test: [CMD, x], interval: 1s}\n")
	f.Add("name: x\nservices:\n  a: {image: '${A:-b}', command: a 'b c', depends_on: [b], deploy: {replicas: 0}}\n" +
		"  b: {build: ., mem_limit: 1g, environment: [A, B=c]}\n")
	f.Add("services: {a: {image: x, x-lattice: {routes: ['a.example/b:80', {host: c, options: {allow: [10.0.0.0/8]}}], route_options: {}}}}")
	f.Add("services: {a: {image: x, labels: {traefik.http.routers.a.rule: '(Host(`a`) || Host(`b`)) && PathPrefix(`/c`)'}}}")
	f.Add("services: &a\n  web: {<<: *a}\n")
	dir := f.TempDir()

	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "file") || strings.Contains(text, "include") || strings.Contains(text, "extends") {
			t.Skip() // don't read files of this machine
		}

		p, err := compose.Load(t.Context(), nil, dir, []compose.File{{Name: "compose.yaml", Content: []byte(text)}}, nil)
		if err != nil {
			if !errors.Is(err, app.ErrInvalid) {
				t.Fatalf("%v is not ErrInvalid", err)
			}
			return
		}

		done := map[string]bool{}
		for _, s := range p.Specs {
			for _, d := range s.DependsOn {
				if !done[d.App] {
					t.Fatalf("%s is before %s, which it needs", s.App.Name, d.App)
				}
			}
			done[s.App.Name] = true
			if s.App.Image == "" && len(p.Unsupported) == 0 {
				t.Fatalf("%s has no image, and nobody says so", s.App.Name)
			}
		}
	})
}

// The loader's log is global, so the race detector finds it if loads take turns at changing it.
func TestConcurrentLoads(t *testing.T) {
	var loading sync.WaitGroup
	for range 16 {
		loading.Go(func() {
			for range 5 {
				if _, err := load(t, "name: shop\nservices: {db: {image: postgres}}", nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	loading.Wait()
}

func TestUnsupportedInBuilds(t *testing.T) {
	p, err := load(t, `
services:
  web: {build: {context: ., network: none, ssh: [default]}, restart: "build"}
`, nil)
	if err != nil || len(p.Unsupported) != 3 || len(p.UnsupportedInBuilds) != 2 {
		t.Errorf("got %v, %q, and in builds %q", err, p.Unsupported, p.UnsupportedInBuilds)
	}
}
