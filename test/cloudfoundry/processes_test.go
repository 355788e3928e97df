package cloudfoundry_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A processApp is an app with further processes, and the user who works with it.
type processApp struct {
	platform
	guid, token string
}

// workerFields are those of a process in a manifest.
const workerFields = "type: worker, memory: 48M, disk_quota: 32M, "

// pushWithProcesses pushes the app shop in a space of its own, which it also returns.
func (p platform) pushWithProcesses(t *testing.T, project, more string) (processApp, string) {
	p.t = t
	_, space := p.newSpace(project)
	p.newService(space, "db", `{"password":"hush"}`)
	a := processApp{platform: p, token: p.addUser(project+"-developer", "editor", project)}
	image := "cluster/" + project + "/shop"
	check(t, p.PushImage(image, a.token))
	a.guid = a.guidIn(a.ask("POST /v3/apps", `{"name":"shop","relationships":{"space":{"data":{"guid":"`+space+`"}}}}`, 201))
	a.ask("POST /v3/spaces/"+space+"/actions/apply_manifest",
		"applications: [{name: shop, memory: 32M, disk_quota: 32M, default-route: true, command: /getenv, "+more+"}]", 202)
	pack := try(p.cf.Packages.Create(t.Context(), resource.NewDockerPackageCreate(a.guid, image, "", ""))).or(t)
	droplet := try(p.cf.Builds.Create(t.Context(), resource.NewBuildCreate(pack.GUID))).or(t).Droplet.GUID
	a.ask("PATCH APP/relationships/current_droplet", `{"data":{"guid":"`+droplet+`"}}`, 200)
	a.ask("POST APP/actions/start", "", 200)
	return a, space
}

// ask sends a request in which APP stands for the app's path, and expects a status and some parts in the answer.
func (a processApp) ask(request, body string, status int, parts ...string) string {
	a.t.Helper()
	got, text := a.send(a.token, strings.ReplaceAll(request, "APP", "/v3/apps/"+a.guid), body)
	for _, part := range append(parts, "") {
		if got != status || !strings.Contains(text, part) {
			a.t.Fatalf("%s %s: got %d %s, want %d with %s", request, body, got, text, status, part)
		}
	}
	return text
}

func (a processApp) guidIn(answer string) string {
	a.t.Helper()
	var r struct{ GUID string }
	check(a.t, json.Unmarshal([]byte(answer), &r))
	return r.GUID
}

// lattice returns the Lattice app of a process, or the zero value.
func (a processApp) lattice(kind string) app.Status {
	a.t.Helper()
	for _, st := range try(a.Apps(a.t.Context())).or(a.t) {
		about := st.App.Env["VCAP_APPLICATION"]
		if strings.Contains(about, a.guid) && strings.Contains(about, `"process_type":"`+kind+`"`) {
			return st
		}
	}
	return app.Status{}
}

// waitProcess waits until a process has n instances, all of which run with a value of the variable V.
func (a processApp) waitProcess(kind string, n int, value string) app.Status {
	a.t.Helper()
	var st app.Status
	a.Wait(fmt.Sprintf("%s has %d instances with %s", kind, n, value), func() bool {
		st = a.lattice(kind)
		for _, in := range st.Instances {
			if in.State != app.Running || in.Revision != st.App.Revision {
				return false
			}
		}
		return len(st.Instances) == n && st.App.Env["V"] == value && (st.App.Rollout == nil || st.App.Rollout.Ended())
	})
	return st
}

func (a processApp) deploy(fields string) (path string) {
	a.t.Helper()
	body := `{` + fields + `"relationships":{"app":{"data":{"guid":"` + a.guid + `"}}}}`
	return "/v3/deployments/" + a.guidIn(a.ask("POST /v3/deployments", body, http.StatusCreated))
}

// waitAnswer repeats a request until its answer has a part.
func (a processApp) waitAnswer(request, part string) {
	a.t.Helper()
	a.Wait(request+" has "+part, func() bool {
		_, text := a.send(a.token, strings.ReplaceAll(request, "APP", "/v3/apps/"+a.guid), "")
		return strings.Contains(text, part)
	})
}

func TestProcesses(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	for _, name := range []string{"/work", "/work-more"} {
		p.Program(name, func(x *clustertest.Process) int { x.Println("at work"); <-x.Stopped; return 0 })
	}

	for name, test := range map[string]func(*testing.T, platform){
		"life": testLifeOfProcesses, "deployments": testDeploymentsOfProcesses, "limits": testLimitsOfProcesses,
		"removal": testRemovalOfProcesses, "resources": testResourcesOfApps,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, p) })
	}
}

