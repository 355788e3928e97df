package install

import (
	_ "embed" // the units
	"slices"
	"strings"
	"text/template"
)

//go:embed lattice.service.tmpl
var unitTemplate string

//go:embed tunnel.service.tmpl
var tunnelTemplate string

//go:embed firewall_rules.service.tmpl
var rulesTemplate string

// render returns the systemd unit of a template.
func (p Plan) render(unit string) string {
	t := template.Must(template.New("").Parse(unit)) // embedded, and covered by tests
	var b strings.Builder
	err := t.Execute(&b, map[string]any{
		"What": map[string]string{RoleBrain: "brain", RoleCell: "cell", RoleUp: "brain and cell"}[p.Role],
		"Role": p.Role, "Runs": p.Role != RoleBrain, "Binary": Binary, "Config": ConfigFile, "Unit": Unit,
		"DataDir": p.DataDir, "DataDirs": strings.Join(p.dataDirs(), " "), "StopTime": p.StopTimeout,
		"Floating": slices.ContainsFunc(p.Settings, func(s Setting) bool { return s.Key == "floating-address" && s.Value != "" }),
	})
	if err != nil {
		panic(err) // an error in the template, not in its data
	}
	return b.String()
}
