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

// diffManifest returns what applying a manifest would change. What a manifest leaves out stays as it
// is, so that isn't a difference.
func (c *call) diffManifest() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	wanted, err2 := parseManifest(c.body)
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
	return object{"diff": diff}, nil
}

// An appState is an app in the terms of a manifest. The zero value is one that doesn't exist.
type appState struct {
	fields           object
	routes, services map[string]object // by URL or name, in lower case
}

func (c *call) stateOf(a cfApp, bindings []binding) (appState, error) {
	routes, err := c.routesOf([]cfApp{a})
	next := a.next()
	s := appState{routes: map[string]object{}, services: map[string]object{}, fields: object{
		"lifecycle": a.Lifecycle, "stack": cmp.Or(a.Stack, defaultStack), "docker": object{"image": text(next.Image)},
		"env": toObject(a.variables()), "features": object{"ssh": !a.NoSSH, "revisions": true}, "no-route": len(routes) == 0,
		"metadata":  object{"labels": toObject(a.Metadata.Labels), "annotations": toObject(a.Metadata.Annotations)},
		"instances": next.Instances, "memory": fmt.Sprint(next.MemoryMB, "M"),
		"disk_quota": fmt.Sprint(next.DiskMB, "M"), "disk-quota": fmt.Sprint(next.DiskMB, "M"),
		"command": text(startCommand(next)), "timeout": seconds(next.StartTimeout), "user": text(next.User),
	}}
	if len(a.Buildpacks) > 0 {
		s.fields["buildpacks"], s.fields["buildpack"] = a.Buildpacks, strings.Join(a.Buildpacks, ", ")
	}
	for prefix, check := range map[string]*app.Check{"health-check-": &next.Check, "readiness-health-check-": next.Readiness} {
		if check != nil {
			s.fields[prefix+"type"], s.fields[prefix+"http-endpoint"] = showCheck(*check, 0)["type"], text(check.Path)
			s.fields[prefix+"invocation-timeout"], s.fields[prefix+"interval"] = seconds(check.Timeout), seconds(check.Interval)
		}
	}
	for _, r := range routes {
		s.routes[strings.ToLower(r.url())] = object{
			"protocol": c.destinationBody(r, r.destinations[0])["protocol"], "options": object{"loadbalancing": text(string(r.Balance))},
		}
	}
	for _, b := range bindings {
		if b.app.GUID == a.GUID {
			s.services[strings.ToLower(b.service.InstanceName())] = object{"binding_name": text(b.name)}
		}
	}
	return s, err
}

// A manifestDiff is a JSON Patch with the old values in "was". Its paths refer to the manifest.
type manifestDiff []object

// app adds the differences of an app.
func (d *manifestDiff) app(path string, m manifestApp, now appState) {
	wanted := setFields(object{
		"lifecycle": m.Lifecycle, "stack": m.Stack, "buildpack": m.Buildpack, "buildpacks": m.Buildpacks, "no-route": m.NoRoute,
		"env": toObject(m.Env), "features": toObject(m.Features),
		"metadata": setFields(object{"labels": toObject(m.Metadata.Labels), "annotations": toObject(m.Metadata.Annotations)}),
	})
	if now.fields == nil {
		wanted["name"] = m.Name
	}
	if m.Docker != nil {
		wanted["docker"] = setFields(object{"image": m.Docker.Image})
	}
	if len(now.routes)+len(m.Routes) == 0 {
		maps.Copy(wanted, setFields(object{"default-route": m.DefaultRoute, "random-route": m.RandomRoute}))
	}
	maps.Copy(wanted, m.fields())
	d.compare(path, now.fields, wanted)
	if i := len(m.Processes) - 1; i >= 0 { // there is only web, and the last one wins
		d.compare(fmt.Sprint(path, "/processes/", i), now.fields, m.Processes[i].fields())
	}
	for i, r := range m.Routes {
		at, route := fmt.Sprint(path, "/routes/", i), setFields(object{"protocol": r.Protocol, "options": toObject(r.Options)})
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
			d.compare(at, was, object{"binding_name": text(s.Binding)})
		} else if n.Value != "" {
			d.add(at, s.Name)
		} else {
			d.add(at, setFields(object{"name": s.Name, "binding_name": s.Binding}))
		}
	}
}

// fields returns what p sets, with sizes in MiB.
func (p manifestProcess) fields() object {
	size := func(text string) string {
		if mb, err := megabytes(text); err == nil {
			return fmt.Sprint(mb, "M")
		}
		return text
	}
	all := setFields(object{
		"instances": p.Instances, "memory": size(p.Memory), "disk_quota": size(p.DiskQuota), "disk-quota": size(p.Disk), "timeout": p.Timeout,
		"user":              p.User,
		"health-check-type": p.CheckType, "health-check-http-endpoint": p.CheckEndpoint,
		"health-check-invocation-timeout": p.CheckTimeout, "health-check-interval": p.CheckInterval,
		"readiness-health-check-type": p.ReadinessType, "readiness-health-check-http-endpoint": p.ReadinessEndpoint,
		"readiness-health-check-invocation-timeout": p.ReadinessTimeout, "readiness-health-check-interval": p.ReadinessInterval,
	})
	if command := p.command(); command != nil {
		all["command"] = text(*command)
	}
	return all
}

func (d *manifestDiff) add(path string, value any) {
	*d = append(*d, object{"op": "add", "path": path, "value": value})
}

// compare adds the differences of the fields in wanted, where nil removes one.
func (d *manifestDiff) compare(path string, now, wanted object) {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(wanted)), func(key string) bool { return reflect.DeepEqual(now[key], wanted[key]) })
	for _, key := range keys {
		// cf doesn't find escaped paths. With --redact-env, it needs an object at each path that ends
		// in env, and doesn't hide the old value of one. So it gets the parent, without that.
		if _, nested := wanted[key].(object); !nested &&
			(strings.HasSuffix(key, "env") || strings.ContainsAny(key, "/~") || strings.Trim(key, ".") == "") {
			d.add(path, wanted)
			return
		}
	}
	for _, key := range keys {
		at, was, value := path+"/"+key, now[key], wanted[key]
		switch fields, nested := value.(object); {
		case nested:
			old, _ := was.(object)
			d.compare(at, old, fields)
		case was == nil:
			d.add(at, value)
		case value == nil:
			*d = append(*d, object{"op": "remove", "path": at, "was": was})
		default:
			*d = append(*d, object{"op": "replace", "path": at, "was": was, "value": value})
		}
	}
}

// toObject returns a copy of m with values in place of pointers, or nil for nil.
func toObject[T any](m map[string]T) object {
	if m == nil {
		return nil
	}
	out := object{}
	for key, value := range m {
		out[key] = nil
		if v := reflect.Indirect(reflect.ValueOf(value)); v.IsValid() {
			out[key] = v.Interface()
		}
	}
	return out
}

// setFields is toObject for the fields that don't have the zero value of their type.
func setFields(all object) object {
	maps.DeleteFunc(all, func(_ string, v any) bool { return reflect.ValueOf(v).IsZero() })
	return toObject(all)
}
