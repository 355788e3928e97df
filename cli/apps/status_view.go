package apps

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// A statusView prints the status of an app.
type statusView struct {
	detailed bool
	env      bool // show the values of environment variables
}

func (v statusView) write(w *cmdutil.Screen, s app.Status, now time.Time) {
	v.header(w, s, now)
	io.WriteString(w, "\n")
	switch {
	case len(s.Instances) == 0:
		io.WriteString(w, "No instances.\n")
	case v.detailed:
		for i, in := range s.Instances {
			if i > 0 {
				io.WriteString(w, "\n")
			}
			cmdutil.WriteInstance(w, in, now)
		}
	default:
		cmdutil.InstanceTable(s.Instances, now).Write(w)
	}
}

// header prints the app's settings.
func (v statusView) header(w *cmdutil.Screen, s app.Status, now time.Time) {
	a := s.App
	fmt.Fprintln(w, w.Paint(cmdutil.Bold, a.Name))
	var t cmdutil.Table
	line := func(name string, value any) { t.Row("", name, value) }
	line("Image", a.Image)
	up := instancesField(s, " running")
	switch {
	case a.Stopped:
		up.Text += fmt.Sprintf(", %d when started", a.Instances)
	case a.DisabledBy != "":
		up.Text += fmt.Sprintf(", %d when %s is enabled again", a.Instances, a.DisabledBy)
	}
	if a.Global {
		up.Text += ", one on each cell"
	}
	line("Instances", up)
	if a.Revision > 1 || a.Rollout != nil {
		line("Revision", a.Revision)
	}
	if a.Rollout != nil {
		line("Change", rolloutField(s, now))
	}
	line("Memory", cmdutil.LimitText(a.MemoryMB))
	line("Disk", cmdutil.LimitText(a.DiskMB))
	line("CPU weight", a.CPUWeight)
	if a.CPUMilli > 0 {
		line("CPU reserved", app.CoresText(a.CPUMilli))
	}
	if a.PlacementRules.HasAny() {
		line("Rules", cmdutil.RulesText(a.PlacementRules))
	}
	line("Ports", portsText(s))
	line("Check", checkText(a.Check))
	if a.Startup != nil {
		line("Startup", checkText(*a.Startup))
	}
	if a.Readiness != nil || a.ImageCheck != nil {
		line("Readiness", readinessText(a))
	}
	if len(a.Command) > 0 {
		line("Command", app.CommandText(a.Command))
	}
	if len(a.Args) > 0 {
		line("Arguments", app.CommandText(a.Args))
	}
	if a.Dir != "" {
		line("Working dir", a.Dir)
	}
	if a.User != "" {
		line("User", a.User)
	}
	addLines(&t, "Routes", routeLines(s), cmdutil.Cyan)
	if !a.Access.IsZero() {
		line("Access", a.Access.String())
	}
	if len(a.Aliases) > 0 {
		line("Aliases", strings.Join(a.Aliases, ", "))
	}
	if len(a.Addresses) > 0 {
		line("Addresses", strings.Join(a.Addresses, ", "))
	}
	if len(a.Networks) > 0 {
		line("Networks", strings.Join(a.Networks, ", "))
	}
	if a.Isolated {
		line("Isolated", "it only reaches apps in its networks")
	}
	if a.NoEgress {
		line("Egress", "none")
	}
	if len(a.Clients) > 0 {
		line("Clients", strings.Join(a.Clients, ", "))
	}
	if lines := optionLines(s.App.Routes); len(lines) > 0 {
		addLines(&t, "Options", lines, "")
	}
	addLines(&t, "TCP routes", portAddressLines(app.TCP, s.PortAddresses), cmdutil.Cyan)
	addLines(&t, "UDP routes", portAddressLines(app.UDP, s.PortAddresses), cmdutil.Cyan)
	addLines(&t, "Volumes", cmdutil.Lines(slices.Concat(a.Volumes, a.ImplicitVolumes())), cmdutil.Plain)
	addLines(&t, "Secrets", cmdutil.Lines(a.Secrets), cmdutil.Plain)
	addLines(&t, "Services", cmdutil.Lines(a.Services), cmdutil.Plain)
	addLines(&t, "Config files", cmdutil.Lines(a.ConfigFiles), cmdutil.Plain)
	if a.Privileged {
		line("Privileged", cmdutil.Styled("yes: it has full access to its cell", cmdutil.Yellow))
	}
	if a.HostNetwork {
		line("Network", "that of its cell")
	}
	if a.NetworkOf != "" {
		line("Network", "that of "+a.NetworkOwner())
	}
	if len(a.Devices) > 0 {
		line("Devices", strings.Join(a.Devices, ", "))
	}
	addLines(&t, "Env", v.envLines(a), cmdutil.Plain)
	if !a.CreatedAt.IsZero() {
		line("Created", a.CreatedAt.Local().Format(time.DateTime))
	}
	t.Write(w)
}

