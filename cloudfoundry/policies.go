package cloudfoundry

import (
	"errors"
	"slices"
	"strings"

	"lattice/app"
)

// Apps of a space always reach each other. A network policy connects apps of different spaces, and is an entry in the
// destination's app.Routing.Clients.

// policy is a network policy in a request or response.
type policy struct {
	Source struct {
		ID string `json:"id"`
	} `json:"source"`
	Destination struct {
		ID       string `json:"id"`
		Protocol string `json:"protocol"`
		Ports    struct {
			Start int `json:"start"`
			End   int `json:"end"`
		} `json:"ports"`
	} `json:"destination"`
}

// client returns p as a client of its destination.
func (p policy) client(from cfApp) string {
	d := p.Destination
	ports := app.PortRange{First: uint16(d.Ports.Start), Last: uint16(d.Ports.End)}
	return app.Client{Name: app.ClientName(from.App), Protocol: d.Protocol, Ports: ports}.String()
}

func (c *call) addPolicies() (any, error)    { return c.setPolicies(true) }
func (c *call) deletePolicies() (any, error) { return c.setPolicies(false) }

func (c *call) setPolicies(connect bool) (any, error) {
	var in struct {
		Policies []policy `json:"policies"`
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	for _, p := range in.Policies {
		from, err := c.app(p.Source.ID)
		if err != nil {
			return nil, err
		}

		to, err := c.app(p.Destination.ID)
		if err != nil {
			return nil, err
		}

		d := p.Destination
		if (d.Protocol != "tcp" && d.Protocol != "udp") || d.Ports.Start < 1 || d.Ports.Start > d.Ports.End || d.Ports.End > 65535 {
			return nil, unprocessable("A policy needs the protocol tcp or udp, and ports from 1 to 65535.")
		}

		all := policiesBetween(from, to)
		if from.project() == to.project() {
			c.warn("%s and %s are in the same space, whose apps reach each other on all ports, with or without a policy.", from.Name, to.Name)
		} else if isConnected(from, to) && p != allPorts(from, to) && (connect || slices.Contains(all, p)) {
			all = all[:len(all)-1]
			c.warn("%s could reach all ports of %s. From now on, it only reaches those that its policies name.", from.Name, to.Name)
		}
		if !connect && !slices.Contains(all, p) {
			continue
		}
		if err := c.savePolicies(from, to, with(all, p, connect)); err != nil {
			return nil, err
		}
	}

	return empty{}, nil
}

// isConnected reports whether an app may connect to all ports of another one, as after ltc app connect.
func isConnected(from, to cfApp) bool {
	return slices.Contains(to.next().Clients, app.ClientName(from.App))
}

// allPorts returns the policy that stands for isConnected.
func allPorts(from, to cfApp) policy {
	return newPolicy(from, to, app.Client{Protocol: "tcp", Ports: app.PortRange{First: 1, Last: 65535}})
}

func newPolicy(from, to cfApp, c app.Client) (p policy) {
	p.Source.ID = from.GUID
	p.Destination.ID = to.GUID
	p.Destination.Protocol = c.Protocol
	p.Destination.Ports.Start = int(c.Ports.First)
	p.Destination.Ports.End = int(c.Ports.Last)
	return p
}

// policiesBetween returns the policies from one app to another. Between spaces, Lattice is the source of truth, because
// ltc can change connections too. If the apps are connected, the last policy is allPorts.
func policiesBetween(from, to cfApp) []policy {
	all := slices.DeleteFunc(slices.Clone(to.Policies), func(p policy) bool { return p.Source.ID != from.GUID })
	if from.project() == to.project() {
		return all
	}
	if !isConnected(from, to) {
		all = nil
	}

	for _, c := range app.ParseClients(to.next().Clients) {
		if c.Name == app.ClientName(from.App) && c.Protocol != "" {
			all = with(all, newPolicy(from, to, c), true)
		}
	}

	if isConnected(from, to) {
		all = append(with(all, allPorts(from, to), false), allPorts(from, to))
	}
	return all
}

// savePolicies replaces the policies from one app to another.
func (c *call) savePolicies(from, to cfApp, all []policy) error {
	next := to.next()
	if from.project() != to.project() {
		name := app.ClientName(from.App)
		next.Clients = slices.DeleteFunc(slices.Clone(next.Clients), func(c string) bool { return c == name || strings.HasPrefix(c, name+":") })
		for _, p := range all {
			next.Clients = append(next.Clients, p.client(from))
		}
		if err := c.setRouting(&to, next.Routing); err != nil {
			return err
		}
		all = nil // they need no record
	}

	return c.record(&to, func(rec *appRecord) {
		rec.Policies = append(slices.DeleteFunc(slices.Clone(rec.Policies), func(p policy) bool { return p.Source.ID == from.GUID }), all...)
	})
}

// removePolicies removes the policies whose source is from, so that a later app with the same name inherits nothing.
func (c *call) removePolicies(from cfApp) error {
	apps, err := c.allApps()
	for _, to := range apps {
		if len(policiesBetween(from, to)) > 0 {
			err = errors.Join(err, c.savePolicies(from, to, nil))
		}
	}
	return err
}

func (c *call) listPolicies() (any, error) {
	apps, err := c.allApps()
	all := []policy{}
	for _, to := range apps {
		if len(to.Policies)+len(to.next().Clients) == 0 {
			continue
		}
		for _, from := range apps {
			if c.matches("id", from.GUID, to.GUID) && c.matches("source_id", from.GUID) && c.matches("dest_id", to.GUID) {
				all = append(all, policiesBetween(from, to)...)
			}
		}
	}

	return struct {
		Total    int      `json:"total_policies"`
		Policies []policy `json:"policies"`
	}{len(all), all}, err
}
