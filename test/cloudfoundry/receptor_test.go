package cloudfoundry_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// receptor makes a request such as "GET /v1/cells" to the brain's router.
func (p platform) receptor(token, request, body string, header ...string) *http.Response {
	p.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Minute)
	req := try(http.NewRequestWithContext(ctx, method, "http://"+p.Brain.HTTP+target, strings.NewReader(body))).or(p.t)
	req.Host = "receptor.lattice.test"
	req.Close = true
	req.SetBasicAuth("user", token)
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	resp := try(http.DefaultClient.Do(req)).or(p.t)
	p.t.Cleanup(func() { cancel(); resp.Body.Close() })
	return resp
}

func TestReceptorIsOff(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	if resp := p.receptor(p.Ready.Token, "GET /v1/cells", ""); resp.StatusCode != http.StatusNotFound {
		t.Errorf("got %s", resp.Status)
	}
}

func TestReceptor(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t, "--receptor")
	admin := p.Ready.Token
	viewer := p.addUser("viewer", "viewer")
	stranger := p.addUser("stranger", "editor", "shop")

	expect := func(token, request, body string, status int, part string, header ...string) {
		t.Helper()
		resp := p.receptor(token, request, body, header...)
		text := string(try(io.ReadAll(resp.Body)).or(t))
		if resp.StatusCode != status || !strings.Contains(text, part) || resp.Header.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: got %s %s, want %d %s", request, resp.Status, text, status, part)
		}
	}

	events := bufio.NewScanner(p.receptor(admin, "GET /v1/events", "").Body)
	awaitEvent := func(name string) {
		t.Helper()
		for events.Text() != "event: "+name {
			if !events.Scan() {
				t.Fatalf("no event %s: %v", name, events.Err())
			}
		}
	}

	const lrp = `{"process_guid":"web","domain":"tests","rootfs":"docker:///cluster/test","instances":1,"ports":[8080],
		"env":[{"name":"A","value":"hush"}],
		"action":{"run":{"path":"/getenv"}},"routes":{"cf-router":[{"hostnames":["www.lattice.test"],"port":8080}]}}`
	expect("", "GET /v1/cells", "", 401, "Unauthorized")
	expect("guessed", "GET /v1/domains", "", 401, "Unauthorized")
	expect(admin, "GET /v1/cells", "", 403, "use https", "X-Forwarded-For", "192.0.2.1")
	expect(admin, "GET /v1/cells", "", 403, "web pages", "Origin", "https://example.com")
	expect(viewer, "POST /v1/desired_lrps", lrp, 403, "Unauthorized")
	expect(stranger, "POST /v1/desired_lrps", lrp, 403, "Unauthorized")
	expect(admin, "POST /v1/desired_lrps", "{", 400, "InvalidJSON")
	expect(admin, "POST /v1/desired_lrps", strings.Replace(lrp, "www", "receptor", 1), 400, "belongs to Lattice itself")
	expect(admin, "POST /v1/desired_lrps", lrp, 201, "")
	awaitEvent("desired_lrp_created")
	p.waitEnv("www", "A", "hush")
	expect(admin, "POST /v1/desired_lrps", lrp, 409, "DesiredLRPAlreadyExists")
	expect(viewer, "GET /v1/actual_lrps?domain=tests", "", 200, `"address":"`+p.Status("web").Instances[0].IP+`"`)
	expect(viewer, "GET /v1/actual_lrps/web/index/0", "", 200, `"ports":[{"container_port":8080,"host_port":8080}],"process_guid":"web"`)
	expect(viewer, "GET /v1/actual_lrps/web/index/1", "", 404, "ActualLRPIndexNotFound")
	expect(viewer, "GET /v1/desired_lrps/web", "", 200, `{"name":"A","value":"****"}`)
	expect(viewer, "GET /v1/desired_lrps?domain=other", "", 200, "[]\n")
	expect(stranger, "GET /v1/actual_lrps", "", 200, "[]\n")
	expect(stranger, "DELETE /v1/desired_lrps/web", "", 404, "DesiredLRPNotFound")
	expect(admin, "PUT /v1/desired_lrps/web", `{"instances":2,"annotation":"note"}`, 204, "")
	awaitEvent("desired_lrp_changed")
	expect(admin, "GET /v1/desired_lrps", "", 200, `"annotation":"note"`)
	for _, path := range []string{"desired_lrps", "desired_lrps/web", "actual_lrps", "actual_lrps/web", "actual_lrps/web/index/0"} {
		expect(viewer, "GET /v1/"+path+"/", "", 200, `"process_guid":"web"`)
	}

	expect(admin, "PUT /v1/desired_lrps/web/", `{"routes":{"cf-router":[{"hostnames":["www.lattice.test/a"],"port":8080}]}}`, 204, "")
	expect(viewer, "GET /v1/desired_lrps/web", "", 200, `"routes":{"cf-router":[{"hostnames":["www.lattice.test/a"],"port":8080}]}`)
	expect(admin, "PUT /v1/desired_lrps/web", `{"annotation":"`+strings.Repeat("x", 11<<10)+`"}`, 400, "InvalidLRP")
	expect(admin, "POST /v1/desired_lrps/", strings.Replace(lrp, `"tests"`, `""`, 1), 400, "InvalidLRP")
	expect(admin, "PUT /v1/desired_lrps/none", "{}", 404, "DesiredLRPNotFound")

	for i, c := range []struct {
		check app.Check
		want  string
	}{
		{app.Check{Type: app.CheckHTTP, Path: "/up"}, `"path":"/tmp/healthcheck","args":["-port","80","-uri","/up"]`},
		{app.Check{Type: app.CheckCommand, Exec: []string{"probe", "-q"}}, `"path":"probe","args":["-q"]`},
		{app.Check{Type: app.CheckNone}, `"monitor":null`},
	} {
		name := fmt.Sprint("checked", i)
		p.Create(name, 0, app.Spec{Ports: []int{80}, Check: c.check})
		expect(admin, "GET /v1/desired_lrps/"+name, "", 200, c.want)
	}
	expect(viewer, "GET /v1/desired_lrps/checked1", "", 200, `"path":"****","args":[]`)

	large := app.App{Name: "large", Spec: app.Spec{Image: clustertest.Image, MemoryMB: 1 << 20}, Scale: app.Scale{Instances: 1}}
	try(p.CreateApp(t.Context(), large)).or(t)
	expect(viewer, "GET /v1/actual_lrps/large", "", 200, `"state":"UNCLAIMED"`)
	expect(admin, "DELETE /v1/actual_lrps/web/index/0", "", 204, "")
	expect(admin, "DELETE /v1/desired_lrps/web", "", 204, "")
	awaitEvent("actual_lrp_removed")

	expect(admin, "POST /v1/tasks",
		`{"task_guid":"job","domain":"tests","rootfs":"docker:///cluster/test","action":{"run":{"path":"sleep"}}}`, 201, "")
	expect(admin, "POST /v1/tasks/", "{", 400, "InvalidJSON")
	expect(admin, "POST /v1/tasks/", `{"task_guid":"bad"}`, 400, "InvalidTask")
	expect(stranger, "GET /v1/tasks/job/", "", 404, "TaskNotFound")
	expect(viewer, "POST /v1/tasks/job/cancel/", "", 403, "Unauthorized")
	expect(admin, "DELETE /v1/tasks/job", "", 409, "TaskNotDeletable")
	expect(admin, "POST /v1/tasks/job/cancel", "", 200, "")
	p.Wait("the task has ended", func() bool { return try(p.Task(t.Context(), "job")).or(t).State == app.Completed })
	expect(viewer, "GET /v1/tasks?domain=tests", "", 200, `"failure_reason":"task was cancelled"`)
	expect(admin, "DELETE /v1/tasks/job", "", 200, "")
	expect(admin, "GET /v1/tasks/job", "", 404, "TaskNotFound")
	expect(admin, "PUT /v1/domains/tests", "", 204, "", "Cache-Control", "max-age=9999")
	expect(viewer, "GET /v1/domains", "", 200, `"tests"`)
	expect(stranger, "GET /v1/domains/", "", 200, `["cf-apps","lattice"]`)
	expect(admin, "PUT /v1/domains/tests/", "", 400, "InvalidDomain", "Cache-Control", "soon")
	expect(viewer, "GET /v1/version/", "", 200, `"lattice_release"`)
	expect(viewer, "GET /v1/cells", "", 200, `"cell_id":"a"`)
	expect(viewer, "GET /v1/actual_lrps?domain=cf-apps", "", 200, `"process_guid":"`+p.push(p.space, "redis", "").GUID+"-")
}
