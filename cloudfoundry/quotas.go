package cloudfoundry

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A quotaRecord is a quota of organisations, or of spaces. Scripts that set up an organisation need
// them, but Lattice has no such limits: it only keeps the numbers, and says so.
type quotaRecord struct {
	GUID, Name string
	Org        string         // GUID of the owner of a space quota; empty: it is for organisations
	Limits     map[string]any // by SECTION.NAME, see quotaLimits
	CreatedAt  time.Time
}

var quotaLimits = map[string][]string{
	"apps":     {"total_memory_in_mb", "per_process_memory_in_mb", "log_rate_limit_in_bytes_per_second", "total_instances", "per_app_tasks"},
	"services": {"paid_services_allowed", "total_service_instances", "total_service_keys"},
	"routes":   {"total_routes", "total_reserved_ports"},
	"domains":  {"total_domains"},
}

const quotaWarning = "Quotas are recorded, but not enforced: apps are only limited by the size of the cells."

func (s *Server) quotaOf(o orgRecord) string { return cmp.Or(o.Quota, s.derive("quota")) }

// forSpaces reports whether the request is about space quotas.
func (c *call) forSpaces() bool { return strings.Contains(c.r.Pattern, "/space_quotas") }

// allQuotas returns the quotas of the request's kind that the user can see.
func (c *call) allQuotas() []quotaRecord {
	all := c.quotas.all()
	if _, changed := c.quotas.get(c.derive("quota")); !changed {
		all = append(all, quotaRecord{GUID: c.derive("quota"), Name: "default"})
	}
	return slices.DeleteFunc(all, func(q quotaRecord) bool {
		_, hidden := c.org(q.Org)
		return c.forSpaces() != (q.Org != "") || q.Org != "" && hidden != nil
	})
}

// quotaUsers returns the GUIDs of the user's organisations or spaces that have a quota.
func (c *call) quotaUsers(q quotaRecord) []string {
	var all []string
	for _, o := range c.allOrgs() {
		if c.quotaOf(o) == q.GUID {
			all = append(all, o.GUID)
		}
	}
	for _, s := range c.spaces.where(func(s spaceRecord) bool { return s.Quota == q.GUID && c.hasProject(s.Project) }) {
		all = append(all, s.GUID)
	}
	return all
}

func (c *call) quotaResource(q quotaRecord) resource {
	kind, body := "organization_quotas", object{"relationships": object{"organizations": toMany(c.quotaUsers(q))}}
	for section, names := range quotaLimits {
		limits := object{}
		for _, name := range names {
			limits[name] = q.Limits[section+"."+name]
		}
		body[section] = limits
	}
	body["services"].(object)["paid_services_allowed"] = q.Limits["services.paid_services_allowed"] != false
	if q.Org != "" {
		kind, body["relationships"] = "space_quotas", object{"organization": to(q.Org), "spaces": toMany(c.quotaUsers(q))}
		delete(body, "domains")
	}
	return c.newResource(kind, q.GUID, q.Name, q.CreatedAt, time.Time{}, metadata{}, nil, body)
}

func (c *call) listQuotas() (any, error) {
	var all []resource
	for _, q := range c.allQuotas() {
		if users := c.quotaUsers(q); c.matches("space_guids", users...) && c.matches("organization_guids", append(users, q.Org)...) {
			all = append(all, c.quotaResource(q))
		}
	}
	return c.list(all)
}

func (c *call) pathQuota() (quotaRecord, error) {
	return first(c.allQuotas(), "Quota", func(q quotaRecord) bool { return q.GUID == c.r.PathValue("quota") })
}

func (c *call) showQuota() (any, error) {
	q, err := c.pathQuota()
	return c.quotaResource(q).body, err
}

