package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

// A releasing deploys versions of the project shop with a local engine.
type releasing struct {
	*clustertest.Cluster
	t      *testing.T
	engine apply.Env
	source source.Source
	image  string // of web; by digest, as after a build
}

const releasedFile = `name: shop
secrets: {key: {environment: V}}
configs: {site: {content: "version ${V}"}}
services:
  web:
    image: ${IMAGE}
    expose: [8080]
    environment: [V]
    secrets: [key]
    configs: [site]
    stop_grace_period: ${V}s
    logging: {driver: syslog, options: {syslog-address: "tcp://logs${V}.invalid:514"}}
  worker: {image: cluster/shop/web, expose: [8080], command: [%s]}
  %s
`

const extraService = "extra: {image: cluster/shop/web, expose: [8080]}"

//test:race
func TestReleases(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*releasing){
		"fails as a whole":         releaseFailsAsAWhole,
		"fails after its command":  releaseFailsAfterItsCommand,
		"loses its client":         releaseLosesItsClient,
		"rolls back":               releaseRollsBack,
		"rolls back with rights":   releaseRollsBackWithRights,
		"outlasts revisions":       releaseOutlastsRevisions,
		"restores a tag":           releaseRestoresATag,
		"restores a cluster tag":   releaseRestoresAClusterTag,
		"is purged":                releaseIsPurged,
		"is repeated after a loss": releaseIsRepeated,
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) {
				c := clustertest.NewWithCell(t)
				must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
				r := &releasing{Cluster: c, t: t, source: source.Source{Dir: t.TempDir(), Host: "a"}}
				r.engine = apply.Env{Brain: c.Client, Progress: apply.Silent{}, Force: true}
				r.image = "cluster/shop/web@" + must(c.ImageTags(t.Context(), "shop", "cluster/shop/web"))(t)[0].Digest
				r.up(1, "")
				test(r)
			})
		})
	}
}

func (r *releasing) prepare(version int, command, more string) *plan.Deployment {
	r.t.Helper()
	must(0, os.WriteFile(filepath.Join(r.source.Dir, "compose.yaml"), fmt.Appendf(nil, releasedFile, command, more), 0o600))(r.t)
	r.source.Env = map[string]string{"V": fmt.Sprint(version), "IMAGE": r.image}
	files := must(source.Load(r.t.Context(), r.source))(r.t)
	return must(prepare.Files(r.t.Context(), &r.engine, files, plan.Options{Prune: true}))(r.t)
}

func (r *releasing) up(version int, more string) {
	r.t.Helper()
	must(0, execute.New(&r.engine).Up(r.t.Context(), r.prepare(version, "serve", more)))(r.t)
	time.Sleep(5 * time.Second)
}

// expect checks that all parts of the project are at a version, and that it has these other apps.
func (r *releasing) expect(version int, others ...string) {
	r.t.Helper()
	r.Wait("web has one instance of its revision", func() bool {
		s := r.Status("web.shop")
		return len(s.Instances) == 1 && s.RunningCount() == 1 && s.Instances[0].Revision == s.App.Revision
	})
	web := r.Status("web.shop").App
	secret := must(r.SetSecret(r.t.Context(), "key.shop", fmt.Append(nil, version), true))(r.t)
	drains := must(r.LogDrains(r.t.Context()))(r.t)

	got := fmt.Sprintln(web.Env["V"], web.StopGrace, secret.Changed, strings.Contains(drains[0].URL, fmt.Sprint("logs", version, ".")),
		web.AppliedFrom, appNames(r.t, r.Cluster))
	want := fmt.Sprintln(version, fmt.Sprint(version, "s"), false, true, "a:"+r.source.Dir, append(others, "web.shop", "worker.shop"))
	if got != want {
		r.t.Fatalf("got %swant %s", got, want)
	}
}

// expectNewest waits for the end of the newest release.
func (r *releasing) expectNewest(number int, state app.ReleaseState) {
	r.t.Helper()
	d := must(r.Releases(r.t.Context()))(r.t)[0]
	expectDeploy(r.t, r.Client, d, state, "")
	if d.Number != number {
		r.t.Fatalf("the newest release is %d, want %d", d.Number, number)
	}
}

func (r *releasing) change(ctx context.Context, name string, edit func(*app.App)) error {
	a := r.Status(name).App
	edit(&a)
	_, err := r.UpdateApp(ctx, a, app.RolloutOptions{}, false)
	return err
}

func (r *releasing) rollBack(number int) {
	r.t.Helper()
	d := must(r.RollBackProject(r.t.Context(), app.ProjectRollback{Project: "shop", Release: number}))(r.t)
	expectDeploy(r.t, r.Client, d, app.ReleaseSucceeded, "")
}

