package apps

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// A difference is one setting in which two specs of an app differ.
type difference struct {
	What string `json:"what"`
	From string `json:"from"`
	To   string `json:"to"`
}

// diffApps returns the differences between two specs. It never contains values of
// environment variables.
func diffApps(from, to app.App) []difference {
	var list []difference
	add := func(what, a, b string) {
		if a != b {
			list = append(list, difference{what, a, b})
		}
	}
	before, after := specFields(from), specFields(to)
	for i, b := range after {
		add(b.What, before[i].To, b.To)
	}
	if from.AppliedFrom != "" { // else it is remembered with the next change
		add("Applied from", from.AppliedFrom, to.AppliedFrom)
	}
	if a, b := cmdutil.RoutesText(from), cmdutil.RoutesText(to); a == b && !reflect.DeepEqual(from.Routes, to.Routes) {
		add("Routes", a, b+" (secrets changed)")
	}
	if a, b := from.Access.String(), to.Access.String(); a == b && !slices.Equal(from.Access.BasicAuth, to.Access.BasicAuth) {
		add("Access", a, b+" (passwords changed)")
	}
	for _, name := range slices.Sorted(maps.Keys(from.SecretVersions)) {
		if now, ok := to.SecretVersions[name]; ok && now != from.SecretVersions[name] {
			what := "Secret " + name
			if service, ok := app.SecretService(name); ok {
				what = "Service " + service
			}
			add(what, app.HiddenValue, "another value")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(union(from.Env, to.Env))) {
		a, had := from.Env[name]
		b, has := to.Env[name]
		switch {
		case !had:
			add("Env "+name, "none", app.HiddenValue)
		case !has:
			add("Env "+name, app.HiddenValue, "none")
		case a != b:
			add("Env "+name, app.HiddenValue, "another value") // also in JSON, so it stays
		}
	}
	had, has := fileTexts(from), fileTexts(to)
	for _, what := range slices.Sorted(maps.Keys(union(had, has))) {
		add(what, cmdutil.OrText(had[what], "none"), cmdutil.OrText(has[what], "none"))
	}
	return list
}

// fileTexts describes the contents of config files, and what volumes start with.
func fileTexts(a app.App) map[string]string {
	texts := map[string]string{}
	for _, f := range a.ConfigFiles {
		path := f.Path
		f.Path = ""
		texts["Config file "+path] = "content " + app.ShortDigest(f.Digest) + f.String()
	}
	for _, v := range a.Volumes {
		if v.Files != "" {
			texts["Files of volume "+v.Source] = "content " + app.ShortDigest(v.Files)
		}
	}
	return texts
}

// specFields returns all settings except the environment as text.
func specFields(a app.App) []difference {
	return []difference{
		{What: "Image", To: a.Image},
		{What: "Command", To: cmdutil.OrText(app.CommandText(a.Command), "the image's")},
		{What: "Arguments", To: cmdutil.OrText(app.CommandText(a.Args), "none")},
		{What: "Working dir", To: cmdutil.OrText(a.Dir, "the image's")},
		{What: "User", To: cmdutil.OrText(a.User, "the image's")},
		{What: "Instances", To: instancesText(a)},
		{What: "Memory", To: cmdutil.LimitText(a.MemoryMB)},
		{What: "Disk", To: cmdutil.LimitText(a.DiskMB)},
		{What: "CPU weight", To: strconv.Itoa(a.CPUWeight)},
		{What: "CPU reserved", To: app.CoresText(a.CPUMilli)},
		{What: "Rules", To: cmdutil.OrText(cmdutil.RulesText(a.PlacementRules), "any cell")},
		{What: "Ports", To: cmdutil.OrText(numbersText(a.Ports), "the image's")},
		{What: "Check", To: optionalCheckText(&a.Check)},
		{What: "Startup check", To: optionalCheckText(a.Startup)},
		{What: "Readiness check", To: optionalCheckText(cmp.Or(a.Readiness, &app.Check{Type: app.CheckImage}))},
		{What: "Routes", To: cmdutil.RoutesText(a)},
		{What: "Access", To: a.Access.String()},
		{What: "TCP routes", To: cmdutil.PortRoutesText(app.TCP, a.PortRoutes)},
		{What: "UDP routes", To: cmdutil.PortRoutesText(app.UDP, a.PortRoutes)},
		{What: "Aliases", To: cmdutil.OrText(strings.Join(a.Aliases, ", "), "none")},
		{What: "Addresses", To: cmdutil.OrText(strings.Join(a.Addresses, ", "), "none")},
		{What: "Clients", To: cmdutil.OrText(strings.Join(a.Clients, ", "), "none")},
		{What: "Networks", To: cmdutil.OrText(strings.Join(a.Networks, ", "), "its project's")},
		{What: "Isolated", To: strconv.FormatBool(a.Isolated)},
		{What: "No egress", To: strconv.FormatBool(a.NoEgress)},
		{What: "Volumes", To: cmdutil.OrText(strings.Join(cmdutil.Lines(a.Volumes), "; "), "none")},
		{What: "Secrets", To: cmdutil.OrText(strings.Join(cmdutil.Lines(a.Secrets), "; "), "none")},
		{What: "Services", To: cmdutil.OrText(strings.Join(cmdutil.Lines(a.Services), "; "), "none")},
		{What: "Privileged", To: strconv.FormatBool(a.Privileged)},
		{What: "Host network", To: strconv.FormatBool(a.HostNetwork)},
		{What: "Network of", To: cmdutil.OrText(a.NetworkOf, "its own")},
		{What: "Devices", To: cmdutil.OrText(strings.Join(a.Devices, ", "), "none")},
		{What: "Extra hosts", To: settingsText(a.ExtraHosts)},
		{What: "Stop signal", To: cmdutil.OrText(a.StopSignal, "the image's")},
		{What: "Shared memory", To: sharedMemoryText(a.ShmMB)},
		{What: "Tmpfs", To: cmdutil.OrText(strings.Join(a.Tmpfs, "; "), "none")},
		{What: "Ulimits", To: settingsText(a.Ulimits)},
		{What: "Read-only", To: strconv.FormatBool(a.ReadOnly)},
		{What: "Sysctls", To: settingsText(a.Sysctls)},
		{What: "Added capabilities", To: cmdutil.OrText(strings.Join(a.CapAdd, ", "), "none")},
		{What: "Dropped capabilities", To: cmdutil.OrText(strings.Join(a.CapDrop, ", "), "none")},
		{What: "AppArmor profile", To: cmdutil.OrText(a.AppArmor, "Lattice's own")},
		{What: "Hostname", To: cmdutil.OrText(a.Hostname, "APP-INDEX")},
		{What: "DNS servers", To: cmdutil.OrText(strings.Join(a.DNS, ", "), "the cell's")},
		{What: "Search domains", To: cmdutil.OrText(strings.Join(a.DNSSearch, ", "), "none")},
		{What: "Added groups", To: cmdutil.OrText(strings.Join(a.GroupAdd, ", "), "none")},
		{What: "Process limit", To: strconv.Itoa(cmp.Or(a.PIDsLimit, app.MaxPIDs))},
		{What: "CPU limit", To: app.CoresText(a.CPULimit)},
		{What: "Network", To: strconv.FormatBool(!a.NoNetwork)},
		{What: "Init process", To: initText(a.Init)},
		{What: "Open input", To: strconv.FormatBool(a.StdinOpen)},
		{What: "Terminal", To: strconv.FormatBool(a.TTY)},
		{What: "Restart", To: a.Restart.String()},
		{What: "Start timeout", To: a.StartTimeout.String()},
		{What: "Stop grace", To: a.StopGrace.String()},
		{What: "Drain timeout", To: drainTimeoutText(a)},
		{What: "Set", To: cmdutil.OrText(a.ApplySet, "none")},
	}
}

func instancesText(a app.App) string {
	if a.Global {
		return "one on each cell"
	}
	return strconv.Itoa(a.Instances)
}

func sharedMemoryText(mb int) string {
	if mb == 0 {
		return "up to the memory limit"
	}
	return strconv.Itoa(mb) + " MiB"
}

func initText(wanted *bool) string {
	if wanted == nil {
		return "unless the image has one"
	}
	return strconv.FormatBool(*wanted)
}

func drainTimeoutText(a app.App) string {
	if a.DrainTimeout == 0 {
		return "by what is open"
	}
	return a.DrainTimeout.String()
}

// settingsText returns a map as NAME=VALUE, sorted.
func settingsText[V any](settings map[string]V) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		texts = append(texts, fmt.Sprintf("%s=%v", name, settings[name]))
	}
	return cmdutil.OrText(strings.Join(texts, ", "), "none")
}

func numbersText(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ", ")
}

// optionalCheckText describes a check; nil means none.
func optionalCheckText(c *app.Check) string {
	if c == nil {
		return "none"
	}
	return checkText(*c)
}

func union(a, b map[string]string) map[string]string {
	all := maps.Clone(a)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, b)
	return all
}

// differencesTable returns a table with one difference per row.
func differencesTable(list []difference) *cmdutil.Table {
	var t cmdutil.Table
	for _, d := range list {
		t.Row("", d.What, d.From+" → "+d.To)
	}
	return &t
}

// differencesText returns all differences in one line.
func differencesText(list []difference) string {
	texts := make([]string, len(list))
	for i, d := range list {
		texts[i] = d.What + ": " + d.From + " → " + d.To
	}
	return strings.Join(texts, "; ")
}
