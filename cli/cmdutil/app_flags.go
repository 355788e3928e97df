package cmdutil

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/apply/compose"
)

// AppFlags are the flags that describe an app, before they are validated.
type AppFlags struct {
	Dir, User    string
	Env          []string
	EnvFile      string
	CPUWeight    int
	Memory, Disk megabytes
	ports        portList

	Monitor, Startup, Readiness checkFlags
	NoMonitor, NoReadiness      bool
	Statuses                    string

	routes       []string
	RouteOptions []string
	noRoutes     bool

	Instances int
	PlacementFlags

	startTimeout time.Duration
	StopGrace    time.Duration
	drainTimeout time.Duration

	Root       bool
	privileged bool
	volumes    []string
	secrets    []string
	files      []string
	devices    []string
	hostNet    bool
	networkOf  string
	tcpRoutes  []string
	udpRoutes  []string
	networks   []string
	addresses  []string
	container  containerFlags
}

// Register adds the flags to cmd.
func (f *AppFlags) Register(cmd *cobra.Command) {
	f.Memory = app.DefaultMemoryMB
	fl := cmd.Flags()
	fl.IntVarP(&f.Instances, "instances", "i", 1, "run `N` instances")
	fl.VarP(&f.Memory, "memory-mb", "m", "memory limit per instance, in MiB or like 512M or 1G; 0 means no limit")
	fl.VarP(&f.Disk, "disk-mb", "d", "disk limit per instance, in MiB or like 512M or 1G; 0 means no limit")
	fl.IntVarP(&f.CPUWeight, "cpu-weight", "c", app.DefaultCPUWeight, "relative `WEIGHT` for CPU time, 1 to 100")
	fl.StringArrayVarP(&f.Env, "env", "e", nil, "set the variable `NAME=VALUE`; NAME alone copies it from your environment; may be repeated")
	fl.StringVar(&f.EnvFile, "env-file", "", "read variables from `FILE`, as env_file in Compose does")
	fl.StringVarP(&f.Dir, "working-dir", "w", "", "working `DIR` in the container [the image's]")
	fl.StringVarP(&f.User, "user", "u", "", "run as `USER` [the image's]")
	fl.VarP(&f.ports, "ports", "p", "TCP `PORTS` the app listens on, primary port first [the image's, else 8080]")

	f.PlacementFlags.Register(fl)
	f.registerChecks(fl)
	fl.DurationVar(&f.startTimeout, "start-timeout", app.DefaultStartTimeout, "give an instance `DURATION` to become healthy")
	fl.DurationVar(&f.StopGrace, "stop-grace", app.DefaultStopGrace, "kill an instance `DURATION` after the stop signal")
	fl.DurationVar(&f.drainTimeout, "drain-timeout", 0, "let an instance that leaves finish its open requests for up to `DURATION` [5m; 30s if only WebSockets, event streams and TCP connections are open; 10s if the next one needs its volume]")

	fl.StringArrayVarP(&f.routes, "http-route", "R", nil, "route `HOST[/PATH][:PORT]` to the app instead of APP.DOMAIN; may be repeated")
	fl.StringArrayVar(&f.RouteOptions, "route-option", nil, routeOptionHelp+strings.Join(app.RouteOptionKeys(), ", "))
	fl.StringArrayVarP(&f.tcpRoutes, "tcp-route", "T", nil, "forward TCP port `[ADDRESS:]EXTERNAL[:PORT]` of the router to the app; auto picks a free one; append ,sni=NAME ,proxy-protocol or ,idle-timeout=TIME for options; may be repeated")
	fl.StringArrayVar(&f.udpRoutes, "udp-route", nil, "forward UDP port `[ADDRESS:]EXTERNAL[:PORT]` of the router to the app; append ,idle-timeout=TIME to change when a client is forgotten; may be repeated")
	fl.StringSliceVar(&f.networks, "network", nil, "join the shared `NETWORK`, in which apps of all projects reach each other by name; may be repeated")
	fl.StringSliceVar(&f.addresses, "ip", nil, "let other apps of the project reach the app at `ADDRESS`, too, which you choose; may be repeated")
	fl.BoolVar(&f.noRoutes, "no-routes", false, "don't route HTTP requests to the app")

	fl.BoolVarP(&f.Root, "run-as-root", "r", false, "")
	fl.Lookup("run-as-root").Hidden = true
	f.RegisterHostAccess(fl)
	f.container.register(fl)
}

