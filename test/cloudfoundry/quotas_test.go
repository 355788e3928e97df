package cloudfoundry_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// cfDefaults is what cf 9 sends in a new quota for the limits that the user doesn't name.
const cfDefaults = `"services":{"total_service_instances":0,"paid_services_allowed":false},` +
	`"routes":{"total_routes":0,"total_reserved_ports":0}`

// expectText sends a request as the admin, checks the status and a part of the answer, and returns the GUID in it.
func (p platform) expectText(request, body string, status int, part string) string {
	p.t.Helper()
	got, answer := p.send(p.Ready.Token, request, body)
	if got != status || !strings.Contains(answer, part) {
		p.t.Fatalf("%s %s: got %d %s, want %d with %s", request, body, got, answer, status, part)
	}
	var resource struct{ GUID string }
	_ = json.Unmarshal([]byte(answer), &resource) // not all answers have one
	return resource.GUID
}

func TestSpaceQuotas(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	org, space := p.newSpace("shop")
	create := `{"name":"small","apps":{"total_memory_in_mb":64},%s,"relationships":{"organization":{"data":{"guid":%q}}}}`
	p.expectText("POST /v3/space_quotas", fmt.Sprintf(create, `"domains":{"total_domains":5}`, org), 422, "can't enforce total_domains")
	quota := "/v3/space_quotas/" + p.expectText("POST /v3/space_quotas", fmt.Sprintf(create, cfDefaults, org), 201, `"total_routes":null`)
	assign := fmt.Sprintf(`{"data":[{"guid":%q}]}`, space)
	p.expectText("POST "+quota+"/relationships/spaces", assign, http.StatusOK, space)
	p.expectText("PATCH "+quota, `{"apps":{"per_app_tasks":1}}`, 422, "can't enforce")
	visitor{p, p.Ready.Token}.gets(http.StatusOK,
		"PATCH "+quota+` {"routes":{"total_routes":50,"total_reserved_ports":-1},"services":{"total_service_instances":20}}`,
		"not enforced, and show as unlimited: total_routes, total_service_instances.")

	web := p.push(space, "web", "instances: 2").GUID
	scale := "POST /v3/processes/" + web + "/actions/scale"
	manifest := "POST /v3/spaces/" + space + "/actions/apply_manifest"
	p.expectText(scale, `{"instances":3}`, 422, "uses 64 MiB of its memory quota of 64 MiB")
	p.expectText(scale, `{"memory_in_mb":64}`, 422, "needs 64 MiB more") // before the client stops the app
	p.expectText(manifest, "applications: [{name: web, memory: 64M}]", 422, "needs 64 MiB more")
	p.expectText("POST /v3/apps/"+web+"/tasks", `{"command":"true"}`, 422, "memory quota")
	p.expectText("PATCH "+quota, `{"apps":{"total_memory_in_mb":null,"total_instances":3}}`, http.StatusOK, space)
	p.expectText(scale, `{"instances":3}`, http.StatusAccepted, "")
	p.expectText(scale, `{"instances":4}`, 422, "instance quota of 3")

	try(p.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{Instances: new(2), Volumes: new(1)}})).or(t)
	p.expectText("GET "+quota, "", http.StatusOK, `"spaces":{"data":[]}`)
	p.expectText("POST "+quota+"/relationships/spaces", assign, http.StatusOK, space)
	p.expectText("DELETE "+quota+"/relationships/spaces/"+space, "", http.StatusNoContent, "")
	if q := try(p.Projects(ctx)).or(t)[0].Quota; q.Instances != nil || q.Volumes == nil {
		t.Errorf("got %+v, want only the limit for volumes left", q)
	}
}

func TestOrganizationQuotas(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	first := try(p.cf.Organizations.Single(ctx, nil)).or(t).GUID
	org, _ := p.newSpace("shop")
	assign := "POST /v3/organization_quotas/" +
		p.expectText("POST /v3/organization_quotas", `{"name":"small","apps":{"total_memory_in_mb":64},`+cfDefaults+`}`, 201, "") +
		"/relationships/organizations"
	p.expectText(assign, fmt.Sprintf(`{"data":[{"guid":%q}]}`, first), 422, "Use space quotas")
	p.expectText(assign, fmt.Sprintf(`{"data":[{"guid":%q}]}`, org), 201, org)
	p.expectText("POST /v3/spaces", fmt.Sprintf(`{"name":"later","relationships":{"organization":{"data":{"guid":%q}}}}`, org), 201, "")
	web := func(name string) app.App {
		return app.App{Name: name, Spec: app.Spec{Image: clustertest.Image, MemoryMB: 48}, Scale: app.Scale{Instances: 1}}
	}
	try(p.CreateApp(ctx, web("web.shop"))).or(t)
	try(p.CreateApp(ctx, web("web.later"))).fails(t, "the organization of the project later uses 48 MiB")
	p.expectText("DELETE /v3/organizations/"+org, "", http.StatusAccepted, "")
	if left := try(p.Projects(ctx)).or(t); len(left) > 0 {
		t.Errorf("after deleting the organization: got %+v", left)
	}
}
