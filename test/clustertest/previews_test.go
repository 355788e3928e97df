package clustertest_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

func setPreviews(t *testing.T, c *clustertest.Cluster, s app.PreviewSettings) {
	t.Helper()
	must(c.ChangeForkSettings(t.Context(), "shop", app.ForkSettingsChange{Previews: &s}))(t)
}

// awaitPreview waits until a branch of shop has a state at a commit.
func awaitPreview(t *testing.T, c *clustertest.Cluster, branch, commit string, state app.PreviewState) (p app.Preview) {
	t.Helper()
	c.Wait(fmt.Sprintf("the preview of %s is %s", branch, state), func() bool {
		all, _ := c.Previews(t.Context(), "shop")
		if i := slices.IndexFunc(all, func(p app.Preview) bool { return p.Branch == branch }); i >= 0 {
			p = all[i]
		}
		return p.Commit == commit && (p.State == state || p.State == app.PreviewFailed)
	})
	if p.State != state {
		d, _ := c.FollowRelease(t.Context(), p.Deploy, func(string) {})
		t.Fatalf("got %+v: %s", p, d.Error)
	}
	return p
}

func expectPreviewEnv(t *testing.T, c *clustertest.Cluster, project, version, word string) {
	t.Helper()
	if env := c.Status("web." + project).App.Env; env["VERSION"] != version || env["WORD"] != word {
		t.Fatalf("%s has %v, want %q and %q", project, env, version, word)
	}
}

// expectPreviewGone waits until a fork is removed, after which no list may name it.
func expectPreviewGone(t *testing.T, c *clustertest.Cluster, name string) {
	t.Helper()
	c.Wait(name+" is gone", func() bool {
		_, err := c.Fork(t.Context(), name)
		return errors.Is(err, app.ErrNotFound)
	})

	ctx := t.Context()
	for _, list := range []any{
		must(c.Apps(ctx))(t), must(c.Volumes(ctx))(t), must(c.Projects(ctx))(t), must(c.Images(ctx))(t), must(c.Secrets(ctx))(t),
		must(c.Releases(ctx))(t), must(c.Previews(ctx, "shop"))(t),
	} {
		if text := encoded(list); strings.Contains(text, name) {
			t.Errorf("%s is left in %s", name, text)
		}
	}
}

func TestPreviewsOfAFollowedRepository(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	repo := gittest.New(t)
	first := repo.Commit("compose.yaml", shopFile("1"))
	r := repositoryOf(repo, "shop")
	r.Variables = map[string]string{"WORD": "hush"}
	must(c.PutRepository(ctx, r))(t)
	expectShop(t, c, first, "1", "hush")

	all := app.PreviewSettings{Branches: []string{"*"}, Max: 1}
	_, err := addUser(t, c, "editor", "shop").ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Previews: &all})
	if !errors.Is(err, app.ErrForbidden) {
		t.Errorf("an editor reads branches with an admin's token: %v", err)
	}

	t.Log("a branch gets its files, and neither secrets nor a user's fork")
	setPreviews(t, c, all)
	own := must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "a-x-shop"}))(t)
	repo.Git("branch", "b")
	repo.Git("checkout", "-b", "a/x")
	p := awaitPreview(t, c, "a/x", syncCommit(t, c, repo, shopFile("2")), app.PreviewReady)
	expectPreviewEnv(t, c, p.Fork, "2", "none")
	awaitPreview(t, c, "b", "", app.PreviewSkipped)
	if p.Fork == own.Name || !p.ExpiresAt.IsZero() {
		t.Fatalf("got %+v", p)
	}

	t.Log("a failure has advice, which works")
	commit := syncCommit(t, c, repo, strings.Replace(shopFile("3"), ":-none", ":?", 1))
	failed := awaitPreview(t, c, "a/x", commit, app.PreviewFailed)
	expectDeploy(t, c.Client, app.Release{ID: failed.Deploy}, app.ReleaseFailed, "ltc fork settings shop --env")
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"WORD": "test"}}))(t)
	must(c.SyncRepository(ctx, "shop", false))(t)
	p = awaitPreview(t, c, "a/x", commit, app.PreviewReady)
	expectPreviewEnv(t, c, p.Fork, "3", "test")

	t.Log("it outlasts the brain and the Git server, and ends with its branch")
	repo.Down.Store(true)
	c.Brain.Stop()
	repo.Git("checkout", "main")
	repo.Git("branch", "-D", "a/x")
	c.Brain.Start()
	c.Wait("the listing has failed", func() bool {
		st, _ := c.Repository(ctx, "shop")
		return st.Problem != ""
	})
	awaitPreview(t, c, "a/x", commit, app.PreviewReady)
	c.WaitAlive(c.Status("web.shop").Instances[0].Cell)
	repo.Down.Store(false)
	must(c.SyncRepository(ctx, "shop", false))(t)
	expectPreviewGone(t, c, p.Fork)

	t.Log("without its repository, a preview expires")
	p = awaitPreview(t, c, "b", first, app.PreviewReady)
	must(0, c.RemoveRepository(ctx, "shop"))(t)
	c.Wait("it expires", func() bool { return !must(c.Fork(ctx, p.Fork))(t).ExpiresAt.IsZero() })
	expectPreviewEnv(t, c, "shop", "1", "hush")
	expectPreviewEnv(t, c, own.Name, "1", "hush")
}