// RegisterHostAccess adds the flags for volumes, secrets and config files, and for what containers use of their cell.
func (f *AppFlags) RegisterHostAccess(fl *pflag.FlagSet) {
	fl.StringArrayVarP(&f.volumes, "volume", "v", nil, "mount a persistent volume: `NAME:PATH[:ro]`, NAME:PATH:shared for one of the whole project, ./FOLDER:PATH for one that starts with its files, nfs://HOST/PATH:PATH[:ro], or a path of cells with --allow-path; may be repeated")
	fl.StringArrayVar(&f.secrets, "secret", nil, "put a secret of the project into the file `NAME[:PATH]` [/run/secrets/NAME]; may be repeated")
	fl.StringArrayVar(&f.files, "config-file", nil, "copy a file or folder of this machine into each container: `FILE:PATH[:MODE]`; may be repeated")
	fl.StringArrayVar(&f.devices, "device", nil, "use a `DEVICE` of the cell: gpu=N or gpu=all, a path such as /dev/ttyUSB0, or a CDI name; may be repeated")
	fl.BoolVar(&f.hostNet, "host-network", false, "run in the cell's own network; needs cells with --allow-host-network")
	fl.StringVar(&f.networkOf, "network-of", "", "use the network of another `APP` of the project, such as a VPN client, and run on its cell")
	fl.BoolVar(&f.privileged, "privileged", false, "run without a user namespace and with all capabilities; needs cells with --allow-privileged")
}

// registerChecks adds the flags for health checks.
func (f *AppFlags) registerChecks(fl *pflag.FlagSet) {
	m, r := &f.Monitor, &f.Readiness
	m.prefix = "monitor"
	fl.IntVarP(&m.port, "monitor-port", "M", 0, "healthy if `PORT` accepts connections [the primary port]")
	fl.StringVarP(&m.url, "monitor-url", "U", "", "healthy if GET `PORT:/PATH` returns 2xx or 3xx; a whole URL also sets the host, or HTTPS")
	fl.StringVar(&m.command, "monitor-command", "", "healthy if `COMMAND` exits with 0 inside the instance; a JSON list of words runs without a shell")
	fl.BoolVar(&f.NoMonitor, "no-monitor", false, "don't check: healthy as long as the process runs")
	fl.DurationVar(&m.timeout, "monitor-timeout", app.DefaultCheckTimeout, "fail a check after `DURATION`")
	fl.DurationVar(&m.interval, "monitor-interval", 0, "check a healthy instance every `DURATION` [5s]")
	fl.IntVar(&m.failures, "monitor-failures", 0, "restart an instance after `N` failed checks in a row [3]")
	fl.StringVar(&f.Statuses, "monitor-statuses", "", "HTTP status `CODES` that count as healthy in all checks, like 200-299,401 [200-399]")

	f.Startup.register(fl, "startup", "started once")
	fl.DurationVar(&f.Startup.interval, "startup-interval", 0, "check a starting instance every `DURATION` [250ms]")
	r.register(fl, "readiness", "gets requests while")
	fl.BoolVar(&f.NoReadiness, "no-readiness", false, "don't check readiness, and ignore the HEALTHCHECK of the image")
	fl.DurationVar(&r.timeout, "readiness-timeout", 0, "fail a readiness check after `DURATION` [1s]")
	fl.DurationVar(&r.interval, "readiness-interval", 0, "check readiness every `DURATION` [5s]")
	fl.IntVar(&r.failures, "readiness-failures", 0, "stop sending requests after `N` failed readiness checks in a row [3]")
}

// Conflict returns an error if flags contradict each other.
func (f *AppFlags) Conflict(cmd *cobra.Command) error {
	return cmp.Or(
		f.Monitor.Conflict(cmd, "no-monitor"),
		MutuallyExclusive(cmd, "no-monitor", "monitor-interval"),
		MutuallyExclusive(cmd, "no-monitor", "monitor-failures"),
		f.Startup.Conflict(cmd),
		f.Readiness.Conflict(cmd, "no-readiness"),
		MutuallyExclusive(cmd, "http-route", "no-routes"),
		MutuallyExclusive(cmd, "user", "run-as-root"),
	)
}

// Build returns the app that the flags describe. The brain validates the rest.
func (f *AppFlags) Build(name, image string, command []string) (app.App, error) {
	a, err := f.Spec(name, image, command)
	if err != nil {
		return app.App{}, err
	}
	set := RouteSet{Status: app.Status{App: a}}
	if err := SetRouteOptions(&a, f.RouteOptions, set.Status.DefaultRoutes, set.Same); err != nil {
		return app.App{}, err
	}
	return a, f.checks(&a)
}

