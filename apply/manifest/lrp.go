package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// An lrp is a DesiredLRPCreateRequest of Diego's Receptor, as submit-lrp accepted it.
type lrp struct {
	ProcessGUID  string                     `json:"process_guid"`
	Domain       string                     `json:"domain"`
	RootFS       string                     `json:"rootfs"`
	Instances    int                        `json:"instances"`
	Env          []lrpVariable              `json:"env"`
	Setup        json.RawMessage            `json:"setup"`
	Action       json.RawMessage            `json:"action"`
	Monitor      json.RawMessage            `json:"monitor"`
	StartTimeout int                        `json:"start_timeout"` // seconds
	DiskMB       int                        `json:"disk_mb"`
	MemoryMB     int                        `json:"memory_mb"`
	CPUWeight    int                        `json:"cpu_weight"`
	Privileged   bool                       `json:"privileged"`
	Ports        []int                      `json:"ports"`
	Routes       map[string]json.RawMessage `json:"routes"`
	LogGUID      string                     `json:"log_guid"`
	LogSource    string                     `json:"log_source"`
	MetricsGUID  string                     `json:"metrics_guid"`
	Annotation   string                     `json:"annotation"`
	EgressRules  egressRules                `json:"egress_rules"`
}

// egressRules are where an LRP or task may connect to.
type egressRules []struct {
	Protocol     string          `json:"protocol"`
	Destinations []string        `json:"destinations"`
	Ports        json.RawMessage `json:"ports"`
	PortRange    json.RawMessage `json:"port_range"`
	ICMP         json.RawMessage `json:"icmp_info"`
	Log          bool            `json:"log"`
}

// check returns an ErrInvalid if the rules restrict anything.
func (rules egressRules) check() error {
	for _, r := range rules {
		if r.Protocol == "all" && (slices.Contains(r.Destinations, "0.0.0.0/0") || slices.Contains(r.Destinations, "0.0.0.0-255.255.255.255")) {
			return nil
		}
	}
	if len(rules) == 0 {
		return nil
	}
	return app.Invalid(`"egress_rules" are not supported: remove them, and give the project rules with 'ltc project egress PROJECT RULE…'`)
}

type lrpVariable struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// ParseLRP converts a DesiredLRPCreateRequest to an app, and lists the fields that have no meaning in Lattice, each
// with a reason. Features that can't be supported are errors.
func ParseLRP(data []byte) (Spec, []string, error) {
	var l lrp
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&l); err != nil || len(data) > MaxBytes {
		return Spec{}, nil, app.Invalid("not a DesiredLRPCreateRequest: %s", jsonError(err))
	}
	if l.ProcessGUID == "" {
		return Spec{}, nil, app.Invalid("process_guid is missing: it becomes the app's name")
	}
	if err := l.EgressRules.check(); err != nil {
		return Spec{}, nil, err
	}

	image, err := lrpImage(l.RootFS)
	if err != nil {
		return Spec{}, nil, err
	}

	a := app.App{
		Name: l.ProcessGUID,
		Spec: app.Spec{
			Image:        image,
			MemoryMB:     l.MemoryMB,
			DiskMB:       l.DiskMB,
			CPUWeight:    l.CPUWeight,
			Ports:        l.Ports,
			Privileged:   l.Privileged,
			StartTimeout: app.Duration(time.Duration(l.StartTimeout) * time.Second),
			Env:          map[string]string{},
		},
		Scale: app.Scale{Instances: l.Instances},
	}

	for _, v := range l.Env {
		a.Env[v.Name] = v.Value
	}

	run, err := lrpRun("action", l.Action)
	if err != nil {
		return Spec{}, nil, err
	}

	run.applyTo(&a)
	if a.Check, err = lrpCheck(l.Monitor); err != nil {
		return Spec{}, nil, err
	}

	unused, err := l.applyRoutes(&a)
	return Spec{App: a.WithDefaults(), HasInstances: true}, unused, err
}

