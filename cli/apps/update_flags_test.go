package apps

import (
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/cli/cmdutil"
)

// fullApp is an app that has something of everything.
func fullApp() app.App {
	hooks := []app.Hook{{Command: []string{"true"}}}
	return app.App{
		Name: "web", ApplySet: "shop", AppliedFrom: "laptop:/home/ann/shop", Origin: app.ComposeOrigin{Service: "web"},
		DataPeers: []string{"web"},
		Follow:    app.Follow{Tags: app.FollowTag},
		Spec: app.Spec{
			Image: "nginx", Args: []string{"-q"}, Command: []string{"run"}, Dir: "/d", User: "u", Env: map[string]string{"A": "1", "B": "2"},
			MemoryMB: 64, DiskMB: 32, CPUWeight: 7, CPUMilli: 250, PlacementRules: app.PlacementRules{Zones: []string{"z2"}}, Ports: []int{80, 81},
			Check:        app.Check{Type: app.CheckHTTP, Path: "/", Port: 81, Interval: app.Duration(time.Minute), Failures: 9, StatusCodes: "200"},
			Startup:      &app.Check{Type: app.CheckPort, Port: 80},
			Readiness:    &app.Check{Type: app.CheckHTTP, Path: "/ready"},
			StartTimeout: app.Duration(time.Minute),
			PreStart:     hooks, PostStart: hooks, PreStop: hooks,
			Volumes: []app.Volume{{Source: "data", Path: "/data"}}, ConfigFiles: []app.ConfigFile{{Path: "/etc/x", Digest: "sha256:0123"}},
			Privileged: true, HostNetwork: true, NetworkOf: "vpn", Secrets: []app.SecretFile{{Secret: "key"}},
			Services: []app.ServiceBinding{{Service: "db"}}, SecretVersions: map[string]string{"key": "v1"},
			ContainerOptions: app.ContainerOptions{
				ExtraHosts: map[string]string{"db": "10.0.0.1"}, StopSignal: "SIGINT",
				ShmMB: 128, Tmpfs: []string{"/run"}, Ulimits: map[string]app.Ulimit{"core": {}},
				ReadOnly: true, Sysctls: map[string]string{"net.core.somaxconn": "9"}, CapAdd: []string{"SYS_NICE"},
				AppArmor: "strict", CapDrop: []string{"ALL"}, Devices: []string{"gpu"},
				Hostname: "www", DomainName: "lan", DNSOptions: []string{"rotate"}, CPUSet: "0", OOMScoreAdj: 100,
				DNSSearch: []string{"lan"}, DNS: []string{"10.0.0.1"}, GroupAdd: []string{"video"},
				PIDsLimit: 500, LogRateLimit: new(9), CPULimit: 750, NoNetwork: true, Init: new(true), StdinOpen: true, TTY: true,
			},
		},
		Scale: app.Scale{Instances: 3, StopGrace: app.Duration(time.Second), DrainTimeout: app.Duration(time.Hour), Restart: app.RestartNever,
			StopBefore: []string{"cache"}, AutoRestoreData: true, PreSnapshot: hooks,
			SleepAfter: app.Duration(time.Hour), SleepMode: app.SleepFreeze, AllowOverlap: true, NoImpliedChecks: true},
		Routing: app.Routing{Routes: []app.Route{{Host: "a"}, {Host: "b", Path: "/x", Port: 81}}, PortRoutes: []app.PortRoute{
			{ExternalPort: 5432},
		}, Aliases: []string{"site"}, Clients: []string{"blog"}, Networks: []string{"proxy"}, Addresses: []string{"172.20.0.3"},
			AliasNetworks: map[string][]string{"site": {"proxy"}}, Links: map[string]string{"sql": "db"}, ProcessOf: "shop",
			SleepPaths: []string{"/ping"}},
		Declared: &app.Declared{},
	}.WithDefaults()
}

// updated returns what 'update' makes of a with the arguments.
func updated(t *testing.T, a app.App, args ...string) (app.App, error) {
	t.Helper()
	var f updateFlags
	cmd := &cobra.Command{Use: "update", Args: cobra.ArbitraryArgs, RunE: func(*cobra.Command, []string) error { return nil }}
	f.register(cmd)
	cmd.SetArgs(args)
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	if err := f.conflict(cmd); err != nil {
		return app.App{}, err
	}

	var command []string
	if cmd.ArgsLenAtDash() >= 0 {
		command = cmd.Flags().Args()
	}
	return f.apply(cmd.Flags().Changed, app.Status{App: a}, "example.com", command)
}

