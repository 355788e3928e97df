package cloudfoundry

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"lattice/api"
)

// A user of Lattice is an editor or a viewer of some projects. A developer of spaces is their editor,
// and users with other roles in spaces are their viewers. Lattice's rights decide, also if they were
// changed with ltc: records only have the names of roles.

const (
	roleDeveloper = "space_developer"
	roleAuditor   = "space_auditor"
	roleMember    = "organization_user"
)

var roleTypes = []string{
	roleDeveloper, roleAuditor, "space_manager", "space_supporter",
	roleMember, "organization_auditor", "organization_manager", "organization_billing_manager",
}

// A roleRecord is a role of a user in a space, or in an organisation.
type roleRecord struct {
	Type, User     string
	Space, Project string    // GUID and name
	Org            string    // GUID
	Since          time.Time // when the user was created; a later user with the same name doesn't have the role
}

func (s *Server) roleGUID(r roleRecord) string {
	return s.derive("role", r.Type, r.Space, r.Org, r.User)
}

// rightsFor returns the most that Lattice can allow without exceeding the roles. The projects are in
// order; nil: none.
func rightsFor(roles []roleRecord) api.UserRights {
	rights := api.UserRights{Role: "viewer"}
	if slices.ContainsFunc(roles, func(r roleRecord) bool { return r.Type == roleDeveloper }) {
		rights.Role = "editor"
	}

	for _, r := range roles {
		if r.Project != "" && (r.Type == roleDeveloper || rights.Role == "viewer") {
			rights.Projects = with(rights.Projects, r.Project, true)
		}
	}

	slices.Sort(rights.Projects)
	return rights
}

// rolesOf returns the recorded roles of a user, and the roles implied by the user's rights.
func (c *call) rolesOf(u api.UserStatus) ([]roleRecord, error) {
	all := c.roles.where(func(r roleRecord) bool {
		hasAccess := r.Project == "" || len(u.Projects) == 0 || slices.Contains(u.Projects, r.Project)
		switch {
		case r.User != u.Name || (!u.CreatedAt.IsZero() && !r.Since.Equal(u.CreatedAt)):
			return false
		case r.Type == roleDeveloper:
			return hasAccess && u.Role != "viewer"
		}
		return hasAccess || u.Role == "editor" // see rightsFor
	})

	projects := with(u.Projects, c.noProject(), false)
	if len(u.Projects) == 0 && u.Role != "admin" {
		spaces, err := c.allSpaces()
		if err != nil {
			return nil, err
		}
		for _, s := range spaces {
			projects = append(projects, s.Project)
		}
	}

	for _, project := range projects {
		s := c.projectSpace(project)
		kind := roleDeveloper
		if u.Role == "viewer" {
			kind = roleAuditor
		}
		if !slices.ContainsFunc(all, func(r roleRecord) bool { return r.Project == project && (r.Type == kind || u.Role == "viewer") }) {
			all = append(all, roleRecord{Type: kind, User: u.Name, Space: s.GUID, Project: project, Since: u.CreatedAt})
		}
		if !slices.ContainsFunc(all, func(r roleRecord) bool { return r.Org == s.Org && r.Type == roleMember }) {
			all = append(all, roleRecord{Type: roleMember, User: u.Name, Org: s.Org, Since: u.CreatedAt})
		}
	}

	return all, nil
}

// setRoles replaces the roles of a user. A user with access to all projects keeps the same rights.
func (c *call) setRoles(u api.UserStatus, roles []roleRecord) error {
	rights := rightsFor(roles)
	if rights.Projects == nil {
		rights.Projects = []string{c.noProject()}
	}
	if len(u.Projects) > 0 && (rights.Role != u.Role || !slices.Equal(rights.Projects, u.Projects)) {
		if _, err := c.lattice.ChangeUser(c.r.Context(), u.Name, api.UserChange{Rights: &rights}); err != nil {
			return err
		}
	}

	kept := map[string]bool{}
	for _, r := range roles {
		if len(u.Projects) > 0 && r.Project != "" && !slices.Contains(rights.Projects, r.Project) {
			c.warn("The role %s of %s in the space %s has no effect: developers only have access to the spaces in which they develop.",
				r.Type, u.Name, c.projectSpace(r.Project).Name)
		}

		guid := c.roleGUID(r)
		kept[guid] = true
		if old, ok := c.roles.get(guid); !ok || !old.Since.Equal(r.Since) {
			if err := c.roles.put(guid, r); err != nil {
				return err
			}
		}
	}

	return c.roles.deleteWhere(func(r roleRecord) bool { return r.User == u.Name && !kept[c.roleGUID(r)] })
}

func (s *Server) forgetRoles(user string) error {
	return s.roles.deleteWhere(func(r roleRecord) bool { return r.User == user })
}

// dropRoles removes from all users the roles for which wanted is true.
func (c *call) dropRoles(wanted func(roleRecord) bool) error {
	users, err := c.allUsers()
	if err != nil {
		return err
	}

	for _, u := range users {
		roles, err := c.rolesOf(u)
		if err == nil && slices.ContainsFunc(roles, wanted) {
			err = c.setRoles(u, slices.DeleteFunc(roles, wanted))
		}
		if err != nil {
			return err
		}
	}
	return c.roles.deleteWhere(wanted)
}

