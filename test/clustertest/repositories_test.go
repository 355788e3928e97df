package clustertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

// shopFile returns a Compose file whose service web has a version.
func shopFile(version string) string {
	return "services:\n  web:\n    image: cluster/shop/web\n    environment: {VERSION: '" + version + "', WORD: '${WORD:-none}'}\n"
}

// repositoryOf returns settings with which only a webhook or a sync finds new commits.
func repositoryOf(repo *gittest.Repo, project string) app.Repository {
	return app.Repository{Project: project, URL: repo.URL, Token: gittest.Token, CA: repo.CA, Interval: app.Duration(time.Hour)}
}

// waitForCommit waits until the project shop is done with a commit.
func waitForCommit(t *testing.T, c *clustertest.Cluster, commit string) (st app.RepositoryStatus) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the repository: %+v", st)
		}
	}()
	c.Wait("the commit "+commit+" is done", func() bool {
		st, _ = c.Repository(t.Context(), "shop")
		return st.Commit == commit && st.Done
	})
	return st
}

// syncCommit commits a Compose file, and has the brain look for it.
func syncCommit(t *testing.T, c *clustertest.Cluster, repo *gittest.Repo, file string) string {
	t.Helper()
	commit := repo.Commit("compose.yaml", file)
	must(c.SyncRepository(t.Context(), "shop", false))(t)
	return commit
}

func expectShop(t *testing.T, c *clustertest.Cluster, commit, version, word string) {
	t.Helper()
	if st := waitForCommit(t, c, commit); st.Error != "" {
		t.Fatal(st.Error)
	}
	if env := c.Status("web.shop").App.Env; env["VERSION"] != version || env["WORD"] != word {
		t.Fatalf("got %v, want %s and %s", env, version, word)
	}
}

// sendWebhook posts as GitLab does, and returns the status.
func sendWebhook(t *testing.T, router, secret string) int {
	t.Helper()
	body := strings.NewReader(`{"after": "0000", "repository": {"url": "file:///etc"}}` + strings.Repeat(" ", 100<<10))
	req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+router+app.WebhookPath+"shop", body))(t)
	req.Header.Set("X-Gitlab-Token", secret)
	resp := must(http.DefaultClient.Do(req))(t)
	resp.Body.Close()
	return resp.StatusCode
}