// Every flag of create changes an app that there is, and nothing else of it.
func TestEveryFlagOfCreateChangesAnApp(t *testing.T) {
	samples := map[string][2]string{ // by flag: a value, and what it changes
		"instances": {"5", "Instances"}, "memory-mb": {"99", "Memory"}, "disk-mb": {"0", "Disk"}, "cpu-weight": {"100", "CPU weight"},
		"env": {"A=x", "Env A"}, "working-dir": {"", "Working dir"}, "user": {"", "User"}, "ports": {"80,81,82", "Ports"},
		"check-port": {"80", "Check"}, "check-url": {"80:/x", "Check"}, "check-command": {"true", "Check"}, "no-check": {"true", "Check"},
		"check-timeout": {"7s", "Check, Startup check"}, "check-interval": {"7s", "Check"},
		"check-failures": {"7", "Check"}, "check-statuses": {"201", "Check, Readiness check"},
		"startup-port": {"81", "Startup check"}, "startup-url": {"/x", "Startup check"},
		"startup-command": {"true", "Startup check"}, "startup-interval": {"7s", "Startup check"},
		"readiness-port": {"81", "Readiness check"}, "readiness-url": {"/x", "Readiness check"},
		"readiness-command": {"true", "Readiness check"}, "no-readiness": {"true", "Readiness check"},
		"readiness-timeout":  {"7s", "Readiness check"},
		"readiness-interval": {"7s", "Readiness check"}, "readiness-failures": {"7", "Readiness check"},
		"auto-restore-data": {"false", "Auto-restore data"}, "start-timeout": {"7s", "Start timeout"}, "stop-grace": {"7s", "Stop grace"},
		"allow-overlap": {"false", "Allow overlap"}, "pre-snapshot": {"", "Before snapshots"},

		"no-implied-checks": {"false", "No implied checks"},
		"follow":            {"1.x", "Follow"}, "no-follow": {"true", "Follow"}, "follow-window": {"02:00-04:00", "Follow"},
		"follow-interval": {"1h", "Follow"}, "follow-notify": {"true", "Follow"}, "follow-host-access": {"true", "Follow"},
		"stop-before": {"db", "Stop before"}, "drain-timeout": {"7s", "Drain timeout"},
		"sleep-after": {"10m", "Sleep after"}, "sleep-mode": {"stop", "Sleep mode"}, "sleep-path": {"/up", "Sleep paths"},
		"http-route": {"c", "Routes"}, "route-option": {"sticky=at", "Routes"}, "tcp-route": {"5433", "TCP routes"},
		"udp-route": {"54", "UDP routes"}, "no-routes": {"true", "Routes"}, "network": {"", "Networks"}, "ip": {"172.20.0.4", "Addresses"},
		"env-file": {"", ""}, // as env
		"volume":   {"other:/data", "Volumes"}, "secret": {"other", "Secrets"}, "config-file": {"/dev/null:/etc/x", "Config file /etc/x"},
		"privileged": {"false", "Privileged"}, "host-network": {"false", "Host network"},
		"network-of": {"", "Network of"}, "device": {"gpu=2", "Devices"}, "global": {"true", "Instances"},
		"restart": {"always", "Restart"}, "hostname": {"h", "Hostname"}, "add-host": {"db:10.0.0.2", "Extra hosts"},
		"dns-search": {"example.com", "Search domains"}, "dns": {"10.0.0.2", "DNS servers"}, "group-add": {"audio", "Added groups"},
		"apparmor": {"unconfined", "AppArmor profile"},
		"cap-add":  {"CHOWN", "Added capabilities"}, "cap-drop": {"KILL", "Dropped capabilities"},
		"sysctl": {"net.core.somaxconn=8", "Sysctls"}, "ulimit": {"core=1", "Ulimits"}, "pids-limit": {"9", "Process limit"},
		"cpu-limit": {"0.5", "CPU limit"}, "shm-size": {"1G", "Shared memory"}, "tmpfs": {"/tmp", "Tmpfs"},
		"read-only": {"false", "Read-only"}, "stop-signal": {"SIGQUIT", "Stop signal"},
		"init": {"false", "Init process"}, "no-network": {"false", "Network"},
		"stdin-open": {"false", "Open input"}, "tty": {"false", "Terminal"},
		"cpus": {"0.5", "CPU reserved"}, "require": {"gpu", "Rules"}, "prefer": {"disk=ssd", "Rules"},
		"platform": {"linux/arm64", "Rules"}, "zone": {"z1", "Rules"}, "avoid": {"db", "Rules"}, "one-per-cell": {"true", "Rules"},
	}

	var f cmdutil.AppFlags
	cmd := &cobra.Command{}
	f.Register(cmd)

	cmd.Flags().VisitAll(func(fl *pflag.Flag) {
		sample, known := samples[fl.Name]
		if !known && !fl.Hidden {
			t.Errorf("--%s is a flag of create: what does it change with update?", fl.Name)
		}
		if sample[1] == "" {
			return
		}

		before := fullApp()
		after, err := updated(t, before, "--"+fl.Name+"="+sample[0])
		var changed []string
		for _, d := range appdiff.Diff(before, after) {
			changed = append(changed, d.What)
		}

		if got := strings.Join(changed, ", "); err != nil || got != sample[1] {
			t.Errorf("--%s=%s: changes %q, %v, want %q", fl.Name, sample[0], got, err, sample[1])
		}
		if !reflect.DeepEqual(before, fullApp()) {
			t.Fatalf("--%s changed the app that was given", fl.Name)
		}
	})
}

