package cloudfoundry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// A quotaRecord is a quota of organisations, or of spaces. It's a named set of limits, which are
// copied to the projects that it's assigned to: as app.Project.Quota for a space, and as
// app.Project.SharedQuota for all spaces of an organisation.
type quotaRecord struct {
	GUID, Name string
	Org        string         // GUID of the owner of a space quota; empty for an organization quota
	Limits     map[string]any // by SECTION.NAME, see quotaLimits
	CreatedAt  time.Time
}

var quotaLimits = map[string][]string{
	"apps":     {"total_memory_in_mb", "per_process_memory_in_mb", "log_rate_limit_in_bytes_per_second", "total_instances", "per_app_tasks"},
	"services": {"paid_services_allowed", "total_service_instances", "total_service_keys"},
	"routes":   {"total_routes", "total_reserved_ports"},
	"domains":  {"total_domains"},
}

// The limits that Lattice enforces. There are no paid services, so allowing and forbidding them both work.
const (
	memoryLimit    = "apps.total_memory_in_mb"
	instancesLimit = "apps.total_instances"
	paidServices   = "services.paid_services_allowed"
)

// quota returns the limits of q that Lattice enforces.
func (q quotaRecord) quota() app.Quota {
	limit := func(name string) *int {
		if n, ok := q.Limits[name].(float64); ok && n >= 0 {
			return new(int(n))
		}
		return nil
	}
	return app.Quota{MemoryMB: limit(memoryLimit), Instances: limit(instancesLimit)}
}

// change returns the change that gives a project the limits of q. Cloud Foundry has no limits for volumes.
func (q quotaRecord) change() *api.QuotaChange {
	limits := q.quota()
	none := new(api.NoLimit)
	return &api.QuotaChange{MemoryMB: cmp.Or(limits.MemoryMB, none), Instances: cmp.Or(limits.Instances, none)}
}

// withQuotaOf returns a space without its quota if the project has other limits now, from ltc.
func (c *call) withQuotaOf(s spaceRecord, p app.Project) spaceRecord {
	q, _ := c.quotas.get(s.Quota)
	if !reflect.DeepEqual(q.quota(), app.Quota{MemoryMB: p.Quota.MemoryMB, Instances: p.Quota.Instances}) {
		s.Quota = ""
	}
	return s
}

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
		return c.forSpaces() != (q.Org != "") || (q.Org != "" && hidden != nil)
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

	if q.Org == "" {
		return all
	}

	spaces, _ := c.allSpaces() // fails only if the login has just ended
	for _, s := range spaces {
		if s.Quota == q.GUID {
			all = append(all, s.GUID)
		}
	}
	return all
}

// A quotaResource is a quota of organisations, or of spaces. A limit that is null is none.
type quotaResource struct {
	common
	Apps struct {
		Memory        *int `json:"total_memory_in_mb"`
		ProcessMemory *int `json:"per_process_memory_in_mb"`
		LogRate       *int `json:"log_rate_limit_in_bytes_per_second"`
		Instances     *int `json:"total_instances"`
		Tasks         *int `json:"per_app_tasks"`
	} `json:"apps"`
	Services struct {
		Paid      bool `json:"paid_services_allowed"`
		Instances *int `json:"total_service_instances"`
		Keys      *int `json:"total_service_keys"`
	} `json:"services"`
	Routes struct {
		Routes *int `json:"total_routes"`
		Ports  *int `json:"total_reserved_ports"`
	} `json:"routes"`
	Domains       *domainLimits `json:"domains,omitempty"` // nil for spaces
	Relationships struct {
		Organizations refs         `json:"organizations,omitzero"`
		Organization  relationship `json:"organization,omitzero"` // that owns a quota of spaces
		Spaces        refs         `json:"spaces,omitzero"`
	} `json:"relationships"`
}

type domainLimits struct {
	Domains *int `json:"total_domains"`
}

func (c *call) quotaResource(q quotaRecord) quotaResource {
	var r quotaResource
	r.Apps.Memory = q.quota().MemoryMB
	r.Apps.Instances = q.quota().Instances
	r.Services.Paid = q.Limits[paidServices] != false
	kind := "organization_quotas"
	users := toMany(c.quotaUsers(q))

	if q.Org == "" {
		r.Domains = &domainLimits{}
		r.Relationships.Organizations = users
	} else {
		kind = "space_quotas"
		r.Relationships.Organization = to(q.Org)
		r.Relationships.Spaces = users
	}

	r.common = c.newCommon(kind, q.GUID, q.Name, q.CreatedAt, time.Time{}, metadata{}, nil, relationships{"organization": to(q.Org)})
	return r
}

