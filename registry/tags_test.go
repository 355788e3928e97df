package registry_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"lattice/app"
	"lattice/registry"
)

// asUser returns the context of an editor who is limited to projects, or without any, of an admin.
func asUser(t *testing.T, name string, projects ...string) context.Context {
	who := app.Principal{ID: name, Name: name, Role: app.RoleAdmin, Projects: projects}
	if len(projects) > 0 {
		who.Role = app.RoleEditor
	}
	return app.WithPrincipal(t.Context(), who)
}

func digestOf(t *testing.T, img v1.Image) string {
	t.Helper()
	d, err := img.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return d.String()
}

// release pushes a new image under a name, and returns its digest.
func (u *testRegistry) release(t *testing.T, repo string) string {
	_, img, _ := u.push(t, repo, 100, 1)
	return digestOf(t, img)
}

// build stores a new image in a repository of the cluster, and gives it a name in a project.
func (b *testBrain) build(ctx context.Context, t *testing.T, repo, project, name string) (dgst string) {
	t.Helper()
	dgst = (&testRegistry{host: b.host}).release(t, repo)
	if err := b.TagBuild(ctx, project, name, "cluster/"+repo+"@"+dgst); err != nil {
		t.Fatal(err)
	}
	return dgst
}

// tag returns the digest that a name has in a project, or "".
func (b *testBrain) tag(ctx context.Context, t *testing.T, project, name string) string {
	t.Helper()
	tags, err := b.Tags(ctx, project, name)
	if err != nil {
		t.Fatal(err)
	}
	if len(tags) == 0 {
		return ""
	}
	return tags[0].Digest
}

func (b *testBrain) prune(t *testing.T, o registry.PruneOptions) (deleted int) {
	t.Helper()
	r, err := b.Prune(asAdmin(t), o)
	if err != nil {
		t.Fatal(err)
	}
	return len(r.Images)
}

func TestTagMovesOnlyWithAPullInItsProject(t *testing.T) {
	dir := t.TempDir()
	u := newTestRegistry(t)
	b := newBrain(t, dir)
	image := u.host + "/db"

	check := func(when, project, want string) {
		t.Helper()
		if got, err := b.ResolveTag(asUser(t, "ann", project), image, "app db."+project, app.PullCredentials{}); err != nil || got != want {
			t.Fatalf("%s, %s gets %s, %v, want %s", when, project, got, err, want)
		}
	}

	first := u.release(t, "db")
	check("at first", "shop", first)
	second := u.release(t, "db")
	check("as a new project", "bank", second)
	u.setHandler(func(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
		t.Errorf("the registry is asked for %s", r.URL)
	})
	check("after another project's pull", "shop", first)
	if b = newBrain(t, dir); b.prune(t, registry.PruneOptions{}) != 0 {
		t.Error("the cleaner deletes an image that has a tag")
	}
	check("after a restart and the cleaner", "shop", first)

	u.handler.Store(nil)
	if b.prune(t, registry.PruneOptions{IncludePushed: true}) != 2 {
		t.Error("the images weren't deleted")
	}
	check("after the image was deleted", "shop", first)
	third := u.release(t, "db")
	if _, err := b.Pull(asUser(t, "ann", "shop"), "shop", image+":latest", registry.PullOptions{}); err != nil {
		t.Fatal(err)
	}
	check("after its pull", "shop", third)
	check("after another project's pull", "bank", second)

	b.prune(t, registry.PruneOptions{IncludePushed: true})
	u.setHandler(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.HasSuffix(r.URL.Path, second) {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		next.ServeHTTP(w, r)
	})
	got, err := b.ResolveTag(asAdmin(t), image, "app db.bank", app.PullCredentials{})
	if err == nil || !strings.Contains(err.Error(), "compose pull") {
		t.Errorf("with its version gone for good, it gets %s, %v", got, err)
	}
}

func TestPullDownloadsLayersAndFailsWithItsRegistry(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	ctx := asAdmin(t)
	image, img, _ := u.push(t, "db:1", 1000, 2)
	if _, err := b.Pull(ctx, "shop", image, registry.PullOptions{Platforms: []string{"linux/amd64"}}); err != nil {
		t.Fatal(err)
	}

	u.Close()
	if err := b.pull(ctx, image); err != nil {
		t.Errorf("a cell can't get the image: %v", err)
	}
	if _, err := b.Pull(ctx, "shop", image, registry.PullOptions{}); !errors.Is(err, app.ErrImageUnavailable) {
		t.Errorf("a pull from a registry that is down: got %v", err)
	}
	if tag, err := b.Pull(ctx, "bank", image, registry.PullOptions{OrCached: true}); err != nil || tag.Digest != digestOf(t, img) {
		t.Errorf("from the cache: got %v, %v", tag, err)
	}
}

