package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

// listenersText says where an instance listens, and which of the image's ports are closed.
func listenersText(in app.Instance) string {
	var places []string
	open := map[int]bool{}
	for _, l := range in.Listeners {
		text := l.String()
		if l.Process != "" {
			text += " (" + l.Process + ")"
		}
		places = append(places, text)
		open[int(l.Address.Port())] = true
	}

	text := "it listens nowhere"
	if len(places) > 0 {
		text = "it listens on " + strings.Join(places, ", ")
	}

	var closed []string
	for _, p := range in.Ports {
		if !open[p.Container] {
			closed = append(closed, strconv.Itoa(p.Container))
		}
	}

	if len(closed) > 0 && len(places) > 0 {
		text += ", not on " + strings.Join(closed, ", ")
	}
	return text
}

// A hostVariable is an environment variable by which a program can be told where to listen.
type hostVariable struct {
	process string // beginning of its name
	setting string
}

var hostVariables = []hostVariable{
	{"next-server", "HOSTNAME=0.0.0.0"},
	{"uvicorn", "UVICORN_HOST=0.0.0.0"},
	{"flask", "FLASK_RUN_HOST=0.0.0.0"},
	{"ollama", "OLLAMA_HOST=0.0.0.0"},
	{"puma", "BINDING=0.0.0.0"},
	{"ruby", "BINDING=0.0.0.0"},
	{"", "HOST=0.0.0.0"},
}

// ClosedPorts suggests changes that would make an instance reachable on ports that have no listener. program is the
// name of the command line program.
func ClosedPorts(program string, a app.App, in app.Instance) []Suggestion {
	var next []Suggestion
	for _, c := range in.ClosedPorts {
		next = append(next, openPort(program, a, in, c)...)
	}
	return slices.Compact(next)
}

func openPort(program string, a app.App, in app.Instance, c app.ClosedPort) []Suggestion {
	l := c.Instead
	switch {
	case c.WasOpen():
		return []Suggestion{{fmt.Sprintf("%s restart %s -i %d", program, a.Name, in.Index), "starts its server again"}}
	case l == app.Listener{}:
		return nil // the log may say why
	case l.Socket != "":
		return []Suggestion{
			{fmt.Sprintf("have %s listen on TCP port %d", cmp.Or(l.Process, "it"), c.Port), "other containers can't use a Unix socket"},
		}
	}

	var flags, effects []string
	if port := int(l.Address.Port()); port != c.Port {
		flags = append(flags, portFlags(a, c.Port, port)...)
		effects = append(effects, fmt.Sprintf("uses port %d instead of %d", port, c.Port))
	}
	if !l.IsPublic() || len(flags) == 0 {
		i := slices.IndexFunc(hostVariables, func(v hostVariable) bool { return strings.HasPrefix(l.Process, v.process) })
		flags = append(flags, "-e "+hostVariables[i].setting)
		effects = append(effects,
			"makes it listen on all addresses if it reads this variable; otherwise set an option such as --host or --bind to 0.0.0.0")
	}
	return []Suggestion{{program + " update " + a.Name + " " + strings.Join(flags, " "), strings.Join(effects, ", and ")}}
}

// portFlags returns the flags that change every use of a port in an app's settings.
func portFlags(a app.App, old, now int) (flags []string) {
	for _, r := range a.Routes {
		if r.Port == old {
			flags = append(flags, fmt.Sprintf("--add-route %s%s:%d", r.Host, r.Path, now))
		}
	}

	if a.Check.Port == old {
		flags = append(flags, fmt.Sprintf("-M %d", now))
	}

	if i := slices.Index(a.Ports, old); i >= 0 || len(flags) == 0 {
		ports := []string{strconv.Itoa(now)}
		if i >= 0 {
			ports = nil
			for _, p := range a.Ports {
				if p == old {
					p = now
				}
				ports = append(ports, strconv.Itoa(p))
			}
		}
		flags = append(flags, "-p "+strings.Join(ports, ","))
	}

	return flags
}
