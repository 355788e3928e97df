package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/apply/yaml"
)

// manifestApp is an app in a manifest. Clients have merged their flags into it. Nil fields change
// nothing.
type manifestApp struct {
	Name string `json:"name"`
	manifestProcess
	Docker *struct {
		Image    string `json:"image"`
		Username string `json:"username"`
	} `json:"docker"`
	Lifecycle    string             `json:"lifecycle"`
	Buildpacks   []string           `json:"buildpacks"`
	Buildpack    string             `json:"buildpack"`
	Stack        string             `json:"stack"`
	Env          map[string]*string `json:"env"`
	Routes       []manifestRoute    `json:"routes"`
	DefaultRoute bool               `json:"default-route"`
	RandomRoute  bool               `json:"random-route"`
	NoRoute      bool               `json:"no-route"`
	Metadata     metadata           `json:"metadata"`
	Processes    []manifestProcess  `json:"processes"`
	Sidecars     []yaml.Node        `json:"sidecars"`
	Services     []yaml.Node        `json:"services"` // names, or objects
	Features     map[string]bool    `json:"features"`
}

type manifestProcess struct {
	Type              string    `json:"type"`
	Command           yaml.Node `json:"command"` // null means the image's command
	User              string    `json:"user"`
	LogRate           string    `json:"log-rate-limit-per-second"`
	Instances         *int      `json:"instances"`
	Memory            string    `json:"memory"`
	DiskQuota         string    `json:"disk_quota"`
	Disk              string    `json:"disk-quota"`
	Timeout           *int      `json:"timeout"`
	CheckType         string    `json:"health-check-type"`
	CheckEndpoint     string    `json:"health-check-http-endpoint"`
	CheckTimeout      *int      `json:"health-check-invocation-timeout"`
	CheckInterval     *int      `json:"health-check-interval"`
	ReadinessType     string    `json:"readiness-health-check-type"`
	ReadinessEndpoint string    `json:"readiness-health-check-http-endpoint"`
	ReadinessTimeout  *int      `json:"readiness-health-check-invocation-timeout"`
	ReadinessInterval *int      `json:"readiness-health-check-interval"`
}

type manifestRoute struct {
	Route    string             `json:"route"`
	Protocol string             `json:"protocol"`
	Options  map[string]*string `json:"options"`
}

// maxManifestApps limits how long a manifest holds up the changes of other users.
const maxManifestApps = 100

// parseManifest returns the apps of a manifest. Keys it doesn't know are ignored, as clients pass on
// whatever a file has.
func parseManifest(data []byte) ([]manifestApp, error) {
	docs, err := yaml.Documents(data)
	if err != nil {
		return nil, err
	}
	var apps []manifestApp
	for _, doc := range docs {
		for _, f := range yaml.Fields(doc) {
			if f.Key.Value != "applications" {
				continue
			}
			for _, n := range f.Value.Content {
				var a manifestApp
				if err := yaml.DecodeKnown(n, &a); err != nil {
					return nil, err
				}
				if a.Name == "" {
					return nil, app.Invalid("line %d: an application has no name", n.Line)
				}
				apps = append(apps, a)
			}
		}
	}
	if len(apps) == 0 {
		return nil, app.Invalid("the manifest has no applications")
	}
	if len(apps) > maxManifestApps {
		return nil, app.Invalid("too many applications in the manifest (%d): split it into files of at most %d", len(apps), maxManifestApps)
	}
	return apps, nil
}

