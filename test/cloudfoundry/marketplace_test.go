package cloudfoundry_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/client"
	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/tier"
)

func (p platform) planOf(offering string) *resource.ServicePlan {
	query := client.NewServicePlanListOptions()
	query.ServiceOfferingNames.EqualTo(offering)
	return try(p.cf.ServicePlans.Single(p.t.Context(), query)).or(p.t)
}

// managedRequest returns the request that creates a service from a plan. more has further fields.
func managedRequest(space, plan, more string) string {
	return fmt.Sprintf(`POST /v3/service_instances {"type":"managed",%s,`+
		`"relationships":{"space":{"data":{"guid":%q}},"service_plan":{"data":{"guid":%q}}}}`, more, space, plan)
}

func (x tenancy) testMarketplace() {
	plan := x.planOf("redis")
	const plans = "GET /v3/service_plans?"
	x.auditor.gets(200, plans+"available=true&include=service_offering&fields[service_offering.service_broker]=name&space_guids="+x.space,
		`"name":"postgres"`, `"name":"mariadb"`, `"name":"valkey"`, `"name":"lattice"`, "!The offerings here")
	x.auditor.gets(200, plans+"names=small&service_offering_names=redis", `"resources":[]`, "each with the plan standard")
	x.auditor.gets(200, plans+"service_broker_names=other", `"resources":[]`)
	x.auditor.gets(200, "GET /v3/service_plans/"+plan.GUID, `"free":true`)
	x.auditor.gets(200, "GET /v3/service_offerings?names=redis", `"total_results":1,`)
	x.auditor.gets(200, "GET /v3/service_offerings/"+plan.Relationships.ServiceOffering.Data.GUID, `"name":"redis"`)
	x.auditor.gets(404, "GET /v3/service_offerings/"+plan.GUID)

	x.auditor.gets(403, managedRequest(x.space, plan.GUID, `"name":"db"`))
	x.stranger.gets(404, managedRequest(x.space, plan.GUID, `"name":"db"`))
	x.developer.gets(422, managedRequest(x.space, "none", `"name":"db"`), "Invalid service plan")
	x.developer.gets(422, managedRequest(x.space, plan.GUID, `"name":"db","parameters":{"password":"hush"}`), "image and memory_mb", "!hush")
	x.developer.gets(422, managedRequest(x.space, plan.GUID, `"name":"db","credentials":{}`), "can't be set")
}

func TestManagedService(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	_, space := p.newSpace("shop")
	admin := visitor{p, p.Ready.Token}
	developer := visitor{p, p.addUser("dev", "editor", "shop")}
	stranger := visitor{p, p.addUser("stranger", "editor", "blog")}

	// The template's server and its check are both scripts.
	var isLoaded atomic.Bool
	shell := func(process *clustertest.Process) int {
		switch {
		case process.Args[1] != "-c":
			return fakehost.Serve(process)
		case isLoaded.Load():
			return 0
		}
		return 1
	}
	p.Program("sh", shell)
	p.Program("/bin/sh", shell)

	image := fmt.Sprintf(`"parameters":{"image":%q}`, clustertest.Image)
	create := managedRequest(space, p.planOf("redis").GUID, `"name":"Cache","tags":["mine"],`+image)
	guid := app.Service{Name: "cache.shop"}.GUID()
	path := " /v3/service_instances/" + guid
	developer.gets(403, create, "can't use the image")
	admin.gets(202, create)
	developer.gets(200, "GET /v3/jobs/"+guid, "POLLING")
	developer.gets(200, "GET"+path+"?fields[service_plan.service_offering]=name", `"managed"`, "in progress", `"name":"redis"`, `"mine"`)
	isLoaded.Store(true)
	stranger.gets(404, "GET /v3/jobs/"+guid)
	developer.gets(422, create, "name is taken")
	developer.gets(200, "GET /v3/apps", `"resources":[]`)
	developer.gets(200, "GET /v3/service_instances?type=user-provided", `"resources":[]`)
	developer.gets(200, "GET /v3/service_instances?service_plan_names=standard", guid)
	p.Wait("the job is complete", func() bool { return try(p.cf.Jobs.Get(ctx, guid)).or(t).State == resource.JobStateComplete })

	developer.gets(200, "PATCH"+path+` {"name":"sessions","tags":["new","redis"],`+image+"}", `"tags":["redis","key-value","new"]`)
	developer.gets(422, "PATCH"+path+` {"parameters":{"image":"9"}}`, "ltc database upgrade cache.shop 9")
	developer.gets(422, "PATCH"+path+` {"credentials":{}}`, "can't be set")
	developer.gets(200, "GET"+path+"/parameters", clustertest.Image)
	createKey := `POST /v3/service_credential_bindings {"type":"key","name":"k",` +
		`"relationships":{"service_instance":{"data":{"guid":"` + guid + `"}}}}`
	key := developer.gets(201, createKey)
	developer.gets(200, "GET /v3/service_credential_bindings/"+key+"/details", "redis://")

	web := p.push(space, "cache", "services: [sessions]") // the name of the database's own app
	developer.gets(200, "GET /v3/apps/"+web.GUID+"/env", `"label":"redis"`)
	developer.gets(422, "DELETE"+path, `cf unbind-service \"cache\" \"sessions\"`)

	// A key is only deleted once its password has stopped working.
	deleteKey := "DELETE /v3/service_credential_bindings/" + key
	for range 2 {
		developer.gets(422, deleteKey, "ltc database password cache.shop")
	}
	try(p.ChangeDatabasePassword(ctx, "cache.shop", func(string) {})).or(t)
	developer.gets(204, deleteKey)

	developer.gets(202, "DELETE /v3/apps/"+web.GUID)
	key = developer.gets(201, createKey)
	password := try(p.Service(ctx, "cache.shop")).or(t).Credentials["password"]
	developer.gets(204, "DELETE /v3/service_credential_bindings/"+key)
	if now := try(p.Service(ctx, "cache.shop")).or(t).Credentials["password"]; slices.Equal(now, password) {
		t.Error("the password of a deleted key still works")
	}

	developer.gets(204, "DELETE"+path, "ltc volume kept --project shop")

	// A new service starts empty, also if the former one was removed without its data.
	for _, name := range []string{"cache.shop", "cache-2.shop"} {
		admin.gets(202, create)
		p.Wait(name+" is ready", func() bool { return p.Status(name).ServerState() == "ready" })
		if name == "cache.shop" {
			check(t, p.RemoveService(ctx, name))
		}
	}
	admin.gets(202, "DELETE /v3/spaces/"+space, "seven days")

	var deleted, left int
	for _, v := range try(p.VolumesWithDeleted(ctx)).or(t) {
		if v.Deleted != nil {
			deleted++
		} else {
			left++
		}
	}
	if services := try(p.Services(ctx)).or(t); len(services) > 0 || deleted != 2 || left != 1 {
		t.Errorf("got the services %v, %d deleted volumes and %d others; want none, 2 and 1", services, deleted, left)
	}
}
