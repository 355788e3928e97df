package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"lattice/app"
	"lattice/apply/yaml"
)

// A shownApp is an app in a manifest that we write. The embedded process is web.
type shownApp struct {
	Name       string       `json:"name"`
	Docker     *shownDocker `json:"docker,omitempty"`
	Lifecycle  string       `json:"lifecycle,omitempty"`
	Buildpacks []string     `json:"buildpacks,omitzero"`
	Stack      string       `json:"stack,omitempty"`
	shownProcess
	Processes []shownProcess    `json:"processes,omitempty"`
	Env       map[string]string `json:"env,omitempty"`
	Routes    []shownRoute      `json:"routes,omitempty"`
	NoRoute   bool              `json:"no-route,omitempty"`
	Services  []any             `json:"services,omitempty"` // each is a name or a shownBinding
	Features  map[string]bool   `json:"features,omitempty"`
	Metadata  *metadata         `json:"metadata,omitempty"`
}

type shownDocker struct {
	Image string `json:"image"`
}

// A shownProcess has the fields of a manifestProcess. Times are in seconds.
type shownProcess struct {
	Type              string `json:"type,omitempty"`
	Command           string `json:"command,omitempty"`
	User              string `json:"user,omitempty"`
	Instances         int    `json:"instances"`
	Memory            string `json:"memory"`
	DiskQuota         string `json:"disk_quota"`
	LogRate           string `json:"log-rate-limit-per-second,omitempty"`
	Timeout           int    `json:"timeout,omitempty"`
	CheckType         string `json:"health-check-type"`
	CheckEndpoint     string `json:"health-check-http-endpoint,omitempty"`
	CheckTimeout      int    `json:"health-check-invocation-timeout,omitempty"`
	CheckInterval     int    `json:"health-check-interval,omitempty"`
	ReadinessType     string `json:"readiness-health-check-type,omitempty"`
	ReadinessEndpoint string `json:"readiness-health-check-http-endpoint,omitempty"`
	ReadinessTimeout  int    `json:"readiness-health-check-invocation-timeout,omitempty"`
	ReadinessInterval int    `json:"readiness-health-check-interval,omitempty"`
}

type shownRoute struct {
	Route    string    `json:"route"`
	Protocol string    `json:"protocol"`
	Options  balancing `json:"options,omitzero"`
}

type shownBinding struct {
	Name    string `json:"name"`
	Binding string `json:"binding_name"`
}

// showManifest describes an app as a manifest that makes the same one.
func (c *call) showManifest() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}

	routes, err := c.routesOf([]cfApp{a})
	bindings, err2 := c.allBindings()
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	data, err := json.Marshal(struct {
		Applications []shownApp `json:"applications"`
	}{[]shownApp{newShownApp(a, routes, bindings)}})
	if err != nil {
		return nil, err
	}

	data, err = yaml.FromJSON(data)
	return stream{"application/x-yaml", func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}}, err
}

// newShownApp describes an app with its routes. bindings may include other apps' bindings.
func newShownApp(a cfApp, routes []cfRoute, bindings []binding) shownApp {
	next := a.next()
	out := shownApp{Name: a.Name, Stack: a.Stack, shownProcess: showProcessSettings(next), Env: a.variables(), NoRoute: len(routes) == 0}
	if a.Lifecycle == "docker" {
		out.Docker = &shownDocker{next.Image}
	} else {
		out.Lifecycle = a.Lifecycle
		out.Buildpacks = orEmpty(a.Buildpacks)
	}

	for _, p := range a.processes {
		shown := showProcessSettings(p.described())
		shown.Type = p.Type
		out.Processes = append(out.Processes, shown)
	}

	if a.NoSSH {
		out.Features = map[string]bool{"ssh": false}
	}
	if len(a.Metadata.Labels)+len(a.Metadata.Annotations) > 0 {
		out.Metadata = &a.Metadata
	}

	for _, r := range routes {
		out.Routes = append(out.Routes, shownRoute{r.url(), r.protocol(r.destinations[0]), balancing{r.Balance, r.HashHeader}})
	}

	for _, b := range bindings {
		if b.app.GUID == a.GUID && b.name == "" {
			out.Services = append(out.Services, b.service.InstanceName())
		} else if b.app.GUID == a.GUID {
			out.Services = append(out.Services, shownBinding{b.service.InstanceName(), b.name})
		}
	}
	return out
}

// showProcessSettings describes the Lattice app of a process, without the type.
func showProcessSettings(next app.App) shownProcess {
	p := shownProcess{
		Command:   startCommand(next),
		User:      next.User,
		Instances: next.Instances,
		Timeout:   wholeSeconds(next.StartTimeout),
		Memory:    fmt.Sprint(next.MemoryMB, "M"),
		DiskQuota: fmt.Sprint(next.DiskMB, "M"),
	}
	if next.LogRateLimit != nil {
		p.LogRate = logRateText(*next.LogRateLimit)
	}
	p.CheckType, p.CheckEndpoint, p.CheckTimeout, p.CheckInterval = checkSettings(next.Check)
	if next.Readiness != nil {
		p.ReadinessType, p.ReadinessEndpoint, p.ReadinessTimeout, p.ReadinessInterval = checkSettings(*next.Readiness)
	}
	return p
}

func checkSettings(c app.Check) (kind, endpoint string, timeout, interval int) {
	kind = cmp.Or(map[app.CheckType]string{app.CheckHTTP: "http", app.CheckNone: "process"}[c.Type], "port")
	return kind, c.Path, wholeSeconds(c.Timeout), wholeSeconds(c.Interval)
}

// wholeSeconds rounds up.
func wholeSeconds(d app.Duration) int { return int((time.Duration(d) + time.Second - 1) / time.Second) }
