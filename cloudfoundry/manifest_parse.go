package cloudfoundry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/apply/yaml"
	"lattice/internal/lazy"
)

// Limits of a manifest.
const (
	maxManifestApps     = 100 // so that it doesn't hold up the changes of other users for long
	maxManifestWarnings = 30  // which are sent in a header
	maxNamesInWarning   = 10
)

// parseManifest returns the apps of a manifest, and warnings about ignored settings. As in Cloud Foundry, unknown keys
// are not an error: clients pass on whatever a file has.
func parseManifest(data []byte) (apps []manifestApp, warnings []string, err error) {
	docs, err := yaml.Documents(data)
	if err != nil {
		return nil, nil, err
	}

	for _, doc := range docs {
		var file struct {
			Version      string      `json:"version"`
			Applications []yaml.Node `json:"applications"`
		}
		outside, err := yaml.DecodeLoosely(doc, &file)
		switch n := len(apps) + len(file.Applications); {
		case err != nil:
			return nil, nil, err
		case cmp.Or(file.Version, "1") != "1":
			return nil, nil, unprocessable("Unsupported manifest schema version. Currently supported versions: [1].")
		case n > maxManifestApps:
			return nil, nil, app.Invalid("too many applications in the manifest (%d): split it into files of at most %d", n, maxManifestApps)
		}

		if outside = withoutTemplates(doc, outside); len(outside) > 0 {
			warnings = append(warnings, fmt.Sprintf("Settings outside of the list of applications are ignored: %s. "+
				"Move them into each application, or share them with a YAML anchor.", someNames(outside)))
		}

		for _, n := range file.Applications {
			m, ignored, err := parseManifestApp(&n)
			if err != nil {
				return nil, nil, err
			}
			for _, text := range ignored {
				warnings = append(warnings, fmt.Sprintf("For application '%.100s': %s", m.Name, text))
			}
			apps = append(apps, m)
		}
	}
	if len(apps) == 0 {
		return nil, nil, app.Invalid("the manifest has no applications")
	}
	if more := len(warnings) - maxManifestWarnings; more > 0 {
		warnings = append(warnings[:maxManifestWarnings], fmt.Sprintf("The manifest has %d more warnings.", more))
	}
	return apps, warnings, nil
}

// withoutTemplates returns the keys at the top of a manifest that aren't just there for aliases to refer to.
func withoutTemplates(doc *yaml.Node, keys []string) []string {
	anchored := map[string]bool{}
	for _, f := range yaml.Fields(doc) {
		anchored[f.Key.Value] = f.Value.Anchor != ""
	}
	return slices.DeleteFunc(keys, func(key string) bool { return anchored[key] })
}

// someNames lists the first few of a user's names.
func someNames(all []string) string {
	all = slices.Compact(slices.Sorted(slices.Values(all)))
	var shown []string
	for _, name := range all[:min(len(all), maxNamesInWarning)] {
		shown = append(shown, fmt.Sprintf("%.60s", name))
	}
	if len(all) > len(shown) {
		shown = append(shown, "…")
	}
	return strings.Join(shown, ", ")
}

// parseManifestApp returns an app without the settings that are ignored, and sentences about these.
func parseManifestApp(n *yaml.Node) (m manifestApp, ignored []string, err error) {
	m, unknown, err := decodeManifestApp(n)

	var named struct {
		Name string `json:"name"`
	}
	_ = yaml.DecodeKnown(n, &named) // err has the same error, or an earlier one
	switch {
	case named.Name == "":
		if err != nil {
			return m, nil, err
		}
		return m, nil, app.Invalid("line %d: an application has no name", n.Line)
	case err != nil: // omit the line number, which doesn't match the user's file: cf regenerates the YAML
		_, problem, _ := strings.Cut(err.Error(), ": ")
		return m, nil, unprocessable("For application '%.100s': %s", named.Name, problem)
	}

	if len(unknown) > 0 {
		ignored = []string{"These settings are not supported, and are ignored: " + someNames(unknown) + "."}
	}
	ignored = slices.Concat(ignored, m.tidyBuild(), m.tidyRoutes(), m.manifestProcess.tidy())
	for i := range m.Processes {
		ignored = append(ignored, m.Processes[i].tidy()...)
	}
	return m, append(ignored, m.withoutEffect()...), nil
}

// decodeManifestApp decodes an application of a manifest, and returns the names of its unknown settings.
func decodeManifestApp(n *yaml.Node) (m manifestApp, unknown []string, err error) {
	var in struct {
		manifestApp
		Env  map[string]yaml.Node `json:"env"`
		Path yaml.Node            `json:"path"` // for the client
		Type yaml.Node            `json:"type"` // only processes have one
	}

	unknown, err = yaml.DecodeLoosely(n, &in)
	m = in.manifestApp
	if err != nil {
		return m, nil, err
	}
	if m.Env, err = manifestEnv(in.Env); err != nil {
		return m, nil, err
	}
	if slices.ContainsFunc(m.processes(), func(p manifestProcess) bool { return len(p.Command.Content) > 0 }) {
		return m, nil, app.Invalid("line %d: command must be a string", n.Line)
	}

	if in.Type.Value != "" {
		unknown = append(unknown, "type")
	}
	return m, unknown, nil
}