func TestWhoGetsABuiltImage(t *testing.T) {
	b := newBrain(t, t.TempDir())
	admin := asUser(t, "root")
	ann := asUser(t, "ann", "shop", "blog")
	bob := asUser(t, "bob", "shop", "blog")
	anns := b.build(ann, t, "shop/web", "shop", "postgres:17")
	admins := b.build(admin, t, "bank-web", "bank", "app")
	deployOf := func(user string) context.Context {
		who, _ := app.PrincipalFromContext(asUser(t, user)).ForDeploy(app.Release{Project: "shop", User: user, Trigger: app.TriggerPush})
		return app.WithPrincipal(t.Context(), who)
	}
	for _, c := range []struct {
		what                string
		who                 context.Context
		project, name, want string
	}{
		{"its builder", ann, "shop", "docker.io/library/postgres:17", anns},
		{"a colleague", bob, "shop", "postgres:17", anns},
		{"an admin, who may trust the name", admin, "shop", "postgres:17", ""},
		{"an admin's deploy", deployOf("root"), "shop", "postgres:17", ""},
		{"an admin's deploy that has built it", deployOf("ann"), "shop", "postgres:17", anns},
		{"its builder in another project", ann, "blog", "postgres:17", anns},
		{"a colleague in another project", bob, "blog", "postgres:17", ""},
		{"its builder after losing access", asUser(t, "ann", "blog"), "blog", "postgres:17", ""},
		{"an admin's own in another project", admin, "shop", "app:latest", admins},
		{"an admin's in another project", ann, "shop", "app", ""},
		{"another's tag in the cluster", ann, "shop", "cluster/bank-web", ""},
	} {
		if got := b.tag(c.who, t, c.project, c.name); got != c.want {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}

	own := b.build(ann, t, "blog/web", "blog", "postgres:17")
	b.build(ann, t, "shop/web", "shop", "postgres:17")
	if b.tag(ann, t, "blog", "postgres:17") != own {
		t.Error("a build has moved the tag of another project")
	}
	if err := b.TagBuild(ann, "shop", "stolen", "cluster/bank-web@"+admins); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("a tag for another project's image: got %v", err)
	}
	if err := b.RemoveTag(ann, "shop", "cluster/bank-web"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("removing another project's image: got %v", err)
	}
}

func TestRemoveTag(t *testing.T) {
	b := newBrain(t, t.TempDir())
	ctx := asAdmin(t)
	old := b.build(ctx, t, "shop-web", "shop", "app:1")
	b.build(ctx, t, "shop-web", "shop", "app:2")
	if b.prune(t, registry.PruneOptions{}) != 0 {
		t.Error("the cleaner deletes a build that has a tag")
	}

	b.inUse["shop-web@"+old] = []string{"web.blog"}
	if err := b.RemoveTag(ctx, "shop", "app:1"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("while it's in use: got %v", err)
	}

	clear(b.inUse)
	for i, name := range []string{"app:1", "app:2"} {
		err := b.RemoveTag(ctx, "shop", name)
		if all, _ := b.List(ctx); err != nil || len(all) != 1-i || b.tag(ctx, t, "shop", name) != "" {
			t.Errorf("without %s: got %v, %v", name, all, err)
		}
	}
}

func TestTagsAreBounded(t *testing.T) {
	b := newBrain(t, t.TempDir())
	ctx := asAdmin(t)
	used := b.build(ctx, t, "shop-web", "shop", "app:used")
	b.inUse["shop-web@"+used] = []string{"web.shop"}

	image := "cluster/shop-web@" + b.build(ctx, t, "shop-web", "shop", "other")
	for i := range app.MaxTagsPerImage {
		if err := b.TagBuild(ctx, "shop", fmt.Sprint("app:", i), image); err != nil {
			t.Fatal(err)
		}
	}

	for name, kept := range map[string]bool{"app:used": true, "other": true, "app:0": false, "app:1": true} {
		if (b.tag(ctx, t, "shop", name) != "") != kept {
			t.Errorf("%s: want kept to be %t", name, kept)
		}
	}

	var apps []app.App
	for i := range app.MaxProjectTags {
		apps = append(apps, app.App{Name: "web.blog", Spec: app.Spec{Image: fmt.Sprint("image", i), Digest: used}})
	}

	if err := b.AdoptTags(apps); err != nil {
		t.Fatal(err)
	}
	if err := b.TagBuild(ctx, "blog", "more", image); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("beyond the limit: got %v", err)
	}
}

