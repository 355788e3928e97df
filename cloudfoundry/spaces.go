package cloudfoundry

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// A space is a project, and an organisation a label of projects. Projects that got none are in the
// first organisation.

const firstOrg = "lattice"

// allOrgs returns the organisations in which the user has a space or a role.
func (c *call) allOrgs() []orgRecord {
	all := c.orgs.all()
	first := c.derive("org", "")
	if !slices.ContainsFunc(all, func(o orgRecord) bool { return o.GUID == first }) {
		all = append(all, orgRecord{GUID: first, Name: firstOrg})
	}
	if len(c.who.Projects) == 0 {
		return all
	}

	own := map[string]bool{}
	for _, project := range with(c.who.Projects, c.noProject(), false) {
		own[c.projectSpace(project).Org] = true
	}

	for _, r := range c.roles.where(func(r roleRecord) bool { return r.User == c.who.Name }) {
		own[r.Org] = true
	}
	return slices.DeleteFunc(all, func(o orgRecord) bool { return !own[o.GUID] })
}

func (c *call) org(guid string) (orgRecord, error) {
	for _, o := range c.allOrgs() {
		if o.GUID == guid {
			return o, nil
		}
	}
	return orgRecord{}, notFound("Organization")
}

type orgResource struct {
	common
	Suspended bool `json:"suspended"`
}

func (c *call) orgResource(o orgRecord) orgResource {
	domains := "organizations/" + o.GUID + "/domains"
	quota := c.quotaOf(o)
	return orgResource{common: c.newCommon("organizations", o.GUID, o.Name, o.CreatedAt, time.Time{}, o.Metadata,
		paths{"domains": domains, "default_domain": domains + "/default", "quota": "organization_quotas/" + quota},
		relationships{"quota": to(quota)})}
}

func (c *call) listOrgs() (any, error) {
	var all []orgResource
	for _, o := range c.allOrgs() {
		all = append(all, c.orgResource(o))
	}
	return pageOf(c, all)
}

func (c *call) showOrg() (any, error) {
	o, err := c.org(c.r.PathValue("guid"))
	return c.orgResource(o), err
}

// nameRequest creates or changes an organisation or space.
type nameRequest struct {
	Name          string   `json:"name"`
	Suspended     bool     `json:"suspended"`
	Metadata      metadata `json:"metadata"`
	Relationships struct {
		Organization ref `json:"organization"`
	} `json:"relationships"`
}

func (c *call) createOrg() (any, error) {
	var in nameRequest
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	return c.saveOrg(orgRecord{GUID: app.NewGUID(), CreatedAt: time.Now()}, in)
}

func (c *call) saveOrg(o orgRecord, in nameRequest) (any, error) {
	o.Name = cmp.Or(in.Name, o.Name)
	o.Metadata = o.Metadata.merge(in.Metadata)
	switch err := checkName(o.Name); {
	case err != nil:
		return nil, err
	case in.Suspended:
		return nil, unprocessable("Suspending an organization is not supported. Remove the roles of its users instead.")
	case slices.ContainsFunc(c.allOrgs(), func(x orgRecord) bool { return x.GUID != o.GUID && strings.EqualFold(x.Name, o.Name) }):
		return nil, unprocessable("Organization '%s' already exists.", o.Name)
	}
	return c.orgResource(o), c.orgs.put(o.GUID, o)
}

func (c *call) changeOrg() (any, error) {
	var in nameRequest
	o, err := c.org(c.r.PathValue("guid"))
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}
	return c.saveOrg(o, in)
}

func (c *call) deleteOrg() (any, error) {
	o, err := c.org(c.r.PathValue("guid"))
	if err != nil {
		return nil, err
	}

	spaces, err := c.allSpaces()
	if err != nil {
		return nil, err
	}

	for _, s := range spaces {
		if s.Org == o.GUID {
			if err := c.removeSpace(s); err != nil {
				return nil, err
			}
		}
	}

	for _, d := range c.domains.where(func(d domainRecord) bool { return d.Org == o.GUID }) {
		if err := c.removeDomain(d); err != nil {
			return nil, err
		}
	}

	return nil, errors.Join(
		c.roles.deleteWhere(func(r roleRecord) bool { return r.Org == o.GUID }),
		c.quotas.deleteWhere(func(q quotaRecord) bool { return q.Org == o.GUID }),
		c.orgs.delete(o.GUID))
}

