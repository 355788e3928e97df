// Package manifest reads and writes files that describe apps, in two formats: Lattice's own, which has the JSON fields
// of app.App in YAML or JSON, and the format of Diego's Receptor. The package needs no brain, and leaves validation to
// app.App.Validate. Errors never contain values of environment variables.
package manifest

import (
	"cmp"
	"reflect"
	"slices"

	"lattice/app"
	"lattice/apply/yaml"
)

// MaxBytes limits the size of a file.
const MaxBytes = 1 << 20

// A Spec is the description of an app in a file.
type Spec struct {
	App app.App // with defaults; Env only contains variables with a value

	// UnsetEnv lists variables without a value. These variables keep their current value, or are copied from the
	// environment of the user who applies the file.
	UnsetEnv []string

	Stated       []string          // the fields of App that the file mentions; only needed for those with the default value
	RouteOptions *app.RouteOptions // for all routes of App, including the default routes; may be nil
	ImageOnly    bool              // the source is a Dockerfile or for buildpacks, and only describes App.Image and App.Env

	HasInstances bool   // the file sets the number of instances; otherwise the number must not change
	Build        *Build // how to build the image; nil for an existing image
	Pull         Pull
	DependsOn    []Dependency
	Watch        []WatchRule
	Binds        []Bind // App has a volume or config file with a copy of each

	// ImpliedRestart means that a Compose file has no restart policy for the service. Docker wouldn't restart such a
	// service, so commands that wait treat a failure as the end of the service.
	ImpliedRestart bool

	ImpliedPorts bool // App.Ports is a default, which doesn't override ports that were set by hand

	Detached bool // 'compose up' hides the service's output by default
}

// A Dependency is an app of the same files that comes first.
type Dependency struct {
	App       string
	Condition Condition
	Optional  bool // failing to meet the condition is only a warning
	Restart   bool // restart the dependent app when the dependency is restarted or gets new containers
}

// A Condition is the state that an app waits for a dependency to reach. The values are the same as in Compose.
type Condition string

// Conditions of a Dependency.
const (
	Started   Condition = "service_started"
	Healthy   Condition = "service_healthy"
	Completed Condition = "service_completed_successfully"
)

// Parse returns the apps and log drains of a file in Lattice's own format: each document is a single app, or has lists
// under "apps" and "log_drains". Unknown fields are errors, and so are fields that only the brain sets.
func Parse(data []byte) (apps []Spec, drains []app.LogDrain, err error) {
	docs, err := documents(data)
	if err != nil {
		return nil, nil, err
	}

	for _, doc := range docs {
		if yaml.HasField(doc, "apps") || yaml.HasField(doc, "log_drains") {
			var d struct {
				Apps      []yaml.Node    `json:"apps"`
				LogDrains []app.LogDrain `json:"log_drains"`
			}
			if err := yaml.Decode(doc, &d); err != nil {
				return nil, nil, err
			}

			drains = append(drains, d.LogDrains...)
			for i := range d.Apps {
				if apps, err = appendSpec(apps, &d.Apps[i]); err != nil {
					return nil, nil, err
				}
			}
			continue
		}

		if apps, err = appendSpec(apps, doc); err != nil {
			return nil, nil, err
		}
	}
	if len(apps)+len(drains) == 0 {
		return nil, nil, app.Invalid("no app found: add at least a name and an image")
	}
	return apps, drains, checkUnique(apps)
}

func documents(data []byte) ([]*yaml.Node, error) {
	if len(data) > MaxBytes {
		return nil, app.Invalid("it is larger than %d bytes", MaxBytes)
	}
	return yaml.Documents(data)
}

// appendSpec decodes node as an app and appends it.
func appendSpec(all []Spec, node *yaml.Node) ([]Spec, error) {
	s := Spec{App: app.App{Scale: app.Scale{Instances: 1}},
		HasInstances: yaml.HasField(node, "instances")}
	if err := yaml.Decode(node, &s.App, readOnlyFields...); err != nil {
		return nil, err
	}
	if s.App.Name == "" {
		return nil, app.Invalid("line %d: an app has no name: add name: NAME", node.Line)
	}

	for _, key := range readOnlyFields {
		if yaml.HasField(node, key) {
			return nil, app.Invalid("line %d: %s of app %.100q is set by the brain: remove it", node.Line, key, s.App.Name)
		}
	}

	if unused := s.App.UnusedVolumeSettings(); len(unused) > 0 {
		return nil, app.Invalid("line %d: app %.100q has settings for the volume %.100q, which it doesn't mount: "+
			"correct the name, or use %q for all of its volumes", node.Line, s.App.Name, unused[0], app.AllVolumes)
	}
	if f := &s.App.Follow; *f != f.Settings() || f.HostAccess {
		return nil, app.Invalid("line %d: follow of app %.100q can only have tags, window, interval and notify", node.Line, s.App.Name)
	} else if *f != (app.Follow{}) {
		f.Tags = app.FollowTags(cmp.Or(f.Tags, app.FollowTag))
	}

	appType := reflect.TypeFor[app.App]()
	for _, f := range yaml.JSONFields(appType) {
		if yaml.HasField(node, f.Name) {
			s.Stated = append(s.Stated, appType.FieldByIndex(f.Index).Name)
		}
	}

	s.UnsetEnv = nullFields(node, "env")
	for _, name := range s.UnsetEnv {
		delete(s.App.Env, name)
	}

	s.App = s.App.WithDefaults()
	return append(all, s), nil
}

// readOnlyFields are the fields of an app that files can't set.
var readOnlyFields = readOnly()

func readOnly() []string {
	names := []string{
		"set", "applied_from", "data_peers", "process_of", "secret_versions", "image_volumes", "image_platforms", "image_check", "declared",
	}
	for _, f := range yaml.JSONFields(reflect.TypeFor[app.AppStatus]()) {
		names = append(names, f.Name)
	}
	return names
}

func checkUnique(specs []Spec) error {
	seen := map[string]bool{}
	for _, s := range specs {
		if seen[s.App.Name] {
			return app.Invalid("the app %.100q is described twice", s.App.Name)
		}
		seen[s.App.Name] = true
	}
	return nil
}

// nullFields returns the fields without a value in the mapping under key, sorted.
func nullFields(node *yaml.Node, key string) []string {
	var names []string
	for _, f := range yaml.Fields(node) {
		if f.Key.Value != key {
			continue
		}
		for _, v := range yaml.Fields(f.Value) {
			if yaml.IsNull(v.Value) {
				names = append(names, v.Key.Value)
			}
		}
	}

	slices.Sort(names)
	return names
}

// IsCompose reports whether data is a Compose file.
func IsCompose(data []byte) bool {
	docs, err := documents(data)
	return err == nil && slices.ContainsFunc(docs, func(n *yaml.Node) bool {
		return yaml.HasField(n, "services") || yaml.HasField(n, "include")
	})
}
