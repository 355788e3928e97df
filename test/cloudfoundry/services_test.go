package cloudfoundry_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
	"lattice/test/tier"
)

func (p platform) newService(space, name, credentials string) *resource.ServiceInstance {
	p.t.Helper()
	return try(p.cf.ServiceInstances.CreateUserProvided(p.t.Context(),
		resource.NewServiceInstanceCreateUserProvided(name, space).WithCredentials(json.RawMessage(credentials)))).or(p.t)
}

func TestServices(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	web := p.push(p.space, "web", "")
	db := p.newService(p.space, "My DB", `{"password":"hush-one"}`)
	_, b, err := p.cf.ServiceCredentialBindings.Create(ctx, resource.NewServiceCredentialBindingCreateApp(db.GUID, web.GUID))
	check(t, err)
	if got := p.Status("web").App.Services; len(got) != 0 {
		t.Errorf("before a restart: got %v", got)
	}

	try(p.cf.Applications.Restart(ctx, web.GUID)).or(t)
	for _, part := range []string{"hush-one", `"name":"My DB"`, db.GUID, b.GUID} {
		p.waitEnv("web", "VCAP_SERVICES", part)
	}

	try(p.cf.ServiceInstances.UpdateUserProvided(ctx, db.GUID,
		resource.NewServiceInstanceUserProvidedUpdate().WithCredentials(json.RawMessage(`{"password":"hush-two"}`)))).or(t)
	p.waitEnv("web", "VCAP_SERVICES", "hush-two")
	if got := try(p.cf.ServiceCredentialBindings.GetDetails(ctx, b.GUID)).or(t); got.Credentials["password"] != "hush-two" {
		t.Errorf("got %+v", got)
	}

	var stored bytes.Buffer
	check(t, p.Snapshot(ctx, &stored))
	_, list := p.send(p.Ready.Token, "GET /api/v1/services", "")
	if strings.Contains(stored.String()+list, "hush-") || !strings.Contains(stored.String(), "service:my-db") {
		t.Error("the store or the list has the password, or the store lacks the service")
	}
	try(0, p.RemoveService(ctx, "my-db")).fails(t, "the service my-db is in use by web")

	try(p.cf.ServiceCredentialBindings.Delete(ctx, b.GUID)).or(t)
	p.Wait("the service is deleted", func() bool { return try(p.cf.ServiceInstances.Delete(ctx, db.GUID)).err == nil })
	p.waitEnv("web", "VCAP_SERVICES", "{}")
}

func TestAppAsService(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	p.Create("redis", 0, app.Spec{Ports: []int{6379}})
	p.push(p.space, "web", "services: [{name: redis, binding_name: cache}]")
	for _, part := range []string{`"host":"redis.default.lattice.internal"`, `"port":6379`, `"name":"cache"`} {
		p.waitEnv("web", "VCAP_SERVICES", part)
	}
	_, other := p.newSpace("shop")
	try(p.cf.Manifests.ApplyManifest(t.Context(), other, "applications: [{name: web, services: [redis]}]")).fails(t,
		"Service instance 'redis' not found")
}