func (c *call) listQuotas() (any, error) {
	var all []quotaResource
	for _, q := range c.allQuotas() {
		if users := c.quotaUsers(q); c.matches("space_guids", users...) && c.matches("organization_guids", append(users, q.Org)...) {
			all = append(all, c.quotaResource(q))
		}
	}
	return pageOf(c, all)
}

func (c *call) pathQuota() (quotaRecord, error) {
	return first(c.allQuotas(), "Quota", func(q quotaRecord) bool { return q.GUID == c.r.PathValue("quota") })
}

func (c *call) showQuota() (any, error) {
	q, err := c.pathQuota()
	return c.quotaResource(q), err
}

// setQuota creates a quota, or changes the quota in the path.
func (c *call) setQuota() (any, error) {
	var in struct {
		Name                            string
		Apps, Services, Routes, Domains limitChange
		Relationships                   struct {
			Organization          ref
			Organizations, Spaces refs
		}
	}

	err := c.decode(&in)
	if err != nil {
		return nil, err
	}

	q := quotaRecord{GUID: app.NewGUID(), CreatedAt: time.Now()}
	if c.r.Method == http.MethodPatch {
		if q, err = c.pathQuota(); err != nil {
			return nil, err
		}
	}

	kind := "Organization"
	if c.forSpaces() {
		kind = "Space"
		q.Org = cmp.Or(q.Org, in.Relationships.Organization.Data.GUID)
		if _, err := c.org(q.Org); err != nil {
			return nil, err
		}
	}

	q.Name = cmp.Or(in.Name, q.Name)
	if err := checkName(q.Name); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(c.allQuotas(), func(o quotaRecord) bool {
		return o.GUID != q.GUID && o.Org == q.Org && strings.EqualFold(o.Name, q.Name)
	}) {
		return nil, unprocessable("%s Quota '%s' already exists.", kind, q.Name)
	}

	users := slices.Concat(c.quotaUsers(q), in.Relationships.Organizations.guids(), in.Relationships.Spaces.guids())
	change := map[string]limitChange{"apps": in.Apps, "services": in.Services, "routes": in.Routes, "domains": in.Domains}
	if q.Limits, err = c.mergeLimits(q.Limits, change); err != nil {
		return nil, err
	}
	if err := c.checkAssignment(q, users); err != nil {
		return nil, err
	}
	if err := c.quotas.put(q.GUID, q); err != nil {
		return nil, err
	}
	if err := c.assignQuota(q, users); err != nil {
		return nil, err
	}
	return c.quotaResource(q), nil
}

// A limitChange has new values for the limits in a section of a quota, by name.
type limitChange map[string]json.RawMessage

// parseLimit returns the value of a limit as quotaRecord.Limits has it: a whole number from -1 as a float64, nil, or for
// paidServices a bool.
func parseLimit(key string, data json.RawMessage) (value any, ok bool) {
	var allowed bool
	var n int32
	switch {
	case string(data) == "null":
		return nil, true
	case key == paidServices:
		err := json.Unmarshal(data, &allowed)
		return allowed, err == nil
	case unmarshal(data, &n) != nil || n < -1:
		return nil, false
	}
	return float64(n), true
}

// mergeLimits returns the limits of a quota after a change, by section. Limits that Lattice can't enforce are refused, except
// for those on routes and services: scripts have to name these, because cf's default for them is 0.
func (c *call) mergeLimits(before map[string]any, change map[string]limitChange) (map[string]any, error) {
	limits := map[string]any{}
	var ignored []string
	maps.Copy(limits, before)

	for section, values := range change {
		for name, data := range values {
			key := section + "." + name
			value, ok := parseLimit(key, data)
			switch {
			case !ok || !slices.Contains(quotaLimits[section], name):
				return nil, unprocessable("The limits of %s are %s, with whole numbers.", section, strings.Join(quotaLimits[section], ", "))
			case key == memoryLimit && value == 0.0:
				c.warn("With a total memory of 0, which is the default of cf, nothing can start. Set it with -m; -1 is unlimited.")
			case value == nil, value == -1.0, key == memoryLimit, key == instancesLimit, key == paidServices:
			case section == "routes", section == "services":
				ignored = append(ignored, name)
			default:
				return nil, unprocessable("Lattice can't enforce %s. It limits total memory (-m) and app instances (-a): "+
					"leave out this limit, or set it to -1.", name)
			}
			limits[key] = value
		}
	}

	if len(ignored) > 0 {
		slices.Sort(ignored)
		c.warn("Lattice limits only total memory and app instances. These limits are not enforced, and show as unlimited: %s.",
			strings.Join(ignored, ", "))
	}
	return limits, nil
}