// applyRoutes sets the routes of a and returns the unsupported fields.
func (l lrp) applyRoutes(a *app.App) (unused []string, err error) {
	if len(l.Setup) > 0 && string(l.Setup) != "null" {
		unused = append(unused, "setup: the image must contain everything it needs")
	}

	for _, f := range []struct {
		name string
		set  bool
		why  string
	}{
		{"annotation", l.Annotation != "", "apps have no annotations"},
		{"log_source", l.LogSource != "", "the log source of apps is always APP"},
	} {
		if f.set {
			unused = append(unused, f.name+": "+f.why)
		}
	}

	for kind := range l.Routes {
		switch kind {
		case "cf-router":
			if err := CheckHTTPRoutes(l.Routes[kind]); err != nil {
				return unused, err
			}
			if err := l.addHosts(a); err != nil {
				return unused, err
			}
		case "diego-ssh":
		case "tcp-router":
			unused = append(unused, "routes tcp-router: add TCP routes with `ltc update APP --tcp-route EXTERNAL:PORT`")
		default:
			unused = append(unused, "routes "+kind+": not used")
		}
	}

	a.NoRoutes = len(a.Routes) == 0
	return unused, err
}

// CheckHTTPRoutes returns an ErrInvalid if the "cf-router" routes of a desired LRP ask for a feature that would
// restrict requests, such as a route service.
func CheckHTTPRoutes(routes json.RawMessage) error {
	var list []map[string]any
	_ = json.Unmarshal(routes, &list) // the code that reads the routes reports syntax errors
	for _, r := range list {
		for _, name := range []string{"route_service_url", "isolation_segment"} {
			if value := r[name]; value != nil && value != "" {
				return app.Invalid("routes cf-router: %s is not supported: remove it; routes have their own passwords and allow lists", name)
			}
		}
	}
	return nil
}

func (l lrp) addHosts(a *app.App) error {
	var list []struct {
		Hostnames []string `json:"hostnames"`
		Port      int      `json:"port"`
	}
	if err := json.Unmarshal(l.Routes["cf-router"], &list); err != nil {
		return app.Invalid("routes cf-router: %s", jsonError(err))
	}

	for _, r := range list {
		for _, name := range r.Hostnames {
			host, path, deep := strings.Cut(name, "/")
			if deep {
				path = "/" + path
			}
			a.Routes = append(a.Routes, app.Route{Host: host, Path: path, Port: r.Port})
		}
	}
	return nil
}

// lrpImage converts docker://[HOST]/NAME[#TAG] to an image reference.
func lrpImage(rootfs string) (string, error) {
	rest, ok := strings.CutPrefix(rootfs, "docker://")
	if !ok || strings.Trim(rest, "/") == "" {
		return "", app.Invalid("rootfs %.100q is not supported: only container images are, such as docker:///library/redis#3", rootfs)
	}
	name, tag, tagged := strings.Cut(strings.TrimPrefix(rest, "/"), "#")
	if tagged && tag != "" {
		name += ":" + tag
	}
	return name, nil
}

// A runAction is the kind of action that starts a process.
type runAction struct {
	Path string        `json:"path"`
	Args []string      `json:"args"`
	Dir  string        `json:"dir"`
	Env  []lrpVariable `json:"env"`
	User string        `json:"user"`

	Limits struct {
		Files     int64 `json:"nofile"`
		Processes int64 `json:"nproc"`
	} `json:"resource_limits"`
}

func (r runAction) applyTo(a *app.App) {
	a.Command = append([]string{r.Path}, r.Args...)
	a.Dir = r.Dir
	a.User = r.User
	for _, v := range r.Env {
		a.Env[v.Name] = v.Value
	}

	if n := min(r.Limits.Files, app.MaxOpenFiles); n > 0 {
		a.Ulimits = map[string]app.Ulimit{"nofile": {Soft: n, Hard: n}}
	}
	a.PIDsLimit = int(min(r.Limits.Processes, app.MaxPIDsLimit))
}