// beginHalf acts as a client that changes web, but never gets to worker. It returns the context of its requests.
func (r *releasing) beginHalf() context.Context {
	r.t.Helper()
	ctx := app.WithReleaseKey(r.t.Context(), "key")
	must(r.BeginRelease(ctx, app.ReleaseRequest{
		Project: "shop", Trigger: app.TriggerUp, Key: "key", Changed: []string{"web.shop", "worker.shop"},
	}))(r.t)
	must(r.SetSecret(ctx, "key.shop", []byte("2"), false))(r.t)
	must(0, r.change(ctx, "web.shop", func(a *app.App) {
		a.Env["V"] = "2"
		a.StopGrace *= 2
	}))(r.t)
	return ctx
}

func addDomain(a *app.App) {
	a.NoRoutes = false
	a.Routes = []app.Route{{Host: "www.example.com"}}
}

func (r *releasing) expectDomain() {
	r.t.Helper()
	if got := r.Status("web.shop").App.Routes; len(got) != 1 || got[0].Host != "www.example.com" {
		r.t.Errorf("got the routes %v, want the one that was added by hand", got)
	}
}

func releaseFailsAsAWhole(r *releasing) {
	r.up(1, "")
	r.expectNewest(1, app.ReleaseSucceeded)

	r.source.Host = "b"
	if err := execute.New(&r.engine).Up(r.t.Context(), r.prepare(2, "exit, '3'", extraService)); err == nil {
		r.t.Fatal("a broken worker was deployed")
	}
	r.expect(1)
	r.expectNewest(2, app.ReleaseFailed)
}

func releaseFailsAfterItsCommand(r *releasing) {
	r.engine.NoWait = true
	must(execute.New(&r.engine).Run(r.t.Context(), r.prepare(2, "serve", "")))(r.t)
	r.expectNewest(2, app.ReleaseSucceeded)

	must(execute.New(&r.engine).Run(r.t.Context(), r.prepare(3, "exit, '3'", "")))(r.t)
	r.expectNewest(3, app.ReleaseFailed)
	r.expect(2)
	r.Wait("there is an alert", func() bool {
		return slices.ContainsFunc(must(r.Alerts(r.t.Context()))(r.t), func(a app.Alert) bool { return a.Rule == app.AlertDeploy })
	})
}

func releaseLosesItsClient(r *releasing) {
	ctx := r.beginHalf()
	must(0, r.change(app.OutsideReleases(r.t.Context()), "web.shop", addDomain))(r.t) // an edit would wait
	r.Brain.Stop()
	r.Brain.Start()
	must(0, r.change(ctx, "web.shop", func(a *app.App) { a.Instances = 2 }))(r.t)

	r.expectNewest(2, app.ReleaseInterrupted)
	r.expect(1)
	r.expectDomain()
	if err := r.change(ctx, "worker.shop", addDomain); !errors.Is(err, app.ErrConflict) {
		r.t.Errorf("a late change: got %v, want a conflict", err)
	}
}

func releaseIsRepeated(r *releasing) {
	r.beginHalf()
	files := must(source.Load(r.t.Context(), r.source))(r.t)
	must(prepare.Reserve(r.t.Context(), &r.engine, files))(r.t)() // waits until the brain has undone the lost release
	r.up(2, "")
	time.Sleep(2 * app.ReleaseLease)
	r.expect(2)
}

func releaseRestoresATag(r *releasing) {
	tag := func(ctx context.Context, digest string) {
		name := api.TagName{Project: "shop", Name: "shop-web"}
		must(0, r.TagImage(ctx, api.TagRequest{TagName: name, Image: "cluster/shop/built@" + digest}))(r.t)
	}
	first := must(pushFor(r.Cluster, "cluster/shop/built", amd64))(r.t)
	tag(r.t.Context(), first)
	tag(app.WithReleaseKey(r.t.Context(), "key"), must(pushFor(r.Cluster, "cluster/shop/built", amd64, arm64))(r.t))

	r.beginHalf()
	r.expectNewest(2, app.ReleaseInterrupted)
	if got := must(r.ImageTags(r.t.Context(), "shop", "shop-web"))(r.t); got[0].Digest != first {
		r.t.Errorf("got the tag %v, want %s", got, first)
	}
}

func releaseRestoresAClusterTag(r *releasing) {
	const image = "cluster/shop/built"
	first := must(pushFor(r.Cluster, image, amd64))(r.t)
	must(pushFor(r.Cluster, image+":other", amd64))(r.t)

	ctx := app.WithReleaseKey(r.t.Context(), "key")
	must(r.CreateBuild(ctx, app.BuildRequest{Build: app.Build{Image: image, Builder: "cluster/shop/web"}, Project: "shop"}))(r.t)
	built := must(pushFor(r.Cluster, image, amd64, arm64))(r.t)
	other := must(pushFor(r.Cluster, image+":other", arm64))(r.t)
	must(0, r.TagImage(ctx, api.TagRequest{TagName: api.TagName{Project: "shop", Name: image}, Image: image + "@" + built}))(r.t)

	r.beginHalf()
	r.expectNewest(2, app.ReleaseInterrupted)
	if got := must(r.ImageTags(r.t.Context(), "shop", image, image+":other"))(r.t); got[0].Digest != first || got[1].Digest != other {
		r.t.Errorf("got the tags %v, want %s and %s", got, first, other)
	}
}