func TestRepositoryIsFollowed(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	ctx := t.Context()
	repo := gittest.New(t)
	cell := c.AddCell("a", "--router")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	const extra = "  db:\n    image: cluster/shop/web\n    volumes: [data:/data]\nvolumes:\n  data:\n"
	first := repo.Commit("deploy/compose.yaml", shopFile("1")+extra)
	want := repositoryOf(repo, "shop")
	want.Path = "deploy"
	want.Variables = map[string]string{"WORD": "hush"}

	if plan := must(c.PlanRepository(ctx, want))(t); len(plan.Steps) != 2 || len(must(c.Repositories(ctx))(t)) != 0 {
		t.Fatalf("the dry run: got %+v", plan)
	}
	must(c.PutRepository(ctx, want))(t)
	expectShop(t, c, first, "1", "hush")
	if r := must(c.Revisions(ctx, "web.shop"))(t); r[0].Commit != first {
		t.Errorf("the revision has the commit %q", r[0].Commit)
	}
	listed := must(c.Repositories(ctx))(t)[0]
	if text := fmt.Sprintf("%+v", listed); strings.Contains(text, "hush") || listed.Branch != "main" {
		t.Errorf("got %s", text)
	}

	hook := must(c.RepositoryWebhook(ctx, "shop"))(t)
	if strings.Contains(hook.URL, "localhost") {
		t.Errorf("a Git server can't reach %s", hook.URL)
	}
	broken := repo.Commit("deploy/compose.yaml", shopFile("2")+"    env_file: /etc/passwd\n")
	if wrong, right := sendWebhook(t, cell.HTTP, "wrong"), sendWebhook(t, cell.HTTP, hook.Secret); wrong != 401 || right != 204 {
		t.Fatalf("webhooks: got %d and %d", wrong, right)
	}
	if st := waitForCommit(t, c, broken); st.Error == "" || c.Status("web.shop").App.Env["VERSION"] != "1" {
		t.Fatalf("a broken commit: got %+v", st)
	}

	// Neither the same settings nor a restart deploy a commit again.
	must(c.PutRepository(ctx, listed.Repository))(t)
	c.Brain.Stop()
	looks, downloads := repo.Looks.Load(), repo.Downloads.Load()
	c.Brain.Start()
	c.Wait("the brain has looked", func() bool { return repo.Looks.Load() > looks })
	if st := must(c.SyncRepository(ctx, "shop", false))(t); !st.Done || repo.Downloads.Load() != downloads {
		t.Fatalf("the commit is tried again: %+v", st)
	}

	// Polling outlasts a server that is down. A service that is gone leaves its volume.
	listed.Interval = app.Duration(time.Second)
	must(c.PutRepository(ctx, listed.Repository))(t)
	repo.Down.Store(true)
	c.Wait("the problem shows", func() bool { return strings.Contains(must(c.Repository(ctx, "shop"))(t).Problem, "502") })
	third := repo.Commit("deploy/compose.yaml", shopFile("3"))
	repo.Down.Store(false)
	expectShop(t, c, third, "3", "hush")
	if apps, volumes := must(c.Apps(ctx))(t), must(c.Volumes(ctx))(t); len(apps) != 1 || len(volumes) != 1 {
		t.Errorf("got %d apps and %d volumes", len(apps), len(volumes))
	}

	listed.Variables["WORD"] = "other"
	must(c.PutRepository(ctx, listed.Repository))(t)
	expectShop(t, c, third, "3", "other")
	if n := len(must(c.Releases(ctx))(t)); n != 4 {
		t.Errorf("got %d deploys, want one for each commit, and one for the variable", n)
	}
	must(0, c.RemoveRepository(ctx, "shop"))(t)
	if status := sendWebhook(t, c.Brain.HTTP, hook.Secret); status != http.StatusUnauthorized || c.Status("web.shop").App.Name == "" {
		t.Errorf("after the removal: got %d", status)
	}
}

func TestRepositoryHasItsUsersRights(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	repo := gittest.New(t)
	editor := addUser(t, c, "editor", "shop")
	must(0, c.PushImage("cluster/shop/web", editor.token))(t)
	first := repo.Commit("compose.yaml", shopFile("1"))
	want := repositoryOf(repo, "shop")

	refused := func(what, text string) func(app.RepositoryStatus, error) {
		return func(_ app.RepositoryStatus, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Fatalf("%s: got %v, want %q", what, err, text)
			}
		}
	}

	refused("a server on the brain's machine", "on a machine of the cluster")(editor.PutRepository(ctx, want))
	if repo.Looks.Load() != 0 {
		t.Error("the brain has connected")
	}

	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionHostNetwork}}))(t)
	stored := must(editor.PutRepository(ctx, want))(t).Repository
	expectShop(t, c, first, "1", "none")

	elsewhere := stored
	elsewhere.URL = gittest.New(t).URL
	refused("the token for another URL", "give the token again")(editor.PutRepository(ctx, elsewhere))
	refused("another user's token", "give the token again")(addUser(t, c, "editor").PutRepository(ctx, stored))

	must(0, c.RemoveUser(ctx, "shop-editor"))(t)
	second := repo.Commit("compose.yaml", shopFile("2"))
	refused("a removed user", "needs to be added again")(c.SyncRepository(ctx, "shop", false))
	namesake := addUser(t, c, "editor", "shop")
	refused("a namesake", "was removed")(c.SyncRepository(ctx, "shop", false))
	refused("a namesake with the token", "give the token again")(namesake.PutRepository(ctx, stored))
	must(c.PutRepository(ctx, stored))(t)
	expectShop(t, c, second, "2", "none")

	broken := waitForCommit(t, c, syncCommit(t, c, repo, "services: [\n"))
	if !strings.Contains(broken.Error, "line") {
		t.Errorf("a syntax error: got %q", broken.Error)
	}

	// What may pass is tried again. The failed deploy is its alert, so it's no problem of its own.
	noRegistry := syncCommit(t, c, repo, fmt.Sprintf("services: {web: {image: '127.0.0.1:%d/web'}}\n", clustertest.Port(t)))
	c.Wait("the commit has failed", func() bool {
		broken = must(c.Repository(ctx, "shop"))(t)
		return broken.Commit == noRegistry && broken.IsSettled()
	})
	if !strings.Contains(broken.Problem, "will be tried again") || !broken.ProblemSince.IsZero() {
		t.Errorf("a registry that is down: got %+v", broken)
	}

	privileged := syncCommit(t, c, repo, shopFile("3")+"    privileged: true\n")
	if st := waitForCommit(t, c, privileged); !strings.Contains(st.Error, "--repository "+repo.URL) {
		t.Errorf("an admin's privileged service: got %+v", st)
	}
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Egress: &app.Egress{}}))(t)
	if _, err := c.SyncRepository(ctx, "shop", false); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("an admin's repository against the egress rules: got %v", err)
	}
}