func TestUpdateFlags(t *testing.T) {
	standard := app.App{Name: "web", Spec: app.Spec{Image: "nginx", Ports: []int{80, 81}}}.WithDefaults()
	for _, tt := range []struct {
		of   app.App
		args string
		want string // the differences
		fail string // a part of the error
	}{
		{of: fullApp(), args: "", want: ""},
		{of: fullApp(), args: "--image nginx:2 -- go on", want: "Image: nginx → nginx:2; Command: run → go on; Arguments: -q → none"},
		{of: fullApp(), args: "--image-command", want: "Command: run → the image's; Arguments: -q → none"},
		{of: fullApp(), args: "-e C=3 --unset-env A", want: "Env A: (hidden) → none; Env C: none → (hidden)"},
		{of: fullApp(), args: "-e A=1", want: ""},
		{of: fullApp(), args: "--unset-env X", fail: "has no such variable; it has A, B"},
		{of: standard, args: "--unset-env X", fail: "it has none"},

		{of: fullApp(), args: "--add-route C.d.e:80", want: "Routes: a, b/x:81 → a, b/x:81, c.d.e:80"},
		{of: fullApp(), args: "--add-route a.example.com:81", want: "Routes: a, b/x:81 → a:81, b/x:81"},
		{of: fullApp(), args: "--remove-route b/x/", want: "Routes: a, b/x:81 → a"},
		{of: fullApp(), args: "--remove-route b.example.com/x:81 --add-route c", want: "Routes: a, b/x:81 → a, c"},
		{of: fullApp(), args: "--remove-route b", fail: "it has a, b/x:81"},
		{of: fullApp(), args: "--remove-route a --remove-route b/x", want: "Routes: a, b/x:81 → none"},
		{of: fullApp(), args: "--default-routes", want: "Routes: a, b/x:81 → the default"},
		{of: standard, args: "--add-route c", want: "Routes: the default → web, web-80:80, web-81:81, c"},
		{of: app.App{Name: "web", Routing: app.Routing{NoRoutes: true}}.WithDefaults(), args: "--add-route c", want: "Routes: none → c"},
		{of: app.App{Name: "web", Routing: app.Routing{NoRoutes: true}}.WithDefaults(), args: "-R c", want: "Routes: none → c"},
		{of: app.App{Name: "web", Routing: app.Routing{NoRoutes: true}}.WithDefaults(), args: "--remove-route c", fail: "it has none"},

		{of: fullApp(), args: "--check-port 80", want: "Check: GET / at port 81, timeout 1s, every 1m0s, " +
			"fails after 9 in a row, accepts 200 → connect to port 80, timeout 1s, every 1m0s, fails after 9 in a row"},
		{of: fullApp(), args: "--no-startup --no-readiness",
			want: "Startup check: connect to port 80, timeout 1s → none; Readiness check: GET /ready at the primary port, timeout 1s → none"},
		{of: standard, args: "--readiness-command true --readiness-interval 9s",
			want: `Readiness check: the image's → command "true", timeout 1s, every 9s`},
		{of: standard, args: "--readiness-interval 9s", fail: "has no effect without --readiness-url"},
		{of: withImageCheck(standard), args: "--readiness-interval 9s", want: "Readiness check: the image's → the image's, every 9s"},
		{of: app.App{Spec: app.Spec{Readiness: &app.Check{Type: app.CheckImage}}}.WithDefaults(), args: "-i 2", want: "Instances: 0 → 2"},
		{of: withImageCheck(standard), args: "-m 256", want: "Memory: no limit → 256M"},
		{of: fullApp(), args: "--no-readiness=false", want: "Readiness check: GET /ready at the primary port, timeout 1s → the image's"},
		{of: standard, args: `--check-command ["/app","-check"]`,
			want: `Check: connect to the primary port, timeout 1s → program "/app -check", timeout 1s`},
		{of: standard, args: "--check-url https://www.example.com:81/up",
			want: "Check: connect to the primary port, timeout 1s → GET /up at port 81 by HTTPS for www.example.com, timeout 1s"},
		{of: standard, args: "--startup-url /up --check-timeout 2s", want: "Check: connect to the primary port, " +
			"timeout 1s → connect to the primary port, timeout 2s; Startup check: none → GET /up at the primary port, timeout 2s"},
		{of: standard, args: "--require gpu --require disk=ssd --avoid db --one-per-cell",
			want: "Rules: any cell → requires disk=ssd, gpu; avoids db; one per cell"},
		{of: fullApp(), args: "--zone= --prefer=disk=ssd --cpus 1.5",
			want: "CPU reserved: 0.25 cores → 1.5 cores; Rules: zones z2 → prefers disk=ssd"},
		{of: standard, args: "--require =x", fail: "write KEY=VALUE or KEY"},
		{of: standard, args: "--startup-interval 1s", fail: "has no effect without --startup-url"},
		{of: standard, args: "--check-url 1:2", fail: "must be PORT:/PATH"},
		{of: standard, args: "--privileged -v a:/a -v nfs://h/x:/b:ro",
			want: "Volumes: none → a:/a; nfs://h/x:/b:ro; Privileged: false → true"},
		{of: standard, args: "--secret a --secret b:/etc/b --secret c:d", want: "Secrets: none → a; b:/etc/b; c:/run/secrets/d"},
		{of: fullApp(), args: "--no-secrets", want: "Secrets: key → none"},
		{of: fullApp(), args: "--no-volumes", want: "Volumes: data:/data → none"},
		{of: fullApp(), args: "--config-file y:/y:0400 --remove-config-file /etc/x",
			want: "Config file /etc/x: content 0123 → none; Config file /y: none → content  mode 0400"},
		{of: standard, args: "-v ../apps:/data", want: "Volumes: none → apps:/data"},
		{of: standard, args: "--remove-config-file /etc/x", fail: "has none there"},
		{of: standard, args: "-v x", fail: "use NAME:/PATH"},
	} {
		got, err := updated(t, tt.of, strings.Fields(tt.args)...)
		if tt.fail != "" {
			if err == nil || !strings.Contains(err.Error(), tt.fail) {
				t.Errorf("%s: got %v, want %q", tt.args, err, tt.fail)
			}
			continue
		}
		if text := changesText(appdiff.Diff(tt.of, got)); err != nil || text != tt.want {
			t.Errorf("%s: got %q, %v, want %q", tt.args, text, err, tt.want)
		}
	}
}

