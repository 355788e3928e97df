package cloudfoundry

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// A domainRecord is a domain. Built-in domains, and domains added with ltc, needn't be stored.
type domainRecord struct {
	Name      string
	Internal  bool
	TCP       bool
	Org       string // GUID of the owner; empty for a shared domain
	Metadata  metadata
	CreatedAt time.Time
}

// builtInDomains returns the default domain of each kind of route. Clients use the oldest of all.
func (s *Server) builtInDomains() []domainRecord {
	return []domainRecord{
		{Name: s.cfg.Domain, CreatedAt: apiStart},
		{Name: app.AppsDomain, Internal: true, CreatedAt: apiStart.Add(1)},
		{Name: s.tcpDomain(), TCP: true, CreatedAt: apiStart.Add(2)},
	}
}

func (s *Server) tcpDomain() string { return "tcp." + s.cfg.Domain }

// allDomains returns the domains of all organisations, the cluster's own first.
func (c *call) allDomains() ([]domainRecord, error) {
	added, err := c.lattice.Domains(c.r.Context())
	all := c.builtInDomains()
	for _, name := range added {
		all = append(all, domainRecord{Name: name, CreatedAt: apiStart.Add(3)})
	}

	all = append(all, c.domains.where(func(d domainRecord) bool { return d.Internal || d.TCP })...)
	var unique []domainRecord
	for _, d := range all {
		if stored, ok := c.domains.get(c.derive("domain", d.Name)); ok {
			d = stored
		}
		if !slices.ContainsFunc(unique, func(o domainRecord) bool { return o.Name == d.Name }) {
			unique = append(unique, d)
		}
	}
	return unique, err
}

func (c *call) visibleDomains() ([]domainRecord, error) {
	all, err := c.allDomains()
	return slices.DeleteFunc(all, func(d domainRecord) bool {
		_, hidden := c.org(d.Org)
		return d.Org != "" && hidden != nil
	}), err
}

// splitHost splits a host name into a label and the longest matching domain. domains begins with the domain for names
// without a dot. Lattice also has routes in domains that nobody has added.
func splitHost(host string, domains []domainRecord) (label string, domain domainRecord) {
	if !strings.Contains(host, ".") {
		return host, domains[0]
	}

	for _, d := range domains {
		if rest, ok := strings.CutSuffix("."+host, "."+d.Name); ok && !d.TCP && len(d.Name) > len(domain.Name) {
			label = strings.TrimPrefix(rest, ".")
			domain = d
		}
	}

	if domain.Name == "" {
		label, domain.Name, _ = strings.Cut(host, ".")
	}
	return label, domain
}

type domainResource struct {
	common
	Internal      bool        `json:"internal"`
	RouterGroup   *identifier `json:"router_group"` // of a TCP domain
	Protocols     []string    `json:"supported_protocols"`
	Relationships struct {
		Org    relationship `json:"organization"`
		Shared refs         `json:"shared_organizations"`
	} `json:"relationships"`
}

func (c *call) domainResource(d domainRecord) domainResource {
	guid := c.derive("domain", d.Name)
	out := domainResource{
		Internal:  d.Internal,
		Protocols: []string{"http"},
		common: c.newCommon("domains", guid, d.Name, d.CreatedAt,
			time.Time{}, d.Metadata, paths{"route_reservations": "domains/" + guid + "/route_reservations"}, nil),
	}
	out.Relationships.Org = to(d.Org)
	out.Relationships.Shared = toMany(nil)
	if d.TCP {
		out.RouterGroup = &identifier{routerGroup}
		out.Protocols = []string{"tcp"}
	}
	return out
}

func (c *call) listDomains() (any, error) {
	domains, err := c.visibleDomains()
	if err != nil {
		return nil, err
	}

	var all []domainResource
	for _, d := range domains {
		if org := c.r.PathValue("guid"); (org == "" || d.Org == "" || d.Org == org) && c.matches("organization_guids", d.Org) {
			all = append(all, c.domainResource(d))
		}
	}
	return pageOf(c, all)
}

func (c *call) domain(guid string) (domainRecord, error) {
	all, err := c.visibleDomains()
	if err != nil {
		return domainRecord{}, err
	}
	return first(all, "Domain", func(d domainRecord) bool { return c.derive("domain", d.Name) == guid })
}

