package cloudfoundry

import (
	"slices"

	"lattice/api"
	"lattice/app"
)

// A ProjectChanger changes the settings of a project with an admin's rights.
type ProjectChanger func(project string, change api.ProjectChange) error

// GiveDomains gives each space's project the domains that the space has in Cloud Foundry's API. They include the cluster's domain, which
// may have changed since the last start. Call GiveDomains before the server gets requests.
func (s *Server) GiveDomains(change ProjectChanger) error {
	return s.giveDomains(s.spaces.all(), change)
}

// syncDomains is giveDomains for all spaces, after an admin has changed spaces or domains.
func (c *call) syncDomains() error {
	spaces, err := c.allSpaces()
	if err != nil {
		return err
	}
	return c.giveDomains(spaces, func(project string, change api.ProjectChange) error {
		_, err := c.lattice.ChangeProject(c.r.Context(), project, change)
		return err
	})
}

// giveDomains passes on only the changes since the last call, so as not to undo changes that admins make with ltc.
func (s *Server) giveDomains(spaces []spaceRecord, change ProjectChanger) error {
	for _, space := range spaces {
		wanted := s.domainsOf(space)
		if slices.Equal(wanted, space.Domains) {
			continue
		}

		difference := api.ProjectChange{AddDomains: missing(wanted, space.Domains), RemoveDomains: missing(space.Domains, wanted)}
		if err := change(space.Project, difference); err != nil {
			return err
		}

		space.Domains = wanted
		if err := s.spaces.put(space.GUID, space); err != nil {
			return err
		}
	}

	return nil
}

// domainsOf returns the HTTP domains of a space, sorted: the shared ones and its organisation's. Spaces that
// were created with cf also share the cluster's domain, as their users expect.
func (s *Server) domainsOf(space spaceRecord) []string {
	var all []string
	if space.GUID != s.derive("space", space.Project) {
		all = append(all, s.cfg.Domain)
	}

	for _, d := range s.domains.all() {
		if !d.Internal && !d.TCP && d.Name != s.cfg.Domain && (d.Org == "" || d.Org == space.Org) {
			all = append(all, d.Name)
		}
	}

	all = slices.DeleteFunc(all, func(name string) bool { return app.ValidateDomain(name) != nil })
	slices.Sort(all)
	return all
}

// missing returns the elements of all that aren't in have.
func missing(all, have []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(x string) bool { return slices.Contains(have, x) })
}
