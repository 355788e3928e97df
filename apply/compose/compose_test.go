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
		p, err := load(t, "services: {x: {image: x, volumes: ['a:/data']}, y: {image: x, volumes: ['b:/data']}}\nvolumes: "+volumes, nil)
		if err != nil || (len(p.Unsupported) > 0) != refused {
			t.Errorf("%s: got %q, %v", volumes, p.Unsupported, err)
		}
	}
}

func TestContainerOptions(t *testing.T) {
	p, err := load(t, `
services:
  web:
    image: x
    extra_hosts: ["host.docker.internal:host-gateway", "db=10.0.0.1"]
    stop_signal: SIGINT
    shm_size: 256mb
    tmpfs: [/run/, "/tmp:size=64m"]
    volumes: [{type: tmpfs, target: /cache, tmpfs: {size: 1m, mode: 0o755}}]
    ulimits: {nproc: 100, nofile: {soft: 1000, hard: 2000}, memlock: -1}
    read_only: true
    sysctls: [net.core.somaxconn=1024]
    init: true
    hostname: shop
    group_add: [audio, 44]
    dns_search: example.com
    dns: 10.0.0.53
    pids_limit: 200
    cpus: 0.5
    stdin_open: true
    tty: true
    network_mode: none
    cap_add: [NET_ADMIN]
    cap_drop: [ALL]
    environment: {discovery.type: single-node}
`, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := app.ContainerOptions{
		ExtraHosts: map[string]string{"host.docker.internal": app.HostGateway, "db": "10.0.0.1"}, StopSignal: "SIGINT", ShmMB: 256,
		Tmpfs:    []string{"/run", "/tmp:size=64m", "/cache:size=1048576,mode=755"},
		ReadOnly: true, Sysctls: map[string]string{"net.core.somaxconn": "1024"},
		Ulimits: map[string]app.Ulimit{"nproc": {Soft: 100, Hard: 100}, "nofile": {Soft: 1000, Hard: 2000}, "memlock": {Soft: -1, Hard: -1}},
		CapAdd:  []string{"NET_ADMIN"}, CapDrop: []string{"ALL"}, Init: new(true), StdinOpen: true, TTY: true, NoNetwork: true,
		Hostname: "shop", GroupAdd: []string{"audio", "44"}, DNSSearch: []string{"example.com"},
		DNS: []string{"10.0.0.53"}, PIDsLimit: 200, CPULimit: 500,
	}
	if got := p.Specs[0].App; !reflect.DeepEqual(got.ContainerOptions, want) || got.Validate() != nil {
		t.Errorf("got  %+v, %v\nwant %+v", got.ContainerOptions, got.Validate(), want)
	}
	if len(p.Unsupported)+len(p.Notes) > 0 {
		t.Errorf("got notes %q, unsupported %q", p.Notes, p.Unsupported)
	}
}

// TestHealthcheck checks that health checks never restart a service, and how they are turned off or
// adjusted.
func TestHealthcheck(t *testing.T) {
	for text, want := range map[string]string{
		"image: x":              "none, <nil>",
		"ports: [80], image: x": "none, <nil>",
		"ports: [80], image: x, healthcheck: {test: [CMD, /app, -check]}":       "none, command /app -check 30s",
		"ports: [80], image: x, healthcheck: {interval: 5s, start_period: 1h}":  "none, image  5s",
		"ports: [80], image: x, healthcheck: {disable: true}":                   "none, none  0s",
		"image: x, healthcheck: {test: [NONE]}":                                 "none, none  0s",
		"image: x, healthcheck: {test: exit 0, interval: 24h, retries: 100000}": "none, command exit 0 1h0m0s",
	} {
		p, err := load(t, "services: {web: {"+text+"}}", nil)
		if err != nil {
			t.Fatal(text, err)
		}
		a, got := p.Specs[0].App, "<nil>"
		if r := a.Readiness; r != nil {
			got = fmt.Sprint(r.Type, " ", r.CommandLine(), " ", r.Interval)
		}
		if got = fmt.Sprint(a.Check.Type, ", ", got); got != want || a.Validate() != nil || a.Startup != nil {
			t.Errorf("%s: got %s, %v, want %s", text, got, a.Validate(), want)
		}
	}
}

func TestOneShotServices(t *testing.T) {
	p, err := load(t, `
services:
  db: {image: x}
  migrate: {image: x, depends_on: {db: {condition: service_healthy, required: false, restart: true}}}
  seed: {image: x, restart: "on-failure:3"}
  web:
    image: x
    depends_on: {migrate: {condition: service_completed_successfully}, seed: {condition: service_completed_successfully}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}
	migrate, seed, web := p.Specs[1], p.Specs[2], p.Specs[3]
	if migrate.App.Restart != app.RestartNever || seed.App.Restart != "on-failure:3" || seed.ImpliedRestart || !web.ImpliedRestart {
		t.Errorf("got the policies %s and %s, want no second run unless the file asks for it", migrate.App.Restart, seed.App.Restart)
	}
	if got := web.App.StopBefore; !slices.Equal(got, []string{"db", "migrate", "seed"}) {
		t.Errorf("web stops before %q, want also what its one-shot service depends on", got)
	}
	want := []manifest.Dependency{{App: "db", Condition: manifest.Healthy, Optional: true, Restart: true}}
	if d := migrate.DependsOn; !slices.Equal(d, want) {
		t.Errorf("got %+v", d)
	}
}

func TestRestart(t *testing.T) {
	for text, want := range map[string]app.RestartPolicy{
		``: app.RestartOnFailure, `restart: "no"`: app.RestartNever,
		`restart: always`: app.RestartAlways, `restart: unless-stopped`: app.RestartAlways,
		`restart: "on-failure:3"`: "on-failure:3", `deploy: {restart_policy: {condition: none}}`: app.RestartNever,
		`restart: "no", deploy: {restart_policy: {condition: on-failure, max_attempts: 2, delay: 5s}}`: "on-failure:2",
		`restart: "no", deploy: {restart_policy: {condition: any, max_attempts: 3}}`:                   app.RestartAlways,
	} {
		p, err := load(t, "services: {web: {image: x, "+text+"}}", nil)
		if err != nil || p.Specs[0].App.Restart != want || len(p.Notes)+len(p.Unsupported) > 0 {
			t.Errorf("%s: got %+v, %v, want %q", text, p, err, want)
		}
	}
}

// Attributes that are read by few, but mean something.
func TestUnusualServices(t *testing.T) {
	p, err := load(t, `
name: shop
services:
  Web.Front:
    image: x
    hostname: mail
    domainname: example.com
    storage_opt: {size: 2G}
    depends_on: [DB]
  DB: {image: x, container_name: main_db, volumes: ["data:/data", "/srv/a:/a"]}
  backup: {image: x, volumes_from: ["DB:ro"], volumes: ["other:/a"]}
  logs: {image: x, volumes_from: ["container:main_db"]}
  bound: {image: x, volumes: ["bound:/b", "memory:/m"]}
volumes:
  data: {}
  other: {}
  bound: {driver: local, driver_opts: {type: none, o: bind, device: /srv/b}}
  memory: {driver_opts: {type: tmpfs, device: tmpfs}}
`, nil)
	if err != nil || len(p.Unsupported) > 0 || !slices.Equal(p.Notes, []string{"service bound: volumes memory: it is on disk"}) {
		t.Fatalf("got %v, %q, %q", err, p.Unsupported, p.Notes)
	}
	apps := map[string]app.App{}
	for _, s := range p.Specs {
		apps[s.App.Name] = s.App
		if err := s.App.Validate(); err != nil {
			t.Error(err)
		}
	}
	web := apps["web-front"]
	if web.Hostname != "mail" || web.DomainName != "example.com" || web.DiskMB != 2048 ||
		!slices.Equal(web.Aliases, []string{"web.front", "mail", "mail.example.com"}) {
		t.Errorf("got %+v", web)
	}
	for name, want := range map[string]string{
		"db": "data:/data:shared /srv/a:/a", "backup": "data:/data:ro,shared other:/a:shared",
		"logs": "data:/data:shared /srv/a:/a", "bound": "/srv/b:/b memory:/m:shared",
	} {
		var got []string
		for _, v := range apps[name].Volumes {
			got = append(got, v.String())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got volumes %s, want %s", name, got, want)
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
