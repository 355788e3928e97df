package cmdutil

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/appform"
	"lattice/apply/compose"
)

// AppFlags are the unvalidated flags that describe an app. Most come from appdiff.Fields. The flags for the
// environment, health checks and routes don't each correspond to a field, and are written out here.
type AppFlags struct {
	values app.App              // of the table's flags that have one value
	lists  map[string]*[]string // the values of repeatable flags, by flag

	env     []string
	envFile string

	Check, Startup, Readiness checkFlags
	NoCheck, NoReadiness      bool
	Statuses                  string

	routes, tcpRoutes, udpRoutes []string
	RouteOptions                 []string

	Follow FollowFlags
}

// Register adds the flags to cmd.
func (f *AppFlags) Register(cmd *cobra.Command) {
	fl := cmd.Flags()
	f.RegisterFields(fl)
	f.registerChecks(fl)
	f.Follow.register(fl)
	fl.VarP((*stringList)(&f.routes), "http-route", "R", "route `HOST[/PATH][:PORT]` to the app instead of APP.DOMAIN; may be repeated")
	fl.Var((*stringList)(&f.RouteOptions), "route-option", routeOptionHelp+strings.Join(app.RouteOptionKeys(), ", "))
	fl.VarP((*stringList)(&f.tcpRoutes), "tcp-route", "T", "forward a TCP port from the router to the app: "+
		"`[ADDRESS:]EXTERNAL[:PORT]`; auto picks a free port; append ,sni=NAME ,proxy-protocol or ,idle-timeout=TIME for options; may "+
		"be repeated")
	fl.Var((*stringList)(&f.udpRoutes), "udp-route", "forward a UDP port from the router to the app: `[ADDRESS:]EXTERNAL[:PORT]`; "+
		"append ,idle-timeout=TIME to change when idle sessions expire; may be repeated")
	fl.BoolVar(&f.values.NoRoutes, "no-routes", false, "don't route HTTP requests to the app")
}

// RegisterFields adds the flags for the environment, and for the appdiff.Fields with the given names, or all without names.
func (f *AppFlags) RegisterFields(fl *pflag.FlagSet, only ...string) {
	fl.VarP((*stringList)(&f.env), "env", "e", "set the variable `NAME=VALUE`; NAME alone copies it from your environment; may be repeated")
	fl.StringVar(&f.envFile, "env-file", "", "read variables from `FILE`, as env_file in Compose does")
	f.values.Instances = 1
	f.lists = map[string]*[]string{}
	defaults := app.App{Scale: app.Scale{Instances: 1}}.WithDefaults()
	defaults.Restart = "always"

	for _, field := range appdiff.Fields() {
		if field.Flag != "" && (len(only) == 0 || slices.Contains(only, field.Flag)) {
			field.Value(&f.values).Set(field.Value(&defaults))
			f.registerField(fl, field)
		}
	}
}

// registerChecks adds the flags for health checks.
func (f *AppFlags) registerChecks(fl *pflag.FlagSet) {
	m, r := &f.Check, &f.Readiness
	m.prefix = "check"
	fl.IntVarP(&m.port, "check-port", "M", 0, "healthy if `PORT` accepts connections (default: the primary port)")
	fl.StringVarP(&m.url, "check-url", "U", "",
		"healthy if GET `PORT:/PATH` returns 2xx or 3xx; a full URL can also set the host and HTTPS")
	fl.StringVar(&m.command, "check-command", "",
		"healthy if `COMMAND` exits with 0 inside the instance; a JSON array runs without a shell")
	fl.BoolVar(&f.NoCheck, "no-check", false, "disable the health check; an instance is healthy while its process runs")
	fl.DurationVar(&m.timeout, "check-timeout", app.DefaultCheckTimeout, "fail a check after `DURATION`")
	fl.DurationVar(&m.interval, "check-interval", 0, "check a healthy instance every `DURATION` (default: 5s)")
	fl.IntVar(&m.failures, "check-failures", 0, "restart an instance after `N` failed checks in a row (default: 3)")
	fl.StringVar(&f.Statuses, "check-statuses", "",
		"HTTP status `CODES` that count as healthy in all checks, such as 200-299,401 (default: 200-399)")

	f.Startup.register(fl, "startup", "an instance has started once")
	fl.DurationVar(&f.Startup.interval, "startup-interval", 0, "check a starting instance every `DURATION` (default: 250ms)")
	r.register(fl, "readiness", "send requests only while")
	fl.BoolVar(&f.NoReadiness, "no-readiness", false, "don't check readiness, and ignore the image's HEALTHCHECK")
	fl.DurationVar(&r.timeout, "readiness-timeout", 0, "fail a readiness check after `DURATION` (default: 1s)")
	fl.DurationVar(&r.interval, "readiness-interval", 0, "check readiness every `DURATION` (default: 5s)")
	fl.IntVar(&r.failures, "readiness-failures", 0, "stop sending requests after `N` failed readiness checks in a row (default: 3)")
}

