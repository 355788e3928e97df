package cloudfoundry_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestBadManifestChangesNothing(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	for field, want := range map[string]string{
		"memory: lots": "not a size", "instances: -1": "instances", "services: [db]": "'db' not found", "sidecars: [{name: x}]": "not supported",
		"routes: [{route: 'a b.example.com'}]": "a b", "health-check-type: guess": "guess",
		"env: {VCAP_X: y}": "VCAP_", "buildpacks: ['https://example.com/x']": "not supported",
	} {
		try(p.cf.Manifests.ApplyManifest(t.Context(), p.space, "applications: [{name: good}, {name: bad, "+field+"}]")).fails(t, want)
	}

	if apps := try(p.cf.Applications.ListAll(t.Context(), nil)).or(t); len(apps) > 0 {
		t.Errorf("got the app %s", apps[0].Name)
	}
}

func TestDeployments(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	a := p.push(p.space, "web", "instances: 2, env: {V: one}")
	await := func(d *resource.Deployment, reason string) {
		p.Wait("the deployment is "+reason, func() bool { return try(p.cf.Deployments.Get(ctx, d.GUID)).or(t).Status.Reason == reason })
	}

	canary := func() *resource.Deployment {
		r := resource.NewDeploymentCreate(a.GUID)
		r.Strategy = "canary"
		d := try(p.cf.Deployments.Create(ctx, r)).or(t)
		await(d, "PAUSED")
		return d
	}

	try(p.cf.Applications.SetEnvironmentVariables(ctx, a.GUID, map[string]*string{"V": new("two")})).or(t)
	d := canary()
	check(t, p.cf.Deployments.Continue(ctx, d.GUID))
	await(d, "DEPLOYED")
	p.waitEnv("web", "V", "two")
	try(0, p.cf.Deployments.Cancel(ctx, d.GUID)).fails(t, "Cannot cancel")

	unchanged := canary()
	check(t, p.cf.Deployments.Cancel(ctx, unchanged.GUID))
	await(unchanged, "CANCELED")
	await(d, "DEPLOYED")

	back := resource.NewDeploymentCreate(a.GUID)
	back.Revision = &resource.DeploymentRevision{GUID: try(p.cf.Revisions.ListForAppAll(ctx, a.GUID, nil)).or(t)[0].GUID}
	await(try(p.cf.Deployments.Create(ctx, back)).or(t), "DEPLOYED")
	p.waitEnv("web", "V", "one")
}

func TestEnvironmentAndTasks(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	p.Program("/print", func(x *clustertest.Process) int { x.Println(x.Getenv("A") + x.Getenv("B")); return 0 })
	try(p.cf.EnvVarGroups.UpdateRunning(ctx, &resource.EnvVarGroupUpdate{Var: map[string]string{"A": "group", "B": "group"}})).or(t)

	a := p.push(p.space, "Web", "env: {B: own}")
	for _, part := range []string{`"application_id":"` + a.GUID, `"name":"Web"`, p.space, `"instance_index":0`} {
		p.waitEnv("web", "VCAP_APPLICATION", part)
	}

	if own := try(p.cf.Applications.GetEnvironmentVariables(ctx, a.GUID)).or(t); len(own) != 1 {
		t.Errorf("got the variables %v, want only B", own)
	}

	task := try(p.cf.Tasks.Create(ctx, a.GUID, resource.NewTaskCreateWithCommand("/print"))).or(t)
	p.Wait("the task has succeeded, and its output is in the app's log", func() bool {
		_, lines := p.send(p.Ready.Token, "GET /api/v1/read/"+a.GUID+"?limit=1000&descending=true", "")
		return strings.Contains(lines, base64.StdEncoding.EncodeToString([]byte("groupown"))) &&
			try(p.cf.Tasks.Get(ctx, task.GUID)).or(t).State == "SUCCEEDED"
	})

	// An app of the same name has nothing of one that was removed with ltc.
	try(p.cf.Applications.SetEnvironmentVariables(ctx, a.GUID, map[string]*string{"C": new("waits")})).or(t)
	check(t, p.RemoveApp(ctx, "web", false))
	p.Create("web", 0, app.Spec{})
	next := try(p.cf.Applications.Single(ctx, nil)).or(t)
	if next.GUID == a.GUID || len(try(p.cf.Applications.GetEnvironmentVariables(ctx, next.GUID)).or(t)) > 0 {
		t.Errorf("got %+v", next)
	}
}

