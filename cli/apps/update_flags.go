package apps

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/appform"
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
	removeVolumes []string
	removeSecrets []string
	leaveData     []string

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
	fl.StringArrayVar(&f.removeVolumes, "remove-volume", nil, "unmount the volume with this `NAME` or path; its data is kept; may be repeated")
	fl.StringArrayVar(&f.leaveData, "leave-data", nil, "let another mount take the place of the volume `NAME`, whose data is kept")
	fl.StringArrayVar(&f.removeSecrets, "remove-secret", nil, "remove the secret `NAME` from the containers; may be repeated")
	fl.BoolVar(&f.noVolumes, "no-volumes", false, "unmount all volumes that aren't given with --volume; their data is kept")
	fl.BoolVar(&f.noSecrets, "no-secrets", false, "remove all secrets that aren't given with --secret")
	fl.StringArrayVar(&f.removeFiles, "remove-config-file", nil, "remove the config file at `PATH`; may be repeated")
	fl.BoolVar(&f.noStartup, "no-startup", false, "remove the startup check")
	fl.StringVar(&f.strategy, "strategy", "", "rollout `STRATEGY`: rolling (start new before stopping old), recreate (stop old first) "+
		"or canary (update one, then wait for --promote) (default: rolling)")
	fl.IntVar(&f.maxInFlight, "max-in-flight", 0, "update `N` instances at a time (default: a quarter of them)")
	fl.BoolVar(&f.ignoreDown, "ignore-down", false,
		"replace healthy instances even if others are down; on its own, it continues a rollout that waits for them or has failed")
	f.AppFlags.Register(cmd)

	fl.VisitAll(func(fl *pflag.Flag) {
		if t := fl.Value.Type(); t == "int" || t == "duration" || t == "MB" {
			fl.DefValue = "0" // flags that aren't given change nothing, so help must show no default
		}
	})

	fl.Lookup("env").Usage = "set the variable `NAME=VALUE` and keep the others; NAME alone copies it from your environment; may be repeated"
	fl.Lookup("config-file").Usage += "; other config files are kept"
	for _, name := range []string{"tcp-route", "udp-route"} {
		fl.Lookup(name).Usage += "; replaces all existing ones"
	}

	fl.Lookup("pre-snapshot").Usage += "; replaces the existing hooks, and '' removes them"
	fl.Lookup("no-readiness").Usage += "; --no-readiness=false restores it"
	fl.Lookup("http-route").Usage = "route `HOST[/PATH][:PORT]` to the app, replacing all existing routes; may be repeated"
}

