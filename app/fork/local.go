package fork

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/app/vcap"
)

// Loopback is the address at which tunnels listen.
const Loopback = "127.0.0.1"

// A Tunnel leads from a developer's machine to a port of an app in a fork.
type Tunnel struct {
	App      string // the unique name
	Port     int
	SamePort bool // it must listen on Port, because the variables can't name another one
}

// Host returns the host name of t.App in the private network.
func (t Tunnel) Host() string {
	short, project := app.SplitName(t.App)
	return short + "." + project + "." + app.InternalDomain
}

// A Setup is the part of a project that variables come from.
type Setup struct {
	Apps      []app.Status
	Variables app.ProjectVariables
}

// A Local describes a command that runs on a developer's machine in place of an app of a fork.
type Local struct {
	Fork     app.Project
	App      app.App
	Own      Setup                      // of the fork
	Parent   Setup                      // of production
	Services map[string]app.ServiceSpec // those that App is bound to, by ServiceBinding.Service
	Shell    []string                   // the variables that the command would have anyway, as NAME=value

	// Open returns the port at Loopback on which a tunnel listens, or 0 if it can't be opened. It's called once for each tunnel.
	Open func(Tunnel) int
}

// A LocalEnv has the variables of a Local. The lists are sorted names.
type LocalEnv struct {
	Values    map[string]string
	Inherited []string // they have all or part of a value of the parent's; Local.Shell's variables count too
	LeftOut   []string // they only suit a container

	// Foreign has a digest of each variable that another editor may have chosen, by name. It doesn't depend on the ports of tunnels.
	// Many programs run what a variable names, and no list has all such variables. So the user has to approve of these.
	Foreign Digests

	// Credentials has the Inherited variables that look like a key or a URL. With them, the command could act in production's name.
	Credentials Digests
}

// Digests stand for the values of variables, by name.
type Digests map[string]string

// Unapproved returns the sorted names that an earlier version of d lacks, or has with another value.
func (d Digests) Unapproved(approved map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d)), func(name string) bool { return approved[name] == d[name] })
}

func (d Digests) add(name, value string) { d[name] = fmt.Sprintf("%x", sha256.Sum256([]byte(value))) }

// inherit records that a variable has a value of the parent's.
func (e *LocalEnv) inherit(name, value string) {
	e.Inherited = append(e.Inherited, name)
	if secretName.MatchString(name) || strings.Contains(value, "://") || strings.HasPrefix(value, "{") {
		e.Credentials.add(name, value)
	}
}

// Env returns the variables of the fork and its app, with tunnels in place of the addresses of the fork's apps. An address without a
// tunnel stays as it is, which only a container can resolve. Errors never contain values.
func (l Local) Env() (LocalEnv, error) {
	r := newRewriter(l)
	raw := l.Own.Variables.Env()
	bound := l.App.BoundVariables(l.service)
	maps.DeleteFunc(raw, func(name, _ string) bool { return bound[name] != "" })
	for name, value := range l.App.Env {
		own, isSet := raw[name]
		replacesParents := isSet && !l.isInherited(name, own) && l.isInherited(name, value) // a file may have the value, not a reference
		if !replacesParents {
			raw[name] = value
		}
	}

	env := LocalEnv{Values: map[string]string{}, Foreign: Digests{}, Credentials: Digests{}}
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		if isOfContainer(name) {
			env.LeftOut = append(env.LeftOut, name)
			delete(raw, name)
		} else if !l.isTrusted(name, raw[name]) {
			env.Foreign.add(name, raw[name])
		}
	}

	services, err := l.App.VCAPServices(func(name string) (app.ServiceSpec, error) { return r.service(l.Services[name]), nil })
	if err != nil {
		return LocalEnv{}, err
	}
	if url := vcap.DatabaseURL(services); url != "" && !l.App.Compose {
		env.Values[vcap.DatabaseVariable] = url
	}
	for _, pair := range vcap.URLVariables(services) {
		name, url, _ := strings.Cut(pair, "=")
		env.Values[name] = url
	}

	rewritten := r.variables(raw)
	for _, name := range slices.Sorted(maps.Keys(rewritten)) {
		expanded, err := vcap.Expand([]string{rewritten[name]}, services)
		if err != nil {
			return LocalEnv{}, fmt.Errorf("the variable %s of %s: %w", name, l.App.Name, err)
		}
		env.Values[name] = expanded[0]
		hasMoreThanTunnels := raw[name] == expanded[0] || r.hasForeignParts(expanded[0])
		if hasMoreThanTunnels && l.isInherited(name, raw[name]) {
			env.inherit(name, raw[name])
		}
	}

	if len(l.App.Services) > 0 {
		env.Values["VCAP_SERVICES"] = services
	}
	hasOwnCredentials := func(s app.ServiceSpec) bool { return s.Template == "" && len(s.Credentials) > 0 }
	if slices.ContainsFunc(slices.Collect(maps.Values(l.Services)), hasOwnCredentials) {
		withoutTunnels, _ := json.Marshal(l.Services) // they have been decoded from JSON
		env.inherit("VCAP_SERVICES", string(withoutTunnels))
	}

	for _, pair := range l.Shell {
		name, value, _ := strings.Cut(pair, "=")
		if _, isReplaced := env.Values[name]; !isReplaced && !isOfContainer(name) && l.isInherited(name, value) {
			env.inherit(name, value)
		}
	}
	slices.Sort(env.Inherited)
	return env, nil
}