// What an admin has set up so that everybody can pull lets nobody else push.
func TestWhoMayPush(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	u.setHandler(basicAuth)
	if err := b.upstreams.Put(app.Registry{Host: u.host, Username: "me", Password: "s3cret", PlainHTTP: true}); err != nil {
		t.Fatal(err)
	}

	admin := asUser(t, "root")
	ann := asUser(t, "ann", "shop")
	image := u.host + "/team/web:1"
	withLogin := app.WithPullCredentials(ann, app.PullCredentials{Username: "me", Password: "s3cret"})

	pushes := func(ctx context.Context, want string) {
		t.Helper()
		dgst := b.build(ctx, t, "shop/web", "shop", image)
		if err := b.Push(ctx, "shop", image); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
		tag, err := b.Pull(admin, "check", image, registry.PullOptions{Platforms: []string{"linux/amd64"}})
		if err != nil || (tag.Digest == dgst) != (want == "") {
			t.Fatalf("the registry has %v, %v", tag, err)
		}
	}

	pushes(admin, "")
	pushes(ann, "--registry-username")
	pushes(withLogin, "")
	b.offLimits.Store(u.host, true)
	pushes(withLogin, "off limits")
	pushes(admin, "")
}

func TestNamesOfACommitStayInItsProject(t *testing.T) {
	b := newBrain(t, t.TempDir())
	ann := asUser(t, "ann", "shop", "bank")
	for _, trigger := range []app.ReleaseTrigger{app.TriggerGit, app.TriggerPush} {
		commit, err := app.PrincipalFromContext(ann).ForDeploy(app.Release{Project: "shop", User: "ann", Trigger: trigger})
		if err != nil {
			t.Fatal(err)
		}
		b.build(app.WithPrincipal(t.Context(), commit), t, "shop/web", "shop", "postgres:17")

		for project, want := range map[string]int{"shop": 1, "bank": 0} {
			if tags, err := b.Tags(ann, project, "postgres:17"); err != nil || len(tags) != want {
				t.Errorf("after a deploy by %s, %s has %v, %v", trigger, project, tags, err)
			}
		}
	}
}

func TestAdminDoesNotVouchForAnEditorsRegistry(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image := u.host + "/db"
	for _, ctx := range []context.Context{asUser(t, "ann", "shop"), asUser(t, "root")} {
		u.release(t, "db")
		if _, err := b.Pull(ctx, "shop", image, registry.PullOptions{}); err != nil {
			t.Fatal(err)
		}
		if !b.IsRestricted(image) {
			t.Errorf("after the pull of %s, the project's rules no longer apply", app.ActorFromContext(ctx))
		}
	}
}

func TestDeployFollowsWhatItMayPull(t *testing.T) {
	b := newBrain(t, t.TempDir())
	commit, err := app.AdminToken().ForDeploy(app.Release{Project: "shop", Trigger: app.TriggerGit})
	if err != nil {
		t.Fatal(err)
	}

	for repo, want := range map[string]bool{"shop/web": true, "base": true, "bank/web": false} {
		(&testRegistry{host: b.host}).release(t, repo)
		if _, err := b.CurrentVersion(app.WithPrincipal(t.Context(), commit), "shop", "cluster/"+repo); (err == nil) != want {
			t.Errorf("following %s: got %v", repo, err)
		}
	}
}

func TestBuildsBelongToTheirProjects(t *testing.T) {
	b := newBrain(t, t.TempDir())
	admin := asAdmin(t)
	b.build(admin, t, "bank-web", "bank", "bank-web")
	b.build(admin, t, "shop-web", "shop", "shop-web")
	b.build(admin, t, "shop/web", "shop", "web")
	b.build(admin, t, "base", "bank", "cluster/base")
	b.build(admin, t, "base", "bank", "second-name")
	for _, pushed := range []string{"bank-tools", "shop/box"} {
		(&testRegistry{host: b.host}).release(t, pushed)
	}

	forks := &app.ForkIndex{}
	forks.Update(app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}})
	forks.Update(app.Project{Name: "preview", Fork: &app.Fork{Parent: "shop", Source: app.ForkSource{Empty: true}}})
	user := app.AdminToken()
	user.Forks = forks

	for project, want := range map[string]string{
		"bank":    "bank-tools bank-web base",
		"shop":    "bank-tools base shop-web shop/box shop/web",
		"staging": "bank-tools base shop-web shop/box shop/web",
		"preview": "bank-tools base shop/box",
	} {
		commit, err := user.ForDeploy(app.Release{Project: project, Trigger: app.TriggerGit})
		var got []string
		for repo := range strings.FieldsSeq("bank-tools bank-web base shop-web shop/box shop/web") {
			if b.tag(app.WithPrincipal(t.Context(), commit), t, project, "cluster/"+repo) != "" {
				got = append(got, repo)
			}
		}
		if strings.Join(got, " ") != want || err != nil {
			t.Errorf("a commit in %s gets %q, want %q: %v", project, got, want, err)
		}
	}
}
