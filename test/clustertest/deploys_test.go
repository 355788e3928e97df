package clustertest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

// beginDeploy lets the brain deploy to the project shop. files are names and contents in turns.
func beginDeploy(t *testing.T, c *client.Client, files ...string) app.Release {
	t.Helper()
	r := app.DeployRequest{Project: "shop", Files: map[string]string{}}
	for pair := range slices.Chunk(files, 2) {
		r.Files[pair[0]] = strings.ReplaceAll(pair[1], "IMAGE", "cluster/shop/web")
	}
	return must(c.StartDeploy(t.Context(), r))(t)
}

// expectDeploy waits for the end of a deploy, whose output or error must contain want.
func expectDeploy(t *testing.T, c *client.Client, d app.Release, state app.ReleaseState, want string) string {
	t.Helper()
	var out strings.Builder
	d = must(c.FollowRelease(t.Context(), d.ID, func(text string) { out.WriteString(text) }))(t)
	text := out.String() + d.Error
	if d.State != state || !strings.Contains(text, want) {
		t.Errorf("the deploy has ended as %s, want %s and %q:\n%s", d.State, state, want, text)
	}
	return text
}

func appNames(t *testing.T, c *clustertest.Cluster) (names []string) {
	for _, s := range must(c.Apps(t.Context()))(t) {
		if s.App.Image != "" {
			names = append(names, s.App.Name)
		}
	}
	return names
}

