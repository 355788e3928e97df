package apps

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/cli/cmdutil"
)

// updateFlags are the flags of update. Settings without a flag don't change.
type updateFlags struct {
	cmdutil.AppFlags
	image        string
	pull         bool
	imageCommand bool
	unsetEnv     []string

	noStartup bool

	addRoutes     []string
	removeRoutes  []string
	defaultRoutes bool
	noTCPRoutes   bool
	noUDPRoutes   bool
	noVolumes     bool
	noSecrets     bool
	removeFiles   []string

	strategy    string
	maxInFlight int
	ignoreDown  bool
}

func (f *updateFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.image, "image", "", "change the image to `IMAGE`")
	fl.BoolVar(&f.pull, "pull", false, "resolve the image's tag again, to get a newer image")
	fl.BoolVar(&f.imageCommand, "image-command", false, "restore the image's command")
	fl.StringArrayVar(&f.unsetEnv, "unset-env", nil, "remove the variable `NAME`; may be repeated")
	fl.StringArrayVar(&f.addRoutes, "add-route", nil, "add the route `HOST[/PATH][:PORT]`; may be repeated")
	fl.StringArrayVar(&f.removeRoutes, "remove-route", nil, "remove the route `HOST[/PATH]`; may be repeated")
	fl.BoolVar(&f.defaultRoutes, "default-routes", false, "restore the default route APP.DOMAIN")
	fl.BoolVar(&f.noTCPRoutes, "no-tcp-routes", false, "remove all TCP routes")
	fl.BoolVar(&f.noUDPRoutes, "no-udp-routes", false, "remove all UDP routes")
	fl.BoolVar(&f.noVolumes, "no-volumes", false, "unmount all volumes; their data is kept")
	fl.BoolVar(&f.noSecrets, "no-secrets", false, "remove all secrets from the containers")
	fl.StringArrayVar(&f.removeFiles, "remove-config-file", nil, "remove the config file at `PATH`; may be repeated")
	fl.BoolVar(&f.noStartup, "no-startup", false, "remove the startup check")
	fl.StringVar(&f.strategy, "strategy", "", "rollout `STRATEGY`: rolling (start new before stopping old), recreate (stop old first) "+
		"or canary (update one, then wait for --promote) (default: rolling)")
	fl.IntVar(&f.maxInFlight, "max-in-flight", 0, "update `N` instances at a time (default: a quarter of them)")
	fl.BoolVar(&f.ignoreDown, "ignore-down", false,
		"replace healthy instances although others are down; by itself, it continues a rollout that waits for them or has failed")
	f.AppFlags.Register(cmd)

	fl.VisitAll(func(fl *pflag.Flag) {
		if t := fl.Value.Type(); t == "int" || t == "duration" || t == "MB" {
			fl.DefValue = "0" // flags that aren't given change nothing, so help must show no default
		}
	})

	fl.Lookup("env").Usage = "set the variable `NAME=VALUE` and keep the others; NAME alone copies it from your environment; may be repeated"
	fl.Lookup("config-file").Usage += "; other config files are kept"
	for _, name := range []string{"tcp-route", "udp-route", "volume", "network", "ip", "secret"} {
		fl.Lookup(name).Usage += "; replaces all existing ones"
	}

	fl.Lookup("no-readiness").Usage += "; --no-readiness=false restores it"
	fl.Lookup("http-route").Usage = "route `HOST[/PATH][:PORT]` to the app, replacing all existing routes; may be repeated"
}

func (f *updateFlags) conflict(cmd *cobra.Command) error {
	return cmp.Or(
		f.AppFlags.Conflict(cmd),
		f.Startup.Conflict(cmd, "no-startup"),
		cmdutil.MutuallyExclusive(cmd, "tcp-route", "no-tcp-routes"),
		cmdutil.MutuallyExclusive(cmd, "udp-route", "no-udp-routes"),
		cmdutil.MutuallyExclusive(cmd, "volume", "no-volumes"),
		cmdutil.MutuallyExclusive(cmd, "secret", "no-secrets"),
		cmdutil.MutuallyExclusive(cmd, "http-route", "add-route", "no-routes", "default-routes"),
		cmdutil.MutuallyExclusive(cmd, "http-route", "remove-route", "no-routes", "default-routes"),
	)
}

func (f *updateFlags) options() app.RolloutOptions {
	return app.RolloutOptions{Strategy: app.Strategy(f.strategy), MaxInFlight: f.maxInFlight, IgnoreDown: f.ignoreDown}
}

// apply returns the spec of s with the given flags applied. domain completes host names.
// command is what came after --, or nil.
func (f *updateFlags) apply(given func(flag string) bool, s app.Status, domain string, command []string) (app.App, error) {
	asked, err := f.Spec(s.App.Name, f.image, command)
	if err != nil {
		return app.App{}, err
	}

	a := s.App.WithDefaults() // a copy
	for _, field := range appdiff.Fields() {
		if field.Flag != "" && given(field.Flag) && field.Flag != "config-file" { // see changeFiles
			field.Value(&a).Set(field.Value(&asked))
		}
	}

	for name, put := range otherSetters(&a, asked) {
		if given(name) {
			put()
		}
	}

	if err := f.updateChecks(given, &a); err != nil {
		return app.App{}, err
	}
	if f.Follow.Given() {
		a.Follow = f.Follow.Change(a.Follows())
	}
	if given("image") {
		a.Image = f.image
	}
	if command != nil || f.imageCommand {
		a.Command = command
		a.Args = nil
	}
	if err := f.changeEnv(&a, asked.Env); err != nil {
		return app.App{}, err
	}
	if err := f.changeFiles(&a, asked.ConfigFiles); err != nil {
		return app.App{}, err
	}

	s.App.PortRoutes = a.PortRoutes // they decide who may use the default routes
	if f.defaultRoutes {
		a.Routes = nil
		a.NoRoutes = false
	}
	if len(f.addRoutes)+len(f.removeRoutes) > 0 {
		err = f.changeRoutes(&a, cmdutil.RouteSet{Status: s, Domain: domain})
	}
	if err == nil {
		set := cmdutil.RouteSet{Status: s, Domain: domain}
		err = cmdutil.SetRouteOptions(&a, f.RouteOptions, set.Status.DefaultRoutes, set.Same)
	}
	return a.WithDefaults(), err
}

