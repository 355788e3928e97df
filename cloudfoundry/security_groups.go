package cloudfoundry

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// A securityGroup allows connections to the outside. The rules of all groups for the running apps of
// a space are the app.Egress of its project, which also applies to builds.
type securityGroup struct {
	GUID, Name       string
	Rules            []securityRule
	Running, Staging groupScope
	CreatedAt        time.Time
}

type groupScope struct {
	Global bool
	Spaces []string // GUIDs
}

func (s groupScope) has(space string) bool { return s.Global || slices.Contains(s.Spaces, space) }

// scope returns the scope, staging or running, that a path names.
func (g *securityGroup) scope(path string) *groupScope {
	if strings.Contains(path, "/staging_") {
		return &g.Staging
	}
	return &g.Running
}

type securityRule struct {
	Protocol    string `json:"protocol"`
	Destination string `json:"destination"`
	Ports       string `json:"ports,omitempty"`
	Type        *int   `json:"type,omitempty"`
	Code        *int   `json:"code,omitempty"`
	Log         *bool  `json:"log,omitempty"`
	Description string `json:"description,omitempty"`
}

func (r securityRule) namesICMPType() bool {
	return r.Protocol == "icmp" && ((r.Type != nil && *r.Type >= 0) || (r.Code != nil && *r.Code >= 0))
}

// egress returns the rules of Lattice for r.
func (r securityRule) egress() ([]app.EgressRule, error) {
	var suffix string
	switch r.Protocol {
	case "tcp", "udp":
		suffix = ":" + strings.ReplaceAll(r.Ports, " ", "") + "/" + r.Protocol
	case "icmp":
		suffix = "/icmp"
	case "all":
	default:
		return nil, unprocessable("protocol must be 'tcp', 'udp', 'icmp', or 'all'")
	}
	if r.Ports != "" && !strings.HasPrefix(suffix, ":") {
		return nil, unprocessable("ports are not allowed for protocols of type %s", r.Protocol)
	}

	var all []app.EgressRule
	for to := range strings.SplitSeq(strings.ReplaceAll(r.Destination, " ", ""), ",") {
		if to == "0.0.0.0/0" || to == "0.0.0.0-255.255.255.255" {
			to = "any"
		}
		rule, err := app.ParseEgressRule(to + suffix)
		if err != nil {
			return nil, unprocessable("The rule for %.100q needs IPv4 addresses, "+
				"networks or ranges as its destination, and for tcp and udp ports such as \"80,443\" or \"8000-8100\".",
				r.Destination)
		}
		all = append(all, rule)
	}

	return all, nil
}

// egressFor returns the connections that groups allow in a space.
func egressFor(groups []securityGroup, space string) app.Egress {
	var e app.Egress
	for _, g := range groups {
		for _, r := range g.Rules {
			rules, _ := r.egress() // checked when it was stored
			if g.Running.has(space) {
				e.Allow = append(e.Allow, rules...)
			}
		}
	}
	return e
}

// Egress returns the limit that the security groups impose on a project, which need not exist, or nil if everything is
// allowed. The result applies to projects without a limit in their settings, such as projects that ltc has created
// since a group last changed.
func (s *Server) Egress(project string) *app.Egress {
	if _, changed := s.groups.get(s.derive("security group")); !changed { // allowAll applies everywhere
		return nil
	}
	return app.Project{}.WithEgress(egressFor(s.allGroups(), s.projectSpace(project).GUID)).Egress
}

// buildsExceedStaging reports whether the builds of a space, which have the rules of its running apps, may connect to
// more than its groups for staging allow.
func buildsExceedStaging(groups []securityGroup, space string) bool {
	groups = slices.Clone(groups)
	running := egressFor(groups, space)
	for i := range groups {
		groups[i].Running = groups[i].Staging
	}
	staging := app.Project{}.WithEgress(egressFor(groups, space)).Egress
	return staging != nil && slices.ContainsFunc(running.Allow, func(r app.EgressRule) bool {
		return !slices.ContainsFunc(staging.Allow, func(s app.EgressRule) bool { return s.String() == r.String() })
	})
}

// egressText describes the limit of a project; "" is none.
func egressText(p app.Project) string {
	if p.Egress == nil {
		return ""
	}
	return fmt.Sprint(p.Egress.Allow)
}

// applyGroups sets the limits of spaces, except where an admin has set one with ltc.
func (c *call) applyGroups(groups []securityGroup, spaces []spaceRecord) error {
	projects, err := c.lattice.Projects(c.r.Context())
	if err != nil {
		return err
	}

	for _, s := range spaces {
		now, _ := first(projects, "Project", func(p app.Project) bool { return p.Name == s.Project })
		egress := egressFor(groups, s.GUID)
		switch wanted := egressText(now.WithEgress(egress)); {
		case now.Fork != nil: // groups only limit it through its parent
		case wanted == s.Egress && wanted == egressText(now):
		case now.Egress != nil && egressText(now) != s.Egress && egressText(now) != wanted:
			c.warn("Security groups don't apply to the space %s, which has rules from `ltc project egress %[1]s`.", s.Name)
		default:
			egress.LogRefused = now.Egress != nil && now.Egress.LogRefused
			if _, err := c.lattice.ChangeProject(c.r.Context(), s.Project, api.ProjectChange{Egress: &egress}); err != nil {
				return err
			}
			s.Egress = wanted
			if err := c.spaces.put(s.GUID, s); err != nil {
				return err
			}
		}
	}

	return nil
}