func TestRepositoryDeployOutlastsTheLeader(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	ctx := t.Context()
	repo := gittest.New(t)
	c.AddBrain("brain-b")
	c.AddBrain("brain-c")
	c.AddCell("a")
	c.WaitVoters(3)
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	migrating, migrated := make(chan struct{}), make(chan struct{})
	begin := sync.OnceFunc(func() { close(migrating) })

	c.Program("migrate", func(p *clustertest.Process) int {
		begin()
		select {
		case <-migrated:
			return 0
		case <-p.Stopped:
			return 1
		}
	})

	commit := repo.Commit("compose.yaml", shopFile("1")+"    depends_on: {job: {condition: service_completed_successfully}}\n"+
		"  job:\n    image: cluster/shop/web\n    command: [migrate]\n")
	must(c.PutRepository(ctx, repositoryOf(repo, "shop")))(t)
	c.Wait("the deploy waits for its job", func() bool {
		select {
		case <-migrating:
			return true
		default:
			return false
		}
	})

	c.Leader().PowerOff()
	close(migrated)
	expectShop(t, c, commit, "1", "none")

	all := must(c.Releases(ctx))(t)
	if !slices.ContainsFunc(all, func(d app.Release) bool { return d.State == app.ReleaseInterrupted }) {
		t.Errorf("no deploy was interrupted: %+v", all)
	}
}

// repositories is a part of TestOpenAPI.
func (a *apiTour) repositories() {
	repo := gittest.New(a.t)
	repo.Commit("compose.yaml", "services: {}\n")
	body := encoded(repositoryOf(repo, "tour"))
	for _, request := range []string{"PUT /repositories/tour?dry_run=true " + body, "PUT /repositories/tour " + body,
		"POST /repositories/tour/sync?force=false", "GET /repositories", "GET /repositories/tour"} {
		a.do(request)
	}

	hook := decoded[app.RepositoryWebhook](a.t, a.do("GET /repositories/tour/webhook"))
	a.do("POST /repositories/tour/webhook", "X-Gitlab-Token", hook.Secret)
	a.do("DELETE /repositories/tour")
}

// addRepository gives zebra a repository whose only commit has failed.
func (v *victim) addRepository() {
	repo := gittest.New(v.t)
	repo.Commit("compose.yaml", "broken")
	must(v.PutRepository(v.t.Context(), repositoryOf(repo, "zebra")))(v.t)
	v.Wait("its commit has failed", func() bool { return must(v.Repository(v.t.Context(), "zebra"))(v.t).Done })
}