// allSpaces returns the spaces that the user has access to.
func (c *call) allSpaces() ([]spaceRecord, error) {
	projects, err := c.lattice.Projects(c.r.Context())
	if err != nil {
		return nil, err
	}

	names := append([]string{app.DefaultProject}, c.who.Projects...)
	settings := map[string]app.Project{}
	for _, p := range projects {
		names = append(names, p.Name)
		settings[p.Name] = p
	}

	for _, s := range c.spaces.all() {
		names = append(names, s.Project)
	}

	slices.Sort(names)
	var all []spaceRecord
	for _, name := range slices.Compact(names) {
		if c.hasProject(name) && name != c.noProject() {
			all = append(all, c.withQuotaOf(c.projectSpace(name), settings[name]))
		}
	}
	return all, nil
}

// projectSpace returns the space that a project is. It doesn't check rights.
func (s *Server) projectSpace(project string) spaceRecord {
	if known := s.spaces.where(func(x spaceRecord) bool { return x.Project == project }); len(known) > 0 {
		return known[0]
	}
	return spaceRecord{GUID: s.derive("space", project), Name: project, Org: s.derive("org", ""), Project: project}
}

// orgOf returns the organisation of a space.
func (s *Server) orgOf(space string) string {
	if rec, ok := s.spaces.get(space); ok {
		return rec.Org
	}
	return s.derive("org", "")
}

func (c *call) space(guid string) (spaceRecord, error) {
	all, err := c.allSpaces()
	if err != nil {
		return spaceRecord{}, err
	}

	for _, s := range all {
		if s.GUID == guid {
			return s, nil
		}
	}
	return spaceRecord{}, notFound("Space")
}

type spaceResource struct{ common }

func (c *call) spaceResource(s spaceRecord) spaceResource {
	self := "spaces/" + s.GUID
	return spaceResource{c.newCommon("spaces", s.GUID, s.Name, s.CreatedAt, time.Time{}, s.Metadata,
		paths{"organization": "organizations/" + s.Org, "features": self + "/features", "apply_manifest": self + "/actions/apply_manifest"},
		relationships{"organization": to(s.Org), "quota": to(s.Quota)})}
}

func (c *call) listSpaces() (any, error) {
	spaces, err := c.allSpaces()
	if err != nil {
		return nil, err
	}

	var all []spaceResource
	for _, s := range spaces {
		if c.matches("organization_guids", s.Org) {
			all = append(all, c.spaceResource(s))
		}
	}
	return pageOf(c, all)
}

func (c *call) showSpace() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.spaceResource(s))
}

func (c *call) createSpace() (any, error) {
	var in nameRequest
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	o, err := c.org(in.Relationships.Organization.Data.GUID)
	if err != nil {
		return nil, err
	}

	spaces, err := c.allSpaces()
	if err != nil {
		return nil, err
	}

	s := spaceRecord{GUID: app.NewGUID(), Name: in.Name, Org: o.GUID, Metadata: in.Metadata, CreatedAt: time.Now()}
	if err := c.checkSpaceName(s); err != nil {
		return nil, err
	}

	taken := func(project string) bool {
		if org, ok := c.retired.get(project); (ok && org != o.GUID) || project == c.noProject() {
			return true // volumes, images and secrets of a deleted space stay
		}
		return slices.ContainsFunc(spaces, func(s spaceRecord) bool { return s.Project == project })
	}

	s.Project = freeName(in.Name, taken)
	if taken(toLabel(in.Name)) { // by a space of another organisation
		s.Project = freeName(o.Name+"-"+in.Name, taken)
	}
	if q, _ := c.quotas.get(c.quotaOf(o)); q.quota().IsSet() && o.GUID != c.derive("org", "") {
		if err := c.shareQuota(s, q); err != nil {
			return nil, err
		}
	}
	if err := c.spaces.put(s.GUID, s); err != nil {
		return nil, err
	}
	if err := c.applyGroups(c.allGroups(), []spaceRecord{s}); err != nil {
		return nil, err
	}
	return c.spaceResource(s), c.syncDomains()
}