func withImageCheck(a app.App) app.App {
	a.ImageCheck = &app.Check{Type: app.CheckCommand, Command: "true"}
	return a
}

func TestNewSecretIsADifference(t *testing.T) {
	before, after := fullApp(), fullApp()
	after.SecretVersions = map[string]string{"key": "v2"}
	if got := changesText(appdiff.Diff(before, after)); got != "Secret key: (hidden) → another value" {
		t.Errorf("got %q", got)
	}
}

func TestNewPasswordIsADifference(t *testing.T) {
	before, after := fullApp(), fullApp()
	before.Access.BasicAuth = []string{"ann:old"}
	after.Access.BasicAuth = []string{"ann:new"}
	if got := changesText(appdiff.Diff(before, after)); got != "Access: password for ann → password for ann (passwords changed)" {
		t.Errorf("got %q", got)
	}
}

// Whatever a user can ask for shows up when it differs.
func TestDifferencesCoverAllFields(t *testing.T) {
	unasked := strings.Fields("Name Env Digest SecretVersions ImageVolumes ImagePlatforms ImageCheck Declared")

	for _, f := range reflect.VisibleFields(reflect.TypeFor[app.App]()) {
		_, isStatus := reflect.TypeFor[app.AppStatus]().FieldByName(f.Name)
		if f.Anonymous || isStatus || slices.Contains(unasked, f.Name) {
			continue
		}

		a := fullApp()
		reflect.ValueOf(&a).Elem().FieldByIndex(f.Index).SetZero()
		if f.Name == "Compose" || f.Name == "NoRoutes" || f.Name == "Global" || f.Name == "Isolated" || f.Name == "NoEgress" {
			reflect.ValueOf(&a).Elem().FieldByIndex(f.Index).SetBool(true)
		}
		if f.Name == "RemoveEnv" {
			a.RemoveEnv = []string{"LANG"}
		}
		if f.Name == "VolumeSettings" {
			a.VolumeSettings = map[string]app.VolumeSettings{"data": {Copies: new(0)}}
		}

		a.Access.RedirectHTTPS = f.Name == "Access"
		if len(appdiff.Diff(fullApp(), a)) != 1 {
			t.Errorf("%s: got %v, want one difference", f.Name, appdiff.Diff(fullApp(), a))
		}
	}

	for i := range reflect.TypeFor[app.Check]().NumField() {
		name := reflect.TypeFor[app.Check]().Field(i).Name
		c := app.Check{Type: app.CheckHTTP, Port: 1, Path: "/a", Host: "a", HTTPS: true, Timeout: 1, Interval: 1, Failures: 1, StatusCodes: "200"}
		c.StartPeriod = 2
		c.StartInterval = 3
		if name == "Command" || name == "Exec" {
			c = app.Check{Type: app.CheckCommand, Command: "a", Exec: []string{"b"}}
		}

		before := c.String()
		reflect.ValueOf(&c).Elem().Field(i).SetZero()
		if name != "Command" && before == c.String() {
			t.Errorf("Check.%s: makes no difference in %q", name, before)
		}
	}
}