// allowAll is the group that a new cluster has.
const allowAll = "allow_all"

func (s *Server) allGroups() []securityGroup {
	all := s.groups.all()
	guid := s.derive("security group")
	if _, changed := s.groups.get(guid); !changed {
		everywhere := groupScope{Global: true}
		all = append(all, securityGroup{
			GUID:    guid,
			Name:    allowAll,
			Rules:   []securityRule{{Protocol: "all", Destination: "0.0.0.0/0"}},
			Running: everywhere,
			Staging: everywhere,
		})
	}
	return all
}

// visibleGroups returns the groups of the user's spaces, without other spaces. Admins see all.
func (c *call) visibleGroups() ([]securityGroup, error) {
	if c.hasRole(admin) {
		return c.allGroups(), nil
	}

	spaces, err := c.allSpaces()
	hidden := func(guid string) bool {
		return !slices.ContainsFunc(spaces, func(s spaceRecord) bool { return s.GUID == guid })
	}
	var all []securityGroup
	for _, g := range c.allGroups() {
		g.Running.Spaces = slices.DeleteFunc(slices.Clone(g.Running.Spaces), hidden)
		g.Staging.Spaces = slices.DeleteFunc(slices.Clone(g.Staging.Spaces), hidden)
		if g.Running.Global || g.Staging.Global || len(g.Running.Spaces)+len(g.Staging.Spaces) > 0 {
			all = append(all, g)
		}
	}
	return all, err
}

type groupResource struct {
	common
	Rules         []securityRule  `json:"rules"`
	Global        groupPhases     `json:"globally_enabled"`
	Relationships map[string]refs `json:"relationships"`
}

type groupPhases struct {
	Running bool `json:"running"`
	Staging bool `json:"staging"`
}

func (c *call) groupResource(g securityGroup) groupResource {
	return groupResource{
		common:        c.newCommon("security_groups", g.GUID, g.Name, g.CreatedAt, time.Time{}, metadata{}, nil, nil),
		Rules:         orEmpty(g.Rules),
		Global:        groupPhases{g.Running.Global, g.Staging.Global},
		Relationships: map[string]refs{"running_spaces": toMany(g.Running.Spaces), "staging_spaces": toMany(g.Staging.Spaces)},
	}
}

func (c *call) listGroups() (any, error) {
	groups, err := c.visibleGroups()
	space := c.r.PathValue("guid")
	if err == nil && space != "" {
		_, err = c.space(space)
	}
	if err != nil {
		return nil, err
	}

	var all []groupResource
	for _, g := range groups {
		if (space == "" || g.scope(c.r.Pattern).has(space)) && c.matches("running_space_guids", g.Running.Spaces...) &&
			c.matches("staging_space_guids", g.Staging.Spaces...) &&
			c.matches("globally_enabled_running", strconv.FormatBool(g.Running.Global)) &&
			c.matches("globally_enabled_staging", strconv.FormatBool(g.Staging.Global)) {
			all = append(all, c.groupResource(g))
		}
	}
	return pageOf(c, all)
}

func (c *call) pathGroup() (securityGroup, error) {
	all, err := c.visibleGroups()
	g, err2 := first(all, "Security group", func(g securityGroup) bool { return g.GUID == c.r.PathValue("group") })
	return g, cmp.Or(err, err2)
}

func (c *call) showGroup() (any, error) {
	g, err := c.pathGroup()
	return c.groupResource(g), err
}

// setGroup creates a group, or changes the group in the path.
func (c *call) setGroup() (any, error) {
	var in struct {
		Name          string
		Rules         *[]securityRule
		Global        struct{ Running, Staging *bool } `json:"globally_enabled"`
		Relationships struct {
			Running refs `json:"running_spaces"`
			Staging refs `json:"staging_spaces"`
		}
	}

	err := c.decode(&in)
	g := securityGroup{
		GUID:      app.NewGUID(),
		CreatedAt: time.Now(),
		Running:   groupScope{Spaces: in.Relationships.Running.guids()},
		Staging:   groupScope{Spaces: in.Relationships.Staging.guids()},
	}
	if err == nil && c.r.Method == http.MethodPatch {
		g, err = c.pathGroup()
	}
	g.Name = cmp.Or(in.Name, g.Name)
	if err != nil {
		return nil, err
	}
	if err := checkName(g.Name); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(c.allGroups(), func(o securityGroup) bool { return o.GUID != g.GUID && strings.EqualFold(o.Name, g.Name) }) {
		return nil, unprocessable("Security group with name '%s' already exists.", g.Name)
	}

	set(&g.Rules, in.Rules)
	set(&g.Running.Global, in.Global.Running)
	set(&g.Staging.Global, in.Global.Staging)

	for _, r := range g.Rules {
		if _, err := r.egress(); err != nil {
			return nil, err
		}
	}

	if in.Rules != nil && slices.ContainsFunc(g.Rules, securityRule.namesICMPType) {
		return nil, unprocessable("Rules for single types or codes of icmp are not supported. Use -1 for both, which allows all of them.")
	}
	if slices.ContainsFunc(g.Rules, func(r securityRule) bool { return r.Log != nil && *r.Log }) {
		c.warn("Allowed connections aren't logged.")
	}
	return c.groupResource(g), c.saveGroup(g)
}