func (f *updateFlags) conflict(cmd *cobra.Command) error {
	if err := f.AppFlags.Conflict(cmd); err != nil {
		return err
	}
	if err := f.Startup.Conflict(cmd, "no-startup"); err != nil {
		return err
	}
	if err := cmdutil.MutuallyExclusive(cmd, "tcp-route", "no-tcp-routes"); err != nil {
		return err
	}
	if err := cmdutil.MutuallyExclusive(cmd, "udp-route", "no-udp-routes"); err != nil {
		return err
	}
	if err := cmdutil.MutuallyExclusive(cmd, "http-route", "add-route", "no-routes", "default-routes"); err != nil {
		return err
	}
	return cmdutil.MutuallyExclusive(cmd, "http-route", "remove-route", "no-routes", "default-routes")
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
	if err := f.removeMounts(&a); err != nil {
		return app.App{}, err
	}

	for _, field := range appdiff.Fields() {
		switch {
		case field.Flag == "" || !given(field.Flag) || field.Flag == "config-file": // see changeFiles
		case f.AddsTo(field.Flag):
			addTo(field.Value(&a).Addr().Interface(), field.Value(&asked).Addr().Interface())
		default:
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

	set := appform.RouteSet{Status: s, Domain: domain}
	if f.defaultRoutes || given("http-route") {
		set.KeepProtections(&a)
	}
	if len(f.addRoutes)+len(f.removeRoutes) > 0 {
		if err := set.Change(&a, f.addRoutes, f.removeRoutes); err != nil {
			return app.App{}, err
		}
	}
	err = cmdutil.SetRouteOptions(&a, f.RouteOptions, set.Status.DefaultRoutes, set.Same)
	return a.WithDefaults(), err
}

// addTo adds the items of a repeated flag to a list or map of an app. Both arguments point to the field. An item replaces those
// with the same key.
func addTo(have, more any) {
	switch have := have.(type) {
	case *[]string:
		*have = withItems(*have, *more.(*[]string), isSameOption)
	case *[]app.Volume:
		*have = withItems(*have, *more.(*[]app.Volume), func(a, b app.Volume) bool {
			return path.Clean(a.Path) == path.Clean(b.Path) || (a.IsNamed() && a.Source == b.Source && a.Subpath == b.Subpath)
		})
	case *[]app.SecretFile:
		*have = withItems(*have, *more.(*[]app.SecretFile), func(a, b app.SecretFile) bool {
			return a.Secret == b.Secret || (a.Path != "" && a.Path == b.Path)
		})
	case *map[string]string:
		*have = withEntries(*have, *more.(*map[string]string))
	case *map[string]app.Ulimit:
		*have = withEntries(*have, *more.(*map[string]app.Ulimit))
	default:
		panic(fmt.Sprintf("can't add to a %T", have))
	}
}

// isSameOption reports whether two items of a list of texts set the same thing: they are equal, or are a path with other options as
// in --tmpfs, or have the same key as gpu=1 and gpu=2.
func isSameOption(a, b string) bool {
	key := func(item string) string {
		if strings.HasPrefix(item, "/") {
			item, _, _ = strings.Cut(item, ":")
		} else if strings.HasPrefix(item, "gpu=") {
			item = "gpu"
		}
		return item
	}
	return key(a) == key(b)
}

// withItems returns have with more. Each item takes the place of those that are the same, so that repeating a flag changes nothing.
func withItems[T any](have, more []T, same func(a, b T) bool) (all []T) {
	placed := make([]bool, len(more))
	for _, old := range have {
		isKept := true
		for i, item := range more {
			if same(old, item) && !placed[i] {
				all = append(all, item)
				placed[i] = true
			}
			isKept = isKept && !same(old, item)
		}
		if isKept {
			all = append(all, old)
		}
	}

	for i, item := range more {
		if !placed[i] {
			all = append(all, item)
		}
	}
	return all
}

func withEntries[T any](have, more map[string]T) map[string]T {
	all := map[string]T{}
	maps.Copy(all, have)
	maps.Copy(all, more)
	return all
}

// removeMounts removes the volumes and secrets that the flags name.
func (f *updateFlags) removeMounts(a *app.App) error {
	for _, name := range f.removeVolumes {
		n := len(a.Volumes)
		a.Volumes = slices.DeleteFunc(a.Volumes, func(v app.Volume) bool { return v.Source == name || v.Path == path.Clean(name) })
		if len(a.Volumes) == n {
			return fmt.Errorf("--remove-volume %s: %s has no such volume; 'ltc status %[2]s' lists them", name, a.Name)
		}
	}

	for _, name := range f.removeSecrets {
		n := len(a.Secrets)
		a.Secrets = slices.DeleteFunc(a.Secrets, func(s app.SecretFile) bool { return s.Secret == name })
		if len(a.Secrets) == n {
			return fmt.Errorf("--remove-secret %s: %s has no such secret; 'ltc status %[2]s' lists them", name, a.Name)
		}
	}

	if f.noVolumes {
		a.Volumes = nil
	}
	if f.noSecrets {
		a.Secrets = nil
	}
	return nil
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
		"http-route":    routes,
		"no-routes":     routes,
		"tcp-route":     func() { replacePortRoutes(a, app.TCP, asked) },
		"no-tcp-routes": func() { replacePortRoutes(a, app.TCP, app.App{}) },
		"udp-route":     func() { replacePortRoutes(a, app.UDP, asked) },
		"no-udp-routes": func() { replacePortRoutes(a, app.UDP, app.App{}) },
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
			return fmt.Errorf("--remove-config-file %s: %s has none there; '%s' lists them", path, a.Name, "ltc app config-files "+a.Name)
		}
	}
	return nil
}