func (c *call) applyManifest() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	wanted, err2 := parseManifest(c.body)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}
	var steps []func() error
	for i, m := range wanted { // all are checked before anything changes
		if slices.ContainsFunc(wanted[:i], func(o manifestApp) bool { return strings.EqualFold(o.Name, m.Name) }) {
			return nil, unprocessable("The application '%s' is in the manifest twice.", m.Name)
		}
		step, err := c.planApp(s, m)
		if e, ok := errors.AsType[*apiError](err); ok && e.status < 500 || errors.Is(err, app.ErrInvalid) {
			return nil, unprocessable("For application '%s': %v", m.Name, err)
		} else if err != nil {
			return nil, err
		}
		steps = append(steps, step)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// processes returns all settings for the web process; later ones win.
func (m manifestApp) processes() []manifestProcess {
	return append([]manifestProcess{m.manifestProcess}, m.Processes...)
}

// applyTo changes the record of an app, except for routes and services. now is the app before.
func (m manifestApp) applyTo(rec *appRecord, now app.App) error {
	if len(m.Sidecars) > 0 {
		return unprocessable(noSidecars)
	}
	for _, p := range m.processes() {
		if err := p.applyTo(&rec.Change, now); err != nil {
			return err
		}
	}
	for name, on := range m.Features {
		if name == "ssh" {
			rec.NoSSH = !on
		} else if on != (name == "revisions") {
			return unprocessable("Changing the feature %s is not supported: remove it.", name)
		}
	}
	if m.Env != nil {
		rec.Change.Env = mergeEnv(rec.Change.Env, m.Env)
	}
	rec.Metadata, rec.Stack, rec.Lifecycle = rec.Metadata.merge(m.Metadata), cmp.Or(m.Stack, rec.Stack), cmp.Or(m.Lifecycle, rec.Lifecycle)
	if m.Docker != nil {
		rec.Lifecycle = "docker"
	}
	if m.Buildpack != "" {
		m.Buildpacks = []string{m.Buildpack}
	}
	if m.Buildpacks != nil {
		rec.Buildpacks = with(with(m.Buildpacks, "default", false), "null", false)
	}
	_, err := builderIDs(rec.Buildpacks)
	return err
}

func (p manifestProcess) applyTo(ch *appChange, now app.App) error {
	if cmp.Or(p.Type, "web") != "web" {
		return unprocessable(noProcesses)
	}
	ch.Command = cmp.Or(p.command(), ch.Command)
	if p.User != "" {
		ch.User = &p.User
	}
	for to, text := range map[**int]string{&ch.MemoryMB: p.Memory, &ch.DiskMB: cmp.Or(p.Disk, p.DiskQuota)} {
		if text == "" {
			continue
		}
		mb, err := megabytes(text)
		if err != nil {
			return err
		}
		*to = &mb
	}
	override(&ch.Instances, p.Instances)
	ch.setChecks(now, toHealthCheck(p.CheckType, p.CheckEndpoint, p.Timeout, p.CheckTimeout, p.CheckInterval),
		toHealthCheck(p.ReadinessType, p.ReadinessEndpoint, nil, p.ReadinessTimeout, p.ReadinessInterval))
	return nil
}

// command returns nil if p sets none, and "" for the image's command.
func (p manifestProcess) command() *string {
	switch command := p.Command.Value; {
	case yaml.IsNull(&p.Command) || command == "null" || command == "default":
		return new("")
	case command != "":
		return &command
	}
	return nil
}

// toHealthCheck returns nil if nothing is set.
func toHealthCheck(kind, endpoint string, start, timeout, interval *int) *healthCheck {
	if kind == "" && endpoint == "" && start == nil && timeout == nil && interval == nil {
		return nil
	}
	if kind == "" && endpoint != "" {
		kind = "http"
	}
	h := &healthCheck{Type: kind}
	h.Data.Endpoint, h.Data.Timeout, h.Data.InvocationTimeout, h.Data.Interval = endpoint, start, timeout, interval
	return h
}

// megabytes parses a size such as 512M, 1G or 1.5GB.
func megabytes(text string) (int, error) {
	upper := strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(text)), "B")
	for unit, factor := range map[string]float64{"M": 1, "G": 1 << 10, "T": 1 << 20, "K": 1.0 / (1 << 10)} {
		if n, ok := strings.CutSuffix(upper, unit); ok {
			if v, err := strconv.ParseFloat(n, 64); err == nil && v >= 0 && v < 1<<20 {
				return int(v * factor), nil
			}
		}
	}
	return 0, unprocessable("%q is not a size: use a number with a unit, such as 512M or 1G", text)
}