func testLifeOfProcesses(t *testing.T, p platform) {
	a, space := p.pushWithProcesses(t, "life", "env: {V: one}, services: [db], processes: [{"+workerFields+"command: /work, instances: 1}, "+
		"{type: admin, command: /getenv, memory: 32M, disk_quota: 32M}]")
	worker := a.waitProcess("worker", 1, "one").App
	if worker.MemoryMB != 48 || !worker.NoRoutes || worker.Check.Type != app.CheckNone || len(worker.Services) != 1 ||
		worker.ProcessOf != "shop.life" || a.lattice("admin").App.Name != "" {
		t.Errorf("got the worker %+v, and admin %q", worker, a.lattice("admin").App.Name)
	}

	a.ask("GET /v3/apps", "", 200, `"total_results":1`)
	a.ask("GET /v3/processes?embed=process_instances&space_guids="+space, "", 200, `"total_results":3`, `"process_instances":[]`)
	guid := a.guidIn(a.ask("GET APP/processes/worker", "", 200, `"command":"/work"`, `"type":"process"`, `"instances":1`))
	a.ask("GET /v3/processes/"+guid+"/stats", "", 200, `"type":"worker"`, `"state":"RUNNING"`)
	a.ask("GET /v3/processes/"+guid+"/process_instances", "", 200, `"state":"RUNNING"`)
	a.ask("GET /v3/apps/"+guid, "", 404, "App not found")
	a.ask("GET APP/processes/clock", "", 404, "Process not found")
	a.ask("GET APP/manifest", "", 200, "type: worker", "command: /work", "48M")
	a.waitAnswer("GET /api/v1/read/"+a.guid+"?limit=1000", base64.StdEncoding.EncodeToString([]byte("at work")))
	a.ask("GET /api/v1/read/"+a.guid+"?limit=1000", "", 200, "APP/PROC/WORKER")
	a.ask("POST APP/tasks", `{"template":{"process":{"guid":"`+guid+`"}}}`, 202, `"command":"/work"`, `"memory_in_mb":48`)
	a.ask("POST APP/tasks", `{"template":{"process":{"guid":"other"}}}`, 404, "Process not found")

	auditor := a.addUser("life-auditor", "viewer", "life")
	stranger := a.addUser("stranger", "editor", "elsewhere")
	for token, want := range map[string][2]int{auditor: {200, 403}, stranger: {404, 404}} {
		other := processApp{a.platform, a.guid, token}
		other.ask("GET /v3/processes/"+guid, "", want[0])
		other.ask("GET /v3/processes/"+guid+"/stats", "", want[0])
		other.ask("PATCH /v3/processes/"+guid, `{"command":"/evil"}`, want[1])
		other.ask("POST /v3/processes/"+guid+"/actions/scale", `{"instances":0}`, want[1])
		other.ask("DELETE /v3/processes/"+guid+"/instances/0", "", want[1])
	}

	// Each is scaled and restarted by itself, and a late one gets what web runs with rather than what waits.
	web := a.waitProcess("web", 1, "one").Instances[0].GUID
	a.ask("PATCH APP/environment_variables", `{"var":{"V":"two"}}`, 200)
	a.ask("POST APP/processes/worker/actions/scale", `{"instances":2}`, 202, `"instances":2`)
	before := a.waitProcess("worker", 2, "one").Instances[0]
	a.ask(fmt.Sprint("DELETE APP/processes/worker/instances/", before.Index), "", 204)
	a.ask("DELETE APP/processes/worker/instances/2", "", 404, "Instance not found")
	a.Wait("the instance is replaced", func() bool { return !strings.Contains(fmt.Sprint(a.lattice("worker").Instances), before.GUID) })
	domain := try(a.cf.Domains.ListAll(t.Context(), nil)).or(t)[0].GUID
	route := "/v3/routes/" + a.guidIn(a.ask("POST /v3/routes", fmt.Sprintf(
		`{"host":"admin","relationships":{"space":{"data":{"guid":%q}},"domain":{"data":{"guid":%q}}}}`, space, domain), 201))
	to := func(kind string) string {
		return `{"destinations":[{"app":{"guid":"` + a.guid + `","process":{"type":"` + kind + `"}}}]}`
	}
	a.ask("POST "+route+"/destinations", to("clock"), 422, "no process")
	a.ask("POST "+route+"/destinations", to("admin"), 200, `"app":{"guid":"`+a.guid+`","process":{"type":"admin"}}`)
	a.ask("PATCH APP/processes/admin", `{"health_check":{"type":"http"},"readiness_health_check":{"type":"port"}}`, 200, `"endpoint":"/"`)
	a.ask("POST APP/processes/admin/actions/scale", `{"instances":1}`, 202)
	a.waitEnv("admin", "VCAP_APPLICATION", `"process_type":"admin"`)
	a.waitEnv("admin", "VCAP_SERVICES", "hush")
	a.waitProcess("admin", 1, "one")
	a.ask("GET APP/routes", "", 200, `"total_results":2`)
	a.ask("DELETE "+route, "", 202)
	if !a.lattice("admin").App.NoRoutes || a.lattice("web").Instances[0].GUID != web {
		t.Errorf("got admin %+v and web %+v", a.lattice("admin").App, a.lattice("web").Instances)
	}

	a.ask("PATCH APP", `{"name":"store"}`, 200)
	a.ask("POST APP/actions/stop", "", 200, "STOPPED")
	a.waitProcess("worker", 0, "one")
	a.ask("POST APP/processes/worker/actions/scale", `{"instances":1,"memory_in_mb":40}`, 202)
	a.ask("GET APP/processes/worker/stats", "", 200, `"state":"DOWN"`)
	a.ask("POST APP/actions/start", "", 200, "STARTED")
	if got := a.waitProcess("worker", 1, "two").App; got.MemoryMB != 40 || !strings.Contains(got.Env["VCAP_APPLICATION"], `"store"`) {
		t.Errorf("after a start: got %+v", got)
	}

	a.ask("DELETE APP", "", 202)
	a.ask("GET /v3/processes/"+guid, "", 404)
	if left := a.lattice("worker").App.Name + a.lattice("admin").App.Name; left != "" {
		t.Errorf("after the app's deletion: got %s", left)
	}
	a.token = a.Ready.Token
	a.waitAnswer("GET /v3/app_usage_events?per_page=5000", `"process":{"guid":"`+guid+`","type":"worker"}`)
}

