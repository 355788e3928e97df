package clustertest_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// newTwoProjects returns a cluster with an app, a task, a schedule and a volume in each of the
// projects shop and zebra.
func newTwoProjects(t *testing.T) *clustertest.Cluster {
	t.Helper()
	c := clustertest.New(t)
	c.AddCell("a")

	for _, project := range []string{"shop", "zebra"} {
		if _, err := c.SetSecret(t.Context(), "password."+project, []byte("secret-of-"+project), false); err != nil {
			t.Fatal(err)
		}

		spec := app.Spec{Image: clustertest.Image, Env: map[string]string{"KEY": "secret-of-" + project}}
		run := app.App{Name: "web." + project, Spec: spec, Scale: app.Scale{Instances: 1}}
		run.Volumes = []app.Volume{{Source: "data", Path: "/data"}, {Source: "files", Path: "/files", Shared: true}}
		if _, err := c.CreateApp(t.Context(), run); err != nil {
			t.Fatal(err)
		}

		spec.Command = []string{"exit", "0"}
		if _, err := c.CreateTask(t.Context(), app.Task{Name: "job." + project, App: app.App{Spec: spec}}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.CreateSchedule(t.Context(),
			app.Schedule{Name: "nightly." + project, Cron: "0 0 * * *", Task: app.Task{App: app.App{Spec: spec}}}); err != nil {
			t.Fatal(err)
		}
	}

	for _, project := range []string{"shop", "zebra"} {
		c.Wait("everything runs", func() bool {
			task, err := c.Task(t.Context(), "job."+project)
			all := c.Status("web." + project).Instances
			return err == nil && task.State == app.Completed && len(all) == 1 && all[0].State == app.Running
		})
	}
	return c
}

// TestLimitedUsersSeeOnlyTheirProjects reads every path as a user of shop. Nothing of zebra may
// be there, and whatever is asked about by name is like something that doesn't exist.
func TestLimitedUsersSeeOnlyTheirProjects(t *testing.T) {
	clustertest.Virtual(t, testLimitedUsersSeeOnlyTheirProjects)
}

func testLimitedUsersSeeOnlyTheirProjects(t *testing.T) {
	c := newTwoProjects(t)
	volumes, err := c.Volumes(t.Context())
	if err != nil || len(volumes) != 4 {
		t.Fatalf("got %+v, %v", volumes, err)
	}

	var hidden []string // IDs of volumes
	for _, v := range volumes {
		if v.App == "web.zebra" || v.Project == "zebra" {
			hidden = append(hidden, v.ID)
		}
	}

	for _, v := range volumes {
		if _, err := c.BackUpVolume(t.Context(), v.ID, api.VolumeBackupRequest{OrArchive: true}, func(app.VolumeProgress) {}); err != nil {
			t.Fatal(err)
		}
	}

	for name, who := range map[string]caller{"editor": addUser(t, c, "editor", "shop"), "viewer": addUser(t, c, "viewer", "shop")} {
		seen := 0
		for _, op := range api.Operations() {
			method, path := op.Method, op.Pattern
			if !slices.Contains(allowed()[method+" "+path], "shop-"+name) {
				continue
			}

			if strings.Contains(path, ":name") && !strings.Contains(path, "/projects/:name") { // see isolation_test.go for those
				for _, other := range []string{"web.zebra", "job.zebra", "nightly.zebra", "password.zebra"} {
					status, text := who.send(t, c, method, strings.Replace(path, ":name", other, 1), "{}")
					_, missing := who.send(t, c, method, strings.Replace(path, ":name", "nothing.zebra", 1), "{}")
					if status != http.StatusNotFound || strings.ReplaceAll(text, other, "nothing.zebra") != missing {
						t.Errorf("%s %s of %s as %s: got %d %s, and without it %s", method, path, other, name, status, text, missing)
					}
				}
			}

			if method != http.MethodGet || strings.HasSuffix(path, "/exec") {
				continue
			}

			for _, own := range []string{"web.shop", "job.shop", "nightly.shop"} {
				text := who.read(t, c, strings.Replace(path, ":name", own, 1))
				if strings.Contains(text, "zebra") || strings.Contains(text, hidden[0]) || strings.Contains(text, hidden[1]) {
					t.Errorf("GET %s as %s shows another project: %s", path, name, text)
				}
				if strings.Contains(text, "web.shop") {
					seen++
				}
			}
		}
		if seen < 8 {
			t.Errorf("%s sees too little of the own project: only %d answers", name, seen)
		}

		for _, path := range []string{
			"/events?app=web.zebra&lines=-1", "/events?project=zebra", "/events?project=*&lines=-1", "/history?app=web.zebra",
			"/history?project=zebra",
		} {
			if text := who.read(t, c, "/api/v1"+path); strings.Contains(text, "web.zebra") ||
				(strings.Contains(path, "history") && !strings.Contains(text, `"points":[]`)) {
				t.Errorf("GET %s as %s: got %s", path, name, text)
			}
		}
	}

	ann := addUser(t, c, "editor", "shop", "blog")
	for _, id := range hidden {
		if err := ann.RemoveVolume(t.Context(), id); !errors.Is(err, app.ErrNotFound) || err.Error() != `volume "`+id+`" not found` {
			t.Errorf("remove a volume of another project: got %v", err)
		}
	}

	if own, err := ann.Volumes(t.Context()); err != nil || len(own) != 2 {
		t.Errorf("of the own volumes: got %+v, %v", own, err)
	}
	if text := ann.read(t, c, "/api/v1/apps/web.shop"); !strings.Contains(text, "secret-of-shop") {
		t.Errorf("an editor sees no values of variables: %s", text)
	}
}

func TestLimitedEditorsChangeOnlyTheirProjects(t *testing.T) {
	clustertest.Virtual(t, testLimitedEditorsChangeOnlyTheirProjects)
}

func testLimitedEditorsChangeOnlyTheirProjects(t *testing.T) {
	c := newTwoProjects(t)
	ann := addUser(t, c, "editor", "shop")
	const image = "cluster/shop/web"
	if err := c.PushImage(image, ann.token); err != nil {
		t.Fatal(err)
	}
	if err := c.PushImage(clustertest.Image, ann.token); err == nil {
		t.Error("an editor of shop can overwrite the image of others")
	}

	create := func(name string, change func(*app.App)) error {
		a := app.App{Name: name, Spec: app.Spec{Image: image}}
		if change != nil {
			change(&a)
		}
		_, err := ann.CreateApp(t.Context(), a)
		return err
	}

	port := func(a *app.App) { a.PortRoutes = []app.PortRoute{{ExternalPort: 61999}} }
	wildcard := app.App{
		Name: "all.zebra", Spec: app.Spec{Image: clustertest.Image}, Routing: app.Routing{Routes: []app.Route{{Host: "*.zebra.example"}}},
	}
	if _, err := c.CreateApp(t.Context(), wildcard); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		what   string
		err    error
		reason string // "": allowed
	}{
		{"create an app", create("db.shop", nil), ""},
		{"create one in another project", create("db.zebra", nil), "no access to the project zebra"},
		{"create one in the default project", create("db", nil), "no access to the project default"},
		{"use an image of nobody", create("x1.shop", func(a *app.App) { a.Image = clustertest.Image }), "can't use the image"},
		{"use an image of another project", create("x2.shop", func(a *app.App) { a.Image = "cluster/zebra/web" }), "can't use the image"},
		{"use it by its other name",
			create("x3.shop", func(a *app.App) { a.Image = app.ClusterRegistryHost + "/zebra/web" }), "can't use the image"},
		{"let another project in", create("x4.shop", func(a *app.App) { a.Clients = []string{"zebra"} }), "no access to the project zebra"},
		{"let an app of another project in",
			create("x4.shop", func(a *app.App) { a.Clients = []string{"web.zebra"} }), "no access to the project zebra"},
		{"join the network of another project", create("x4.shop", func(a *app.App) { a.Networks = []string{"zebra_default"} }), "shared network"},
		{"join a network of nobody", create("x4.shop", func(a *app.App) { a.Networks = []string{"proxy"} }), "shared network"},
		{"join a network of the project", create("x4.shop", func(a *app.App) { a.Networks = []string{"shop_back_end"} }), ""},
		{"take a host from a wildcard", create("x9.shop", func(a *app.App) { a.Routes = []app.Route{{Host: "login.zebra.example"}} }),
			"not in a domain of the project"},
		{"use a host of nobody", create("x9.shop", func(a *app.App) { a.Routes = []app.Route{{Host: "www.shop.example"}} }), "add-domain"},
		{"use a host of the project", create("x9.shop", func(a *app.App) { a.Routes = []app.Route{{Host: "www-shop"}} }), ""},
		{"publish a port", create("x5.shop", port), "'ltc project allow shop ports'"},
		{"run a privileged app", create("x6.shop", func(a *app.App) { a.Privileged = true }), "'ltc project allow shop privileged'"},
	} {
		if (tt.reason == "" && tt.err != nil) ||
			(tt.reason != "" && (!errors.Is(tt.err, app.ErrForbidden) || !strings.Contains(tt.err.Error(), tt.reason))) {
			t.Errorf("%s: got %v", tt.what, tt.err)
		}
	}

	for _, other := range []string{"web.zebra", "nothing.zebra"} {
		if _, err := ann.SetClient(t.Context(), "web.shop", other, true); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("let %s in: got %v", other, err)
		}
		if _, err := ann.SetClient(t.Context(), other, "web.shop", true); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("be let in by %s: got %v", other, err)
		}
	}

	for _, other := range []string{"files.zebra", "nothing.zebra"} {
		if err := create("x7.shop", func(a *app.App) {
			a.Volumes = []app.Volume{{Source: other, Path: "/x", Shared: true}}
		}); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("mount the volume %s: got %v", other, err)
		}
	}

	for _, other := range []string{"web.zebra", "nothing.zebra"} { // to avoid it would tell where it runs
		if err := create("x7.shop", func(a *app.App) { a.PlacementRules.Avoid = []string{other} }); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("avoid %s: got %v", other, err)
		}
	}

	if err := create("x8.shop", func(a *app.App) { a.Routes = []app.Route{{Host: "web-zebra"}} }); !errors.Is(err, app.ErrInvalid) ||
		strings.Contains(err.Error(), "web.zebra") {
		t.Errorf("take the host of another project: got %v", err)
	}

	// What an admin has set up stays, whatever else an editor changes.
	web := c.Status("web.shop").App
	web.Privileged = true
	web, err := c.UpdateApp(t.Context(), web, app.RolloutOptions{}, false)
	if err != nil {
		t.Fatal(err)
	}

	web.Env = map[string]string{"KEY": "new"}
	if web, err = ann.UpdateApp(t.Context(), web, app.RolloutOptions{}, false); err != nil {
		t.Errorf("change a variable: got %v", err)
	}

	web.Privileged = false
	if _, err = ann.UpdateApp(t.Context(), web, app.RolloutOptions{}, false); err != nil {
		t.Errorf("drop a privilege: got %v", err)
	}
	if _, err = ann.Rollback(t.Context(), "web.shop", web.Revision); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("get it back by a rollback: got %v", err)
	}

	for _, tt := range []struct {
		image, builder, project string
		want                    error
	}{
		{"cluster/shop/web", clustertest.Image, "shop", app.ErrForbidden}, {"cluster/shop/web", "cluster/zebra/web", "shop", app.ErrForbidden},
		{"cluster/zebra/web", "", "shop", app.ErrForbidden},
		{"cluster/web", "", "shop", app.ErrForbidden}, {"cluster/shop/web", "", "zebra", app.ErrForbidden},
		{"cluster/shop/web", "", "", app.ErrForbidden}, {"cluster/shop/web", image, "shop", nil},
	} {
		build, err := ann.CreateBuild(t.Context(), app.BuildRequest{Build: app.Build{Image: tt.image, Builder: tt.builder}, Project: tt.project})
		if !errors.Is(err, tt.want) || (err == nil && !slices.Equal(build.Build.Projects, []string{"shop"})) {
			t.Errorf("build %+v: got %+v, %v", tt, build.Build, err)
		}
	}

	build, err := c.CreateBuild(t.Context(), app.BuildRequest{
		Build: app.Build{Image: "cluster/zebra/web", Builder: clustertest.Image}, Project: "shop",
	})
	if err != nil {
		t.Fatal(err)
	}
	if status, text := ann.request(t, c, "GET /api/v1/tasks/"+build.Name+"/exec"); status != http.StatusForbidden {
		t.Errorf("a shell in a build, which can read all images: got %d %s", status, text)
	}

	task := app.Task{
		Name: "call.shop", App: app.App{Spec: app.Spec{Image: image}}, TaskOptions: app.TaskOptions{CallbackURL: "http://127.0.0.1/"},
	}
	if _, err := ann.CreateTask(t.Context(), task); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("a callback from the brain's network: got %v", err)
	}

	// This comes last, because virtual time stands still once a real port is open.
	if _, err := c.ChangeProject(t.Context(), "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionPorts}}); err != nil {
		t.Fatal(err)
	}
	if err := create("x5.shop", port); err != nil {
		t.Errorf("publish a port with permission: got %v", err)
	}
}