func TestPreviewsOfPushedBranches(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	must(0, c.PushImage("cluster/shop/test", c.Ready.Token))(t)
	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	ann := newPusher(t, c, addUser(t, c, "editor", "shop").Client)
	ann.must("git remote add lattice ssh://git@" + net.JoinHostPort(host, fmt.Sprint(must(c.Info(t.Context()))(t).SSH.Port)) + "/shop")
	ann.commit("one", ", site: {image: cluster/shop/test, ports: [8080]}")
	ann.fails("git push lattice HEAD:refs/heads/cart", "preview enable")

	setPreviews(t, c, app.PreviewSettings{Branches: []string{"*"}, Max: 1})
	out := ann.must("git checkout -qb cart; git push lattice cart")
	f := must(c.Fork(t.Context(), "cart-shop"))(t)
	if !strings.Contains(out, f.URLs[0]) || !strings.Contains(out, "ltc fork show cart-shop") || strings.Contains(out, f.Password) {
		t.Errorf("the push prints %s", out)
	}
	if status, _ := c.Get("site-cart-shop", "/"); status != http.StatusUnauthorized || len(appNames(t, c)) != 2 {
		t.Errorf("got %d without a password, and the apps %v", status, appNames(t, c))
	}
	ann.fails("git push lattice cart:other", "limit for previews")

	t.Log("production doesn't wait for a preview")
	reached, open := closeGate(c)
	defer open()
	ann.commit("two", gate)
	slow, output := ann.start("git push lattice cart")
	reached()
	ann.must("git push lattice main")
	open()
	if err := slow.Wait(); err != nil {
		t.Fatal(err, output())
	}
	expectPreviewEnv(t, c, "shop", "one", "")
	expectPreviewEnv(t, c, f.Name, "two", "")

	t.Log("a commit that has failed can be pushed again, and its branch can be deleted")
	ann.commit("three", ", broken: {}")
	ann.fails("git push lattice cart", "broken")
	ann.fails("git push lattice cart", "broken")
	ann.must("git push lattice --delete cart")
	expectPreviewGone(t, c, f.Name)
}

func TestPreviewsFromCI(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	token := api.NamedTokenRequest{Name: "ci", Projects: []string{"shop"}, Previews: true}
	ci := c.ClientWithToken(must(addUser(t, c, "editor", "shop").AddNamedToken(ctx, token))(t).Token)
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	file := shopFile("1") + "    depends_on: {migrate: {condition: service_completed_successfully}}\n" +
		"  migrate: {image: cluster/shop/web, command: [exit, '0']}\n"
	expectDeploy(t, c.Client, beginDeploy(t, c.Client, "compose.yaml", file), app.ReleaseSucceeded, "")

	deploy := func(images map[string]string, files ...string) app.Preview {
		t.Helper()
		must(0, c.PushImage("cluster/shop/web:pr", c.Ready.Token))(t)
		p := must(ci.ProvidePreview(ctx, "shop", app.PreviewRequest{Branch: "pr", NeedsApps: files == nil}))(t)
		must(ci.AwaitFork(ctx, p.Fork, ignoreStep))(t)
		upload := api.DeployUpload{Name: p.Fork + "/" + p.Set, Branch: "pr", Images: images, NoFiles: files == nil}
		expectDeploy(t, ci, must(ci.UploadDeploy(ctx, upload, tarOf(files...)))(t), app.ReleaseSucceeded, "")

		for name, image := range images {
			if got := c.Status(name + "." + p.Fork).App.Digest; got != must(c.ImageTags(ctx, "shop", image))(t)[0].Digest {
				t.Errorf("%s runs %s instead of %s", name, got, image)
			}
		}
		return awaitPreview(t, c, "pr", "", app.PreviewReady)
	}

	for _, r := range []app.PreviewRequest{{Branch: "main"}, {Branch: "a b"}, {Branch: "pr", NeedsApps: true}} {
		if _, err := ci.ProvidePreview(ctx, "shop", r); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%+v: got %v", r, err)
		}
	}
	if _, err := ci.UploadDeploy(ctx, api.DeployUpload{Name: "shop/shop", Branch: "pr"}, tarOf("compose.yaml", file)); err == nil {
		t.Error("a branch was deployed to production")
	}

	images := map[string]string{"web": "cluster/shop/web:pr"}
	first := deploy(map[string]string{"shop": images["web"]}, "Dockerfile", "FROM missing")
	second := deploy(images, "compose.yaml", "services: {web: {build: ., image: app}, worker: {image: app}}")
	if first.Fork != second.Fork || !second.ExpiresAt.After(first.ExpiresAt) {
		t.Errorf("got %+v, and then %+v", first, second)
	}

	t.Log("from the parent's release")
	setPreviews(t, c, app.PreviewSettings{Data: true})
	images["migrate"] = images["web"]
	p := deploy(images)
	expectPreviewEnv(t, c, p.Fork, "1", "none")
	if c.Status("web.shop").App.Revision != 1 {
		t.Error("production has changed")
	}
}