func testDeploymentsOfProcesses(t *testing.T, p platform) {
	a, _ := p.pushWithProcesses(t, "rolling", "instances: 2, env: {V: one}, processes: [{"+workerFields+"command: /work, instances: 1}]")
	first := a.waitProcess("worker", 1, "one").Instances[0].GUID
	a.waitProcess("web", 2, "one")

	canary := func() string {
		a.ask("PATCH APP/environment_variables", `{"var":{"V":"two"}}`, 200)
		d := a.deploy(`"strategy":"canary",`)
		a.waitAnswer("GET "+d, `"reason":"PAUSED"`)
		return d
	}

	d := canary()
	a.ask("POST "+d+"/actions/cancel", "", 200)
	a.ask("POST "+d+"/actions/continue", "", 422, "Cannot continue")
	a.waitProcess("web", 2, "one")
	if got := a.waitProcess("worker", 1, "one").Instances[0].GUID; got != first {
		t.Error("a canary that was cancelled has replaced the worker")
	}

	// Nobody waits for this one.
	a.ask("PATCH APP/processes/worker", `{"command":"/work-more"}`, 200)
	d = canary()
	a.ask("POST "+d+"/actions/continue", "", 200)
	if got := a.waitProcess("worker", 1, "two").App.Command; fmt.Sprint(got) != "[/work-more]" {
		t.Errorf("got the command %v", got)
	}
	a.ask("GET /v3/deployments?status_reasons=CANCELED&app_guids="+a.guid, "", 200, `"total_results":1`)

	revision := try(a.cf.Revisions.ListForAppAll(t.Context(), a.guid, nil)).or(t)[0].GUID
	a.ask("GET /v3/revisions/"+revision, "", 200, `"worker":{"command":"/work"}`)
	a.ask("GET /v3/revisions/"+revision+"/environment_variables", "", 200, `"var":{"V":"one"}`)
	a.waitAnswer("GET "+a.deploy(`"revision":{"guid":"`+revision+`"},`), `"reason":"DEPLOYED"`)
	if got := a.waitProcess("worker", 1, "one").App.Command; fmt.Sprint(got) != "[/work]" {
		t.Errorf("after the rollback: got the command %v", got)
	}
	for fields, want := range map[string]string{
		`"revision":{"guid":"x"}`: "revision does not exist", `"droplet":{"guid":"x"}`: "Unable to assign", `"strategy":"guess"`: "guess",
		`"options":{"canary":{"steps":[{"instance_weight":1}]}}`: "Steps of a canary",
	} {
		a.ask("POST /v3/deployments", `{`+fields+`,"relationships":{"app":{"data":{"guid":"`+a.guid+`"}}}}`, 422, want)
	}
}

