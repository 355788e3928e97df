package app_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

// It finds the methods by reflection, so that a new one is tried as well.
func TestZeroPrincipalMayDoNothing(t *testing.T) {
	for _, nobody := range []app.Principal{app.PrincipalFromContext(t.Context()), {Name: "admin", Projects: []string{"shop"}}} {
		for method, f := range reflect.ValueOf(nobody).Methods() {
			for _, text := range []string{"", "shop", "default", "shop/web", "web.shop"} {
				allows := false
				switch f := f.Interface().(type) {
				case func() bool:
					allows = f()
				case func(string) bool:
					allows = f(text)
				case func(string) error:
					allows = f(text) == nil
				}
				if allows {
					t.Errorf("%s(%q) allows something to %+v", method.Name, text, nobody)
				}
			}
		}
	}
}

func TestPermissionsOfDeploys(t *testing.T) {
	project := app.Project{Name: "shop"}.WithRepositoryPermissions("trusted", []app.Permission{"devices", "passthrough"}, nil)
	admin, editor := app.AdminToken(), app.ProjectPrincipal("shop")
	for _, tt := range []struct {
		user       app.Principal
		trigger    app.ReleaseTrigger
		repository string
		want       []app.Permission
	}{
		{admin, app.TriggerGit, "other", nil},
		{admin, app.TriggerGit, "trusted", []app.Permission{"devices", "passthrough"}},
		{admin, app.TriggerPush, "other", []app.Permission{"ports"}},
		{admin, app.TriggerAPI, "", []app.Permission{"passthrough", "ports"}},
		{editor, app.TriggerGit, "trusted", []app.Permission{"passthrough"}},
		{editor, app.TriggerPush, "other", nil},
		{editor, app.TriggerAPI, "", nil},
	} {
		who, err := tt.user.ForDeploy(app.Release{Project: "shop", Trigger: tt.trigger, Repository: tt.repository})
		if err != nil || who.IsAdmin() || who.HasProject("bank") {
			t.Fatalf("%+v: got %+v, %v", tt, who, err)
		}
		if got := project.For(who).Allowed; !slices.Equal(got, tt.want) {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestGrantFindings(t *testing.T) {
	web := app.App{Name: "web.shop"}
	web.AppliedFrom = "git:/repository/shop"
	web.PortRoutes = []app.PortRoute{{ExternalPort: 80, Port: 80, Passthrough: true}}
	byHand := app.App{Name: "db.shop", Routing: web.Routing}
	project := app.Project{Name: "shop"}.WithRepositoryPermissions("URL", []app.Permission{"ports"}, nil)

	got := project.GrantFindings("URL", []app.App{web, byHand})
	if len(got) != 1 || !strings.Contains(got[0].Fix, "allow shop passthrough --repository URL") || strings.Contains(got[0].Message, "db") {
		t.Errorf("got %+v", got)
	}
}

func TestWorkNeedsItsOwnersRights(t *testing.T) {
	ann := func(role app.Role, projects ...string) app.Principal {
		return app.Principal{ID: "1", Name: "ann", Role: role, Projects: projects}
	}
	own := app.Owner{ID: "1", Name: "ann"}
	ofDeploy := app.Owner{ID: "1", Name: "ann", Project: "shop"}

	for name, tt := range map[string]struct {
		work app.Work
		user app.Principal
		want bool
	}{
		"her own":                   {app.Work{Owner: own, Project: "shop"}, ann(app.RoleEditor, "shop"), true},
		"she has lost the project":  {app.Work{Owner: own, Project: "shop"}, ann(app.RoleEditor, "bank"), false},
		"she is a viewer":           {app.Work{Owner: own}, ann(app.RoleViewer), false},
		"she is no longer an admin": {app.Work{Owner: own, NeedsAdmin: true}, ann(app.RoleEditor), false},
		"she has left":              {app.Work{Owner: own}, app.Principal{}, false},
		"a namesake's":              {app.Work{Owner: app.Owner{ID: "0", Name: "ann"}}, ann(app.RoleAdmin), false},
		"her deploy's":              {app.Work{Owner: ofDeploy, Project: "shop"}, ann(app.RoleAdmin), true},
		"her deploy is no admin":    {app.Work{Owner: ofDeploy, NeedsAdmin: true}, ann(app.RoleAdmin), false},
		"the project's":             {app.Work{Owner: app.Owner{Project: "shop"}, Project: "shop"}, app.Principal{}, true},
		"only her name":             {app.Work{Owner: app.Owner{Name: "ann"}}, ann(app.RoleAdmin), false},
		"nobody's":                  {app.Work{}, app.Principal{}, false},
	} {
		if got := tt.work.IsCoveredBy(tt.user); got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestLimitedTo(t *testing.T) {
	editor := func(projects ...string) app.Principal { return app.Principal{Role: app.RoleEditor, Projects: projects} }
	all := []app.Principal{{}, {Role: app.RoleViewer}, app.AdminToken(), editor(), editor("shop"), editor("bank"), editor("bank", "shop")}
	for name, may := range map[string]func(app.Principal) bool{
		"be an admin": app.Principal.IsAdmin,
		"change shop": func(who app.Principal) bool { return who.CheckEdit("shop") == nil },
		"change blog": func(who app.Principal) bool { return who.CheckEdit("blog") == nil },
	} {
		for _, a := range all {
			for _, b := range all {
				if got := may(a.LimitedTo(b)); got != (may(a) && may(b)) {
					t.Errorf("may %+v, limited to %+v, %s? Got %v", a, b, name, got)
				}
			}
		}
	}
}

func TestMayBeLeftBy(t *testing.T) {
	ann := app.Principal{ID: "1", Name: "ann", Role: app.RoleEditor, Projects: []string{"shop"}}
	for w, want := range map[app.Work]bool{
		{Kind: app.WorkLogDrain, Project: "shop"}:                     true,
		{Kind: app.WorkLogDrain, Project: "bank"}:                     false,
		{Kind: app.WorkSchedule, Project: "shop"}:                     false,
		{Kind: app.WorkLogDrain, Project: "shop", NeedsAdmin: true}:   false,
		{Kind: app.WorkLogDrain, Project: "shop", Owner: ann.Owner()}: false,
	} {
		if got := w.MayBeLeftBy(ann, app.Principal{}); got != want {
			t.Errorf("%#v: got %v", w, got)
		}
		if w.MayBeLeftBy(ann, ann) {
			t.Errorf("%#v is listed for a user who stays", w)
		}
	}
}
