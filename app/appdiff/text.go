package appdiff

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
)

// A Setting is a field of an app in human-readable form.
type Setting struct {
	Label string   `json:"label"` // such as Memory
	Lines []string `json:"lines"` // the value as text; never empty
}

// Settings returns the app's main settings and all settings with non-default values, in the order of Fields. Secrets
// and the environment are omitted.
func Settings(s app.Status) (all []Setting) {
	add := func(label string, lines []string) {
		if len(lines) > 0 {
			all = append(all, Setting{label, lines})
		}
	}

	s.App = redact.HideSecrets(s.App.WithDefaults())
	defaults := app.App{}.WithDefaults()
	for _, f := range Fields() {
		switch {
		case f.Label == "":
		case f.Name == "PortRoutes":
			add("TCP routes", portAddressLines(s, app.TCP))
			add("UDP routes", portAddressLines(s, app.UDP))
		case f.Name == "Routes":
			add(f.Label, liveRoutes(s))
			add("Options", optionLines(s.App.Routes))
		case f.live != nil:
			add(f.Label, f.live(s))
		case !f.always && equalValues(f.values(&s.App), f.values(&defaults)):
		case reflect.Indirect(f.Value(&s.App)).Kind() == reflect.Bool:
			text := map[bool]string{true: "yes: " + f.note, false: "no"}[reflect.Indirect(f.Value(&s.App)).Bool()]
			add(f.Label, []string{strings.TrimSuffix(text, ": ")})
		case isStructList(f.Value(&s.App)):
			add(f.Label, items(f.Value(&s.App)))
		default:
			add(f.Label, []string{f.format(s.App)})
		}
	}

	var byHand []string
	for _, c := range ByHand(s.App) {
		byHand = append(byHand, c.What)
	}
	add("Set by hand", byHand)
	return all
}

// format returns the value of f in one line. The secrets of a must be hidden already.
func (f Field) format(a app.App) string {
	v := f.Value(&a)
	text := ""
	switch {
	case f.text != nil:
		text = f.text(a)
	case v.IsZero() && (f.Zero != "" || v.Kind() == reflect.Pointer):
	case f.Unit == MiB:
		text = human.ExactSize(v.Int())
	case f.Unit == Millicores:
		text = human.Cores(int(v.Int()))
	case isStructList(v) || f.Name == "Tmpfs": // their items may contain commas
		text = strings.Join(items(v), "; ")
	case v.Kind() == reflect.Slice || v.Kind() == reflect.Map:
		text = strings.Join(items(v), ", ")
	default:
		text = fmt.Sprint(reflect.Indirect(v).Interface())
	}

	return cmp.Or(text, f.Zero, "none")
}

func isStructList(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct
}

// items returns the elements of a slice, or the entries of a map as KEY=VALUE, sorted.
func items(v reflect.Value) (all []string) {
	for key, item := range v.Seq2() {
		text := fmt.Sprint(item.Interface())
		if v.Kind() == reflect.Map {
			text = key.String() + "=" + text
		}
		all = append(all, text)
	}

	if v.Kind() == reflect.Map {
		slices.Sort(all)
	}
	return all
}

func instancesText(a app.App) string {
	if a.Global {
		return "one on each cell"
	}
	return strconv.Itoa(a.Instances)
}

// Values of app.Change.What that other packages look for.
const (
	LabelMemory      = "Memory"
	LabelRestart     = "Restart"
	LabelAppliedFrom = "Applied from"
	labelVariable    = "Env " // followed by its name
)

// VariableOf returns the name of the environment variable that c changes, or false if it changes something else.
func VariableOf(c app.Change) (name string, ok bool) { return strings.CutPrefix(c.What, labelVariable) }

func envParts(a app.App) (all []part) {
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		all = append(all, part{labelVariable + name, a.Env[name], a.Env[name]})
	}
	return all
}