// setQuota creates a quota, or changes the one in the path.
func (c *call) setQuota() (any, error) {
	var in struct {
		Name                            string
		Apps, Services, Routes, Domains object
		Relationships                   struct {
			Organization          ref
			Organizations, Spaces refs
		}
	}
	err := c.decode(&in)
	q, kind := quotaRecord{GUID: app.NewGUID(), CreatedAt: time.Now()}, "Organization"
	if err == nil && c.r.Method == http.MethodPatch {
		q, err = c.pathQuota()
	}
	if err == nil && c.forSpaces() {
		kind, q.Org = "Space", cmp.Or(q.Org, in.Relationships.Organization.Data.GUID)
		_, err = c.org(q.Org)
	}
	q.Name = cmp.Or(in.Name, q.Name)
	if err := cmp.Or(err, checkName(q.Name)); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(c.allQuotas(), func(o quotaRecord) bool {
		return o.GUID != q.GUID && o.Org == q.Org && strings.EqualFold(o.Name, q.Name)
	}) {
		return nil, unprocessable("%s Quota '%s' already exists.", kind, q.Name)
	}
	limits := object{}
	maps.Copy(limits, q.Limits)
	for section, values := range map[string]object{"apps": in.Apps, "services": in.Services, "routes": in.Routes, "domains": in.Domains} {
		for name, value := range values {
			if _, number := value.(float64); !slices.Contains(quotaLimits[section], name) || !number && value != nil && name != "paid_services_allowed" {
				return nil, unprocessable("The limits of %s are %s, with numbers.", section, strings.Join(quotaLimits[section], ", "))
			}
			limits[section+"."+name] = value
		}
	}
	q.Limits = limits
	if err := c.quotas.put(q.GUID, q); err != nil {
		return nil, err
	}
	err = c.assignQuota(q, append(in.Relationships.Organizations.guids(), in.Relationships.Spaces.guids()...))
	return c.quotaResource(q).body, err
}

// assignQuota gives a quota to organisations or spaces.
func (c *call) assignQuota(q quotaRecord, guids []string) error {
	c.warn(quotaWarning)
	for _, guid := range guids {
		o, err := c.org(cmp.Or(q.Org, guid))
		if o.Quota = q.GUID; err == nil && q.Org == "" {
			err = c.orgs.put(guid, o)
		} else if err == nil {
			err = c.setSpaceQuota(guid, q, true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *call) setSpaceQuota(guid string, q quotaRecord, assigned bool) error {
	s, err := c.space(guid)
	switch {
	case err != nil:
		return err
	case s.Org != q.Org:
		return unprocessable("The space %s is in another organization than the quota.", s.Name)
	case assigned:
		s.Quota = q.GUID
	case s.Quota == q.GUID:
		s.Quota = ""
	}
	return c.spaces.put(guid, s)
}

func (c *call) applyQuota() (any, error) {
	var in refs
	q, err := c.pathQuota()
	if err = cmp.Or(err, c.decode(&in)); err == nil {
		err = c.assignQuota(q, in.guids())
	}
	return object{"data": toMany(c.quotaUsers(q))["data"], "links": c.selfLink()}, err
}

func (c *call) unapplyQuota() (any, error) {
	q, err := c.pathQuota()
	if err != nil {
		return nil, err
	}
	return nil, c.setSpaceQuota(c.r.PathValue("space"), q, false)
}

func (c *call) deleteQuota() (any, error) {
	q, err := c.pathQuota()
	if err != nil {
		return nil, err
	}
	if q.GUID == c.derive("quota") || len(c.quotaUsers(q)) > 0 {
		return nil, unprocessable("The quota %s is the default one, or in use: assign another one first.", q.Name)
	}
	return nil, c.quotas.delete(q.GUID)
}

// showUsage adds up what the user's started apps in an organisation or space have reserved.
func (c *call) showUsage() (any, error) {
	guid := c.r.PathValue("guid")
	if _, err := c.org(guid); err != nil {
		if _, err := c.space(guid); err != nil {
			return nil, err
		}
	}
	apps, err := c.allApps()
	instances, memory := 0, 0
	for _, a := range apps {
		if s := c.projectSpace(a.project()); a.status != nil && (s.GUID == guid || s.Org == guid) {
			n := a.status.App.DesiredInstances()
			instances, memory = instances+n, memory+n*a.status.App.MemoryMB
		}
	}
	return object{"usage_summary": object{"started_instances": instances, "memory_in_mb": memory}, "links": c.selfLink()}, err
}