// isTrusted reports whether a variable's value is harmless, or is known to be the choice of the user or an admin. Nobody knows who has
// set a variable of an app, or the values that the parent has for new forks.
func (l Local) isTrusted(name, value string) bool {
	if name == "PORT" || name == app.CommitVariable { // they change often
		return strings.Trim(value, "0123456789abcdef") == ""
	}

	v, isStored := l.Own.Variables.Values[name]
	isFromSettings := v.OfFork && !v.UpdatedAt.After(l.Fork.Fork.CreatedAt)
	return isStored && v.Value == value && !v.Foreign && !isFromSettings
}

func (l Local) service(name string) (app.ServiceSpec, error) { return l.Services[name], nil }

// isInherited reports whether the parent has a variable's value, or had it when the fork was made.
func (l Local) isInherited(name, value string) bool {
	if value == "" || name == "PORT" || name == app.CommitVariable {
		return false
	}
	if v := l.Own.Variables.Values[name]; v.Value == value && !v.OfFork && v.UpdatedAt.Before(l.Fork.Fork.CreatedAt) {
		return true
	}

	all := []map[string]string{l.Parent.Variables.Env()}
	for _, s := range l.Parent.Apps {
		all = append(all, s.App.Env)
	}
	return slices.ContainsFunc(all, func(env map[string]string) bool {
		isCopy := len(value) >= minSecretBytes && slices.Contains(slices.Collect(maps.Values(env)), value)
		return env[name] == value || isCopy
	})
}

// isOfContainer reports whether a variable tells programs where their files are, or what code to load. On another machine, its value is
// wrong at best.
func isOfContainer(name string) bool {
	const (
		names = `PATH HOME USER SHELL PWD TMPDIR TEMP TMP COMSPEC PATHEXT BASH_ENV ZDOTDIR PROMPT_COMMAND NODE_OPTIONS NODE_PATH
			PYTHONPATH PYTHONHOME PYTHONSTARTUP VIRTUAL_ENV RUBYOPT RUBYLIB GEM_HOME GEM_PATH BUNDLE_PATH BUNDLE_GEMFILE PERL5OPT PERL5LIB
			CLASSPATH JAVA_HOME JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS GOFLAGS GOPATH GOROOT DOTNET_STARTUP_HOOKS
			LATTICE_TARGET LATTICE_CA LATTICE_TOKEN LATTICE_PROJECT LATTICE_CLI_HOME`
		prefixes = "LD_ DYLD_ BASH_FUNC_ GIT_CONFIG GIT_SSH NPM_CONFIG_ XDG_"
	)

	name = strings.ToUpper(name) // as Windows and npm do
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return slices.Contains(strings.Fields(names), name) || slices.ContainsFunc(strings.Fields(prefixes), hasPrefix)
}