func secretParts(a app.App) (all []part) {
	for _, name := range slices.Sorted(maps.Keys(a.SecretVersions)) {
		all = append(all, part{secretLabel(name), a.SecretVersions[name], app.HiddenValue})
	}
	return all
}

func secretLabel(name string) string {
	if service, ok := app.SecretService(name); ok {
		return "Service " + service
	}
	return "Secret " + name
}

func configFileParts(a app.App) (all []part) {
	for _, f := range a.ConfigFiles {
		all = append(all, part{"Config file " + f.Path, f, "content " + human.ShortDigest(f.Digest) + strings.TrimPrefix(f.String(), f.Path)})
	}
	return all
}

// volumeParts separates the mounts from the files that the volumes start with.
func volumeParts(a app.App) (all []part) {
	var mounts []app.Volume
	for _, v := range a.Volumes {
		if v.Files != "" {
			all = append(all, part{"Files of volume " + v.Source, v.Files, "content " + human.ShortDigest(v.Files)})
		}
		if v.IsGranted() {
			all = append(all, part{"Grant for " + v.Path, fmt.Sprint(v.Grant), fmt.Sprintf("user %d, %.8s", v.Grant.UID, v.Grant.Proof)})
		}
		if v.KeepMounted {
			all = append(all, part{"Mount at " + v.Path, true, "is never copied"})
		}
		v.KeepMounted = false
		v.Files = ""
		v.Grant = app.Grant{}
		mounts = append(mounts, v)
	}

	return append(all, listPart("Volumes", mounts))
}

func portRouteParts(a app.App) []part {
	return []part{listPart("TCP routes", a.PortRoutesOf(app.TCP)), listPart("UDP routes", a.PortRoutesOf(app.UDP))}
}

func listPart(label string, list any) part {
	return part{label, list, strings.Join(items(reflect.ValueOf(list)), "; ")}
}

func hidden(app.Status) []string { return nil }

func liveNetwork(s app.Status) []string {
	if s.App.NoNetwork {
		return []string{"none"}
	}
	return nil
}