// saveGroup stores a group, and puts it into effect.
func (c *call) saveGroup(g securityGroup) error {
	spaces, err := c.allSpaces()
	if err != nil {
		return err
	}

	same := func(o securityGroup) bool { return o.GUID == g.GUID }
	before, _ := first(c.allGroups(), "Security group", same)
	groups := append(slices.DeleteFunc(c.allGroups(), same), g)
	for _, s := range spaces {
		if err := (app.Project{Name: s.Project}).WithEgress(egressFor(groups, s.GUID)).Validate(); err != nil {
			return fmt.Errorf("space %s: %w", s.Name, err)
		}
		if buildsExceedStaging(groups, s.GUID) && !buildsExceedStaging(c.allGroups(), s.GUID) {
			return unprocessable("Builds have the rules of running apps, so in the space %s they would reach more than "+
				"the groups for staging allow. Bind a group for staging before you bind it for running, "+
				"and unbind it in the opposite order.", s.Name)
		}
	}

	if before.Staging.Global != g.Staging.Global || !slices.Equal(before.Staging.Spaces, g.Staging.Spaces) {
		c.warn("Groups for staging have no effect: builds have the same rules as the running apps of their space.")
	}
	if err := c.groups.put(g.GUID, g); err != nil {
		return err
	}
	return c.applyGroups(c.allGroups(), spaces)
}

func (c *call) deleteGroup() (any, error) {
	g, err := c.pathGroup()
	if err != nil {
		return nil, err
	}
	if g.GUID == c.derive("security group") {
		return nil, unprocessable("The group %s can't be deleted. Turn it off with `cf unbind-running-security-group %[1]s`.", g.Name)
	}

	g.Running = groupScope{}
	if err := c.saveGroup(g); err != nil {
		return nil, err
	}
	return nil, c.groups.delete(g.GUID)
}

func (c *call) bindGroup() (any, error) {
	var in refs
	g, err := c.pathGroup()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	scope := g.scope(c.r.Pattern)
	for _, guid := range in.guids() {
		s, err := c.space(guid)
		if err != nil {
			return nil, err
		}
		if err := c.checkFollowsGroups(s); err != nil {
			return nil, err
		}

		scope.Spaces = with(scope.Spaces, guid, true)
		if s.Egress == "" {
			c.warn("Apps in %s can connect everywhere as long as a group such as %s allows it: see `cf unbind-running-security-group`.",
				s.Name, allowAll)
		}
	}

	return refs{toMany(scope.Spaces).Data, c.selfLink()}, c.saveGroup(g)
}

// checkFollowsGroups returns an error if an admin has given a space rules with ltc, so that groups don't apply to it.
func (c *call) checkFollowsGroups(s spaceRecord) error {
	projects, err := c.lattice.Projects(c.r.Context())
	now, _ := first(projects, "Project", func(p app.Project) bool { return p.Name == s.Project })
	if now.Fork != nil {
		return unprocessable("The space %s is a fork, so groups don't apply to it. See `ltc fork update --help`.", s.Name)
	}
	if err == nil && now.Egress != nil && egressText(now) != s.Egress && !reflect.DeepEqual(now.Egress, c.Egress(s.Project)) {
		return unprocessable("The space %s has rules from ltc, so groups don't apply to it. Remove them with `ltc project egress %s any`.",
			s.Name, s.Project)
	}
	return err
}

func (c *call) unbindGroup() (any, error) {
	g, err := c.pathGroup()
	if err != nil {
		return nil, err
	}
	scope := g.scope(c.r.Pattern)
	scope.Spaces = with(scope.Spaces, c.r.PathValue("space"), false)
	return nil, c.saveGroup(g)
}

// unbindGroups removes a space that is being deleted from all groups.
func (s *Server) unbindGroups(space spaceRecord) error {
	for _, g := range s.groups.where(func(g securityGroup) bool { return g.Running.has(space.GUID) || g.Staging.has(space.GUID) }) {
		g.Running.Spaces = with(g.Running.Spaces, space.GUID, false)
		g.Staging.Spaces = with(g.Staging.Spaces, space.GUID, false)
		if err := s.groups.put(g.GUID, g); err != nil {
			return err
		}
	}
	return nil
}