// A rewriter replaces the addresses of a fork's apps with their tunnels' addresses.
type rewriter struct {
	open   func(Tunnel) int
	opened map[Tunnel]int
	hosts  map[string]app.Status // by each name under which the fork's apps or their parent's find one

	address, hostKeyword, portKeyword *regexp.Regexp
}

func newRewriter(l Local) *rewriter {
	r := &rewriter{
		open:        l.Open,
		opened:      map[Tunnel]int{},
		hosts:       map[string]app.Status{},
		address:     regexp.MustCompile(`([\w.-]+)(?::(\d+))?`),
		hostKeyword: regexp.MustCompile(`(?i)(?:^|[\s;:])(?:host|server)=([\w.-]+)`),
		portKeyword: regexp.MustCompile(`(?i)(?:^|[\s;])port=(\d+)`),
	}

	for _, s := range l.Own.Apps {
		short, project := app.SplitName(s.App.Name)
		if project != l.Fork.Name || s.App.Origin.OneOff {
			continue
		}

		names := append([]string{short, s.App.ServiceName(), s.App.Origin.ContainerName}, s.App.Aliases...)
		for _, in := range []string{l.Fork.Name, l.Fork.Fork.Parent} {
			names = append(names, short+"."+in, short+"."+in+"."+app.InternalDomain)
		}
		for _, name := range names {
			r.hosts[name] = s
		}
	}
	delete(r.hosts, "")
	return r
}

// tunnel returns the local port for a port of a host, or 0.
func (r *rewriter) tunnel(host string, port int, isSamePort bool) int {
	s, isOwn := r.hosts[host]
	if !isOwn || port < 1 || port > 65535 {
		return 0
	}

	t := Tunnel{App: s.App.Name, Port: port, SamePort: isSamePort}
	if _, isTried := r.opened[t]; !isTried {
		r.opened[t] = r.open(t)
	}
	return r.opened[t]
}

// hasForeignParts reports whether a value with tunnels may also name another host, or is a document that may have keys.
func (r *rewriter) hasForeignParts(value string) bool {
	isOtherHost := func(match []string) bool { return match[1] != Loopback && strings.Contains(match[1], ".") }
	return strings.ContainsAny(value, "{\n") || slices.ContainsFunc(r.address.FindAllStringSubmatch(value, -1), isOtherHost)
}

func (r *rewriter) primaryPort(host string) int { return cmp.Or(r.hosts[host].KnownPorts()...) }

// service returns s with a tunnel for its app, and without the URLs that lead elsewhere.
func (r *rewriter) service(s app.ServiceSpec) app.ServiceSpec {
	credentials := map[string]json.RawMessage{}
	for _, name := range slices.Sorted(maps.Keys(s.Credentials)) {
		var text string
		if json.Unmarshal(s.Credentials[name], &text) != nil {
			credentials[name] = s.Credentials[name]
			continue
		}
		if own := r.text(text); own != text || !strings.Contains(text, "://") {
			credentials[name], _ = json.Marshal(own) // a string can't fail
		}
	}

	if port := r.tunnel(s.App, s.Port, false); port != 0 {
		credentials["host"] = json.RawMessage(strconv.Quote(Loopback))
		credentials["hostname"] = credentials["host"]
		credentials["port"] = json.RawMessage(strconv.Itoa(port))
	}
	s.Credentials = credentials
	return s
}