// liveVolumes lists the mounts, and the cells that have their host paths.
func liveVolumes(s app.Status) []string {
	lines := items(reflect.ValueOf(slices.Concat(s.App.Volumes, s.App.ImplicitVolumes())))
	for _, v := range s.App.Volumes {
		if line := v.Source + " replaces the " + v.ComposeName; app.IsConversionName(v.ComposeName) && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	for _, h := range s.HostPaths {
		line := h.Path + " is on cell " + h.Cell
		if h.Shared {
			line = h.Path + " is on shared storage"
		}
		lines = append(lines, line)
	}
	return slices.Compact(lines)
}

// liveRoutes lists the URLs, adding the port for routes that don't use the primary port.
func liveRoutes(s app.Status) []string {
	if len(s.URLs) == 0 {
		return []string{"none"}
	}

	lines := slices.Clone(s.URLs)
	for i, text := range s.URLs {
		r := routeAt(s.App.Routes, text)
		if r.Port != 0 && len(s.App.Routes) == len(s.URLs) {
			lines[i] += fmt.Sprintf(" => %d", r.Port)
		}
	}
	return lines
}

// routeAt returns the route with a URL, or the zero value.
func routeAt(routes []app.Route, text string) (found app.Route) {
	u, err := url.Parse(text)
	if err != nil {
		return found
	}

	label, _, _ := strings.Cut(u.Hostname(), ".")
	for _, r := range routes {
		isMatch := r.Host == u.Hostname() || (r.Host == label && found.Host == "")
		if isMatch && strings.TrimRight(r.Path, "/") == u.Path {
			found = r
		}
	}
	return found
}

// portAddressLines lists the addresses of a protocol's routes, each with its port, options and problem.
func portAddressLines(s app.Status, protocol app.Transport) (lines []string) {
	for i, r := range s.PortAddresses {
		if r.Protocol != protocol {
			continue
		}

		line := r.Address
		if r.Port != 0 {
			line += fmt.Sprintf(" => %d", r.Port)
		}
		if routes := s.App.OpenPortRoutes(); len(routes) == len(s.PortAddresses) && len(routes[i].Options()) > 0 {
			line += " (" + strings.Join(routes[i].Options(), ", ") + ")"
		}
		if r.Problem != "" {
			line += ": not open: " + r.Problem
		} else if r.Warning != "" {
			line += ": " + r.Warning
		}
		lines = append(lines, line)
	}

	return lines
}

// livePorts lists the app's ports. The ports declared by the image are taken from a running instance.
func livePorts(s app.Status) []string {
	ports := s.App.Ports
	if i := slices.IndexFunc(s.Instances, func(in app.Instance) bool { return len(in.Ports) > 0 }); i >= 0 && len(ports) == 0 {
		for _, p := range s.Instances[i].Ports {
			ports = append(ports, p.Container)
		}
	}
	return []string{cmp.Or(strings.Join(items(reflect.ValueOf(ports)), ", "), "the image's")}
}

// liveReadiness describes the check that decides whether a healthy instance gets requests.
func liveReadiness(s app.Status) []string {
	switch a, c := s.App, s.App.ReadinessCheck(); {
	case a.Readiness == nil && c == nil:
		return nil
	case c == nil && a.ImageCheck != nil:
		return []string{"none; the HEALTHCHECK of the image is turned off"}
	case c == nil:
		return []string{"none"}
	case a.Readiness == nil || a.Readiness.Type == app.CheckImage:
		return []string{"the image's HEALTHCHECK: " + c.String()}
	default:
		return []string{c.String()}
	}
}

// optionLines lists the options of all routes that have any.
func optionLines(routes []app.Route) []string {
	var lines []string
	for _, r := range routes {
		if options := r.Options.KeyValues(); len(options) > 0 {
			lines = append(lines, r.Host+r.Path+": "+strings.Join(options, ", "))
		}
	}
	return lines
}

// liveFollow describes the settings and the status of an app's automatic updates.
func liveFollow(s app.Status) []string {
	f := s.App.Follows()
	a := &s.App
	state := s.App.Following
	if !f.IsOn() {
		return slices.DeleteFunc([]string{f.Tags}, func(line string) bool { return line == "" })
	}

	lines := []string{f.String()}
	if !a.Follow.IsOn() {
		lines[0] += ", like its project"
	}
	if f.By != "" {
		lines[0] += "; set up by " + f.By
	}

	switch obstacle := a.FollowObstacle(f); {
	case !a.HasTag():
		lines = append(lines, "its image has no tag that could move")
	case state.Available.Digest != "":
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%s is available: %s", state.Available, state.Held), ": "))
	case obstacle != "":
		lines = append(lines, "new versions are only reported, because "+obstacle)
	}

	if state.Skipped != "" {
		lines = append(lines, state.Skipped)
	}
	if n := len(state.Rejected); n > 0 {
		lines = append(lines, fmt.Sprintf("%s was rolled back, and isn't tried again", state.Rejected[n-1]))
	}
	if state.Error != "" {
		lines = append(lines, "failing: "+state.Error)
	}
	return lines
}

// liveSleepAfter returns the app's setting, or else the setting that the instances inherit from the project.
func liveSleepAfter(s app.Status) []string {
	if s.App.SleepAfter != 0 {
		return []string{s.App.SleepAfter.String()}
	}
	for _, in := range s.Instances {
		if in.Sleep != nil && in.Sleep.After != 0 {
			return []string{in.Sleep.After.String() + ", as set by its project"}
		}
	}
	return nil
}

func volumeSettingsText(a app.App) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(a.VolumeSettings)) {
		all = append(all, strings.Replace(name, app.AllVolumes, "all", 1)+": "+a.VolumeSettings[name].String())
	}
	return strings.Join(all, "; ")
}
