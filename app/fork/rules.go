// Package fork has the rules that keep a fork apart from its parent. It does no I/O.
//
// [Confine] turns any app into one that a fork may have. The brain uses it for the parent's apps, the deploy engine for the apps of
// later deploys, and the scheduler refuses whatever it would change ([Check]).
package fork

import (
	"fmt"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
	"strings"

	"lattice/app"
)

// A confinement changes one app. It replaces the app's slices and maps instead of modifying them.
type confinement struct {
	project app.Project
	app     app.App
	leftOut []string
}

// Confine returns a as it may run in the project p, and phrases for what it has lost, such as "the published port 5432 of db".
// It returns a itself unless p is a fork. Confining the result again changes nothing.
func Confine(p app.Project, a app.App) (_ app.App, leftOut []string) {
	if p.Fork == nil {
		return a, nil
	}

	c := confinement{project: p, app: a}
	c.hostAccess()
	c.routes()
	c.connections()
	c.mounts()

	if a.Follow.IsOn() {
		c.leaveOut("the automatic updates")
		c.app.Follow = app.Follow{}
	}
	c.app.Env = maps.Clone(a.Env)
	for name, value := range a.Env {
		c.app.Env[name] = OwnHosts(p, value)
	}
	return c.app, c.leftOut
}

// Check returns an ErrForbidden if p is a fork that may not have a, which can be the app of a task.
func Check(p app.Project, a app.App) error {
	if _, leftOut := Confine(p, a); len(leftOut) > 0 {
		return Refusal(p, leftOut[0])
	}
	return nil
}

// Refusal returns the ErrForbidden for something that the fork p can't have.
func Refusal(p app.Project, what string) error {
	return app.Forbidden("%s is a fork of %s, and can't have %s: leave that out, or use a project that isn't a fork",
		p.Name, p.Fork.Parent, what)
}

// OwnHosts returns text with the private host names of the fork p in place of its parent's.
func OwnHosts(p app.Project, text string) string {
	return strings.ReplaceAll(text, "."+p.Fork.Parent+"."+app.InternalDomain, "."+p.Name+"."+app.InternalDomain)
}

func (c *confinement) leaveOut(format string, args ...any) {
	name, _ := app.SplitName(c.app.Name)
	if phrase := fmt.Sprintf(format, args...) + " of " + name; !slices.Contains(c.leftOut, phrase) {
		c.leftOut = append(c.leftOut, phrase)
	}
}

// without returns list without the unwanted elements, which it reports with format.
func without[T any](c *confinement, list []T, format string, unwanted func(T) bool) (kept []T) {
	for _, element := range list {
		if unwanted(element) {
			c.leaveOut(format, element)
		} else {
			kept = append(kept, element)
		}
	}
	return kept
}

func (c *confinement) hostAccess() {
	a := &c.app
	if a.Privileged || a.AppArmor != "" {
		c.leaveOut("the privileges")
		a.Privileged = false
		a.AppArmor = ""
	}
	if a.HostNetwork {
		c.leaveOut("the host network")
		a.HostNetwork = false
	}

	a.CapAdd = without(c, a.CapAdd, "the capability %s", func(name string) bool {
		spec := app.Spec{ContainerOptions: app.ContainerOptions{CapAdd: []string{name}}}
		return spec.NeedsPrivilegedCell()
	})
	a.Devices = without(c, a.Devices, "the device %s", func(text string) bool {
		d, err := app.ParseDevice(text)
		return err != nil || !d.IsHarmless()
	})
}

// routes gives each host a replacement, so that apps which share a host by paths still do. Published ports can't ask for a password.
func (c *confinement) routes() {
	a := &c.app
	if a.HasDefaultRoutes() { // they can't have options, and would be open to everybody once the published ports are gone
		defaults := (&app.Status{App: *a}).DefaultRoutes()
		if slices.ContainsFunc(defaults, func(r app.Route) bool { return r.Options.Restricts() }) {
			a.Routes = defaults
		}
	}
	for _, r := range a.PortRoutes {
		if r.ExternalPort == 0 {
			c.leaveOut("the automatically published port")
		} else {
			c.leaveOut("the published port %s", r.Endpoint())
		}
	}
	a.PortRoutes = nil

	var routes []app.Route
	for _, r := range a.Routes {
		if own := Host(c.project, r.Host); own != r.Host {
			c.leaveOut("the host name %s", r.Host)
			r.Host = own
		}
		if !slices.ContainsFunc(routes, func(o app.Route) bool { return o.Host == r.Host && o.Path == r.Path }) {
			routes = append(routes, r)
		}
	}
	a.Routes = routes
}

