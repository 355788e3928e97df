package clustertest_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/registry/archive"
	"lattice/test/clustertest"
)

func TestConfigFilesHaveOwners(t *testing.T) { clustertest.Virtual(t, testConfigFilesHaveOwners) }

func testConfigFilesHaveOwners(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	ann := addUser(t, c, "editor", "shop")
	bob := addUser(t, c, "editor", "bank")

	files, err := archive.PackText("marker")
	if err != nil {
		t.Fatal(err)
	}

	create := func(who caller, name string) error {
		a := app.App{Name: name, Spec: app.Spec{Image: pushImageOf(t, c, who, name)}, Scale: app.Scale{Instances: 1}}
		a.ConfigFiles = []app.ConfigFile{{Path: "/etc/conf", Digest: files.Digest}}
		_, err := who.CreateApp(t.Context(), a)
		return err
	}

	if err := errors.Join(files.Push(t.Context(), registryAs(c, bob.token)), create(bob, "web.bank")); err != nil {
		t.Fatal(err)
	}
	if there, err := files.IsIn(t.Context(), registryAs(c, ann.token)); there || err != nil {
		t.Errorf("ann's guess of the content is confirmed: %v, %v", there, err)
	}
	if err := create(ann, "web.shop"); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an app with the digest alone: got %v", err)
	}

	if err := errors.Join(files.Push(t.Context(), registryAs(c, ann.token)), create(ann, "web.shop")); err != nil {
		t.Fatalf("with the same content: %v", err)
	}
	for _, who := range []caller{ann, addUser(t, c, "editor")} {
		if status, text := who.request(t, c, "DELETE /v2/lattice-files/manifests/"+files.Digest); status != http.StatusUnauthorized {
			t.Errorf("delete them: got %d %s", status, text)
		}
	}
	c.Wait("the cell has the files", func() bool {
		all := c.Status("web.bank").Instances
		return len(all) == 1 && all[0].State == app.Running
	})

	colleague := addUser(t, c, "editor", "bank", "blog")
	if got := readFiles(t.Context(), registryAs(c, colleague.token), files.Digest); !strings.Contains(got, "marker") {
		t.Errorf("another user of the project reads %q", got)
	}

	images, err := c.Images(t.Context())
	if err != nil || slices.ContainsFunc(images, func(i app.StoredImage) bool { return i.Digest == files.Digest }) {
		t.Errorf("files are listed as images: %v, %v", images, err)
	}
}

