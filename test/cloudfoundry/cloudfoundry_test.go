package cloudfoundry_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cloudfoundry/go-cfclient/v3/client"
	"github.com/cloudfoundry/go-cfclient/v3/config"
	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// login returns a client of Cloud Foundry's API, written by others, for a user.
func login(t *testing.T, c *clustertest.Cluster, name, password string) *client.Client {
	t.Helper()
	cfg, err := config.New(c.Ready.API, config.UserPassword(name, password), config.SkipTLSValidation(), config.RequestTimeout(5*time.Minute))
	if err != nil {
		t.Fatal(err)
	}

	cf, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return cf
}

// A result is what a function returned.
type result[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) result[T] { return result[T]{value, err} }

// or returns the value, or ends the test.
func (r result[T]) or(t *testing.T) T {
	t.Helper()
	check(t, r.err)
	return r.value
}

// fails expects an error with a text.
func (r result[T]) fails(t *testing.T, text string) {
	t.Helper()
	if r.err == nil || !strings.Contains(r.err.Error(), text) {
		t.Errorf("got the error %v, want %q", r.err, text)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A platform is a cluster with a cell, and the client of its admin.
type platform struct {
	*clustertest.Cluster
	t     *testing.T
	cf    *client.Client
	space string // GUID of the default one
}

func newPlatform(t *testing.T, flags ...string) platform {
	t.Helper()
	t.Parallel()
	c := clustertest.New(t, flags...)
	c.AddCell("a")

	c.Program("/getenv", func(p *clustertest.Process) int { // answers with the variable that the path names
		if p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, p.Getenv(r.URL.Path[1:]))
		})}) != nil {
			return 1
		}
		<-p.Stopped
		return 0
	})
	cf := login(t, c, "admin", c.Ready.Token)
	return platform{c, t, cf, try(cf.Spaces.Single(t.Context(), nil)).or(t).GUID}
}

// push runs /getenv as an app. more are further fields of its manifest.
func (p platform) push(space, name, more string) *resource.App {
	p.t.Helper()
	return push(p.t, p.cf, space,
		"applications: [{name: "+name+", memory: 32M, disk_quota: 32M, default-route: true, command: /getenv, "+more+"}]", name)
}

func (p platform) waitEnv(host, name, part string) {
	p.t.Helper()
	p.Wait(name+" of "+host+" has "+part, func() bool {
		status, body := p.Get(host, "/"+name)
		return status == http.StatusOK && strings.Contains(body, part)
	})
}

// newSpace adds an organisation with a space of the same name.
func (p platform) newSpace(name string) (org, space string) {
	p.t.Helper()
	o := try(p.cf.Organizations.Create(p.t.Context(), resource.NewOrganizationCreate(name))).or(p.t)
	return o.GUID, try(p.cf.Spaces.Create(p.t.Context(), resource.NewSpaceCreate(name, o.GUID))).or(p.t).GUID
}

// send makes a request such as "GET /v3/apps", as cf does.
func (p platform) send(token, request, body string) (status int, answer string) {
	p.t.Helper()
	resp, answer := p.do(token, request, body)
	return resp.StatusCode, answer
}

// do is send for callers that need the header. The body of the response is closed.
func (p platform) do(token, request, body string) (_ *http.Response, answer string) {
	p.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	req := try(http.NewRequestWithContext(p.t.Context(), method, p.Ready.API+target, strings.NewReader(body))).or(p.t)
	req.Header.Set("Authorization", "bearer "+token)
	req.Header.Set("User-Agent", "cf/9.0.0")
	resp := try(p.Transport().RoundTrip(req)).or(p.t)
	defer resp.Body.Close()
	return resp, string(try(io.ReadAll(resp.Body)).or(p.t))
}