//test:race
func TestDeploysOnTheBrain(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	deploy := func(state app.ReleaseState, want string, files ...string) string {
		t.Helper()
		return expectDeploy(t, c.Client, beginDeploy(t, c.Client, files...), state, want)
	}

	plan := must(c.PlanDeploy(ctx, app.DeployRequest{Project: "shop", Files: map[string]string{
		"compose.yaml": "services: {web: {image: cluster/shop/web, environment: ['A=${A:?needed}', 'B=${B:-two}']}}",
	}}))(t)
	if got := fmt.Sprint(plan.Variables); got != "[{A  true false} {B two false false}]" || !strings.Contains(plan.Error, "needed") {
		t.Errorf("got the variables %s and the error %q, want A, B, and that A is needed", got, plan.Error)
	}

	deploy(app.ReleaseSucceeded, "site.shop created.", "site.conf", "one", "compose.yaml", `name: other
services: {site: {image: IMAGE, expose: [8080], volumes: ["./site.conf:/etc/site.conf:ro", "data:/data"]}}
volumes: {data: {}}`)
	const web = "name: web\nimage: IMAGE\nroutes: [{host: www.example.com}]\nenv: {VERSION: '%d'}\ninstances: %[1]d\n"
	first := beginDeploy(t, c.Client, "web.yaml", fmt.Sprintf(web, 2))
	second := beginDeploy(t, c.Client, "web.yaml", fmt.Sprintf(web, 2))
	both := expectDeploy(t, c.Client, first, app.ReleaseSucceeded, "web.shop is at http://www.example.com")
	both += expectDeploy(t, c.Client, second, app.ReleaseSucceeded, "")
	if !strings.Contains(both, "web.shop created.") || !strings.Contains(both, "web.shop unchanged.") {
		t.Errorf("two deploys at once didn't take turns:\n%s", both)
	}

	unchanged := func() {
		t.Helper()
		a := c.Status("web.shop").App
		names := appNames(t, c)
		if a.Env["VERSION"] != "2" || a.Instances != 2 || !slices.Equal(names, []string{"site.shop", "web.shop"}) {
			t.Fatalf("got version %s with %d instances, and the apps %v, want no change", a.Env["VERSION"], a.Instances, names)
		}
	}

	// One app of two fails, so both are reverted.
	deploy(app.ReleaseFailed, "web.shop goes back to revision 1", "web.yaml", fmt.Sprintf(web, 1),
		"new.yaml", "name: new\nimage: IMAGE\ncommand: [exit, '3']")
	unchanged()

	// A migration that has run goes back too, but its old version doesn't run again.
	job := "services: {job: {image: IMAGE, command: [exit, '0', v%d]}, next: {image: IMAGE, command: [%s], expose: [8080],\n" +
		"  depends_on: {job: {condition: service_completed_successfully}}}}"
	deploy(app.ReleaseSucceeded, "job.shop created.", "compose.yaml", fmt.Sprintf(job, 1, "serve"))
	deploy(app.ReleaseFailed, "job.shop goes back to revision 1, without being run", "compose.yaml", fmt.Sprintf(job, 2, "exit, '1'"))
	must(0, errors.Join(c.RemoveApp(ctx, "job.shop", false), c.RemoveApp(ctx, "next.shop", false)))(t)

	// A secret goes back with its app, also if that gets its settings back by an update.
	vault := "services: {vault: {image: IMAGE, expose: [8080], secrets: [key]%s}}\nsecrets: {key: {file: key}}"
	deploy(app.ReleaseSucceeded, "vault.shop created.", "key", "one", "compose.yaml", fmt.Sprintf(vault, ""))
	deploy(app.ReleaseFailed, "key.shop was restored to its previous value", "key", "two",
		"compose.yaml", fmt.Sprintf(vault, ", stop_grace_period: 3s}, bad: {image: IMAGE, command: [exit, '3']"))
	if n := c.Status("vault.shop").App.Revision; n != 1 || must(c.SetSecret(ctx, "key.shop", []byte("one"), true))(t).Changed {
		t.Errorf("got revision %d, want the first one with its secret", n)
	}
	must(0, c.RemoveApp(ctx, "vault.shop", false))(t)

	secret := filepath.Join(t.TempDir(), "secret.env")
	must(0, os.WriteFile(secret, []byte("PASSWORD=hush\n"), 0o644))(t)
	service := func(more string) string { return "services: {a: {image: IMAGE}, b: {image: IMAGE, " + more + "}}" }
	for _, tt := range []struct{ file, want string }{
		{service("privileged: true"), "b.shop may not use"},
		{service("network_mode: host"), "may not use the network of cells"},
		{service("cap_add: [SYS_ADMIN]"), "SYS_ADMIN"},
		{service("devices: [/dev/mem]"), "/dev/mem"},
		{service("volumes: ['/var/lib:/host']"), "/var/lib"},
		{service("volumes: ['../../../etc:/host']"), "etc"},
		{service("env_file: " + secret), "secret.env"},
		{service("build: 'https://example.com/x.git'"), "another repository"},
		{"services: {a: {image: cluster/other/web}}", "cluster/other/web"},
		{"name: loot.other\nimage: IMAGE", "no access to the project other"},
		{"name: loot\nimage: IMAGE\nvolumes: [{source: data.other, shared: true, path: /data}]", "data.other"},
		{"name: former\nimage: IMAGE\ncompose: true\norigin: {one_off: true, auto_remove: true}", "never deletes a volume"},
	} {
		name := map[bool]string{true: "compose.yaml", false: "lattice.yaml"}[strings.HasPrefix(tt.file, "services")]
		if text := deploy(app.ReleaseFailed, tt.want, name, tt.file); strings.Contains(text, "hush") || strings.Contains(text, "Creating") {
			t.Errorf("%s: something was read or changed:\n%s", tt.file, text)
		}
	}
	unchanged()

	// An editor has no more rights here than elsewhere, and loses them at once.
	editor := addUser(t, c, "editor", "shop")
	viewer := addUser(t, c, "viewer", "shop")
	_, shown := editor.send(t, c, "GET", "/api/v1/apps/site.shop/settings", "")
	if strings.Contains(shown, "/repository") || !strings.Contains(shown, "site in compose.yaml") {
		t.Errorf("got the settings %s, want the file without the sandbox's path", shown)
	}

	expectDeploy(t, editor.Client, beginDeploy(t, editor.Client, "lattice.yaml", "name: a\nimage: IMAGE\nroutes: [{host: a.example.org}]"),
		app.ReleaseFailed, "add-domain")
	common := []string{"compose.yaml", "services: {common: {image: cluster/test, expose: [8080]}}"}
	deploy(app.ReleaseSucceeded, "common.shop created.", common...)
	must(0, c.RemoveApp(ctx, "common.shop", false))(t)
	expectDeploy(t, editor.Client, beginDeploy(t, editor.Client, common...), app.ReleaseFailed, "can't use the image cluster/test")
	if d := must(viewer.Releases(ctx))(t)[0]; d.State != app.ReleaseFailed || strings.Contains(d.Error, "cluster/test") {
		t.Errorf("a viewer sees %+v, want a failure without its text", d)
	}

	alerted := func(c *client.Client) string { return fmt.Sprint(must(c.Alerts(ctx))(t)) }
	c.Wait("the alert tells the editor why", func() bool { return strings.Contains(alerted(editor.Client), "cluster/test") })
	if got := alerted(viewer.Client); !strings.Contains(got, "deploy/shop") || strings.Contains(got, "cluster/test") {
		t.Errorf("a viewer sees %s, want an alert without the failure's text", got)
	}

	stuck := beginDeploy(t, c.Client, "lattice.yaml", "name: slow\nimage: IMAGE\ncommand: [sleep]\nstart_timeout: 10m")
	c.Wait("its app exists", func() bool { return slices.Contains(appNames(t, c), "slow.shop") })
	queued := beginDeploy(t, editor.Client, "lattice.yaml", "name: late\nimage: IMAGE")
	must(c.ChangeUser(ctx, "shop-editor", api.UserChange{Rights: &api.UserRights{Role: "viewer"}}))(t)
	must(0, c.CancelRelease(ctx, stuck.ID))(t)
	expectDeploy(t, c.Client, stuck, app.ReleaseCancelled, "slow.shop was removed, because")
	expectDeploy(t, c.Client, queued, app.ReleaseFailed, "read-only")
	if err := c.CancelRelease(ctx, stuck.ID); !errors.Is(err, app.ErrConflict) {
		t.Errorf("cancelling it again: got %v, want a conflict", err)
	}

	unchanged()
	if n := len(must(c.Releases(ctx))(t)); n > 22 {
		t.Errorf("%d deploys are kept, want at most 20 and two successes", n)
	}
}