// lrpRun returns the only process of an action. It ignores the SSH daemon that ltc used to
// add to each app.
func lrpRun(what string, data json.RawMessage) (runAction, error) {
	runs, err := lrpRuns(what, data, 0)
	if err != nil {
		return runAction{}, err
	}

	var own []runAction
	for _, r := range runs {
		if path.Base(r.Path) != "diego-sshd" {
			own = append(own, r)
		}
	}
	if len(own) != 1 {
		return runAction{},
			app.Invalid("%s: it runs %d processes, but an app has one: start the others from a script, or create an app for each", what, len(own))
	}
	return own[0], nil
}

// lrpRuns returns all processes of an action.
func lrpRuns(what string, data json.RawMessage, depth int) ([]runAction, error) {
	var action map[string]json.RawMessage
	if err := json.Unmarshal(data, &action); err != nil || len(action) != 1 || depth > 10 {
		return nil, app.Invalid(`%s: it must be {"run": {"path": …, "args": […]}}`, what)
	}

	for kind, body := range action {
		switch kind {
		case "run":
			var r runAction
			if err := json.Unmarshal(body, &r); err != nil || r.Path == "" {
				return nil, app.Invalid("%s: run needs a path: %s", what, jsonError(err))
			}
			return []runAction{r}, nil
		case "timeout", "try", "emit_progress", "serial", "parallel", "codependent":
			return lrpNestedRuns(what, kind, body, depth)
		}

		return nil, app.Invalid("%s: the action %q is not supported, only run", what, kind)
	}

	return nil, nil
}

// lrpNestedRuns returns the processes of the actions inside another one.
func lrpNestedRuns(what, kind string, body json.RawMessage, depth int) ([]runAction, error) {
	var in struct {
		Action  json.RawMessage   `json:"action"`
		Actions []json.RawMessage `json:"actions"`
	}
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, app.Invalid("%s: %s: %s", what, kind, jsonError(err))
	}

	if in.Action != nil {
		in.Actions = append(in.Actions, in.Action)
	}
	var all []runAction
	for _, a := range in.Actions {
		runs, err := lrpRuns(what, a, depth+1)
		if err != nil {
			return nil, err
		}
		all = append(all, runs...)
	}
	return all, nil
}

// lrpCheck converts a monitor action to a health check. Diego's healthcheck program becomes a
// check that the cell makes from outside.
func lrpCheck(monitor json.RawMessage) (app.Check, error) {
	if len(monitor) == 0 || string(monitor) == "null" {
		return app.Check{Type: app.CheckNone}, nil
	}

	r, err := lrpRun("monitor", monitor)
	if err != nil {
		return app.Check{}, err
	}
	if path.Base(r.Path) != "healthcheck" {
		return app.Check{Type: app.CheckCommand, Exec: append([]string{r.Path}, r.Args...)}, nil
	}

	c := app.Check{Type: app.CheckPort}
	for i := 0; i+1 < len(r.Args); i += 2 {
		value := r.Args[i+1]
		switch strings.TrimLeft(r.Args[i], "-") {
		case "port":
			c.Port, err = strconv.Atoi(value)
		case "uri":
			c.Type = app.CheckHTTP
			c.Path = value
		case "timeout":
			err = c.Timeout.UnmarshalText([]byte(value))
		}
		if err != nil {
			return c, app.Invalid("monitor: invalid value %.100q for %.100q", value, r.Args[i])
		}
	}

	return c, nil
}

// jsonError describes err without the input, which may be secret.
func jsonError(err error) string {
	switch e := err.(type) {
	case nil:
		return "it is too large or incomplete"
	case *json.SyntaxError:
		return fmt.Sprintf("invalid JSON at byte %d", e.Offset)
	case *json.UnmarshalTypeError:
		return fmt.Sprintf("%s must be %s", e.Field, e.Type)
	}
	return strings.TrimPrefix(err.Error(), "json: ")
}