func releaseIsPurged(r *releasing) {
	ctx := r.t.Context()
	if err := r.PurgeVariables(ctx, "shop"); !errors.Is(err, app.ErrConflict) {
		r.t.Fatalf("with apps: got %v, want a conflict", err)
	}

	if err := r.PurgeVariables(ctx, "shpo"); !errors.Is(err, app.ErrNotFound) {
		r.t.Fatalf("with a mistyped name: got %v, want not found", err)
	}

	must(r.ChangeVariables(ctx, "blog", app.VariablesChange{Set: map[string]string{"A": "1"}}))(r.t)
	must(0, errors.Join(r.RemoveApp(ctx, "web.shop", false), r.RemoveApp(ctx, "worker.shop", false), r.PurgeVariables(ctx, "shop")))(r.t)
	r.Brain.Stop()
	r.Brain.Start()

	variables := must(r.Variables(ctx))(r.t)
	if releases := must(r.Releases(ctx))(r.t); len(releases) > 0 || len(variables) != 1 || variables[0].Project != "blog" {
		r.t.Errorf("got %v and %v, want only the other project's variable", releases, variables)
	}
}

func releaseRollsBack(r *releasing) {
	r.up(2, extraService)
	must(0, r.change(r.t.Context(), "web.shop", addDomain))(r.t)
	must(0, r.change(r.t.Context(), "web.shop", func(a *app.App) { a.Env["MINE"] = "yes" }))(r.t)
	r.up(3, "")

	r.rollBack(0)
	r.expect(2, "extra.shop")
	r.rollBack(0)
	r.expect(1)
	r.rollBack(5)
	r.expect(3)
	r.expectDomain()
	if r.Status("web.shop").App.Env["MINE"] != "yes" {
		r.t.Error("a variable that was set by hand is gone")
	}

	r.up(3, "")
	r.expectNewest(8, app.ReleaseSucceeded)
}

func releaseRollsBackWithRights(r *releasing) {
	r.up(1, "extra: {image: cluster/shop/web, privileged: true, scale: 0}")
	r.up(1, "")
	r.up(2, "")

	editor := addUser(r.t, r.Cluster, "editor", "shop")
	for number, want := range map[int]string{2: "privileged", 3: "log drain"} {
		_, err := editor.RollBackProject(r.t.Context(), app.ProjectRollback{Project: "shop", Release: number})
		if !errors.Is(err, app.ErrForbidden) || !strings.Contains(err.Error(), want) {
			r.t.Errorf("to release %d: got %v, want a refusal because of the %s", number, err, want)
		}
	}
	r.expect(2)
}

func releaseOutlastsRevisions(r *releasing) {
	for version := 2; version < 10; version++ { // each makes two revisions
		r.up(version, "")
	}
	must(r.PruneImages(r.t.Context(), api.PruneRequest{IncludePushed: true}))(r.t)
	r.rollBack(1)
	r.expect(1)
}

func TestRollbackHoldsUntilItsSourceChanges(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	repo := gittest.New(t)
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	const file = "apps: [{name: a, image: cluster/shop/web, instances: 0, env: {V: '%d'}}, " +
		"{name: b, image: cluster/shop/web, instances: 0, env: {V: '%d'}}]"

	expect := func(commit string, force bool, want string) {
		t.Helper()
		must(c.SyncRepository(ctx, "shop", force))(t)
		st := waitForCommit(t, c, commit)
		if got := st.Error + c.Status("a.shop").App.Env["V"] + c.Status("b.shop").App.Env["V"]; got != want {
			t.Fatalf("got the versions %q, want %s", got, want)
		}
	}
	versions := func(a, b int) string { return repo.Commit("lattice.yaml", fmt.Sprintf(file, a, b)) }

	first := versions(1, 1)
	must(c.PutRepository(ctx, repositoryOf(repo, "shop")))(t)
	expect(first, false, "11")
	expect(versions(2, 2), false, "22")

	must(c.Rollback(ctx, "a.shop", 0))(t)
	expect(repo.Commit("README", "one"), false, "12")
	expect(versions(2, 3), false, "13")
	expect(versions(4, 3), false, "43")

	expectDeploy(t, c.Client, must(c.RollBackProject(ctx, app.ProjectRollback{Project: "shop", Release: 1}))(t), app.ReleaseSucceeded, "")
	expect(repo.Commit("README", "two"), false, "11")
	last := repo.Commit("README", "three")
	expect(last, false, "11")
	expect(last, true, "43")
}
