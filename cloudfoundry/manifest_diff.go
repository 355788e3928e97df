package cloudfoundry

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"lattice/app"
)

// diffManifest returns the changes that applying a manifest would make. Settings that the manifest omits stay
// unchanged, and so aren't differences.
func (c *call) diffManifest() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	wanted, _, err2 := parseManifest(c.body)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	apps, err := c.allApps()
	bindings, err2 := c.allBindings()
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	diff := manifestDiff{}
	for i, m := range wanted {
		var now appState
		if j := slices.IndexFunc(apps, func(a cfApp) bool { return a.project() == s.Project && strings.EqualFold(a.Name, m.Name) }); j >= 0 {
			if now, err = c.stateOf(apps[j], bindings); err != nil {
				return nil, err
			}
			apps = slices.Delete(apps, j, j+1) // so that repeating a name can't multiply the answer
		}
		diff.app(fmt.Sprint("/applications/", i), m, now)
	}

	return struct {
		Diff manifestDiff `json:"diff"`
	}{diff}, nil
}

// settings are values of any type by their names in a manifest. Variables and labels are settings, too.
type settings = map[string]any

// orNil returns s, or nil if it is empty.
func orNil(s string) any {
	if s == "" {
		return nil
	}
	return s
}

// An appState is an app in the terms of a manifest. The zero value is an app that doesn't exist.
type appState struct {
	fields           settings
	routes, services map[string]settings // by URL or name, in lower case
	processes        map[string]settings // by type
}

func (c *call) stateOf(a cfApp, bindings []binding) (appState, error) {
	routes, err := c.routesOf([]cfApp{a})
	next := a.next()
	s := appState{
		routes:   map[string]settings{},
		services: map[string]settings{},
		fields: settings{
			"lifecycle": a.Lifecycle, "stack": cmp.Or(a.Stack, defaultStack), "docker": settings{"image": orNil(next.Image)},
			"env": toSettings(a.variables()), "features": settings{"ssh": !a.NoSSH, "revisions": true}, "no-route": len(routes) == 0,
			"metadata": settings{"labels": toSettings(a.Metadata.Labels), "annotations": toSettings(a.Metadata.Annotations)},
		},
	}
	s.fields["buildpacks"] = orEmpty(a.Buildpacks)
	s.fields["buildpack"] = orNil(strings.Join(a.Buildpacks, ", "))
	s.processes = map[string]settings{}
	for _, p := range a.all() {
		s.processes[p.processType()] = processSettings(p.described())
	}

	maps.Copy(s.fields, s.processes[webProcess])
	for _, r := range routes {
		s.routes[strings.ToLower(r.url())] = settings{
			"protocol": r.protocol(r.destinations[0]), "options": settings{"loadbalancing": orNil(r.Balance), "hash_header": orNil(r.HashHeader)},
		}
	}

	for _, b := range bindings {
		if b.app.GUID == a.GUID {
			s.services[strings.ToLower(b.service.InstanceName())] = settings{"binding_name": orNil(b.name)}
		}
	}
	return s, err
}

// processSettings returns the settings of a process, in the terms of manifestProcess.fields.
func processSettings(next app.App) settings {
	p := showProcessSettings(next)
	all := setFields(settings{
		"memory": p.Memory, "disk_quota": p.DiskQuota, "disk-quota": p.DiskQuota, "command": p.Command, "timeout": p.Timeout, "user": p.User,
		"health-check-type": p.CheckType, "health-check-http-endpoint": p.CheckEndpoint,
		"health-check-invocation-timeout": p.CheckTimeout, "health-check-interval": p.CheckInterval,
		"readiness-health-check-type": p.ReadinessType, "readiness-health-check-http-endpoint": p.ReadinessEndpoint,
		"readiness-health-check-invocation-timeout": p.ReadinessTimeout, "readiness-health-check-interval": p.ReadinessInterval,
	})

	all["instances"] = p.Instances
	all["log-rate-limit-per-second"] = logRateText(fromLogRateLimit(next.LogRateLimit))
	return all
}

// A manifestDiff is a JSON Patch with the old values in "was". Its paths refer to the manifest.
type manifestDiff []difference

// A difference is an operation of a JSON Patch.
type difference struct {
	Op    string `json:"op"` // add, replace or remove
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
	Was   any    `json:"was,omitempty"`
}

