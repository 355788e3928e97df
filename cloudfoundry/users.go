package cloudfoundry

import (
	"errors"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
)

// allUsers returns the users, with the holder of the admin token. Users who aren't admins only
// see themselves.
func (c *call) allUsers() ([]api.UserStatus, error) {
	if !c.hasRole(admin) {
		return []api.UserStatus{{Name: c.who.Name, Role: c.who.Role, Projects: c.who.Projects}}, nil
	}
	users, err := c.lattice.Users(c.r.Context())
	return append(users, api.UserStatus{Name: "admin", Role: "admin"}), err
}

type userResource struct {
	common
	Username         string `json:"username"`
	PresentationName string `json:"presentation_name"`
	Origin           string `json:"origin"`
}

func (c *call) userResource(u api.UserStatus) userResource {
	return userResource{
		common:           c.newCommon("users", c.derive("user", u.Name), "", u.CreatedAt, u.ChangedAt, metadata{}, nil, nil),
		Username:         u.Name,
		PresentationName: u.Name,
		Origin:           "uaa",
	}
}

func (c *call) listUsers() (any, error) {
	users, err := c.allUsers()
	if err != nil {
		return nil, err
	}

	var all []userResource
	for _, u := range users {
		if in := c.r.PathValue("guid"); in != "" { // a space or organisation
			roles, err := c.rolesOf(u)
			if err != nil {
				return nil, err
			}
			if !slices.ContainsFunc(roles, func(r roleRecord) bool { return r.Space == in || r.Org == in }) {
				continue
			}
		}

		if c.matches("usernames", u.Name) && c.matches("origins", "uaa") {
			all = append(all, c.userResource(u))
		}
	}

	return pageOf(c, all)
}

// user returns the user with a GUID, or with a name.
func (c *call) user(guid, name string) (api.UserStatus, error) {
	users, err := c.allUsers()
	if err != nil {
		return api.UserStatus{}, err
	}

	for _, u := range users {
		if c.derive("user", u.Name) == guid || (name != "" && strings.EqualFold(u.Name, name)) {
			return u, nil
		}
	}
	return api.UserStatus{}, notFound("User")
}

func (c *call) showUser() (any, error) {
	u, err := c.user(c.r.PathValue("guid"), "")
	if err != nil {
		return nil, err
	}
	return c.userResource(u), nil
}

func (c *call) deleteUser() (any, error) {
	u, err := c.user(c.r.PathValue("guid"), "")
	if err != nil {
		return nil, err
	}
	if err := c.lattice.RemoveUser(c.r.Context(), u.Name); err != nil {
		return nil, err
	}
	return nil, c.forgetRoles(u.Name)
}

// registerUser answers for a user that the login server has created.
func (c *call) registerUser() (any, error) {
	var in struct {
		GUID     string `json:"guid"`
		Username string `json:"username"`
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	u, err := c.user(in.GUID, in.Username)
	if err != nil {
		return nil, err
	}
	return c.userResource(u), nil
}

// A scimUser is a user as the login server has it, in the format of SCIM.
type scimUser struct {
	ID       string      `json:"id"`
	UserName string      `json:"userName"`
	Origin   string      `json:"origin"`
	Active   bool        `json:"active"`
	Emails   []scimEmail `json:"emails"`
}

type scimEmail struct {
	Value   string `json:"value"`
	Primary bool   `json:"primary"`
}

type scimList struct {
	Resources    []scimUser `json:"resources"`
	TotalResults int        `json:"totalResults"`
	StartIndex   int        `json:"startIndex"`
	ItemsPerPage int        `json:"itemsPerPage"`
	Schemas      []string   `json:"schemas"`
}

func (s *Server) scimUser(name string) scimUser {
	return scimUser{ID: s.derive("user", name), UserName: name, Origin: "uaa", Active: true, Emails: []scimEmail{{name, true}}}
}

func (c *call) findLoginUsers() (any, error) {
	users, err := c.allUsers()
	if err != nil {
		return nil, err
	}

	found := []scimUser{}
	for _, u := range users {
		if strings.Contains(strings.ToLower(c.r.URL.Query().Get("filter")), `"`+u.Name+`"`) {
			found = append(found, c.scimUser(u.Name))
		}
	}
	return scimList{found, len(found), 1, len(found), []string{"urn:scim:schemas:core:1.0"}}, nil
}

func (c *call) createLoginUser() (any, error) {
	var in struct {
		UserName string `json:"userName"`
		Password string `json:"password"`
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	// Until the user gets a role, there is nothing to see: the project doesn't exist.
	u, err := c.lattice.AddUser(c.r.Context(), api.UserRequest{
		Name:     strings.ToLower(in.UserName),
		Password: in.Password,
		Role:     "viewer",
		Projects: []string{c.noProject()},
	})
	if errors.Is(err, app.ErrExists) {
		return nil, &uaaError{409, "scim_resource_already_exists", "Username already in use: " + in.UserName}
	}
	if err != nil {
		return nil, &uaaError{400, "invalid_scim_resource", err.Error()}
	}
	return c.scimUser(u.Name), c.forgetRoles(u.Name)
}

// noProject returns the placeholder project of users without a role, because an empty list of projects would give
// access to all.
func (s *Server) noProject() string { return "none-" + s.derive("no project")[:8] }

// deleteLoginUser also succeeds if the user is gone: cf deletes users at both APIs.
func (c *call) deleteLoginUser() (any, error) {
	_, err := c.deleteUser()
	return empty{}, ignoreNotFound(err)
}