func TestFailedRenameGuardsTheData(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newSnapshotCluster(t, "a")
	repo := gittest.New(t)
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	const file = "{volumes: {data: {}}, services: {%s: {image: cluster/shop/web, command: [notebook], restart: always, " +
		"ports: ['%d:8080'], volumes: ['data:/data'], environment: {%s}}}}"
	port := clustertest.Port(t)
	failRename := func(convert string) {
		t.Helper()
		commit := syncCommit(t, c, repo, fmt.Sprintf(file, "new", port, "FAIL: '1', CONVERT: '"+convert+"'"))
		if st := waitForCommit(t, c, commit); !strings.Contains(st.Error, "code 1") {
			t.Fatalf("got %q, want a crash", st.Error)
		}
	}

	first := repo.Commit("compose.yaml", fmt.Sprintf(file, "old", port, ""))
	must(c.ChangeProject(t.Context(), "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionPorts}}))(t)
	must(c.PutRepository(t.Context(), repositoryOf(repo, "shop")))(t)
	if st := waitForCommit(t, c, first); st.Error != "" {
		t.Fatal(st.Error)
	}
	waitForNotes(c, "old-shop", "/write/good", "good;")

	failRename("")
	waitForNotes(c, "old-shop", "/write/better", "better;")
	c.Wait("the old service is known to run", func() bool { return !c.Status("old.shop").App.GuardsData() })

	// The second attempt changes nothing, but finds what the first one has left.
	for _, convert := range []string{"half", ""} {
		failRename(convert)
		waitForChoice(t, c, "old.shop")
	}
	must(c.RollbackData(t.Context(), "old.shop", app.RestoreData))(t)
	waitForNotes(c, "old-shop", "/", "better;")
}

// A renamed service takes over the port. Once the old one is being removed, the new one has to stay.
func TestCommitRenamesAService(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	repo := gittest.New(t)
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	cancelled := make(chan struct{})
	port := clustertest.Port(t)

	c.Program("linger", func(p *clustertest.Process) int {
		select {
		case <-cancelled:
		case <-p.Killed:
		}
		return 0
	})

	commit := func(name, command string) string {
		return repo.Commit("compose.yaml", fmt.Sprintf(
			"services: {%s: {image: cluster/shop/web, command: [%s], ports: ['%d:8080'], stop_grace_period: 5m}}", name, command, port))
	}

	first := commit("old", "linger")
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionPorts}}))(t)
	must(c.PutRepository(ctx, repositoryOf(repo, "shop")))(t)
	if st := waitForCommit(t, c, first); st.Error != "" {
		t.Fatal(st.Error)
	}

	broken := commit("new", "exit, '3'")
	must(c.SyncRepository(ctx, "shop", false))(t)
	if st := waitForCommit(t, c, broken); !strings.Contains(st.Error, "code 3") || len(c.Status("old.shop").App.PortRoutes) != 1 {
		t.Fatalf("got %q and %+v, want a crash, and the port back", st.Error, c.Status("old.shop").App.Routing)
	}

	commit("new", "serve")
	must(c.SyncRepository(ctx, "shop", false))(t)
	c.Wait("the old one is being removed", func() bool { return slices.Equal(appNames(t, c), []string{"new.shop"}) })
	d := must(c.Releases(ctx))(t)[0]
	must(0, c.CancelRelease(ctx, d.ID))(t)
	close(cancelled)
	expectDeploy(t, c.Client, d, app.ReleaseSucceeded, "")
	if got := c.Status("new.shop").App.PortRoutes; len(got) != 1 || got[0].ExternalPort != port {
		t.Errorf("got %+v, want port %d", got, port)
	}
}

func TestDeployOfALeaderThatDies(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	const web = "name: web\nimage: IMAGE\nstart_timeout: 10m\n"
	expectDeploy(t, c.Client, beginDeploy(t, c.Client, "lattice.yaml", web), app.ReleaseSucceeded, "")
	d := beginDeploy(t, c.Client, "web.yaml", web+"command: [sleep]", "new.yaml", "name: new\nimage: IMAGE")
	c.Wait("it has changed both apps", func() bool { return len(appNames(t, c)) == 2 && c.Status("web.shop").App.Revision == 2 })
	c.Leader().PowerOff()
	c.Leader()
	expectDeploy(t, c.Client, d, app.ReleaseInterrupted, "web.shop goes back to revision 1")
	if names := appNames(t, c); len(names) != 1 || c.Status("web.shop").App.Revision != 1 {
		t.Errorf("got the apps %v, want only the first revision of web", names)
	}
}