// pushImageOf pushes an image to the project of an app, and returns its name.
func pushImageOf(t *testing.T, c *clustertest.Cluster, who caller, appName string) string {
	t.Helper()
	name, project := app.SplitName(appName)
	name = "cluster/" + project + "/" + name
	if err := c.PushImage(name, who.token); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestBrainsLoopbackNeedsAPermission(t *testing.T) {
	clustertest.Virtual(t, testBrainsLoopbackNeedsAPermission)
}

func testBrainsLoopbackNeedsAPermission(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	ann := addUser(t, c, "editor", "shop")

	change := func(to api.ProjectChange) {
		t.Helper()
		if _, err := c.ChangeProject(t.Context(), "shop", to); err != nil {
			t.Fatal(err)
		}
	}

	change(api.ProjectChange{Allow: []app.Permission{app.PermissionFolders}})
	var connections atomic.Int64
	inner := clustertest.NewUnstartedServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	inner.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	inner.Start()
	defer inner.Close()

	open := inner.Listener.Addr().String()
	closed := fmt.Sprint("127.0.0.1:", clustertest.Port(t))
	refused := func(text string) bool { return strings.Contains(text, "ltc project allow shop host-network") }

	answers := map[string]bool{}
	for _, host := range []string{open, closed} {
		_, err := ann.CreateApp(t.Context(), app.App{Name: "web.shop", Spec: app.Spec{Image: host + "/marker"}})
		answers[strings.ReplaceAll(fmt.Sprint(err), host, "")] = true
		if len(answers) > 1 || !refused(fmt.Sprint(err)) {
			t.Errorf("an image: got %v", answers)
		}
	}

	spec := app.Spec{Image: pushImageOf(t, c, ann, "job.shop"), Command: []string{"exit", "0"}}
	nfs := app.App{Name: "web.shop", Spec: spec}
	nfs.Volumes = []app.Volume{{Source: "nfs://" + open + "/data", Path: "/data"}}
	if _, err := ann.CreateApp(t.Context(), nfs); !refused(fmt.Sprint(err)) {
		t.Errorf("an NFS server: got %v", err)
	}
	if n := connections.Load(); n > 0 {
		t.Fatal("the brain has connected for an editor")
	}

	// The permission opens all ports but the cluster's own.
	change(api.ProjectChange{Allow: []app.Permission{app.PermissionHostNetwork}})
	own := strings.TrimPrefix(c.Ready.API, "https://")
	refused = func(text string) bool { return strings.Contains(text, "only connects for admins") }

	drains := []app.LogDrain{
		{Name: "http.shop", LogReceiver: app.LogReceiver{URL: "http://" + own}},
		{Name: "tcp.shop", LogReceiver: app.LogReceiver{URL: "syslog://" + own}},
		{Name: "udp.shop", LogReceiver: app.LogReceiver{URL: "syslog-udp://" + own}},
	}
	for _, d := range drains {
		if _, err := ann.PutLogDrain(t.Context(), d, false); err != nil {
			t.Fatal(err)
		}
	}

	task := app.Task{App: app.App{Spec: spec}}
	callBack := func(name, url string, until func(app.CallbackStatus) bool) {
		t.Helper()
		task.Name = name
		task.CallbackURL = url
		if _, err := ann.CreateTask(t.Context(), task); err != nil {
			t.Fatal(err)
		}

		c.Wait("the callback of "+name+" has its result", func() bool {
			got, err := ann.Task(t.Context(), name)
			return err == nil && got.Callback != nil && until(*got.Callback)
		})
	}

	callBack("job.shop", c.Ready.API, func(s app.CallbackStatus) bool { return refused(s.Reason) })
	callBack("other.shop", inner.URL, func(s app.CallbackStatus) bool { return s.Delivered })
	c.Wait("the drains are refused", func() bool {
		all, err := ann.LogDrains(t.Context())
		return err == nil && !slices.ContainsFunc(all, func(d app.LogDrainStatus) bool { return !refused(d.Problem) })
	})

	s, err := ann.CreateSchedule(t.Context(), app.Schedule{Name: "nightly.shop", Cron: "0 0 * * *", Task: task})
	if err != nil || !s.Task.Restricted {
		t.Errorf("a schedule: got %+v, %v", s.Task.TaskOptions, err)
	}

	if changed, err := c.PutLogDrain(t.Context(), drains[0], false); !changed || err != nil {
		t.Fatalf("an admin sets the same receiver: got %v, %v", changed, err)
	}
	c.Wait("it gets the lines", func() bool {
		all, err := c.LogDrains(t.Context())
		return err == nil && strings.Contains(all[0].Reason, "400 Bad Request") // the API's answer to plain HTTP
	})
}

func TestBuildsOfEditors(t *testing.T) { clustertest.Virtual(t, testBuildsOfEditors) }

func testBuildsOfEditors(t *testing.T) {
	c := clustertest.New(t) // without a cell, builds wait
	ann := addUser(t, c, "editor", "shop")
	build := func(who caller, project string) (app.Task, error) {
		b := app.Build{Image: "cluster/" + project + "/web", Builder: pushImageOf(t, c, who, "builder."+project)}
		return who.CreateBuild(t.Context(), app.BuildRequest{Build: b, Project: project})
	}

	byAdmin, err := build(caller{c.Client, c.Ready.Token}, "shop")
	if err != nil {
		t.Fatal(err)
	}

	for _, who := range []caller{ann, addUser(t, c, "editor")} {
		if err := who.UploadSource(t.Context(), byAdmin.Name, strings.NewReader("marker")); !errors.Is(err, app.ErrForbidden) {
			t.Errorf("send a source to an admin's build: got %v", err)
		}
	}

	for range app.MaxProjectBuilds + 2 { // those that can't run yet wait
		if _, err := build(ann, "shop"); err != nil {
			t.Fatal(err)
		}
	}
}