// rolloutField describes the progress of the last rollout.
func rolloutField(s app.Status, now time.Time) cmdutil.Field {
	r := s.App.Rollout
	text := fmt.Sprintf("%s: revision %d → %d", r.State, r.From, r.To)
	switch r.State {
	case app.RolloutRunning:
		text += fmt.Sprintf(" (%s), %d of %d updated", strategyText(s.App), runningRevision(s, r.To), s.App.DesiredInstances())
		if !r.StartedAt.IsZero() {
			text += " in " + app.AgeText(now.Sub(r.StartedAt))
		}
		return cmdutil.Styled(text, cmdutil.Yellow)
	case app.RolloutPaused:
		return cmdutil.Styled(text+", the canary is waiting for 'update --promote' or 'rollback'", cmdutil.Yellow)
	case app.RolloutFailed:
		return cmdutil.Styled(fmt.Sprintf("%s, rolled back to %d: %s", text, s.App.Revision, r.Reason), cmdutil.Red)
	}
	if !r.EndedAt.IsZero() {
		text += ", " + r.EndedAt.Local().Format(time.DateTime)
	}
	return cmdutil.Styled(text, cmdutil.Plain)
}

// addLines adds one row per line. Only the first has the name.
func addLines(t *cmdutil.Table, name string, lines []string, as cmdutil.Style) {
	for i, l := range lines {
		if i > 0 {
			name = ""
		}
		t.Row("", name, cmdutil.Styled(l, as))
	}
}

// envLines lists the environment variables by name.
func (v statusView) envLines(a app.App) []string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		value := app.HiddenValue
		if v.env {
			value = strconv.Quote(a.Env[name])
		}
		lines = append(lines, name+"="+value)
	}
	return lines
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

// routeLines lists the URLs, each with its port if it isn't the primary one.
func routeLines(s app.Status) []string {
	if len(s.URLs) == 0 {
		return []string{"none"}
	}
	lines := slices.Clone(s.URLs)
	if len(s.App.Routes) == len(s.URLs) {
		for i, r := range s.App.Routes {
			if r.Port != 0 {
				lines[i] += fmt.Sprintf(" => %d", r.Port)
			}
		}
	}
	return lines
}

// portAddressLines lists the addresses of a protocol's routes, each with its port and problem.
func portAddressLines(protocol app.Transport, all []app.PortAddress) []string {
	var lines []string
	for _, r := range all {
		if r.Protocol != protocol {
			continue
		}
		line := r.Address
		if r.Port != 0 {
			line += fmt.Sprintf(" => %d", r.Port)
		}
		if r.Problem != "" {
			line += ": not open: " + r.Problem
		}
		lines = append(lines, line)
	}
	return lines
}

// portsText lists the ports of the app. If it uses the ports of its image, they are
// known from a running instance.
func portsText(s app.Status) string {
	ports := s.App.Ports
	if len(ports) == 0 {
		i := slices.IndexFunc(s.Instances, func(in app.Instance) bool { return len(in.Ports) > 0 })
		if i < 0 {
			return "the image's"
		}
		for _, p := range s.Instances[i].Ports {
			ports = append(ports, p.Container)
		}
	}
	texts := make([]string, len(ports))
	for i, p := range ports {
		texts[i] = strconv.Itoa(p)
	}
	return strings.Join(texts, ", ")
}

// readinessText describes what decides whether a healthy instance gets requests.
func readinessText(a app.App) string {
	c := a.ReadinessCheck()
	switch {
	case c == nil && a.ImageCheck != nil:
		return "none; the HEALTHCHECK of the image is turned off"
	case c == nil:
		return "none"
	case a.Readiness == nil || a.Readiness.Type == app.CheckImage:
		return "the image's HEALTHCHECK: " + checkText(*c)
	}
	return checkText(*c)
}

func checkText(c app.Check) string {
	port := "the primary port"
	if c.Port != 0 {
		port = fmt.Sprintf("port %d", c.Port)
	}
	var text string
	switch c.Type {
	case app.CheckNone:
		return "none"
	case app.CheckHTTP:
		text = fmt.Sprintf("GET %s at %s", c.Path, port)
		if c.HTTPS {
			text += " by HTTPS"
		}
		if c.Host != "" {
			text += " for " + c.Host
		}
	case app.CheckCommand:
		text = fmt.Sprintf("command %q", c.Command)
		if len(c.Exec) > 0 {
			text = fmt.Sprintf("program %q", app.CommandText(c.Exec))
		}
	case app.CheckImage:
		text = "the image's"
	default:
		text = "connect to " + port
	}
	if c.Timeout != 0 {
		text += ", timeout " + c.Timeout.String()
	}
	if c.Interval != 0 {
		text += ", every " + c.Interval.String()
	}
	if c.Failures != 0 {
		text += fmt.Sprintf(", fails after %d in a row", c.Failures)
	}
	if c.StatusCodes != "" {
		text += ", accepts " + c.StatusCodes
	}
	return text
}
