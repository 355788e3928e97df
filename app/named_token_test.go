package app_test

import (
	"slices"
	"testing"
	"time"

	"lattice/app"
)

func TestNamedTokenNeverExceedsItsUserOrItsLimits(t *testing.T) {
	now := time.Unix(1000, 0)
	scopes := [][]string{nil, {"bank"}, {"shop"}, {"bank", "shop"}}
	users := []app.Principal{{Role: app.RoleAdmin}}
	var tokens []app.NamedToken
	for _, projects := range scopes {
		users = append(users, app.Principal{Role: app.RoleEditor, Projects: projects}, app.Principal{Role: app.RoleViewer, Projects: projects})
		for _, role := range []app.Role{"", app.RoleEditor, app.RoleViewer} {
			tokens = append(tokens, app.NamedToken{Name: "ci", User: "ann", UserID: "1", Role: role, Projects: projects})
		}
	}

	for _, user := range users {
		user.ID, user.Name = "1", "ann"
		for _, token := range tokens {
			who := token.Principal(user, now)
			if who.IsAdmin() {
				t.Errorf("%+v of %+v is an admin", token, user)
			}

			for _, project := range []string{"bank", "shop", "zebra"} {
				sees := user.HasProject(project) && (token.Projects == nil || slices.Contains(token.Projects, project))
				edits := sees && user.CanEdit() && token.Role != app.RoleViewer
				if (who.CanView() && who.HasProject(project)) != sees || (who.CanEdit() && who.HasProject(project)) != edits {
					t.Errorf("%+v of %+v is %+v; in %s, it should see: %v, and edit: %v", token, user, who, project, sees, edits)
				}
			}

			expired, former := token, token
			expired.ExpiresAt, former.UserID = now, "0"
			if expired.Principal(user, now).CanView() || former.Principal(user, now).CanView() {
				t.Errorf("%+v works when it has expired, or for a namesake of its user", token)
			}
		}
	}
}