func TestRoutes(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	org, shop := p.newSpace("shop")
	a := p.push(shop, "web", "env: {V: shop}")
	other := p.push(p.space, "web", "env: {V: second}")
	p.waitEnv("web", "V", "shop")
	p.waitEnv("web-default", "V", "second")
	domain := try(p.cf.Organizations.GetDefaultDomain(ctx, org)).or(t).GUID
	r := try(p.cf.Routes.Create(ctx, resource.NewRouteCreateWithHost(domain, shop, "WWW", "", 0))).or(t)
	try(p.cf.Routes.Create(ctx, resource.NewRouteCreateWithHost(domain, p.space, "www", "/x", 0))).fails(t, "belongs to another space")
	to := func(a *resource.App) []*resource.RouteDestinationInsertOrReplace {
		return []*resource.RouteDestinationInsertOrReplace{resource.NewRouteDestinationInsertOrReplace(a.GUID)}
	}
	try(p.cf.Routes.InsertDestinations(ctx, r.GUID, to(other))).fails(t, "different spaces")
	try(p.cf.Routes.InsertDestinations(ctx, r.GUID, to(a))).or(t)
	p.waitEnv("www", "V", "shop")

	try(p.cf.Applications.Stop(ctx, a.GUID)).or(t)
	p.Wait("the host of a stopped app is unknown", func() bool { status, _ := p.Get("www", "/"); return status == http.StatusNotFound })
	try(p.cf.Applications.Start(ctx, a.GUID)).or(t)
	p.waitEnv("www", "V", "shop")
	try(p.cf.Applications.Delete(ctx, a.GUID)).or(t)
	if r = try(p.cf.Routes.Get(ctx, r.GUID)).or(t); len(r.Destinations) > 0 {
		t.Errorf("without its app: got %+v", r)
	}
	if status, text := p.send(p.Ready.Token, "GET /v3/routes?colours=red", ""); status != http.StatusBadRequest {
		t.Errorf("an unknown filter: got %d %s", status, text)
	}
}

func TestSecurityGroups(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	_, shop := p.newSpace("shop")
	try(p.ChangeProject(ctx, "own", api.ProjectChange{Egress: &app.Egress{Allow: []app.EgressRule{{To: "public"}}}})).or(t)

	expect := func(want string) {
		t.Helper()
		got := ""
		for _, x := range try(p.Projects(ctx)).or(t) {
			if x.Egress != nil {
				got += fmt.Sprint(x.Name, x.Egress.Allow)
			}
		}
		if got != want {
			t.Errorf("got the limits %s, want %s", got, want)
		}
	}

	allowAll := "PATCH /v3/security_groups/" + try(p.cf.SecurityGroups.Single(ctx, nil)).or(t).GUID
	rule := resource.NewSecurityGroupRuleTCP("10.0.0.0/8,192.0.2.1", false)
	r := &resource.SecurityGroupCreate{Name: "db", Rules: []*resource.SecurityGroupRule{rule}}
	try(p.cf.SecurityGroups.Create(ctx, r)).fails(t, "ports")
	rule.WithPorts("80, 443")
	g := try(p.cf.SecurityGroups.Create(ctx, r)).or(t)
	try(p.cf.SecurityGroups.BindRunningSecurityGroup(ctx, g.GUID, []string{shop})).or(t)
	expect("own[public]")
	p.send(p.Ready.Token, allowAll, `{"globally_enabled":{"running":false}}`)
	p.newSpace("new")
	expect("default[]new[]own[public]shop[10.0.0.0/8:80,443/tcp 192.0.2.1:80,443/tcp]")
	try(p.cf.SecurityGroups.Delete(ctx, g.GUID)).or(t)
	expect("default[]new[]own[public]shop[]")
	try(p.CreateApp(ctx, app.App{Name: "web.later", Spec: app.Spec{Image: clustertest.Image}})).or(t)
	expect("default[]later[]new[]own[public]shop[]")
	try(p.ChangeProject(ctx, "later", api.ProjectChange{Allow: []app.Permission{app.PermissionPorts}})).or(t)
	expect("default[]later[]new[]own[public]shop[]")
	p.send(p.Ready.Token, allowAll, `{"globally_enabled":{"running":true}}`)
	expect("own[public]")
}

