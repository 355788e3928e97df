package cloudfoundry_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/client"
	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/api"
	"lattice/cloudfoundry"
	"lattice/test/tier"
)

func (p platform) addUser(name, role string, projects ...string) (token string) {
	return try(p.AddUser(p.t.Context(), api.UserRequest{Name: name, Role: role, Projects: projects})).or(p.t).Token
}

// TestRightsOnEveryPath tries each path with what exists in the space zebra.
func TestRightsOnEveryPath(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	org, space := p.newSpace("zebra")
	db := p.newService(space, "zebra-db", `{"password":"hush"}`)
	a := p.push(space, "zebra-web", "instances: 0, env: {A: hush}, services: [zebra-db]")

	guids := map[string]string{
		"space": space, "service": db.GUID, "type": "web", "index": "0", "name": "ssh",
		"deployment": try(p.cf.Deployments.Create(ctx, resource.NewDeploymentCreate(a.GUID))).or(t).GUID,
		"task":       try(p.cf.Tasks.Create(ctx, a.GUID, resource.NewTaskCreateWithCommand("/getenv"))).or(t).GUID,
		"package":    try(p.cf.Packages.Single(ctx, nil)).or(t).GUID,
		"build":      try(p.cf.Builds.Single(ctx, nil)).or(t).GUID,
		"droplet":    try(p.cf.Droplets.Single(ctx, nil)).or(t).GUID,
		"route":      try(p.cf.Routes.Single(ctx, nil)).or(t).GUID,
		"binding":    try(p.cf.ServiceCredentialBindings.Single(ctx, client.NewServiceCredentialBindingListOptions())).or(t).GUID,
		"revision":   try(p.cf.Revisions.ListForAppAll(ctx, a.GUID, nil)).or(t)[0].GUID,
		"group":      try(p.cf.SecurityGroups.Single(ctx, nil)).or(t).GUID,
		"quota":      try(p.cf.OrganizationQuotas.Single(ctx, nil)).or(t).GUID,
		"domain":     try(p.cf.Organizations.GetDefaultDomain(ctx, org)).or(t).GUID,
	}

	try(p.cf.Applications.SetEnvironmentVariables(ctx, a.GUID, map[string]*string{"WAITS": new("hush")})).or(t)
	body := fmt.Sprintf(`{"name":"x","package":{"guid":%q},"policies":[{"source":{"id":%q}}],`+
		`"relationships":{"app":{"data":{"guid":%[2]q}},"space":{"data":{"guid":%q}},"service_instance":{"data":{"guid":%q}}}}`,
		guids["package"], a.GUID, space, db.GUID)
	auditor := p.addUser("auditor", "viewer", "zebra")
	stranger := p.addUser("stranger", "editor", "shop")
	public := []string{"GET /{$}", "GET /v3", "GET /v3/info", "GET /uaa/login",
		"GET /uaa/info", "POST /uaa/oauth/token", "DELETE /uaa/oauth/token/revoke/{token}"}
	seen := 0

	for _, pattern := range cloudfoundry.Patterns() {
		if slices.Contains(public, pattern) {
			continue
		}

		guids["guid"] = a.GUID
		if strings.Contains(pattern, "/spaces/") {
			guids["guid"] = space
		} else if strings.Contains(pattern, "/organizations/") {
			guids["guid"] = org
		}

		request := os.Expand(strings.ReplaceAll(pattern, "{", "${"), func(name string) string { return cmp.Or(guids[name], "x") })
		changes := !strings.HasPrefix(pattern, "GET") && pattern != "POST /v3/resource_matches"
		body := body
		if !changes {
			body = ""
		}

		for _, token := range []string{"", "guessed"} {
			if status, text := p.send(token, request, body); status != http.StatusUnauthorized {
				t.Errorf("%s with the token %q: got %d %s", pattern, token, status, text)
			}
		}

		status, text := p.send(auditor, request, body)
		if (changes && status != http.StatusForbidden && !strings.Contains(text, "not supported")) ||
			status >= 500 || strings.Contains(text, "hush") {
			t.Errorf("%s as an auditor: got %d %s", pattern, status, text)
		}
		if strings.Contains(text, "zebra") {
			seen++
		}

		status, text = p.send(stranger, request, body)
		if (changes && status != http.StatusForbidden && status != http.StatusNotFound &&
			!strings.Contains(text, "not supported")) || status >= 500 ||
			strings.Contains(text, "hush") || strings.Contains(text, "zebra") || strings.Contains(text, `"`+a.GUID) {
			t.Errorf("%s as a developer of another space: got %d %s", pattern, status, text)
		}
	}
	if seen < 10 {
		t.Errorf("the auditor sees the space in only %d answers", seen)
	}
}

func TestRoles(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	_, shop := p.newSpace("shop")
	org, blog := p.newSpace("blog")
	p.send(p.Ready.Token, "POST /uaa/Users", `{"userName":"Ann","password":"correct horse"}`)

	expect := func(want string) {
		t.Helper()
		u := try(p.Users(ctx)).or(t)[0]
		if got := fmt.Sprint(u.Role, u.Projects); !strings.HasPrefix(got, want) {
			t.Errorf("got the rights %s, want %s", got, want)
		}
	}

	add := func(space string, role resource.SpaceRoleType) string {
		return try(p.cf.Roles.CreateSpaceRoleWithUsername(ctx, space, "ann", role, "")).or(t).GUID
	}
	expect("viewer[none-")
	add(shop, resource.SpaceRoleAuditor)
	add(blog, resource.SpaceRoleManager)
	expect("viewer[blog shop]")
	developer := add(blog, resource.SpaceRoleDeveloper)
	expect("editor[blog]") // and not of shop
	try(p.cf.Roles.Delete(ctx, developer)).or(t)
	expect("viewer[blog shop]")
	try(p.cf.Spaces.Delete(ctx, shop)).or(t)
	expect("viewer[blog]")

	// Another organisation doesn't get the volumes and secrets of a deleted space.
	add(try(p.cf.Spaces.Create(ctx, resource.NewSpaceCreate("shop", org))).or(t).GUID, resource.SpaceRoleDeveloper)
	expect("editor[blog-shop]")
	try(p.cf.Organizations.Delete(ctx, org)).or(t)
	expect("viewer[none-")
}

func TestLogins(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	var answer struct {
		Token string `json:"access_token"`
	}
	_, text := p.send("", "POST /uaa/oauth/token", "grant_type=password&username=admin&password="+p.Ready.Token)
	check(t, json.Unmarshal([]byte(text), &answer))

	for _, want := range []int{http.StatusOK, http.StatusUnauthorized} {
		if status, text := p.send(answer.Token, "GET /v3/organizations", ""); status != want {
			t.Errorf("got %d %s, want %d", status, text, want)
		}
		p.send(answer.Token, "DELETE /uaa/oauth/token/revoke/x", "")
	}
	p.Wait("failed logins are limited", func() bool {
		_, text := p.send("", "POST /uaa/oauth/token", "grant_type=password&username=admin&password=wrong")
		return strings.Contains(text, "too many failed logins")
	})
}