func TestChangedRightsEndStreams(t *testing.T) { clustertest.Virtual(t, testChangedRightsEndStreams) }

func testChangedRightsEndStreams(t *testing.T) {
	c := newTwoProjects(t)
	ann := addUser(t, c, "editor", "shop")
	first := make(chan int, 1)
	ended := make(chan error, 1)

	go func() {
		ended <- ann.WatchApps(t.Context(), func(all []app.Status) error {
			select {
			case first <- len(all):
			default:
			}
			return nil
		})
	}()

	if n := <-first; n != 1 {
		t.Errorf("got %d apps, want 1", n)
	}

	u, err := c.ChangeUser(t.Context(), "shop-editor", api.UserChange{Rights: &api.UserRights{Projects: []string{"zebra"}}})
	if err != nil || u.Role != "editor" || u.Token != "" {
		t.Fatalf("got %+v, %v", u, err)
	}
	if err := <-ended; !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("the stream ended with: %v", err)
	}

	all, err := ann.Apps(t.Context())
	if err != nil || len(all) != 1 || all[0].App.Name != "web.zebra" {
		t.Errorf("afterwards: got %+v, %v", all, err)
	}
}

func TestEditorsHaveTheirOwnSSHKeys(t *testing.T) {
	clustertest.Virtual(t, testEditorsHaveTheirOwnSSHKeys)
}