func TestServiceLifecycleAndRights(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	_, space := p.newSpace("shop")
	developer := p.addUser("dev", "editor", "shop")
	auditor := p.addUser("auditor", "viewer", "shop")
	stranger := p.addUser("stranger", "editor", "blog")
	create := func(fields string) string {
		return `{"type":"user-provided","relationships":{"space":{"data":{"guid":"` + space + `"}}},` + fields + "}"
	}
	const post = "POST /v3/service_instances"
	path := " /v3/service_instances/" + app.Service{Name: "db.shop"}.GUID()

	for _, c := range []struct {
		token, request, body string
		status               int
		part                 string
	}{
		{auditor, post, create(`"name":"db"`), 403, "not authorized"},
		{stranger, post, create(`"name":"db"`), 404, "Space not found"},
		{developer, post, "{", 400, "parse error"},
		{developer, post, create(`"name":"db","type":"other"`), 422, "user-provided"},
		{developer, post, create(`"name":" "`), 422, "blank"},
		{developer, post, create(`"name":"db","route_service_url":"https://example.com"`), 422, "oute services"},
		{developer, post, create(`"name":"db","syslog_drain_url":"syslog://example.com"`), 403, "host-network"},
		{developer, post, create(`"name":"db","tags":["sql"],"credentials":{"a":1}`), 201, `"tags":["sql"],"syslog_drain_url":null`},
		{developer, post, create(`"name":"DB"`), 422, "name is taken"},
		{developer, "PATCH" + path, `{"name":"Main","metadata":{"labels":{"a":"b"}}}`, 200, `"name":"Main"`},
		{developer, "PATCH" + path, "{", 400, "parse error"},
		{p.Ready.Token, "PATCH" + path, `{"syslog_drain_url":"https://ann:hush@example.com/"}`, 200, `"syslog_drain_url":"https://`},
		{auditor, "GET /v3/service_instances?label_selector=a=b", "", 200, `"total_results":1`},
		{developer, "PATCH" + path, `{"syslog_drain_url":""}`, 200, `"syslog_drain_url":null`},
		{developer, "GET" + path + "/credentials", "", 200, `{"a":1}`},
		{auditor, "GET" + path + "/credentials", "", 403, "not authorized"},
		{auditor, "GET" + path + "?fields[space]=name", "", 200, `"included":{"spaces":[{`},
		{auditor, "GET" + path + "/permissions", "", 200, `{"read":true,"manage":false}`},
		{auditor, "GET" + path + "/relationships/shared_spaces", "", 200, `"data":[]`},
		{stranger, "GET" + path, "", 404, "Service instance not found"},
		{stranger, "DELETE" + path, "", 404, "Service instance not found"},
		{developer, "DELETE" + path, "", 204, ""},
		{developer, "GET" + path, "", 404, "Service instance not found"},
	} {
		p.answers(c.token, c.request, c.body, c.status, c.part)
	}
}

func TestNamesInheritNothing(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	admin := p.Ready.Token
	db := p.newService(p.space, "db", `{}`)
	path := "/v3/service_instances/" + db.GUID
	p.answers(admin, "PATCH "+path, `{"syslog_drain_url":"syslog-udp://192.0.2.1","metadata":{"labels":{"old":"yes"}}}`, 200, "192.0.2.1")
	_, _, err := p.cf.ServiceCredentialBindings.Create(ctx, resource.NewServiceCredentialBindingCreateKey(db.GUID, "key"))
	check(t, err)
	p.push(p.space, "removed", "instances: 0, services: [db]")
	p.push(p.space, "unbound", "instances: 0, services: [db]")
	waiting := p.push(p.space, "waiting", "instances: 0")
	_, _, err = p.cf.ServiceCredentialBindings.Create(ctx, resource.NewServiceCredentialBindingCreateApp(db.GUID, waiting.GUID))
	check(t, err)

	drained := func(want string) {
		t.Helper()
		var got []string
		for _, d := range try(p.LogDrains(ctx)).or(t) {
			got = append(got, fmt.Sprint(d.Apps))
		}
		if strings.Join(got, "") != want {
			t.Errorf("the drains have the apps %s, want %s", got, want)
		}
	}

	drained("[removed unbound waiting]")
	check(t, p.RemoveApp(ctx, "removed", false))
	drained("[unbound waiting]")
	unbound := p.Status("unbound").App
	unbound.Unbind("db")
	try(p.UpdateApp(ctx, unbound, app.RolloutOptions{}, false)).or(t)
	drained("[waiting]")
	p.Wait("the service is removed", func() bool { return p.RemoveService(ctx, "db") == nil })
	drained("")
	try(p.SetService(ctx, "db", app.ServiceSpec{})).or(t)
	p.answers(admin, "GET "+path, "", 200, `"syslog_drain_url":null`)
	p.answers(admin, "GET "+path, "", 200, `"labels":{}`)
	p.answers(admin, "GET /v3/service_credential_bindings", "", 200, `"resources":[]`)

	// An app of ltc doesn't get the record of the one that was removed.
	p.Create("removed", 0, app.Spec{})
	p.answers(admin, "GET /v3/apps?names=removed", "", 200, `"type":"docker"`)

	org, _ := p.newSpace("secret-org")
	p.addUser("ann", "viewer", "blog")
	try(p.cf.Roles.CreateOrganizationRoleWithUsername(ctx, org, "ann", resource.OrganizationRoleAuditor, "")).or(t)
	check(t, p.RemoveUser(ctx, "ann"))
	ann := p.addUser("ann", "viewer", "blog")
	for _, list := range []string{"organizations", "roles"} {
		if status, text := p.send(ann, "GET /v3/"+list, ""); status != 200 || strings.Contains(text, org) {
			t.Errorf("the %s of a new user: got %d %s", list, status, text)
		}
	}
}