// planApp checks an app of a manifest, and returns a function that creates or changes it.
func (c *call) planApp(s spaceRecord, m manifestApp) (func() error, error) {
	all, err := c.allApps()
	if err != nil {
		return nil, err
	}
	a, missing := first(all, "App", func(a cfApp) bool { return a.project() == s.Project && strings.EqualFold(a.Name, m.Name) })
	if missing != nil {
		a.appRecord = appRecord{Name: m.Name, App: app.JoinName(toLabel(m.Name), s.Project), Lifecycle: "buildpack", Change: appChange{
			Routing: &app.Routing{NoRoutes: true},
		}}
	}
	trial := a
	if err := m.applyTo(&trial.appRecord, a.next()); err != nil {
		return nil, err
	}
	routing, routes, err := c.planRoutes(s, a, m)
	bindings, err2 := c.planBindings(s, m)
	if err := cmp.Or(trial.check(), err, err2, c.checkQuota(trial)); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(m.processes(), func(p manifestProcess) bool { return p.LogRate != "" && !strings.HasPrefix(p.LogRate, "-1") }) {
		c.warn(noLogRate)
	}
	return func() (err error) {
		if missing != nil {
			a, err = c.newApp(m.Name, s, func(rec *appRecord) { rec.Change.Routing = &routing })
		} else if err = c.setRouting(&a, routing); err == nil {
			err = c.scale(&a, scaleRequest{Instances: trial.Change.Instances})
		}
		for i := 0; i < len(routes) && err == nil; i++ {
			err = c.saveRoute(routes[i])
		}
		for i := 0; i < len(bindings) && err == nil; i++ {
			err = c.bind(&a, bindings[i].service, bindings[i].name)
		}
		if err != nil {
			return err
		}
		return c.edit(&a, func(rec *appRecord) {
			_ = m.applyTo(rec, a.next()) // it has worked for trial
			if a.status != nil {
				rec.Change.Instances = nil // done
			}
		})
	}, nil
}

// planRoutes returns the routing of an app with the routes of a manifest, and these routes.
func (c *call) planRoutes(s spaceRecord, a cfApp, m manifestApp) (app.Routing, []routeRecord, error) {
	next := a.next()
	before, err := c.routesOf([]cfApp{a})
	domains, err2 := c.allDomains()
	if err := cmp.Or(err, err2); err != nil {
		return app.Routing{}, nil, err
	}
	if m.NoRoute {
		for _, r := range before {
			next.Routing = c.withRoute(next, r.routeRecord, nil)
		}
		return next.Routing, nil, nil
	}
	if len(m.Routes)+len(before) == 0 && (m.RandomRoute || m.DefaultRoute) {
		m.Routes = []manifestRoute{{Route: c.freeHost(s, a.Name, m.RandomRoute)}}
	}
	if len(m.Routes) > app.MaxRoutes {
		return app.Routing{}, nil, unprocessable("An app can have %d routes.", app.MaxRoutes)
	}
	var added []routeRecord
	for _, wanted := range m.Routes {
		d, in, err := wanted.parse(domains)
		if err != nil {
			return app.Routing{}, nil, err
		}
		r, _, err := c.claimRoute(s, d, in)
		if err != nil {
			return app.Routing{}, nil, err
		}
		http2 := wanted.Protocol == "http2" || wanted.Protocol == "" && slices.ContainsFunc(before, func(o cfRoute) bool {
			return o.url() == r.url() && o.destinations[0].http2
		})
		next.Routing, added = c.withRoute(next, r, &destination{http2: http2}), append(added, r)
	}
	return next.Routing, added, nil
}

// freeHost returns the host for an app without routes: NAME, NAME-SPACE if another space has that,
// or a random one.
func (c *call) freeHost(s spaceRecord, name string, random bool) string {
	for _, host := range []string{toLabel(name), toLabel(name + "-" + s.Project)} {
		if _, _, err := c.claimRoute(s, domainRecord{Name: c.cfg.Domain}, routeRequest{Host: host}); err == nil && !random {
			return host
		}
	}
	host := app.TaskName(toLabel(name))
	// outside the project's own hosts
	if _, _, err := c.claimRoute(s, domainRecord{Name: c.cfg.Domain}, routeRequest{Host: host}); err != nil {
		room := max(1, app.MaxNameBytes-len("-"+s.Project))
		host = toLabel(host[max(0, len(host)-room):]) + "-" + s.Project
	}
	return host
}

func (r manifestRoute) withoutScheme() string {
	if _, rest, ok := strings.Cut(r.Route, "://"); ok {
		return rest
	}
	return r.Route
}