func (c *call) checkSpaceName(s spaceRecord) error {
	spaces, err := c.allSpaces()
	if slices.ContainsFunc(spaces, func(o spaceRecord) bool {
		return o.GUID != s.GUID && o.Org == s.Org && strings.EqualFold(o.Name, s.Name)
	}) {
		return unprocessable("Name must be unique per organization")
	}
	if err != nil {
		return err
	}
	return checkName(s.Name)
}

func (c *call) changeSpace() (any, error) {
	var in nameRequest
	s, err := c.space(c.r.PathValue("guid"))
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}

	s.Name = cmp.Or(in.Name, s.Name)
	s.Metadata = s.Metadata.merge(in.Metadata)
	if err := c.checkSpaceName(s); err != nil {
		return nil, err
	}
	return c.spaceResource(s), c.spaces.put(s.GUID, s)
}

func (c *call) deleteSpace() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	return nil, c.removeSpace(s)
}

// removeSpace deletes a space with its apps, services, routes and roles.
func (c *call) removeSpace(s spaceRecord) error {
	projects, err := c.lattice.Projects(c.r.Context())
	if err != nil {
		return err
	}
	if slices.ContainsFunc(projects, func(p app.Project) bool { return p.Name == s.Project && p.Fork != nil }) {
		return unprocessable("The space %s is a fork. Remove it with `ltc fork remove %s`.", s.Name, s.Project)
	}

	apps, err := c.allApps()
	if err != nil {
		return err
	}

	for _, a := range apps {
		if a.project() == s.Project {
			if err := c.removeApp(a); err != nil {
				return err
			}
		}
	}

	services, err := c.allServices()
	if err != nil {
		return err
	}

	for _, x := range services {
		if x.project() == s.Project {
			if err := c.removeService(x); err != nil {
				return err
			}
		}
	}

	reset := api.ProjectChange{Disallow: app.Permissions(), Egress: &app.Egress{Allow: []app.EgressRule{{To: "any"}}}}
	none := new(api.NoLimit)
	reset.Quota = &api.QuotaChange{MemoryMB: none, Instances: none, Volumes: none, VolumeMB: none, ImageMB: none, DefaultMemoryMB: none}
	reset.Quota.BuildMemoryMB = none
	reset.Quota.BuildDiskMB = none
	reset.SharedQuota = &app.SharedQuota{}
	reset.RemoveDomains = s.Domains
	p, err := c.lattice.ChangeProject(c.r.Context(), s.Project, reset)
	if err == nil && len(p.Networks) > 0 {
		_, err = c.lattice.ChangeProject(c.r.Context(), s.Project, api.ProjectChange{DisallowNetworks: p.Networks})
	}
	if err != nil {
		return err
	}

	err = errors.Join(c.removeRoles(s), c.unbindGroups(s), c.retired.put(s.Project, s.Org),
		c.routes.deleteWhere(func(r routeRecord) bool { return r.Space == s.GUID }))
	if err != nil {
		return err
	}
	return c.spaces.delete(s.GUID)
}

// toLabel returns a name of Lattice for one of Cloud Foundry, which can have any characters.
func toLabel(name string) string {
	label := strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') || r == '-' || r == '_' {
			return r
		}
		return '-'
	}, strings.ToLower(name))

	label = strings.Trim(label, "-_")
	if most := app.MaxNameBytes - 4; len(label) > most { // room for a number
		label = strings.Trim(label[:most], "-_")
	}
	return cmp.Or(label, "app")
}