// checkAssignment returns an error unless the organisations or spaces can have a quota.
func (c *call) checkAssignment(q quotaRecord, guids []string) error {
	for _, guid := range guids {
		if q.Org != "" {
			if s, err := c.space(guid); err != nil {
				return err
			} else if s.Org != q.Org {
				return unprocessable("The space %s is in another organization than the quota.", s.Name)
			}
			continue
		}

		if o, err := c.org(guid); err != nil {
			return err
		} else if guid == c.derive("org", "") && q.quota().IsSet() {
			return unprocessable("The organization %s can't have a quota with limits, because new projects from ltc would join it without one. "+
				"Use space quotas, or create another organization and quota.", o.Name)
		}
	}

	return nil
}

// assignQuota gives a quota to organisations or spaces that checkAssignment has accepted.
func (c *call) assignQuota(q quotaRecord, guids []string) error {
	spaces, err := c.allSpaces()
	for _, s := range spaces {
		switch {
		case err != nil:
		case q.Org != "" && slices.Contains(guids, s.GUID):
			err = c.setSpaceQuota(s, q)
		case q.Org == "" && slices.Contains(guids, s.Org):
			err = c.shareQuota(s, q)
		}
	}

	for _, o := range c.allOrgs() {
		if err == nil && slices.Contains(guids, o.GUID) {
			o.Quota = q.GUID
			err = c.orgs.put(o.GUID, o)
		}
	}
	return err
}

// setSpaceQuota gives a space a quota; the zero value is none.
func (c *call) setSpaceQuota(s spaceRecord, q quotaRecord) error {
	if _, err := c.lattice.ChangeProject(c.r.Context(), s.Project, api.ProjectChange{Quota: q.change()}); err != nil {
		return err
	}
	s.Quota = q.GUID
	return c.spaces.put(s.GUID, s)
}

// shareQuota puts a space under q, the quota of its organisation.
func (c *call) shareQuota(s spaceRecord, q quotaRecord) error {
	_, err := c.lattice.ChangeProject(c.r.Context(), s.Project, api.ProjectChange{SharedQuota: q.sharedBy(s.Org)})
	return err
}

// sharedBy returns q as the quota of the spaces of an organisation.
func (q quotaRecord) sharedBy(org string) *app.SharedQuota {
	if !q.quota().IsSet() {
		return &app.SharedQuota{}
	}
	return &app.SharedQuota{Name: org, Quota: q.quota()}
}

// quotaCheckTime is how long a request may spend in checkQuota, while the changes of all other users wait. A dry run
// can wait much longer, for the user's other ones or for a registry.
const quotaCheckTime = 2 * time.Second

// checkQuota returns an error if a quota would refuse the memory that a running app is about to get. A refusal at the
// next start would come too late, because clients stop the app first.
func (c *call) checkQuota(a cfApp) error {
	next := a.next()
	if a.state() != "STARTED" || next.MemoryMB <= a.status.App.MemoryMB {
		return nil
	}

	projects, err := c.lattice.Projects(c.r.Context())
	if !slices.ContainsFunc(projects, func(p app.Project) bool { return p.Name == a.project() && p.HasQuota() }) {
		return err
	}

	ctx, cancel := context.WithDeadline(c.r.Context(), c.turnBegan.Add(quotaCheckTime))
	defer cancel()

	if _, err := c.lattice.DryRunUpdate(ctx, next, app.RolloutOptions{}); errors.Is(err, app.ErrQuota) {
		return err
	}
	return nil // the start reports other problems
}

func (c *call) applyQuota() (any, error) {
	var in refs
	q, err := c.pathQuota()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	if err := c.checkAssignment(q, in.guids()); err != nil {
		return nil, err
	}
	if err := c.assignQuota(q, in.guids()); err != nil {
		return nil, err
	}
	return refs{toMany(c.quotaUsers(q)).Data, c.selfLink()}, nil
}

func (c *call) unapplyQuota() (any, error) {
	q, err := c.pathQuota()
	s, err2 := c.space(c.r.PathValue("space"))
	if err := cmp.Or(err, err2); err != nil || s.Quota != q.GUID {
		return nil, err
	}
	return nil, c.setSpaceQuota(s, quotaRecord{})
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

type usageSummary struct {
	Sum struct {
		Instances int `json:"started_instances"`
		MemoryMB  int `json:"memory_in_mb"`
	} `json:"usage_summary"`
	Links links `json:"links"`
}

// showUsage adds up what counts against quotas in the user's part of an organisation or space.
func (c *call) showUsage() (any, error) {
	guid := c.r.PathValue("guid")
	if _, err := c.org(guid); err != nil {
		if _, err := c.space(guid); err != nil {
			return nil, err
		}
	}

	projects, err := c.lattice.Projects(c.r.Context())
	usage := usageSummary{Links: c.selfLink()}
	for _, p := range projects {
		if s := c.projectSpace(p.Name); s.GUID == guid || s.Org == guid {
			usage.Sum.Instances += p.Usage.Instances
			usage.Sum.MemoryMB += p.Usage.MemoryMB
		}
	}
	return usage, err
}
