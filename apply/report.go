package apply

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
)

// This file has what every way to deploy says about the files that it uses, and the ports that it opens.

// reportFiles names the files that describe the apps, unless the user has named each of them.
func (e *Engine) reportFiles(f *Files) {
	if !f.hasChosenFiles() {
		return
	}

	var names []string
	for _, path := range f.paths {
		names = append(names, f.shortPath(path))
	}
	e.Progress.Info("Using %s.", strings.Join(names, ", "))
}

// hasChosenFiles reports whether Lattice has looked for the files, rather than being given their names.
func (d *Files) hasChosenFiles() bool {
	src := d.source
	named := slices.Concat(src.Paths, src.ComposeFiles)
	isDir := func(path string) bool { return path != "-" && !isFile(absPath(path, src.Dir)) }
	return len(d.paths) > 0 && (src.Repository != "" || len(named) == 0 || slices.ContainsFunc(named, isDir))
}

// shortPath returns an absolute path as seen from the top of the repository, or else from the working directory.
func (d *Files) shortPath(path string) string {
	base, _ := filepath.Abs(cmp.Or(d.source.Repository, d.source.Dir)) // without it, Rel fails
	if rel, err := filepath.Rel(base, path); err == nil {
		return rel
	}
	return path
}

// noteUnusedFiles adds notes about the files in the project's directory that the user may expect to be deployed.
func (d *Files) noteUnusedFiles() {
	if len(d.paths) == 0 {
		return
	}

	dir := cmp.Or(d.Compose.Dir, filepath.Dir(d.paths[0]))
	if d.source.Repository != "" {
		dir = d.source.Dir // app files may be in a directory below it
	}

	dockerfile := filepath.Join(dir, "Dockerfile")
	isBuilt := d.Compose.Files != nil && d.Compose.Files.UsesDockerfile(dockerfile)
	if !isBuilt && isFile(dockerfile) {
		d.Notes = append(d.Notes, d.shortPath(dockerfile)+" isn't built, because no service uses it: "+
			"to deploy it, add a service with 'build: .' to a Compose file")
	}
}

// portsToOpen returns a note for each port that a preview would newly open to the network. A real deploy reports the addresses
// afterwards.
func (d *Deployment) portsToOpen() (notes []string) {
	if !d.options.Preview || d.options.Watch { // 'watch --no-up' only pretends to be a preview
		return nil
	}

	for _, s := range d.Steps {
		for _, r := range s.Want.PortRoutes {
			isSame := func(had app.PortRoute) bool {
				return had.Endpoint() == r.Endpoint() || (r.ExternalPort == 0 && had.Port == r.Port)
			}
			if r.Address.IsLoopback() || slices.ContainsFunc(s.have.App.PortRoutes, isSame) {
				continue
			}

			port := "port " + r.Endpoint()
			if r.ExternalPort == 0 {
				port = "a free port"
			}
			notes = append(notes, fmt.Sprintf("%s would open %s to the network", s.App, port))
		}
	}
	return notes
}

// ReportPorts tells Progress which ports the routes of an app open, and for whom.
func (e *Engine) ReportPorts(ctx context.Context, a app.App) {
	s := e.portStatus(ctx, a)
	for _, r := range s.PortAddresses {
		at := r.Address
		if r.Protocol != app.TCP {
			at += "/" + string(r.Protocol)
		}

		host, _, _ := net.SplitHostPort(r.Address)
		switch {
		case r.Problem != "":
			e.Progress.Warn("%s is not at %s: %s", a.Name, at, r.Problem)
		case net.ParseIP(host).IsLoopback():
			e.Progress.Info("%s is at %s, open to programs on the router's machine", a.Name, at)
		default:
			e.Progress.Info("%s is at %s, open to the network", a.Name, at)
		}
	}
	e.warnOfClientAddresses(s)
}

// reportPortsOfStep is ReportPorts for the app of a step. An unchanged service only gets the warnings.
func (e *Engine) reportPortsOfStep(ctx context.Context, s *Step) {
	switch {
	case s.Action != Keep:
		e.ReportPorts(ctx, s.Want)
	case s.Want.Compose: // it may have moved, or a router may have joined
		e.warnOfClientAddresses(e.portStatus(ctx, s.Want), app.IPv6Warning)
	}
}

// portStatus returns the status of an app that opens ports. The result is zero for other apps, and after a warning.
func (e *Engine) portStatus(ctx context.Context, a app.App) app.Status {
	if len(a.PortRoutes) == 0 {
		return app.Status{}
	}

	s, err := e.Brain.App(ctx, a.Name)
	if err != nil {
		e.Progress.Warn("the ports of %s are unknown: %v", a.Name, err)
	}
	return s
}

// warnOfClientAddresses reports each warning about the ports of an app once, except those that the user knows.
func (e *Engine) warnOfClientAddresses(s app.Status, known ...string) {
	for _, r := range s.PortAddresses {
		if r.Warning != "" && !slices.Contains(known, r.Warning) {
			known = append(known, r.Warning)
			e.Progress.Warn("%s: %s", s.App.Name, r.Warning)
		}
	}
}
