package cloudfoundry_test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// TestEnvironmentOfApps shares a cluster among its parts, each of which has apps of its own.
func TestEnvironmentOfApps(t *testing.T) {
	tier.Long(t, "deploys")
	p := newPlatform(t)
	testEditsDuringFirstStart(p)
	testDeletionDuringFirstStart(p)
	testVariablesOfApps(p)
	testTasksOfApps(p)
}

// newStoppedApp returns the path of a new app in the default space.
func (p platform) newStoppedApp(name string) (path string) {
	p.t.Helper()
	return "/v3/apps/" + p.expectText("POST /v3/apps",
		fmt.Sprintf(`{"name":%q,"lifecycle":{"type":"docker"},"relationships":{"space":{"data":{"guid":%q}}}}`, name, p.space), 201, name)
}

// duringFirstStart starts a new app, and calls edit while Lattice waits for its image. It returns the error of the start.
func (p platform) duringFirstStart(appName string, edit func(path string)) (path string, err error) {
	p.t.Helper()
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	asked := make(chan struct{})
	answer := make(chan struct{})
	ask := sync.OnceFunc(func() { close(asked) })
	goOn := sync.OnceFunc(func() { close(answer) })

	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/manifests/") && !strings.HasPrefix(r.UserAgent(), "pusher") {
			ask()
			<-answer
		}
		images.ServeHTTP(w, r)
	}))
	p.t.Cleanup(slow.Close)
	defer goOn()

	image := slow.Listener.Addr().String() + "/" + appName + ":1"
	img := try(mutate.Config(empty.Image, v1.Config{Cmd: []string{"sleep"}})).or(p.t)
	check(p.t, remote.Write(try(name.ParseReference(image)).or(p.t), img, remote.WithUserAgent("pusher")))

	path = p.newStoppedApp(appName)
	guid := strings.TrimPrefix(path, "/v3/apps/")
	p.expect(202, "POST "+path+"/processes/web/actions/scale", `{"instances":0,"memory_in_mb":32,"disk_in_mb":32}`)
	pkg := p.expectText("POST /v3/packages",
		fmt.Sprintf(`{"type":"docker","data":{"image":%q},"relationships":{"app":{"data":{"guid":%q}}}}`, image, guid), 201, "")
	build := try(p.cf.Builds.Get(p.t.Context(), p.expectText("POST /v3/builds", fmt.Sprintf(`{"package":{"guid":%q}}`, pkg), 201, ""))).or(p.t)
	try(p.cf.Droplets.SetCurrentAssociationForApp(p.t.Context(), guid, build.Droplet.GUID)).or(p.t)
	started := make(chan error, 1)
	go func() {
		_, err := p.cf.Applications.Start(p.t.Context(), guid)
		started <- err
	}()

	select {
	case <-asked:
	case err := <-started:
		p.t.Fatalf("the start didn't wait for the registry: %v", err)
	}

	edit(path)
	goOn()
	return path, <-started
}

func testEditsDuringFirstStart(p platform) {
	t := p.t
	ctx := p.t.Context()
	path, err := p.duringFirstStart("edited", func(path string) {
		p.expect(200, "PATCH "+path+"/environment_variables", `{"var":{"LATE":"yes"}}`)
		p.expect(202, "POST /v3/spaces/"+p.space+"/actions/apply_manifest", "applications: [{name: edited, instances: 2, default-route: true}]")
	})
	if got := p.Status("edited").App; err != nil || got.Instances != 2 || got.NoRoutes || got.Env["LATE"] != "" {
		t.Fatalf("got %v and %+v, want the instances and the route at once, and the variable later", err, got)
	}

	// Nothing of the first start comes back.
	now := p.Status("edited").App
	now.Instances = 0
	now.MemoryMB = 48
	now.Routing = app.Routing{NoRoutes: true}
	try(p.UpdateApp(ctx, now, app.RolloutOptions{}, false)).or(t)
	p.expectText("GET "+path+"/processes/web", "", 200, `"instances":0`)
	p.expect(200, "POST "+path+"/actions/restart", "")
	if got := p.Status("edited").App; got.Instances != 0 || got.MemoryMB != 48 || !got.NoRoutes || got.Env["LATE"] != "yes" {
		t.Errorf("after a restart: got %+v", got)
	}
}

func testDeletionDuringFirstStart(p platform) {
	try(p.duringFirstStart("deleted", func(path string) { p.expect(202, "DELETE "+path, "") })).fails(p.t, "not found")
	try(p.App(p.t.Context(), "deleted")).fails(p.t, "deleted")
}

// outsiders returns the tokens of an auditor of the default space, and of a developer of another one.
func (p platform) outsiders(prefix string) (auditor, stranger string) {
	p.t.Helper()
	token := func(role, project string) string {
		user := api.UserRequest{Name: prefix + role, Role: role, Projects: []string{project}, Password: "correct horse"}
		try(p.AddUser(p.t.Context(), user)).or(p.t)
		source := try(login(p.t, p.Cluster, user.Name, user.Password).CreateOAuth2TokenSource(p.t.Context())).or(p.t)
		return try(source.Token()).or(p.t).AccessToken
	}
	return token("viewer", app.DefaultProject), token("editor", "elsewhere")
}