// app adds the differences of an app.
func (d *manifestDiff) app(path string, m manifestApp, now appState) {
	wanted := setFields(settings{
		"lifecycle": m.Lifecycle, "stack": m.Stack, "buildpack": m.Buildpack, "buildpacks": m.Buildpacks, "no-route": m.NoRoute,
		"env": toSettings(m.Env), "features": toSettings(m.Features),
		"metadata": setFields(settings{"labels": toSettings(m.Metadata.Labels), "annotations": toSettings(m.Metadata.Annotations)}),
	})
	if now.fields == nil {
		wanted["name"] = m.Name
	}
	if m.Docker != nil {
		wanted["docker"] = setFields(settings{"image": m.Docker.Image})
	}
	if len(now.routes)+len(m.Routes) == 0 {
		maps.Copy(wanted, setFields(settings{"default-route": m.DefaultRoute, "random-route": m.RandomRoute}))
	}

	maps.Copy(wanted, m.fields())
	d.compare(path, now.fields, wanted)
	for i, p := range m.Processes {
		at := fmt.Sprint(path, "/processes/", i)
		kind := cmp.Or(p.Type, webProcess)
		fields := p.fields()
		if was, ok := now.processes[kind]; ok || p.isWeb() {
			d.compare(at, was, fields)
			delete(now.processes, kind) // so that repeating a type can't multiply the answer
		} else {
			fields["type"] = kind
			d.add(at, fields)
		}
	}

	for i, r := range m.Routes {
		at := fmt.Sprint(path, "/routes/", i)
		route := setFields(settings{"protocol": r.Protocol, "options": toSettings(r.Options)})
		if was, ok := now.routes[strings.ToLower(strings.TrimRight(r.withoutScheme(), "/"))]; ok {
			d.compare(at, was, route)
		} else {
			route["route"] = r.Route
			d.add(at, route)
		}
	}

	for i, n := range m.Services {
		at := fmt.Sprint(path, "/services/", i)
		s, _ := parseService(n) // applying the manifest reports the error
		if was, ok := now.services[strings.ToLower(s.Name)]; ok {
			d.compare(at, was, settings{"binding_name": orNil(s.Binding)})
		} else if n.Value != "" {
			d.add(at, s.Name)
		} else {
			d.add(at, setFields(settings{"name": s.Name, "binding_name": s.Binding}))
		}
	}
}

// fields returns the values that p sets, with sizes in MiB.
func (p manifestProcess) fields() settings {
	size := func(text string) string {
		if mb, err := megabytes(text); err == nil {
			return fmt.Sprint(mb, "M")
		}
		return text
	}

	all := setFields(settings{
		"instances": p.Instances, "memory": size(p.Memory), "disk_quota": size(p.DiskQuota), "disk-quota": size(p.Disk), "timeout": p.Timeout,
		"user":              p.User,
		"health-check-type": p.CheckType, "health-check-http-endpoint": p.CheckEndpoint,
		"health-check-invocation-timeout": p.CheckTimeout, "health-check-interval": p.CheckInterval,
		"readiness-health-check-type": p.ReadinessType, "readiness-health-check-http-endpoint": p.ReadinessEndpoint,
		"readiness-health-check-invocation-timeout": p.ReadinessTimeout, "readiness-health-check-interval": p.ReadinessInterval,
	})

	if limit, err := parseLogRate(p.LogRate); err == nil {
		all["log-rate-limit-per-second"] = logRateText(limit)
	}
	if command := p.command(); command != nil {
		all["command"] = orNil(*command)
	}
	return all
}

func (d *manifestDiff) add(path string, value any) {
	*d = append(*d, difference{Op: "add", Path: path, Value: value})
}

// compare adds the differences of the fields in wanted, where nil removes one.
func (d *manifestDiff) compare(path string, now, wanted settings) {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(wanted)), func(key string) bool { return reflect.DeepEqual(now[key], wanted[key]) })
	for _, key := range keys {
		// cf doesn't find escaped paths. With --redact-env, cf needs an object at each path that ends in env, and
		// doesn't hide an object's old value. So send the parent, without the old value.
		if _, nested := wanted[key].(settings); !nested &&
			(strings.HasSuffix(key, "env") || strings.ContainsAny(key, "/~") || strings.Trim(key, ".") == "") {
			d.add(path, wanted)
			return
		}
	}

	for _, key := range keys {
		at := path + "/" + key
		was := now[key]
		value := wanted[key]
		switch fields, nested := value.(settings); {
		case nested:
			old, _ := was.(settings)
			d.compare(at, old, fields)
		case was == nil:
			d.add(at, value)
		case value == nil:
			*d = append(*d, difference{Op: "remove", Path: at, Was: was})
		default:
			*d = append(*d, difference{Op: "replace", Path: at, Value: value, Was: was})
		}
	}
}

// toSettings returns a copy of m with values in place of pointers, or nil for nil.
func toSettings[T any](m map[string]T) settings {
	if m == nil {
		return nil
	}

	out := settings{}
	for key, value := range m {
		out[key] = nil
		if v := reflect.Indirect(reflect.ValueOf(value)); v.IsValid() {
			out[key] = v.Interface()
		}
	}
	return out
}

// setFields is toSettings for the fields that don't have the zero value of their type.
func setFields(all settings) settings {
	maps.DeleteFunc(all, func(_ string, v any) bool { return reflect.ValueOf(v).IsZero() })
	return toSettings(all)
}
