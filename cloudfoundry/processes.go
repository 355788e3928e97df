package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"lattice/app"
)

// pathProcess returns the app and the process that the path names, either by process GUID or by app and type.
func (c *call) pathProcess() (a, p cfApp, err error) {
	kind := c.r.PathValue("type")
	if kind == "" {
		return c.process(c.r.PathValue("guid"))
	}
	if a, err = c.pathApp(); err == nil {
		p, err = a.processOfType(kind)
	}
	return a, p, err
}

// healthCheck is the JSON of a check.
type healthCheck struct {
	Type string `json:"type"`
	Data struct {
		Timeout           *int   `json:"timeout"`            // seconds until the start has failed
		InvocationTimeout *int   `json:"invocation_timeout"` // seconds for each try
		Interval          *int   `json:"interval"`           // seconds between tries
		Endpoint          string `json:"endpoint,omitempty"` // path for http
	} `json:"data"`
}

// applyTo returns check with the settings of h applied.
func (h healthCheck) applyTo(check app.Check) app.Check {
	kind := app.CheckType(h.Type) // Lattice refuses unknown types
	if h.Type == "process" {
		kind = app.CheckNone
	}
	if kind != "" && kind != check.Type {
		check = app.Check{Type: kind}
	}
	if check.Type == app.CheckHTTP {
		check.Path = cmp.Or(h.Data.Endpoint, check.Path, "/")
	}
	if s := h.Data.InvocationTimeout; s != nil && check.Type != app.CheckNone {
		check.Timeout = app.Duration(time.Duration(*s) * time.Second)
	}
	if s := h.Data.Interval; s != nil && check.Type != app.CheckNone {
		check.Interval = app.Duration(time.Duration(*s) * time.Second)
	}
	return check
}

// showCheck is the opposite of applyTo.
func showCheck(check app.Check, start app.Duration) healthCheck {
	h := healthCheck{Type: "port"}
	h.Data.Timeout = seconds(start)
	h.Data.InvocationTimeout = seconds(check.Timeout)
	h.Data.Interval = seconds(check.Interval)

	switch check.Type {
	case app.CheckHTTP:
		h.Type = "http"
		h.Data.Endpoint = check.Path
	case app.CheckNone:
		h.Type = "process"
	}
	return h
}

// seconds is wholeSeconds, but nil for 0.
func seconds(d app.Duration) *int {
	if d == 0 {
		return nil
	}
	return new(wholeSeconds(d))
}

type processResource struct {
	common
	Type        string      `json:"type"`
	Version     string      `json:"version"`
	Command     *string     `json:"command"`
	User        string      `json:"user"`
	Instances   int         `json:"instances"`
	MemoryMB    int         `json:"memory_in_mb"`
	DiskMB      int         `json:"disk_in_mb"`
	LogRate     int         `json:"log_rate_limit_in_bytes_per_second"`
	HealthCheck healthCheck `json:"health_check"`
	Readiness   healthCheck `json:"readiness_health_check"`

	Embedded []instanceSummary `json:"process_instances,omitzero"` // only with embed=process_instances
}

// commandOf returns the command that a process will run after the next start, or "" if unknown.
func (c *call) commandOf(a, p cfApp) string {
	b := c.buildWith(a, a.next().Image)
	if p.Parent != "" {
		return processCommand(p, b)
	}
	return cmp.Or(startCommand(a.next()), b.Command)
}

func (c *call) processResource(a, p cfApp) processResource {
	next := p.next()
	revision := ""
	if a.status != nil && p.status != nil {
		revision = c.revisionGUID(a, cmp.Or(p.Follows, a.status.App.Revision))
	}

	r := processResource{
		common: c.newCommon("processes", p.GUID, "", p.CreatedAt, p.UpdatedAt, p.ProcessMetadata, paths{
			"scale": "processes/" + p.GUID + "/actions/scale", "app": "apps/" + a.GUID,
			"space": "spaces/" + c.spaceOf(a), "stats": "processes/" + p.GUID + "/stats",
		}, relationships{"app": to(a.GUID), "revision": to(revision)}),
		Type:        p.processType(),
		Version:     c.derive("version", p.GUID),
		Command:     nullable(c.commandOf(a, p)),
		User:        next.User,
		Instances:   next.Instances,
		MemoryMB:    next.MemoryMB,
		DiskMB:      next.DiskMB,
		LogRate:     fromLogRateLimit(next.LogRateLimit),
		HealthCheck: showCheck(next.Check, next.StartTimeout),
		Readiness:   showCheck(*cmp.Or(next.Readiness, &app.Check{Type: app.CheckNone}), 0),
	}

	if c.query.Has("embed") && c.matches("embed", "process_instances") {
		r.Embedded = instanceSummaries(p)
	}
	return r
}

func (c *call) listProcesses() (any, error) {
	apps, err := c.wantedApps()
	if err != nil {
		return nil, err
	}

	var all []processResource
	for _, a := range apps {
		for _, p := range a.all() {
			if c.matches("types", p.processType()) {
				all = append(all, c.processResource(a, p))
			}
		}
	}
	return pageOf(c, all)
}