func (p platform) expectStatuses(token string, want map[string]int) {
	p.t.Helper()
	for request, status := range want {
		if got, answer := p.send(token, request, `{"command":"/getenv"}`); got != status {
			p.t.Errorf("%s: got %d %s, want %d", request, got, answer, status)
		}
	}
}

func testVariablesOfApps(p platform) {
	t := p.t
	ctx := p.t.Context()
	service := p.expectText("POST /v3/service_instances", fmt.Sprintf(
		`{"type":"user-provided","name":"db","credentials":{"uri":"mysql://hush@one"},"relationships":{"space":{"data":{"guid":%q}}}}`,
		p.space), 201, "")
	path := "/v3/apps/" + p.push(p.space, "vars", "services: [db]").GUID
	p.waitEnv("vars", "DATABASE_URL", "mysql2://hush@one")
	p.waitEnv("vars", "MEMORY_LIMIT", "32m")
	p.expect(200, "PATCH /v3/service_instances/"+service, `{"credentials":{"uri":"postgresql://hush@two"}}`)
	p.waitEnv("vars", "DATABASE_URL", "postgres://hush@two")
	if stored := fmt.Sprint(try(p.App(ctx, "vars")).or(t).App); strings.Contains(stored, "hush") {
		t.Errorf("the credentials are in the app: %s", stored)
	}

	p.expectText("PATCH "+path+"/environment_variables", `{"var":{"N":7,"GONE":null}}`, 200, `"var":{"N":"7"}`)
	p.expectText("PATCH "+path+"/environment_variables", `{"var":{"VCAP_X":"y"}}`, 422, "VCAP_")
	p.expectText("PATCH /v3/environment_variable_groups/staging", `{"var":{"G":"1"}}`, 200, `"var":{"G":"1"}`)
	p.expectText("PATCH /v3/environment_variable_groups/staging", `{"var":{"VCAP_X":"1"}}`, 422, "VCAP_")
	p.expect(404, "PATCH /v3/environment_variable_groups/other", `{}`)

	for _, part := range []string{
		`"environment_variables":{"N":"7"}`, `"staging_env_json":{"G":"1"}`, `"running_env_json":{}`, "hush@two", `"uris":["vars.`, `"mem":32`,
	} {
		p.expectText("GET "+path+"/env", "", 200, part)
	}

	auditor, stranger := p.outsiders("vars-")
	p.expectStatuses(auditor, map[string]int{
		"GET " + path + "/env": 403, "GET " + path + "/environment_variables": 403, "POST " + path + "/actions/restart": 403,
	})
	p.expectStatuses(stranger, map[string]int{
		"GET " + path + "/env": 404, "GET " + path + "/environment_variables": 404, "PATCH " + path + "/environment_variables": 404,
		"POST " + path + "/actions/stop": 404, "POST " + path + "/actions/start": 404, "PATCH /v3/environment_variable_groups/running": 403,
	})
}

func testTasksOfApps(p platform) {
	t := p.t
	p.expectText("POST "+p.newStoppedApp("bare")+"/tasks", `{"command":"x"}`, 422, "must have a droplet")
	a := p.push(p.space, "tasks", "")
	path := "/v3/apps/" + a.GUID
	p.expectText("POST "+path+"/tasks", `{}`, 422, "Command can't be blank")
	p.expect(404, "POST "+path+"/tasks", `{"command":"x","droplet_guid":"none"}`)
	p.expect(404, "GET /v3/tasks/none", "")

	about := make(chan string, 1)
	p.Program("/about", func(x *clustertest.Process) int { about <- x.Getenv("VCAP_APPLICATION"); return 3 })
	droplet := try(p.cf.Droplets.GetCurrentForApp(t.Context(), a.GUID)).or(t).GUID
	failed := "/v3/tasks/" + p.expectText("POST "+path+"/tasks", `{"command":"/about","droplet_guid":"`+droplet+`"}`, 202, `"sequence_id":1`)
	await := func(task, part string) {
		p.Wait(task+" has "+part, func() bool { return strings.Contains(p.expect(200, "GET "+task, ""), part) })
	}
	await(failed, `"state":"FAILED"`)
	if got := <-about; !strings.Contains(got, `"uris":["tasks.`) || !strings.Contains(got, a.GUID) || strings.Contains(got, "process_type") {
		t.Errorf("got VCAP_APPLICATION=%s", got)
	}

	running := "/v3/tasks/" + p.expectText("POST "+path+"/tasks",
		`{"name":"long","memory_in_mb":40,"template":{"process":{"guid":"`+a.GUID+`"}}}`, 202, `"command":"/getenv"`)
	p.expectText("GET "+path+"/tasks?sequence_ids=2", "", 200, `"total_results":1`)
	p.expectText("GET "+path+"/tasks?states=FAILED", "", 200, `"total_results":1`)
	auditor, stranger := p.outsiders("tasks-")
	p.expectStatuses(auditor, map[string]int{
		"GET " + running: 200, "POST " + running + "/actions/cancel": 403, "POST " + path + "/tasks": 403,
	})
	p.expectStatuses(stranger, map[string]int{
		"GET " + running: 404, "PATCH " + running: 404, "POST " + running + "/actions/cancel": 404,
		"POST " + path + "/tasks": 404, "GET " + path + "/tasks": 404,
	})
	p.expect(202, "POST "+running+"/actions/cancel", "")
	await(running, `"failure_reason":"task was cancelled"`)
}