// TestGiteaPreview gets the preview of a branch through a real Gitea's webhooks.
//
//test:norace because other tests cover the same code with it
func TestGiteaPreview(t *testing.T) {
	tier.Long(t, "deploys")
	program := os.Getenv("LATTICE_TEST_GITEA")
	if program == "" {
		t.Skip("there is no Gitea: 'make test-long' installs it if you have micromamba")
	}

	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	g := startGitea(t, c, program)
	g.call("POST", "/user/repos", `{"name": "shop", "private": true, "auto_init": true, "default_branch": "main"}`)
	commit := func(method, version, more string) giteaAnswer {
		file := shopFile(version) + "    ports: [8080]\n    volumes: [data:/data]\nvolumes: {data: {}}\n"
		content := base64.StdEncoding.EncodeToString([]byte(file))
		return g.call(method, "/repos/ann/shop/contents/compose.yaml", fmt.Sprintf(`{"content": %q%s}`, content, more))
	}

	first := commit("POST", "1", "")
	must(c.PutRepository(ctx, app.Repository{
		Project: "shop", URL: g.url + "/ann/shop.git", CA: g.ca, Token: "ann:hush-hush", Interval: app.Duration(time.Hour),
		Variables: map[string]string{"WORD": "hush"},
	}))(t)
	expectShop(t, c, first.Commit.SHA, "1", "hush")
	g.call("POST", "/repos/ann/shop/hooks", fmt.Sprintf(`{"type": "gitea", "active": true, "events": ["push", "delete"], "config": `+
		`{"content_type": "json", "url": %q, "secret": %q}}`,
		"http://"+c.Brain.HTTP+app.WebhookPath+"shop", must(c.RepositoryWebhook(ctx, "shop"))(t).Secret))
	setPreviews(t, c, app.PreviewSettings{Branches: []string{"feature/*"}, Data: true, Public: true})

	second := commit("PUT", "2", fmt.Sprintf(`, "sha": %q, "new_branch": "feature/cart"`, first.Content.SHA))
	p := awaitPreview(t, c, "feature/cart", second.Commit.SHA, app.PreviewReady)
	expectPreviewEnv(t, c, p.Fork, "2", "hush")
	c.Wait("the preview answers", func() bool {
		_, body := c.Get("web-feature-cart-shop", "/")
		return strings.Contains(body, "web."+p.Fork)
	})
	must(0, c.PushImage("cluster/"+p.Fork+"/web", c.Ready.Token))(t)

	g.call("DELETE", "/repos/ann/shop/branches/feature/cart", "")
	expectPreviewGone(t, c, p.Fork)
	expectShop(t, c, first.Commit.SHA, "1", "hush")
	findVolume(t, c, "data.shop")
	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: p.Fork, Source: app.ForkSource{Empty: true}}))(t)
}

// previewsAndDrills is a part of TestOpenAPI.
func (a *apiTour) previewsAndDrills() {
	createKeeper(a.t, a.c, "db.drilled", "b")
	a.do(`POST /volume-backups {"project": "drilled"}`)
	a.do(`PUT /projects/drilled/drill {"check": {"app": "db", "command": ["exit", "0"]}}`)
	a.do(`POST /projects/drilled/drill`)
	a.do(`PUT /projects/drilled/previews {"branch": "cart"}`)
	a.do(`GET /projects/drilled/previews`)
}