func (r manifestRoute) parse(domains []domainRecord) (d domainRecord, in routeRequest, err error) {
	host, path, _ := strings.Cut(r.withoutScheme(), "/")
	host, port, tcp := strings.Cut(strings.ToLower(host), ":")
	in.Path, in.Options = "/"+path, r.Options
	if tcp {
		d = domainRecord{Name: host, TCP: true}
		in.Port, err = strconv.Atoi(port)
	} else {
		in.Host, d = splitHost(host, domains)
	}
	if err != nil || host == "" {
		err = unprocessable("The route %q must be HOST, HOST/PATH or HOST:PORT.", r.Route)
	}
	return d, in, err
}

type manifestService struct {
	Name    string `json:"name"`
	Binding string `json:"binding_name"`
}

// parseService parses a name or an object.
func parseService(n yaml.Node) (s manifestService, err error) {
	if s.Name = n.Value; s.Name == "" {
		err = yaml.DecodeKnown(&n, &s)
	}
	return s, err
}

// planBindings returns the bindings of a manifest, without their app.
func (c *call) planBindings(s spaceRecord, m manifestApp) ([]binding, error) {
	if len(m.Services) == 0 {
		return nil, nil
	}
	services, err := c.bindable()
	if err != nil {
		return nil, err
	}
	var all []binding
	for _, n := range m.Services {
		wanted, err := parseService(n)
		if err != nil {
			return nil, err
		}
		x, err := first(services, "Service instance '"+wanted.Name+"'", func(x cfService) bool { return x.isNamed(wanted.Name, s.Project) })
		if err != nil {
			return nil, err
		}
		all = append(all, binding{service: x, name: wanted.Binding})
	}
	return all, nil
}

// showManifest describes an app as a manifest that makes the same one.
func (c *call) showManifest() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	routes, err := c.routesOf([]cfApp{a})
	if err != nil {
		return nil, err
	}
	next := a.next()
	out := object{
		"name": a.Name, "instances": next.Instances, "memory": strconv.Itoa(next.MemoryMB) + "M", "disk_quota": strconv.Itoa(next.DiskMB) + "M",
		"health-check-type": showCheck(next.Check, 0)["type"],
	}
	if a.Lifecycle == "docker" {
		out["docker"] = object{"image": next.Image}
	} else {
		out["lifecycle"], out["buildpacks"] = a.Lifecycle, append([]string{}, a.Buildpacks...)
	}
	if next.Check.Type == app.CheckHTTP {
		out["health-check-http-endpoint"] = next.Check.Path
	}
	if command := startCommand(next); command != "" {
		out["command"] = command
	}
	if next.User != "" {
		out["user"] = next.User
	}
	if env := a.variables(); len(env) > 0 {
		out["env"] = env
	}
	if r := next.Readiness; r != nil {
		if out["readiness-health-check-type"] = showCheck(*r, 0)["type"]; r.Type == app.CheckHTTP {
			out["readiness-health-check-http-endpoint"] = r.Path
		}
	}
	if next.StartTimeout != 0 {
		out["timeout"] = seconds(next.StartTimeout)
	}
	if a.Stack != "" {
		out["stack"] = a.Stack
	}
	if len(a.Metadata.Labels)+len(a.Metadata.Annotations) > 0 {
		out["metadata"] = a.Metadata
	}
	bindings, err := c.allBindings()
	if err != nil {
		return nil, err
	}
	var services []any
	for _, b := range bindings {
		if b.app.GUID == a.GUID && b.name == "" {
			services = append(services, b.service.InstanceName())
		} else if b.app.GUID == a.GUID {
			services = append(services, object{"name": b.service.InstanceName(), "binding_name": b.name})
		}
	}
	if services != nil {
		out["services"] = services
	}
	list := []object{}
	for _, r := range routes {
		route := object{"route": r.url(), "protocol": c.destinationBody(r, r.destinations[0])["protocol"]}
		if r.Balance != "" {
			route["options"] = object{"loadbalancing": r.Balance}
		}
		list = append(list, route)
	}
	if out["routes"] = list; len(list) == 0 {
		delete(out, "routes")
		out["no-route"] = true
	}
	data, err := json.Marshal(object{"applications": []object{out}})
	if err != nil {
		return nil, err
	}
	data, err = yaml.FromJSON(data)
	return stream{"application/x-yaml", func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}}, err
}