func testLimitsOfProcesses(t *testing.T, p platform) {
	a, space := p.pushWithProcesses(t, "limits", "instances: 0, env: {V: one}, processes: [{"+workerFields+"command: /work}]")
	many := ""
	for i := range 31 {
		many += fmt.Sprintf("{type: p%d},", i)
	}
	apply := "POST /v3/spaces/" + space + "/actions/apply_manifest"
	for processes, want := range map[string]string{
		"{type: a}, {type: a}": "only be present once", "{type: a b}": "is not valid", "{type: a, memory: lots}": "not a size",
		"{type: a, instances: -1}": "instances", many: "an app can have 32",
	} {
		a.ask(apply, "applications: [{name: shop, processes: ["+processes+"]}]", 422, want)
	}
	a.ask("GET APP/processes", "", 200, `"total_results":2`)

	quota := resource.NewSpaceQuotaCreate("small", try(a.cf.Spaces.Get(t.Context(), space)).or(t).Relationships.Organization.Data.GUID)
	quota.Apps = &resource.AppsQuota{TotalInstances: new(1)}
	try(a.cf.SpaceQuotas.Apply(t.Context(), try(a.cf.SpaceQuotas.Create(t.Context(), quota)).or(t).GUID, []string{space})).or(t)
	a.ask("POST APP/processes/worker/actions/scale", `{"instances":2}`, 422, "quota")
	a.ask("GET APP/processes/worker", "", 200, `"instances":0`)
	const one = "applications: [{name: shop, processes: [{type: worker, instances: 1, memory: 48M}]}]"
	a.ask("POST /v3/spaces/"+space+"/manifest_diff", one, 201, `[{"op":"replace","path":"/applications/0/processes/0/instances"`)
	a.ask(apply, one, 202)
	a.waitProcess("worker", 1, "one")

	// What no cell has room for is accepted, and stays down.
	a.ask("POST APP/processes/worker/actions/scale", fmt.Sprintf(`{"memory_in_mb":%d}`, 99999<<10), 202)
	a.ask("POST APP/actions/stop", "", 200)
	a.ask("POST APP/actions/start", "", 200)
	a.waitAnswer("GET APP/processes/worker/stats", "insufficient resources")
	a.ask("GET APP/processes/worker/stats", "", 200, `"state":"DOWN"`)
}

func testRemovalOfProcesses(t *testing.T, p platform) {
	a, _ := p.pushWithProcesses(t, "removal", "instances: 0, env: {V: one}, services: [db], "+
		"processes: [{"+workerFields+"command: /work, instances: 1}]")
	name := a.waitProcess("worker", 1, "one").App.Name
	a.ask("PATCH APP/features/ssh", `{"enabled":false}`, 200)
	conn, err := a.ClientWithToken(a.token).Exec(t.Context(), name, 0, sessions.Request{Kind: sessions.KindExec, Command: []string{"true"}})
	var said []byte
	if err == nil {
		_, said, err = conn.Receive()
		conn.Abort()
	}
	if !strings.Contains(fmt.Sprint(string(said), err), "ssh is disabled") {
		t.Errorf("a session in the worker: got %q, %v", said, err)
	}
	a.ask("DELETE /v3/service_instances/"+app.Service{Name: "db.removal"}.GUID(), "", 204)

	check(t, a.RemoveApp(t.Context(), name, false))
	a.ask("GET APP/processes/worker", "", 200, `"instances":0`, `"memory_in_mb":48`)
	a.ask("POST APP/processes/worker/actions/scale", `{"instances":1}`, 202)
	worker := a.waitProcess("worker", 1, "one").App

	// One that is left when its app is removed isn't hidden.
	worker.ProcessOf = ""
	try(a.UpdateApp(t.Context(), worker, app.RolloutOptions{}, false)).or(t)
	try(a.CreateApp(t.Context(), app.App{
		Name: "clock.removal", Spec: app.Spec{Image: clustertest.Image}, Routing: app.Routing{ProcessOf: "shop.removal"},
	})).or(t)
	check(t, a.RemoveApp(t.Context(), "shop.removal", false))
	a.ask("GET /v3/apps", "", 200, `"total_results":1`, `"name":"shop-worker-`)
}

