package api

import (
	"slices"

	"lattice/app"
)

// HasEditors reports whether one of the users can change a project without being an admin.
func HasEditors(users []UserStatus, project string) bool {
	return slices.ContainsFunc(users, func(u UserStatus) bool {
		return app.Role(u.Role) == app.RoleEditor && (len(u.Projects) == 0 || slices.Contains(u.Projects, project))
	})
}