// push sends a manifest, and then what cf does for an app with an image.
func push(t *testing.T, cf *client.Client, space, manifest, name string) *resource.App {
	t.Helper()
	ctx := t.Context()
	job := try(cf.Jobs.Get(ctx, try(cf.Manifests.ApplyManifest(ctx, space, manifest)).or(t))).or(t)
	if job.State != resource.JobStateComplete {
		t.Fatalf("got job %+v", job)
	}

	a, err := cf.Applications.Single(ctx, &client.AppListOptions{
		ListOptions: client.NewListOptions(), Names: client.Filter{Values: []string{name}}, SpaceGUIDs: client.Filter{Values: []string{space}},
	})
	if err != nil {
		t.Fatal(err)
	}

	p, err := cf.Packages.Create(ctx, resource.NewDockerPackageCreate(a.GUID, clustertest.Image, "", ""))
	if err != nil {
		t.Fatal(err)
	}

	b, err := cf.Builds.Create(ctx, resource.NewBuildCreate(p.GUID))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cf.Droplets.SetCurrentAssociationForApp(ctx, a.GUID, b.Droplet.GUID); err != nil {
		t.Fatal(err)
	}
	if a, err = cf.Applications.Restart(ctx, a.GUID); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestManifest(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	cf := login(t, c, "admin", c.Ready.Token)
	ctx := t.Context()
	space, err := cf.Spaces.Single(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}

	const manifest = "applications:\n- name: web\n  memory: 64M\n  instances: 2\n  unknown: {to: us}\n" +
		"  env: {GREETING: %s}\n  routes:\n  - route: www.lattice.test\n  - route: web.lattice.test/\n"
	a := push(t, cf, space.GUID, strings.Replace(manifest, "%s", "one", 1), "web")
	c.WaitRunning("web", 2)
	if got := c.Status("web").App; got.MemoryMB != 64 || len(got.Routes) != 2 || got.Routes[0].Host != "www" {
		t.Errorf("got %d MiB, routes %v", got.MemoryMB, got.Routes)
	}

	// A change waits for the next start. Instances and routes don't.
	if _, err := cf.Applications.SetEnvironmentVariables(ctx, a.GUID, map[string]*string{"GREETING": new("two")}); err != nil {
		t.Fatal(err)
	}
	if _, err := cf.Processes.Scale(ctx, a.GUID, resource.NewProcessScale().WithInstances(3)); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("web", 3)
	if got := c.Status("web").App.Env["GREETING"]; got != "one" {
		t.Errorf("before a restart: got %q", got)
	}

	d, err := cf.Deployments.Create(ctx, resource.NewDeploymentCreate(a.GUID))
	if err != nil {
		t.Fatal(err)
	}

	c.Wait("it is deployed", func() bool { return try(cf.Deployments.Get(ctx, d.GUID)).or(t).Status.Reason == "DEPLOYED" })
	if got := c.Status("web").App.Env["GREETING"]; got != "two" {
		t.Errorf("after the deployment: got %q", got)
	}
}

func TestUsersSeeTheirSpaces(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})
	c.Create("web.shop", 1, app.Spec{})
	if _, err := c.AddUser(t.Context(),
		api.UserRequest{Name: "ann", Role: "viewer", Projects: []string{"shop"}, Password: "correct horse"}); err != nil {
		t.Fatal(err)
	}

	ann := login(t, c, "Ann", "correct horse")
	all := login(t, c, "admin", c.Ready.Token)
	apps, err := all.Applications.ListAll(t.Context(), nil)
	if err != nil || len(apps) != 2 {
		t.Fatalf("got %d apps, %v", len(apps), err)
	}

	seen, err := ann.Applications.ListAll(t.Context(), nil)
	if err != nil || len(seen) != 1 {
		t.Fatalf("ann: got %d apps, %v", len(seen), err)
	}

	for _, a := range apps {
		_, err := ann.Applications.Get(t.Context(), a.GUID)
		if visible := a.GUID == seen[0].GUID; (err == nil) != visible {
			t.Errorf("%s in space %s: got %v", a.Name, a.Relationships.Space.Data.GUID, err)
		}
		if _, err := ann.Applications.Stop(t.Context(), a.GUID); err == nil {
			t.Errorf("%s: a viewer could stop it", a.Name)
		}
		if _, err := ann.Applications.SetEnvironmentVariables(t.Context(), a.GUID, map[string]*string{"A": nil}); err == nil {
			t.Errorf("%s: a viewer could change its environment", a.Name)
		}
	}

	if _, err := ann.Spaces.Create(t.Context(), resource.NewSpaceCreate("mine", "none")); err == nil {
		t.Error("a viewer could create a space")
	}

	// A new password ends the login.
	if _, err := c.ChangeUser(t.Context(), "ann", api.UserChange{Password: "battery staple"}); err != nil {
		t.Fatal(err)
	}
	if _, err := ann.Applications.ListAll(t.Context(), nil); err == nil {
		t.Error("the old login works with a new password")
	}
}

func TestLifeOfAnApp(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	cf := login(t, c, "admin", c.Ready.Token)
	ctx := t.Context()
	space, err := cf.Spaces.Single(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}

	a, err := cf.Applications.Create(ctx, resource.NewAppCreate("My App", space.GUID))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cf.Applications.SetEnvironmentVariables(ctx, a.GUID, map[string]*string{"GREETING": new("hello")}); err != nil {
		t.Fatal(err)
	}
	if _, err := cf.Applications.Start(ctx, a.GUID); err == nil ||
		!strings.Contains(err.Error(), "Assign a droplet before starting this app.") {
		t.Errorf("without a droplet: got %v", err)
	}

	p, err := cf.Packages.Create(ctx, resource.NewDockerPackageCreate(a.GUID, clustertest.Image, "", ""))
	if err != nil {
		t.Fatal(err)
	}

	b, err := cf.Builds.Create(ctx, resource.NewBuildCreate(p.GUID))
	if err != nil {
		t.Fatal(err)
	}
	if b, err = cf.Builds.Get(ctx, b.GUID); err != nil || b.State != resource.BuildStateStaged {
		t.Fatalf("got build %+v, %v", b, err)
	}
	if _, err := cf.Droplets.SetCurrentAssociationForApp(ctx, a.GUID, b.Droplet.GUID); err != nil {
		t.Fatal(err)
	}
	if a, err = cf.Applications.Start(ctx, a.GUID); err != nil || a.State != "STARTED" {
		t.Fatalf("got app %+v, %v", a, err)
	}
	if got := c.Status("my-app"); got.App.Env["GREETING"] != "hello" {
		t.Errorf("got environment %v", got.App.Env)
	}
	if _, err := cf.Applications.Delete(ctx, a.GUID); err != nil {
		t.Fatal(err)
	}
	if _, err := cf.Applications.Get(ctx, a.GUID); !resource.IsResourceNotFoundError(err) {
		t.Errorf("after its deletion: got %v", err)
	}
}