func testEditorsHaveTheirOwnSSHKeys(t *testing.T) {
	c := clustertest.New(t)
	ann := addUser(t, c, "editor", "shop")
	bob := addUser(t, c, "editor", "blog")
	if k, err := ann.AddSSHKey(t.Context(), api.SSHKeyRequest{Name: "laptop", Key: sshKey}); err != nil || k.User != "shop-editor" {
		t.Fatalf("got %+v, %v", k, err)
	}
	if all, err := bob.SSHKeys(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("another editor sees %+v, %v", all, err)
	}
	if err := bob.RemoveSSHKey(t.Context(), "laptop"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("another editor removes it: got %v", err)
	}
	if all, err := c.SSHKeys(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("an admin sees %+v, %v", all, err)
	}
	if _, err := bob.AddSSHKey(t.Context(), api.SSHKeyRequest{Name: "laptop", Key: otherSSHKey}); err != nil {
		t.Errorf("another editor uses the same name: got %v", err)
	}
	if err := c.RemoveSSHKey(t.Context(), "laptop"); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an admin removes one of two: got %v", err)
	}
	if err := c.RemoveSSHKey(t.Context(), "blog-editor:laptop"); err != nil {
		t.Error(err)
	}
	if err := ann.RemoveSSHKey(t.Context(), "laptop"); err != nil {
		t.Error(err)
	}
}