// testResourcesOfApps tries the requests for apps and their bindings that the other tests leave out.
func testResourcesOfApps(t *testing.T, p platform) {
	a, space := p.pushWithProcesses(t, "kinds", "instances: 0")
	create := func(fields string) string {
		return `{` + fields + `,"relationships":{"space":{"data":{"guid":"` + space + `"}}}}`
	}
	a.ask("POST /v3/apps", create(`"name":"SHOP"`), 422, "already exists")
	a.ask("POST /v3/apps", create(`"name":"x","lifecycle":{"type":"guess"}`), 422, "Lifecycle type")
	a.ask("POST /v3/apps", create(`"name":"shop!","environment_variables":{"A":1}`), 201, `"data":{"buildpacks":[],"stack":"lattice"}`)
	a.ask("PATCH APP", `{"name":"Shop!"}`, 422, "already exists")
	a.ask("GET APP", "", 200, `"lifecycle":{"type":"docker","data":{}}`)
	a.ask("GET APP/permissions", "", 200, `"read_sensitive_data":true`)
	a.ask("PATCH APP/processes/web", `{"command":null,"user":"1000","health_check":{"type":"http","data":`+
		`{"endpoint":"/up","timeout":90,"invocation_timeout":2,"interval":7}}}`, 200,
		`"command":null`, `"user":"1000"`, `"data":{"timeout":90,"invocation_timeout":2,"interval":7,"endpoint":"/up"}`)
	a.ask("PATCH APP/processes/web", `{"health_check":{"type":"guess"}}`, 422, "guess")
	a.ask("POST APP/processes/web/actions/scale", `{"instances":-1}`, 422, "instances")
	a.ask("GET APP/revisions/deployed", "", 200, `"total_results":0`)
	a.ask("GET /v3/revisions/x", "", 404, "Revision not found")

	const bindings = "/v3/service_credential_bindings"
	bind := func(fields string) string {
		return fmt.Sprintf(`{%s,"relationships":{"app":{"data":{"guid":%q}},"service_instance":{"data":{"guid":%q}}}}`,
			fields, a.guid, app.Service{Name: "db.kinds"}.GUID())
	}

	a.ask("POST "+bindings, bind(`"type":"app","parameters":{"a":1}`), 422, "parameters are not supported")
	a.ask("POST "+bindings, bind(`"type":"key"`), 422, "blank")
	for fields, want := range map[string]string{`"type":"app"`: `"name":null`, `"type":"key","name":"k"`: `"name":"k"`} {
		b := bindings + "/" + a.guidIn(a.ask("POST "+bindings, bind(fields), 201, want))
		a.ask("POST "+bindings, bind(fields), 422, "already")
		a.ask("GET "+b+"?include=service_instance", "", 200, `"included"`, `"state":"succeeded"`)
		a.ask("GET "+b+"/details", "", 200, `{"credentials":{"password":"hush"}}`)
		a.ask("DELETE "+b, "", 204)
		a.ask("GET "+b, "", 404)
	}

	a.ask("GET /v3/app_usage_events", "", 403)
	a.token = a.Ready.Token
	a.Program("/end", func(*clustertest.Process) int { return 0 })
	a.ask("POST APP/tasks", `{"command":"/end","name":"the-end"}`, 202)
	a.waitAnswer("GET /v3/app_usage_events?per_page=5000", `"current":"TASK_STOPPED","previous":"RUNNING"},"app":{"guid":"`+a.guid)

	for _, e := range try(a.cf.AppUsageEvents.ListAll(t.Context(), nil)).or(t) {
		if e.Task.Name == "the-end" {
			a.ask("GET /v3/app_usage_events/"+e.GUID, "", 200, e.GUID)
			if text := a.ask("GET /v3/app_usage_events?after_guid="+e.GUID, "", 200); strings.Contains(text, `"guid":"`+e.GUID) {
				t.Errorf("after %s: got %s", e.GUID, text)
			}
		}
	}

	a.ask("GET /v3/app_usage_events?after_guid=x", "", 422, "valid app usage event")
	a.ask("GET /v3/app_usage_events/x", "", 404)
}