// Default routes that are written out keep their hosts, and stay closed to other machines.
func TestDefaultRoutesAreWrittenOut(t *testing.T) {
	before := app.App{Name: "web.shop", Spec: app.Spec{Image: "nginx", Ports: []int{80, 81}}}.WithDefaults()
	after, err := updated(t, before, "--tcp-route=127.0.0.1:8081:81", "--route-option=retries=1")
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, r := range after.Routes {
		got = append(got, r.Host+" "+strings.Join(r.Options.AllowedIPs, ","))
	}

	if want := []string{"web-shop ", "web-shop-80 ", "web-shop-81 127.0.0.0/8,::1"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got the routes %q, want %q", got, want)
	}
}

func TestRepeatableFlagsAdd(t *testing.T) {
	for args, want := range map[string]string{
		"-v logs:/logs":                     "data:/data logs:/logs key",
		"-v other:/data":                    "other:/data key",
		"-v data:/moved --secret token":     "data:/moved key token",
		"--no-volumes -v logs:/logs":        "logs:/logs key",
		"--remove-volume /data":             "key",
		"--remove-secret key --secret next": "data:/data next",
	} {
		a, err := updated(t, fullApp(), strings.Fields(args)...)
		var got []string
		for _, v := range a.Volumes {
			got = append(got, v.Source+":"+v.Path)
		}
		for _, s := range a.Secrets {
			got = append(got, s.Secret)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v; want %q", args, got, err, want)
		}
	}
}