var (
	portSuffix = regexp.MustCompile(`-[1-9][0-9]{0,4}$`)
	notInLabel = regexp.MustCompile(`[^a-z0-9]+`)
)

// Host returns the host name, without a domain, that the fork p has in place of a route's host.
func Host(p app.Project, host string) string {
	if label, _, _ := strings.Cut(host, "."); strings.HasSuffix(label, "-"+p.Fork.Parent) { // templates add the cluster's domain
		host = label
	}
	if strings.Contains(host, ".") {
		return Label(strings.Replace(host, "*", "any", 1), "-"+p.Name)
	}

	for _, project := range []string{p.Name, p.Fork.Parent} {
		for _, port := range []string{"", portSuffix.FindString(host)} {
			if stem, ok := strings.CutSuffix(host, "-"+project+port); ok {
				return shorten(stem, "-"+p.Name+port, app.MaxNameBytes)
			}
		}
	}
	return shorten(host, "-"+p.Name, app.MaxNameBytes)
}

// Label turns any text into a DNS label with the given suffix, which has at most 52 bytes. Different texts can give the same label.
func Label(text, suffix string) string {
	stem := strings.Trim(notInLabel.ReplaceAllString(strings.ToLower(text), "-"), "-")
	if stem == "" {
		stem = digest(text)
	}
	return shorten(stem, suffix, app.MaxNameBytes)
}

// shorten returns stem and suffix in at most limit bytes. A digest replaces what it cuts off the stem.
func shorten(stem, suffix string, limit int) string {
	if len(stem)+len(suffix) <= limit {
		return stem + suffix
	}
	suffix = digest(stem) + suffix
	return stem[:max(0, limit-len(suffix))] + suffix
}

func digest(text string) string {
	h := fnv.New32a()
	h.Write([]byte(text))
	return fmt.Sprintf("%08x", h.Sum32())
}

// connections replaces shared networks with private ones, in which the fork's apps still find each other.
func (c *confinement) connections() {
	a := &c.app
	a.Clients = without(c, a.Clients, "the client %s", func(text string) bool {
		client, _ := app.ParseClient(text)
		return client.Project() != c.project.Name
	})
	a.Aliases = without(c, a.Aliases, "the alias %s", app.IsClusterAlias)

	a.Networks = c.networks(a.Networks)
	a.AliasNetworks = maps.Clone(a.AliasNetworks)
	for alias, networks := range a.AliasNetworks {
		a.AliasNetworks[alias] = c.networks(networks)
	}
}

func (c *confinement) networks(names []string) (all []string) {
	for _, name := range names {
		own := ownName(c.project, name)
		if own != name {
			c.leaveOut("the shared network %s", name)
		}
		if !slices.Contains(all, own) {
			all = append(all, own)
		}
	}
	return all
}

// ownName returns the name that the fork p has in place of Docker's name for a network or a volume.
func ownName(p app.Project, name string) string {
	if strings.HasPrefix(name, p.Name+"_") {
		return name
	}
	return p.Name + "_" + strings.TrimPrefix(name, p.Fork.Parent+"_")
}

// CheckOutsider returns an ErrForbidden if a, which isn't in the fork p, would share a network or a volume with it.
func CheckOutsider(p app.Project, a *app.App) error {
	project := app.ProjectOf(a.Name)
	isClient := func(c app.Client) bool { return c.Project() == p.Name }
	isVolume := func(v app.Volume) bool { return v.IsNamed() && v.Key(a.Name, 0).Project == p.Name }
	isNetwork := func(name string) bool {
		isOwn := strings.HasPrefix(name, project+"_") && len(project) > len(p.Name)
		return strings.HasPrefix(name, p.Name+"_") && !isOwn
	}

	switch {
	case project == p.Name:
	case slices.ContainsFunc(app.ParseClients(a.Clients), isClient), slices.ContainsFunc(a.Networks, isNetwork):
		return Refusal(p, "connections to another project")
	case slices.ContainsFunc(a.Volumes, isVolume):
		return Refusal(p, "a volume that another project mounts")
	}
	return nil
}