func (c *call) removeRoles(s spaceRecord) error {
	return c.dropRoles(func(r roleRecord) bool { return r.Project == s.Project })
}

func (c *call) allRoles() ([]roleRecord, error) {
	users, err := c.allUsers()
	if err != nil {
		return nil, err
	}

	var all []roleRecord
	for _, u := range users {
		roles, err := c.rolesOf(u)
		if err != nil {
			return nil, err
		}
		all = append(all, roles...)
	}
	return all, nil
}

type roleResource struct {
	common
	Type string `json:"type"`
}

func (c *call) roleResource(r roleRecord) roleResource {
	user := c.derive("user", r.User)
	more := paths{"user": "users/" + user}
	if r.Space != "" {
		more["space"] = "spaces/" + r.Space
	} else {
		more["organization"] = "organizations/" + r.Org
	}
	related := relationships{"user": to(user), "space": to(r.Space), "organization": to(r.Org)}
	return roleResource{c.newCommon("roles", c.roleGUID(r), "", r.Since, time.Time{}, metadata{}, more, related), r.Type}
}

func (c *call) listRoles() (any, error) {
	roles, err := c.allRoles()
	if err != nil {
		return nil, err
	}

	var all []roleResource
	for _, r := range roles {
		if c.matches("types", r.Type) && c.matches("space_guids", r.Space) &&
			c.matches("organization_guids", r.Org) && c.matches("user_guids", c.derive("user", r.User)) {
			all = append(all, c.roleResource(r))
		}
	}
	return pageOf(c, all)
}

func (c *call) pathRole() (roleRecord, error) {
	all, err := c.allRoles()
	if err != nil {
		return roleRecord{}, err
	}
	return first(all, "Role", func(r roleRecord) bool { return c.roleGUID(r) == c.r.PathValue("role") })
}

func (c *call) showRole() (any, error) {
	r, err := c.pathRole()
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.roleResource(r))
}

func (c *call) createRole() (any, error) {
	var in struct {
		Type          string
		Relationships struct {
			User struct {
				Data struct{ GUID, Username string }
			}
			Space, Organization ref
		}
	}

	if err := c.decode(&in); err != nil {
		return nil, err
	}
	if !slices.Contains(roleTypes, in.Type) {
		return nil, unprocessable("Type must be one of %s", strings.Join(roleTypes, ", "))
	}

	named := in.Relationships.User.Data
	u, err := c.user(named.GUID, named.Username)
	if isNotFound(err) {
		return nil, unprocessable("No user exists with the username '%s' and origin 'uaa'.", cmp.Or(named.Username, named.GUID))
	} else if err != nil {
		return nil, err
	}

	r := roleRecord{Type: in.Type, User: u.Name, Since: u.CreatedAt}
	where := ""
	if strings.HasPrefix(in.Type, "space_") {
		s, err := c.space(in.Relationships.Space.Data.GUID)
		if err != nil {
			return nil, err
		}
		r.Space = s.GUID
		r.Project = s.Project
		where = "space '" + s.Name + "'"
	} else {
		o, err := c.org(in.Relationships.Organization.Data.GUID)
		if err != nil {
			return nil, err
		}
		r.Org = o.GUID
		where = "organization '" + o.Name + "'"
	}

	roles, err := c.rolesOf(u)
	switch {
	case err != nil:
		return nil, err
	case slices.ContainsFunc(roles, func(o roleRecord) bool { return c.roleGUID(o) == c.roleGUID(r) }):
		return nil, unprocessable("User '%s' already has '%s' role in %s.", u.Name, r.Type, where)
	case len(u.Projects) == 0 && u.Role == "viewer" && r.Type == roleDeveloper:
		return nil, errAllSpaces(u)
	case u.Role != "admin" && strings.HasSuffix(r.Type, "_manager"):
		c.warn("Managers can only read here: admins create spaces and assign roles.")
	}

	return c.roleResource(r), c.setRoles(u, append(roles, r))
}

func errAllSpaces(u api.UserStatus) error {
	return unprocessable("%s has the role %s in all spaces: change that with `ltc user`.", u.Name, u.Role)
}

func (c *call) deleteRole() (any, error) {
	r, err := c.pathRole()
	if err != nil {
		return nil, err
	}

	u, err := c.user("", r.User)
	switch {
	case err != nil:
		return nil, err
	case len(u.Projects) == 0 && u.Role != "admin" && r.Space != "":
		return nil, errAllSpaces(u)
	case r.Type == roleMember && slices.ContainsFunc(u.Projects, func(p string) bool {
		return p != c.noProject() && c.projectSpace(p).Org == r.Org
	}):
		return nil, unprocessable("Cannot delete organization_user role while user has roles in spaces in that organization.")
	}

	return nil, c.dropRoles(func(o roleRecord) bool { return c.roleGUID(o) == c.roleGUID(r) })
}
