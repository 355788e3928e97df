package cloudfoundry

import (
	"cmp"
	"errors"
	"slices"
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
	routeParts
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

func (c *call) applyManifest() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	wanted, warnings, err2 := parseManifest(c.body)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	for _, text := range warnings {
		c.warn("%s", text)
	}

	var steps []func() error
	for i, m := range wanted { // all are checked before anything changes
		if slices.ContainsFunc(wanted[:i], func(o manifestApp) bool { return strings.EqualFold(o.Name, m.Name) }) {
			return nil, unprocessable("The application '%s' is in the manifest twice.", m.Name)
		}

		step, err := c.planApp(s, m)
		if e, ok := errors.AsType[*apiError](err); (ok && e.status < 500) || errors.Is(err, app.ErrInvalid) {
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
	web := slices.DeleteFunc(slices.Clone(m.Processes), func(p manifestProcess) bool { return !p.isWeb() })
	return append([]manifestProcess{m.manifestProcess}, web...)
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

	if on, ok := m.Features["ssh"]; ok {
		rec.NoSSH = !on
	}
	if m.Env != nil {
		rec.Change.Env = mergeEnv(rec.Change.Env, m.Env)
	}
	rec.Metadata = rec.Metadata.merge(m.Metadata)
	rec.Stack = cmp.Or(m.Stack, rec.Stack)
	rec.Lifecycle = cmp.Or(m.Lifecycle, rec.Lifecycle)
	if m.Docker != nil {
		rec.Lifecycle = "docker"
	}
	if m.Buildpack != "" {
		m.Buildpacks = []string{m.Buildpack}
	}
	if m.Buildpacks != nil {
		rec.Buildpacks = with(with(withoutLogins(m.Buildpacks), "default", false), "null", false)
	}
	return nil
}

func (p manifestProcess) applyTo(ch *appChange, now app.App) error {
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

	if p.LogRate != "" {
		limit, err := parseLogRate(p.LogRate)
		if err != nil {
			return err
		}
		ch.LogRate = &limit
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
	h.Data.Endpoint = endpoint
	h.Data.Timeout = start
	h.Data.InvocationTimeout = timeout
	h.Data.Interval = interval
	return h
}

// planApp checks an app of a manifest, and returns a function that creates or changes it.
func (c *call) planApp(s spaceRecord, m manifestApp) (func() error, error) {
	all, err := c.allApps()
	if err != nil {
		return nil, err
	}

	a, missing := first(all, "App", func(a cfApp) bool { return a.project() == s.Project && strings.EqualFold(a.Name, m.Name) })
	if missing != nil {
		a.appRecord = appRecord{
			Name:      m.Name,
			App:       app.JoinName(toLabel(m.Name), s.Project),
			Lifecycle: "buildpack",
			Change: appChange{
				Routing: &app.Routing{NoRoutes: true},
			},
		}
	}

	trial := a
	if err := m.applyTo(&trial.appRecord, a.next()); err != nil {
		return nil, err
	}
	if err := c.checkBuildpacks(trial.Buildpacks, m.Env); err != nil {
		return nil, err
	}

	routing, routes, err := c.planRoutes(s, a, m)
	bindings, bindingsErr := c.planBindings(s, m)
	if err := trial.check(); err != nil {
		return nil, err
	}
	if err := cmp.Or(err, bindingsErr); err != nil {
		return nil, err
	}
	if err := c.checkQuota(trial); err != nil {
		return nil, err
	}
	if err := c.checkProcesses(a, m); err != nil {
		return nil, err
	}
	if err := c.checkImage(stackImage(m.Stack, "")); err != nil {
		return nil, err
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

		err = c.edit(&a, func(rec *appRecord) {
			_ = m.applyTo(rec, a.next()) // it has worked for trial
			if a.status != nil {
				rec.Change.Instances = nil // done
			}
		})
		if err != nil {
			return err
		}
		return c.applyProcesses(&a, m)
	}, nil
}

type manifestService struct {
	Name       string               `json:"name"`
	Binding    string               `json:"binding_name"`
	Parameters map[string]yaml.Node `json:"parameters"` // for service brokers
}

// parseService parses a name or an object.
func parseService(n yaml.Node) (s manifestService, err error) {
	if yaml.IsScalar(&n) {
		s.Name = n.Value
	} else if yaml.DecodeKnown(&n, &s) != nil {
		s.Name = ""
	}
	if s.Name == "" {
		err = unprocessable("Each of the services must be a name, or a mapping with name, and optionally binding_name and parameters.")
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
			return nil, unprocessable("%v. Create it with `cf create-service` or `cf create-user-provided-service`, "+
				"or push an app of that name first.", err)
		}
		all = append(all, binding{service: x, name: wanted.Binding})
	}

	return all, nil
}