// otherSetters returns functions that copy a setting from asked to a, for the flags that aren't in appdiff.Fields. The
// environment and health checks are handled separately.
func otherSetters(a *app.App, asked app.App) map[string]func() {
	routes := func() {
		for i, r := range asked.Routes { // keep the options of existing routes
			if at := slices.IndexFunc(a.Routes, func(was app.Route) bool { return was.Host == r.Host && was.Path == r.Path }); at >= 0 {
				asked.Routes[i].Options = a.Routes[at].Options
			}
		}
		a.Routes = asked.Routes
		a.NoRoutes = asked.NoRoutes
	}

	return map[string]func(){
		"run-as-root":   func() { a.User = asked.User },
		"http-route":    routes,
		"no-routes":     routes,
		"tcp-route":     func() { replacePortRoutes(a, app.TCP, asked) },
		"no-tcp-routes": func() { replacePortRoutes(a, app.TCP, app.App{}) },
		"udp-route":     func() { replacePortRoutes(a, app.UDP, asked) },
		"no-udp-routes": func() { replacePortRoutes(a, app.UDP, app.App{}) },
		"no-volumes":    func() { a.Volumes = nil },
		"no-secrets":    func() { a.Secrets = nil },
	}
}

// replacePortRoutes replaces a protocol's routes with the requested ones.
func replacePortRoutes(a *app.App, protocol app.Transport, asked app.App) {
	if routes := asked.WithDefaults().PortRoutesOf(protocol); !slices.Equal(routes, a.PortRoutesOf(protocol)) { // else their order stays
		a.PortRoutes = append(slices.DeleteFunc(a.PortRoutes, func(r app.PortRoute) bool { return r.Protocol == protocol }), routes...)
	}
}

func (f *updateFlags) changeEnv(a *app.App, set map[string]string) error {
	if a.Env == nil {
		a.Env = map[string]string{}
	}
	maps.Copy(a.Env, set)
	for _, name := range f.unsetEnv {
		if _, both := set[name]; both {
			return fmt.Errorf("variable %s is both set and unset", name)
		}
		if _, ok := a.Env[name]; !ok {
			return fmt.Errorf("--unset-env %s: %s has no such variable; it has %s", name, a.Name,
				cmp.Or(strings.Join(slices.Sorted(maps.Keys(a.Env)), ", "), "none"))
		}
		delete(a.Env, name)
	}

	return nil
}

// changeFiles replaces config files at the same path, and adds and removes others.
func (f *updateFlags) changeFiles(a *app.App, files []app.ConfigFile) error {
	for _, file := range files {
		if i := slices.IndexFunc(a.ConfigFiles, func(have app.ConfigFile) bool { return have.Path == file.Path }); i >= 0 {
			file.User = a.ConfigFiles[i].User
			file.Writable = a.ConfigFiles[i].Writable
			file.Mode = cmp.Or(file.Mode, a.ConfigFiles[i].Mode)
			a.ConfigFiles[i] = file
			continue
		}
		a.ConfigFiles = append(a.ConfigFiles, file)
	}

	for _, path := range f.removeFiles {
		n := len(a.ConfigFiles)
		a.ConfigFiles = slices.DeleteFunc(a.ConfigFiles, func(have app.ConfigFile) bool { return have.Path == path })
		if len(a.ConfigFiles) == n {
			return fmt.Errorf("--remove-config-file %s: %s has none there; '%s' lists them", path, a.Name, "ltc config-files "+a.Name)
		}
	}
	return nil
}

// changeRoutes adds and removes single routes. Default routes are written out first. Removing the last route leaves the
// app without routes, rather than with the defaults.
func (f *updateFlags) changeRoutes(a *app.App, set cmdutil.RouteSet) error {
	if len(a.Routes) == 0 && !a.NoRoutes {
		a.Routes = set.Status.DefaultRoutes()
	}

	for _, text := range f.removeRoutes {
		r, err := app.ParseRoute(text)
		if err != nil {
			return err
		}

		n := len(a.Routes)
		a.Routes = slices.DeleteFunc(a.Routes, func(have app.Route) bool { return set.Same(have, r) && (r.Port == 0 || r.Port == have.Port) })
		if len(a.Routes) == n {
			return fmt.Errorf("--remove-route %s: %s has no such route; it has %s",
				text, a.Name, app.App{Routing: app.Routing{Routes: a.Routes, NoRoutes: n == 0}}.RoutesText())
		}
	}

	for _, text := range f.addRoutes {
		r, err := app.ParseRoute(text)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(a.Routes, func(have app.Route) bool { return set.Same(have, r) }); i >= 0 {
			a.Routes[i].Port = r.Port // a host and path has one port
			continue
		}
		a.Routes = append(a.Routes, r)
	}

	a.NoRoutes = len(a.Routes) == 0
	return nil
}