// manifestEnv returns variables as text: null is empty, and lists and mappings are JSON.
func manifestEnv(in map[string]yaml.Node) (map[string]*string, error) {
	if in == nil {
		return nil, nil
	}

	env := map[string]*string{}
	for name, n := range in {
		switch {
		case yaml.IsNull(&n):
			env[name] = new("")
		case yaml.IsScalar(&n):
			env[name] = &n.Value
		default:
			data, err := yaml.ToJSON(&n)
			if err != nil {
				return nil, app.Invalid("line %d: the variable %.100s must be a string: put it in quotes", n.Line, name)
			}
			env[name] = new(string(data))
		}
	}

	return env, nil
}

// tidyBuild removes the buildpacks that other settings override.
func (m *manifestApp) tidyBuild() (ignored []string) {
	switch {
	case m.Docker != nil && (m.Buildpack != "" || len(m.Buildpacks) > 0):
		m.Buildpack = ""
		m.Buildpacks = nil
		return []string{"Buildpacks are ignored, because it has a Docker image."}
	case m.Buildpack != "" && m.Buildpacks != nil:
		m.Buildpack = ""
		return []string{"The setting buildpack is ignored, because it also has buildpacks."}
	}
	return nil
}

// tidy replaces the settings of a process that can't apply as they are.
func (p *manifestProcess) tidy() (ignored []string) {
	if mb, _ := megabytes(p.Memory); mb > 0 && mb < app.MinMemoryMB {
		p.Memory = fmt.Sprint(app.MinMemoryMB, "M")
		ignored = append(ignored, fmt.Sprintf("The memory is raised from %dM to %s, which a container needs to start.", mb, p.Memory))
	}

	for _, check := range []struct {
		name           string
		kind, endpoint *string
	}{{"health-check", &p.CheckType, &p.CheckEndpoint}, {"readiness-health-check", &p.ReadinessType, &p.ReadinessEndpoint}} {
		if *check.kind == "none" { // its former name
			*check.kind = "process"
		}
		if *check.endpoint != "" && (*check.kind == "port" || *check.kind == "process") {
			*check.endpoint = ""
			ignored = append(ignored, fmt.Sprintf("The setting %s-http-endpoint is ignored, because the type isn't http.", check.name))
		}
	}

	return ignored
}

// withoutEffect describes the settings of features and services that change nothing here.
func (m manifestApp) withoutEffect() (ignored []string) {
	var features, withParameters, unknown []string
	for _, name := range slices.Sorted(maps.Keys(m.Features)) {
		if name != "ssh" && m.Features[name] != (name == "revisions") {
			features = append(features, name)
		}
	}

	for _, n := range m.Services {
		var s manifestService
		more, _ := yaml.DecodeLoosely(&n, &s) // a name has none, and planBindings reports errors
		unknown = append(unknown, more...)
		if len(s.Parameters) > 0 {
			withParameters = append(withParameters, s.Name)
		}
	}

	if features != nil {
		ignored = append(ignored, "These features can't be changed, and stay as they are: "+someNames(features)+".")
	}
	if withParameters != nil {
		ignored = append(ignored, "The parameters of these services are ignored, because they are for service brokers: "+
			someNames(withParameters)+".")
	}
	if unknown != nil {
		ignored = append(ignored, "These settings of services are not supported, and are ignored: "+someNames(unknown)+".")
	}
	return ignored
}

var sizeSyntax = lazy.Regexp(`^(\d{1,15}(?:\.\d+)?) ?(?:([KMGT])I?B?|B)$`)

// parseBytes parses a size such as 512M, 1.5GB or 16KiB. All units are powers of 1024.
func parseBytes(text string) (int64, error) {
	if m := sizeSyntax().FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text))); m != nil {
		n, _ := strconv.ParseFloat(m[1], 64) // it has matched
		n *= float64(int64(1) << (10 * strings.Index("BKMGT", cmp.Or(m[2], "B"))))
		if n < 1<<60 {
			return int64(n), nil
		}
	}
	return 0, unprocessable("%.100q is not a size: use a number with a unit, such as 512M or 1G", text)
}

// megabytes is parseBytes in MiB. Only a size of zero gives 0, which means no limit.
func megabytes(text string) (int, error) {
	n, err := parseBytes(text)
	return int(max(n>>20, min(n, 1))), err
}