// AddsTo reports whether a flag of update adds to a list. It replaces the list instead if one of its values is empty.
func (f *AppFlags) AddsTo(flag string) bool {
	values := f.lists[flag]
	return values != nil && len(*values) > 0 && !slices.Contains(*values, "")
}

// Conflict returns an error if flags contradict each other.
func (f *AppFlags) Conflict(cmd *cobra.Command) error {
	if err := f.Check.Conflict(cmd, "no-check"); err != nil {
		return err
	}
	if err := MutuallyExclusive(cmd, "no-check", "check-interval"); err != nil {
		return err
	}
	if err := MutuallyExclusive(cmd, "no-check", "check-failures"); err != nil {
		return err
	}
	if err := f.Startup.Conflict(cmd); err != nil {
		return err
	}
	if err := f.Follow.conflict(cmd); err != nil {
		return err
	}
	if err := f.Readiness.Conflict(cmd, "no-readiness"); err != nil {
		return err
	}
	return MutuallyExclusive(cmd, "http-route", "no-routes")
}

// Build returns the app that the flags describe. The brain validates the rest.
func (f *AppFlags) Build(name, image string, command []string) (app.App, error) {
	a, err := f.Spec(name, image, command)
	if err != nil {
		return app.App{}, err
	}
	if f.Follow.Given() {
		a.Follow = f.Follow.Change(app.Follow{})
	}

	set := appform.RouteSet{Status: app.Status{App: a}}
	if err := SetRouteOptions(&a, f.RouteOptions, set.Status.DefaultRoutes, set.Same); err != nil {
		return app.App{}, err
	}
	return a, f.checks(&a)
}

// Spec is build without route options and health checks.
func (f *AppFlags) Spec(name, image string, command []string) (app.App, error) {
	a := f.values
	a.Name = name
	a.Image = image
	a.Command = command

	for _, field := range appdiff.Fields() {
		if texts := f.lists[field.Flag]; texts != nil {
			if err := parseList(field, &a, *texts); err != nil {
				return app.App{}, err
			}
		}
	}

	for _, text := range f.routes {
		r, err := app.ParseRoute(text)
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

	var err error
	a.Env, err = Variables(f.envFile, f.env)
	return a, err
}

// Variables returns the environment variables of --env-file and --env.
// --env takes precedence.
func Variables(file string, vars []string) (map[string]string, error) {
	env := map[string]string{}
	if file != "" {
		var err error
		if env, err = compose.ReadEnvFile(nil, file, os.LookupEnv); errors.Is(err, app.ErrInvalid) {
			return nil, err
		} else if err != nil {
			return nil, Fail(ExitFile, fmt.Errorf("read the environment: %w", err))
		}
	}

	given, err := ParseEnv(vars, os.LookupEnv)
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
		if !utf8.ValidString(value) {
			return nil, fmt.Errorf("the value of %s isn't valid text: convert it to UTF-8", name)
		}
		env[name] = value
	}

	return env, nil
}
