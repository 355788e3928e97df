package cloudfoundry

import (
	"errors"
	"slices"

	"lattice/app"
)

// Apps of a space always reach each other. A network policy connects apps of different spaces, on all ports.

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
		if d.Protocol != "tcp" && d.Protocol != "udp" || d.Ports.Start < 1 || d.Ports.Start > d.Ports.End || d.Ports.End > 65535 {
			return nil, unprocessable("A policy needs the protocol tcp or udp, and ports from 1 to 65535.")
		}
		if err := c.savePolicies(from, to, with(policiesBetween(from, to), p, connect)); err != nil {
			return nil, err
		}
	}
	return object{}, nil
}

// policiesBetween returns the policies from one app to another. Between spaces Lattice decides whether
// there are any, because ltc changes that too.
func policiesBetween(from, to cfApp) []policy {
	all := slices.DeleteFunc(slices.Clone(to.Policies), func(p policy) bool { return p.Source.ID != from.GUID })
	switch {
	case from.project() == to.project():
	case !slices.Contains(to.next().Clients, app.ClientName(from.App)):
		return nil
	case len(all) == 0:
		var p policy
		p.Source.ID, p.Destination.ID, p.Destination.Protocol, p.Destination.Ports.Start, p.Destination.Ports.End = from.GUID, to.GUID, "tcp", 1, 65535
		return []policy{p}
	}
	return all
}

// savePolicies replaces the policies from one app to another.
func (c *call) savePolicies(from, to cfApp, all []policy) error {
	if routing := to.next().Routing; from.project() != to.project() {
		routing.Clients = with(routing.Clients, app.ClientName(from.App), len(all) > 0)
		if err := c.setRouting(&to, routing); err != nil {
			return err
		}
	}
	return c.record(&to, func(rec *appRecord) {
		rec.Policies = append(slices.DeleteFunc(slices.Clone(rec.Policies), func(p policy) bool { return p.Source.ID == from.GUID }), all...)
	})
}

// removePolicies removes those from an app, so that a later one of its name doesn't have them.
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
	return object{"total_policies": len(all), "policies": all}, err
}
