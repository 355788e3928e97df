package compose_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/manifest"
)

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

		a := p.Specs[0].App
		got := "<nil>"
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

	migrate := p.Specs[1]
	seed := p.Specs[2]
	web := p.Specs[3]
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
	if err != nil || len(p.Unsupported) > 0 || len(p.Notes) > 0 {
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
		"logs": "data:/data:shared /srv/a:/a", "bound": "/srv/b:/b",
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

func TestAVolumeOfTypeTmpfsIsInMemoryOrRefused(t *testing.T) {
	const volumes = "\nvolumes: {mem: {driver_opts: {type: tmpfs, device: tmpfs, o: 'size=8m,uid=7'}}}"
	for services, want := range map[string]string{
		"a: {image: x, volumes: ['mem:/m']}":                                     "[/m:exec,mode=1777,size=8m,uid=7,tmpcopyup] []",
		"a: {image: x, volumes: ['mem:/m:nocopy']}":                              "[/m:exec,mode=1777,size=8m,uid=7] []",
		"a: {image: x, volumes: ['mem:/m:ro']}":                                  "[/m:exec,mode=1777,size=8m,uid=7,ro] []",
		"a: {image: x, volumes: ['mem:/m'], scale: 2}":                           "can't share a tmpfs",
		"a: {image: x, volumes: ['mem:/m']}, b: {image: x, volumes: ['mem:/n']}": "can't share a tmpfs",
		"a: {image: x, volumes: ['mem:/m']}, b: {image: x, volumes_from: [a]}":   "can't share a tmpfs",
	} {
		p, err := load(t, "services: {"+services+"}"+volumes, nil)
		if err != nil {
			t.Fatal(err)
		}

		a := p.Specs[0].App
		if got := fmt.Sprint(a.Tmpfs, a.Volumes, p.Unsupported); !strings.Contains(got, want) || a.Validate() != nil {
			t.Errorf("%s: got %s and %v, want %s", services, got, a.Validate(), want)
		}
	}
}