// showDomain answers with the domain in the path, or else with the default domain.
func (c *call) showDomain() (any, error) {
	d, err := c.domain(cmp.Or(c.r.PathValue("domain"), c.derive("domain", c.cfg.Domain)))
	return c.domainResource(d), err
}

func (c *call) createDomain() (any, error) {
	var in struct {
		nameRequest
		Internal    bool
		RouterGroup struct{ GUID string } `json:"router_group"`
	}
	all, err := c.allDomains()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	d := domainRecord{
		strings.ToLower(in.Name), in.Internal, in.RouterGroup.GUID != "", in.Relationships.Organization.Data.GUID, in.Metadata, time.Now(),
	}
	switch _, err := c.org(d.Org); {
	case d.Org != "" && err != nil:
		return nil, err
	case app.ValidateDomain(d.Name) != nil:
		return nil, unprocessable("Name must be a domain, such as example.com")
	case d.Internal && d.TCP:
		return nil, unprocessable("Internal domains cannot be associated to a router group.")
	case slices.ContainsFunc(all, func(o domainRecord) bool { return o.Name == d.Name }):
		return nil, unprocessable("The domain name %q is already in use", d.Name)
	case !d.Internal && !d.TCP:
		if err := c.lattice.AddDomain(c.r.Context(), d.Name); err != nil {
			return nil, err
		}
	}

	if err := c.domains.put(c.derive("domain", d.Name), d); err != nil {
		return nil, err
	}
	return c.domainResource(d), c.syncDomains()
}

func (c *call) changeDomain() (any, error) {
	var in struct{ Metadata metadata }
	d, err := c.domain(c.r.PathValue("domain"))
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	d.Metadata = d.Metadata.merge(in.Metadata)
	return c.domainResource(d), c.domains.put(c.derive("domain", d.Name), d)
}

func (c *call) deleteDomain() (any, error) {
	d, err := c.domain(c.r.PathValue("domain"))
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(c.builtInDomains(), func(o domainRecord) bool { return o.Name == d.Name }) {
		return nil, unprocessable("The domain %s is part of the cluster, and can't be deleted.", d.Name)
	}
	return nil, c.removeDomain(d)
}

// removeDomain deletes a domain with its routes.
func (c *call) removeDomain(d domainRecord) error {
	if err := c.removeRoutes(func(r cfRoute) bool { return r.Domain == d.Name }); err != nil {
		return err
	}
	if err := ignoreNotFound(c.lattice.RemoveDomain(c.r.Context(), d.Name)); err != nil {
		return err
	}
	if err := c.domains.delete(c.derive("domain", d.Name)); err != nil {
		return err
	}
	return c.syncDomains()
}

func (c *call) showReservation() (any, error) {
	d, err := c.domain(c.r.PathValue("domain"))
	if err != nil {
		return nil, err
	}

	port, _ := strconv.Atoi(c.query.Get("port")) // 0: none
	guid := c.routeGUID(routeRecord{Host: strings.ToLower(c.query.Get("host")), Domain: d.Name, Path: c.query.Get("path"), Port: port})
	_, stored := c.routes.get(guid)
	_, err = c.route(guid)
	return struct {
		Taken bool `json:"matching_route"`
	}{stored || err == nil}, ignoreNotFound(err)
}

// The only router group: all routers have all TCP routes. It has the same GUID as in the Lattice of 2015.
const (
	routerGroup               = "bad25cff-9332-48a6-8603-b619858e7992"
	routerGroupName           = "default-tcp"
	firstTCPPort, lastTCPPort = 1024, 1123 // for routes whose user names none
)

type routerGroupBody struct {
	GUID  string `json:"guid"`
	Name  string `json:"name"`
	Type  string `json:"type"`
	Ports string `json:"reservable_ports"`
}

func (c *call) listRouterGroups() (any, error) {
	if !c.matches("name", routerGroupName) {
		return []routerGroupBody{}, nil
	}
	return []routerGroupBody{{routerGroup, routerGroupName, "tcp", fmt.Sprintf("%d-%d", firstTCPPort, lastTCPPort)}}, nil
}
