package cloudfoundry_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
)

func (p platform) newService(space, name, credentials string) *resource.ServiceInstance {
	p.t.Helper()
	return try(p.cf.ServiceInstances.CreateUserProvided(p.t.Context(),
		resource.NewServiceInstanceCreateUserProvided(name, space).WithCredentials(json.RawMessage(credentials)))).or(p.t)
}

func TestServices(t *testing.T) {
	p, ctx := newPlatform(t), t.Context()
	web, db := p.push(p.space, "web", ""), p.newService(p.space, "My DB", `{"password":"hush-one"}`)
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