// Spec is build without route options and health checks.
func (f *AppFlags) Spec(name, image string, command []string) (app.App, error) {
	a := app.App{
		Name: name,
		Spec: app.Spec{
			Image: image, Command: command, Dir: f.Dir, User: f.User, MemoryMB: int(f.Memory), DiskMB: int(f.Disk), CPUWeight: f.CPUWeight,
			Ports: f.ports, Privileged: f.privileged, HostNetwork: f.hostNet, NetworkOf: f.networkOf, StartTimeout: app.Duration(f.startTimeout),
			ContainerOptions: app.ContainerOptions{Devices: nonEmpty(f.devices)},
		},
		Scale:   app.Scale{Instances: f.Instances, StopGrace: app.Duration(f.StopGrace), DrainTimeout: app.Duration(f.drainTimeout)},
		Routing: app.Routing{NoRoutes: f.noRoutes, Networks: f.networks, Addresses: nonEmpty(f.addresses)},
	}
	if f.Root {
		a.User = "root"
	}
	for _, text := range f.routes {
		r, err := ParseRoute(text)
		if err != nil {
			return app.App{}, err
		}
		a.Routes = append(a.Routes, r)
	}
	for i, text := range slices.Concat(f.tcpRoutes, f.udpRoutes) {
		protocol := app.TCP
		if i >= len(f.tcpRoutes) {
			protocol = app.UDP
		}
		r, err := app.ParsePortRoute(protocol, text)
		if err != nil {
			return app.App{}, err
		}
		a.PortRoutes = append(a.PortRoutes, r)
	}
	for _, text := range f.volumes {
		v, err := app.ParseVolume(text)
		if err != nil {
			return app.App{}, err
		}
		if strings.HasPrefix(v.Source, ".") {
			if info, err := os.Stat(v.Source); err != nil || !info.IsDir() {
				return app.App{}, app.Invalid("there is no folder %s for the volume at %s: create it, or use NAME:/PATH for an empty volume", v.Source, v.Path)
			}
			if v.Folder, err = filepath.Abs(v.Source); err != nil {
				return app.App{}, err
			}
			v.Source = compose.FolderVolumeName(filepath.Dir(v.Folder), v.Folder)
		}
		a.Volumes = append(a.Volumes, v)
	}
	for _, text := range f.secrets {
		a.Secrets = append(a.Secrets, app.ParseSecretFile(text))
	}
	for _, text := range f.files {
		file, err := app.ParseConfigFile(text)
		if err != nil {
			return app.App{}, err
		}
		a.ConfigFiles = append(a.ConfigFiles, file)
	}
	if err := cmp.Or(f.apply(&a), f.container.apply(&a)); err != nil {
		return app.App{}, err
	}
	var err error
	a.Env, err = f.variables()
	return a, err
}

// variables returns the environment variables of --env-file and --env. Those of
// --env take precedence.
func (f *AppFlags) variables() (map[string]string, error) {
	env := map[string]string{}
	if f.EnvFile != "" {
		var err error
		if env, err = compose.ReadEnvFile(f.EnvFile, os.LookupEnv); errors.Is(err, app.ErrInvalid) {
			return nil, err
		} else if err != nil {
			return nil, Fail(ExitFile, fmt.Errorf("read the environment: %w", err))
		}
	}
	given, err := ParseEnv(f.Env, os.LookupEnv)
	if err != nil {
		return nil, fmt.Errorf("--env: %w", err)
	}
	maps.Copy(env, given)
	return env, nil
}

// ParseEnv parses variables written as NAME=VALUE, where VALUE may be empty, or
// as NAME, whose value lookup returns.
func ParseEnv(vars []string, caller func(string) (string, bool)) (map[string]string, error) {
	env := map[string]string{}
	for _, v := range vars {
		name, value, given := strings.Cut(v, "=")
		if name == "" || strings.ContainsAny(name, " \t\x00") {
			return nil, fmt.Errorf("%q is not a valid variable name: write NAME=VALUE", name)
		}
		if !given {
			if value, given = caller(name); !given {
				return nil, fmt.Errorf("%s is not set in your environment: write %s=VALUE, or %s= for an empty value", name, name, name)
			}
		}
		env[name] = value
	}
	return env, nil
}