func TestMetadata(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	p.Create("other", 0, app.Spec{})
	db := p.newService(p.space, "db", "{}")
	a := p.push(p.space, "web", "instances: 0, services: [db]")
	_, _, err := p.cf.ServiceCredentialBindings.Create(ctx, resource.NewServiceCredentialBindingCreateKey(db.GUID, "key"))
	check(t, err)
	task := try(p.cf.Tasks.Create(ctx, a.GUID, resource.NewTaskCreateWithCommand("/getenv"))).or(t)
	d := try(p.cf.Deployments.Create(ctx, resource.NewDeploymentCreate(a.GUID))).or(t)
	r := try(p.cf.Revisions.ListForAppAll(ctx, a.GUID, nil)).or(t)[0]

	for _, m := range []*resource.Metadata{
		{Labels: map[string]*string{"a": new("1"), "b": new("2")}},
		{Labels: map[string]*string{"b": nil}, Annotations: map[string]*string{"c": new("3")}},
	} {
		try(p.cf.Tasks.Update(ctx, task.GUID, &resource.TaskUpdate{Metadata: m})).or(t)
		try(p.cf.Deployments.Update(ctx, d.GUID, &resource.DeploymentUpdate{Metadata: m})).or(t)
		try(p.cf.Revisions.Update(ctx, r.GUID, &resource.RevisionUpdate{Metadata: m})).or(t)
		for _, b := range try(p.cf.Builds.ListAll(ctx, nil)).or(t) {
			try(p.cf.Builds.Update(ctx, b.GUID, &resource.BuildUpdate{Metadata: m})).or(t)
		}
		for _, b := range try(p.cf.ServiceCredentialBindings.ListAll(ctx, nil)).or(t) {
			try(p.cf.ServiceCredentialBindings.Update(ctx, b.GUID, &resource.ServiceCredentialBindingUpdate{Metadata: m})).or(t)
		}
	}

	for path, want := range map[string]int{
		"tasks": 1, "deployments": 1, "apps/" + a.GUID + "/revisions": 1, "builds": 2, "service_credential_bindings": 2,
	} {
		_, text := p.send(p.Ready.Token, "GET /v3/"+path+"?label_selector=a", "")
		if strings.Count(text, `{"labels":{"a":"1"},"annotations":{"c":"3"}}`) != want {
			t.Errorf("%s: got %s, want %d with the metadata", path, text, want)
		}
	}
}

func TestManifestDiff(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	p.newService(p.space, "db", "{}")
	const pushed = "instances: 0, timeout: 90, health-check-http-endpoint: " +
		"/up, health-check-interval: 7, env: {A: 1, my_env: old}, services: [db], " +
		"metadata: {labels: {env: dev}}, routes: [{route: 'https://WWW.lattice.test/', protocol: http2, options: {loadbalancing: round-robin}}]"
	p.push(p.space, "web", pushed)

	for fields, want := range map[string]string{
		pushed: "",
		"memory: 32MB, default-route: true, unknown: 1": "",
		"memory: 1G":                             `{"op":"replace","path":"/memory","value":"1024M","was":"32M"}`,
		"processes: [{type: web, instances: 2}]": `{"op":"replace","path":"/processes/0/instances","value":2,"was":0}`,
		"command: null":                          `{"op":"remove","path":"/command","was":"/getenv"}`,
		"env: {B: b}":                            `{"op":"add","path":"/env/B","value":"b"}`,
		"env: {my_env: new}":                     `{"op":"add","path":"/env","value":{"my_env":"new"}}`,
		"metadata: {labels: {env: prod}}":        `{"op":"add","path":"/metadata/labels","value":{"env":"prod"}}`,
		"services: [cache, db]":                  `{"op":"add","path":"/services/0","value":"cache"}`,
		"routes: [{route: a.test}]":              `{"op":"add","path":"/routes/0","value":{"route":"a.test"}}`,
	} {
		want = `{"diff":[` + strings.ReplaceAll(want, `"path":"`, `"path":"/applications/0`) + "]}\n"
		if _, got := p.send(p.Ready.Token, "POST /v3/spaces/"+p.space+"/manifest_diff", "applications: [{name: web, "+fields+"}]"); got != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}

	_, shop := p.newSpace("shop")
	for space, want := range map[string]string{
		p.space: "[{replace /applications/0/env/A 1 2}]",
		shop:    "[{add /applications/0/env/A  2} {add /applications/0/name  web}]",
	} {
		if got := try(p.cf.Manifests.ManifestDiff(t.Context(), space, "applications: [{name: web, env: {A: 2}}]")).
			or(t); fmt.Sprint(got.Diff) != want {
			t.Errorf("got %v, want %s", got.Diff, want)
		}
	}
}