// variables returns env with tunnels. A host and its port may be in two variables, such as DB_HOST and DB_PORT.
func (r *rewriter) variables(env map[string]string) map[string]string {
	own := maps.Clone(env)
	names := slices.Sorted(maps.Keys(env))
	for _, name := range names {
		own[name] = r.text(env[name])
	}

	for _, name := range names {
		stem, isHost := cutAnySuffix(name, "HOST", "HOSTNAME", "SERVER", "ADDR", "ADDRESS")
		if !isHost || stem == "" { // a plain HOST is the app's own
			continue
		}

		port, err := strconv.Atoi(env[stem+"PORT"])
		readsPort := err == nil || name == "PGHOST"
		local := r.tunnel(env[name], cmp.Or(port, r.primaryPort(env[name])), !readsPort)
		if local == 0 {
			continue
		}
		own[name] = Loopback
		if readsPort {
			own[stem+"PORT"] = strconv.Itoa(local)
		}
	}
	return own
}

func cutAnySuffix(text string, suffixes ...string) (before string, found bool) {
	for _, suffix := range suffixes {
		if before, found = strings.CutSuffix(text, suffix); found {
			break
		}
	}
	return before, found
}

// text returns a value with tunnels in its URLs, its addresses such as db:5432, and its keywords such as "host=db port=5432".
func (r *rewriter) text(text string) string {
	var own strings.Builder
	done := 0
	for _, at := range r.address.FindAllStringSubmatchIndex(text, -1) {
		host := text[at[2]:at[3]]
		if _, isOwn := r.hosts[host]; !isOwn {
			continue
		}

		port, _ := strconv.Atoi(strings.TrimPrefix(text[at[3]:at[1]], ":")) // it may have none
		if local := r.tunnel(host, r.portOf(host, port, text[:at[0]], text[at[1]:]), false); local != 0 {
			fmt.Fprintf(&own, "%s%s:%d", text[done:at[0]], Loopback, local)
			done = at[1]
		}
	}
	return r.keywords(own.String() + text[done:])
}

// portOf returns the port that is meant by a host name between two texts, or 0 if the name isn't an address there. port follows the
// name, or is 0.
func (r *rewriter) portOf(host string, port int, before, after string) int {
	const lowestPort = 80 // redis:7 is an image

	restOfAuthority := after[:strings.IndexAny(after+"/", "/?#, ")]
	scheme, isURL := "", false
	if i := strings.LastIndex(before, "://"); i >= 0 {
		scheme = before[strings.LastIndexAny(before[:i], ` ,:="'`)+1 : i]
		authority := before[i+len("://"):]
		isURL = authority == "" || (strings.HasSuffix(authority, "@") && !strings.ContainsAny(authority, "/ "))
	}

	switch {
	case strings.Contains(restOfAuthority, "@"): // a user's name or password
		return 0
	case isURL:
		return cmp.Or(port, schemePort(scheme), r.primaryPort(host))
	case port >= lowestPort && !strings.HasSuffix(before, "/"):
		return port
	}
	return 0
}

// schemePort returns the default port of a URL's scheme, or 0.
func schemePort(scheme string) int {
	scheme, _, _ = strings.Cut(scheme, "+") // as in postgresql+psycopg
	return map[string]int{
		"http": 80, "https": 443, "ws": 80, "postgres": 5432, "postgresql": 5432, "mysql": 3306, "mysql2": 3306, "mariadb": 3306,
		"redis": 6379, "valkey": 6379, "mongodb": 27017, "amqp": 5672,
	}[scheme]
}

// keywords is text for the connection strings of libpq, PDO and .NET.
func (r *rewriter) keywords(text string) string {
	at := r.hostKeyword.FindStringSubmatchIndex(text)
	if at == nil {
		return text
	}

	host := text[at[2]:at[3]]
	own := text[:at[2]] + Loopback + text[at[3]:]
	portAt := r.portKeyword.FindStringSubmatchIndex(own)
	if portAt == nil {
		if r.tunnel(host, r.primaryPort(host), true) == 0 {
			return text
		}
		return own
	}

	port, _ := strconv.Atoi(own[portAt[2]:portAt[3]]) // tunnel refuses a number that is too large
	local := r.tunnel(host, port, false)
	if local == 0 {
		return text
	}
	return own[:portAt[2]] + strconv.Itoa(local) + own[portAt[3]:]
}