func (c *call) showProcess() (any, error) {
	a, p, err := c.pathProcess()
	if err != nil {
		return nil, err
	}
	return c.processResource(a, p), nil
}

// A processRequest changes a process at its next start.
type processRequest struct {
	Command     json.RawMessage `json:"command"` // null means the image's command
	User        json.RawMessage `json:"user"`    // null means the image's user
	Metadata    metadata        `json:"metadata"`
	HealthCheck *healthCheck    `json:"health_check"`
	Readiness   *healthCheck    `json:"readiness_health_check"`
}

// containerUser returns app.Spec.User for the user of a process or task. Images that were built without a Dockerfile
// have another name for vcap, or none, and run as that user anyway.
func (b buildRecord) containerUser(name string) string {
	if name == "vcap" && (b.Launcher != launchPlain || len(b.Buildpacks) > 0) {
		return ""
	}
	return name
}

func (c *call) changeProcess() (any, error) {
	var in processRequest
	a, p, err := c.pathProcess()
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}

	err = c.edit(&p, func(rec *appRecord) {
		if in.Command != nil {
			rec.Change.Command = cmp.Or(toText(map[string]json.RawMessage{"": in.Command})[""], new(""))
		}
		if in.User != nil {
			rec.Change.User = cmp.Or(toText(map[string]json.RawMessage{"": in.User})[""], new(""))
		}
		rec.ProcessMetadata = rec.ProcessMetadata.merge(in.Metadata)
		rec.Change.setChecks(p.next(), in.HealthCheck, in.Readiness)
	})
	if err != nil {
		return nil, err
	}
	if p.Parent == "" {
		a = p
	}
	return c.processResource(a, p), nil
}

func (c *appChange) setChecks(now app.App, health, readiness *healthCheck) {
	if health != nil {
		check := health.applyTo(*cmp.Or(c.Check, &now.Check))
		c.Check = &check
		if s := health.Data.Timeout; s != nil {
			start := app.Duration(time.Duration(*s) * time.Second)
			c.StartTimeout = &start
		}
	}

	if readiness != nil {
		check := readiness.applyTo(*cmp.Or(c.Readiness, now.Readiness, &app.Check{Type: app.CheckNone}))
		c.Readiness = &check
	}
}

// scaleRequest changes the limits of each instance at the next start, and the number of instances at once.
type scaleRequest struct {
	Instances *int `json:"instances"`
	MemoryMB  *int `json:"memory_in_mb"`
	DiskMB    *int `json:"disk_in_mb"`
	LogRate   *int `json:"log_rate_limit_in_bytes_per_second"`
}

func (c *call) scaleProcess() (any, error) {
	var in scaleRequest
	_, p, err := c.pathProcess()
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}

	before := p.next().Instances
	if err := c.scale(&p, in); err != nil {
		return nil, err
	}
	if in.Instances != nil {
		if err := c.startScaled(p); err != nil {
			return nil, errors.Join(err, c.scale(&p, scaleRequest{Instances: &before}))
		}
	}

	a, p, err := c.process(p.GUID)
	if err == nil && before == 0 && p.state() == "STARTED" {
		err = c.waitStarted(p.status.App)
	}
	if err != nil {
		return nil, err
	}
	return c.processResource(a, p), nil
}

func (c *call) scale(a *cfApp, to scaleRequest) error {
	trial := *a
	if to.MemoryMB != nil {
		trial.Change.MemoryMB = to.MemoryMB
		trial.Change.Instances = to.Instances
		if err := c.checkQuota(trial); err != nil {
			return err
		}
	}

	if to.Instances != nil && a.status != nil && *to.Instances != a.status.App.Instances {
		changed, err := c.lattice.Scale(c.r.Context(), a.App, *to.Instances)
		if err != nil {
			return err
		}
		a.status.App = changed
	}

	if a.status != nil {
		to.Instances = nil
	}
	if to == (scaleRequest{}) {
		return nil
	}

	return c.record(a, func(rec *appRecord) {
		override(&rec.Change.Instances, to.Instances)
		override(&rec.Change.MemoryMB, to.MemoryMB)
		override(&rec.Change.DiskMB, to.DiskMB)
		override(&rec.Change.LogRate, to.LogRate)
	})
}

// override replaces an optional value, unless from is nil.
func override[T any](to **T, from *T) {
	if from != nil {
		*to = from
	}
}

func (c *call) restartInstance() (any, error) {
	_, p, err := c.pathProcess()
	if err != nil {
		return nil, err
	}

	index, err := strconv.Atoi(c.r.PathValue("index"))
	if err != nil || p.status == nil || index < 0 || index >= p.status.App.Instances {
		return nil, notFound("Instance")
	}

	_, err = c.lattice.Restart(c.r.Context(), p.App, index)
	return nil, err
}
