package registry_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/registry"
)

// forkShop makes a fork of shop with the service web.
func (b *testBrain) forkShop(t *testing.T, name string, source app.ForkSource) app.Project {
	p := app.Project{Name: name, Fork: &app.Fork{Parent: "shop", Source: source}}
	b.forks.Store(name, p.Fork)
	must(t, b.Fork(p, []app.App{{Name: "web." + name}}))
	return p
}

func TestForkKeepsItsImagesWhenTheParentPrunes(t *testing.T) {
	b := newBrain(t, t.TempDir())
	ann := asUser(t, "ann", "shop")
	built := b.build(ann, t, "shop/shop-web", "shop", "shop-web")
	upstream := newTestRegistry(t)
	db := upstream.host + "/db"
	pulled := upstream.release(t, "db")
	_, err := b.Pull(ann, "shop", db, registry.PullOptions{})
	must(t, err)

	who := rightsOf("staging")
	who.Forks = &app.ForkIndex{}
	who.Forks.Update(b.forkShop(t, "staging", app.ForkSource{}))
	inFork := app.WithPrincipal(t.Context(), who)
	b.forkShop(t, "empty", app.ForkSource{Empty: true})
	b.pruneProject(t, "shop", registry.PruneOptions{IncludePushed: true})
	upstream.setHandler(basicAuth)

	for name, want := range map[string]string{"staging-web": built, "shop-web": built, db: pulled} {
		if got := b.tag(inFork, t, "staging", name); got != want {
			t.Errorf("%s: got %q, want %s", name, got, want)
		}
		if got := b.tag(asAdmin(t), t, "empty", name); got != "" {
			t.Errorf("the empty fork has %s", name)
		}
	}
	_, err = b.resolveFor(t, "staging", db+"@"+pulled)
	must(t, err)
}

func TestOnlyForksWithSecretsUseTheParentsLogins(t *testing.T) {
	b := newBrain(t, t.TempDir())
	upstream := newTestRegistry(t)
	image, _, _ := upstream.push(t, "private", 100, 1)
	upstream.setHandler(basicAuth)
	_, err := b.upstreams.SetLogin("app web.shop", image, app.PullCredentials{Username: "me", Password: "s3cret"})
	must(t, err)

	b.forkShop(t, "staging", app.ForkSource{})
	b.forkShop(t, "empty", app.ForkSource{Empty: true})
	_, err = b.resolveFor(t, "staging", image)
	must(t, err)
	if _, err := b.resolveFor(t, "empty", image); err == nil {
		t.Error("the empty fork has got a private image")
	}
}

func TestForkCannotMoveItsParentsTags(t *testing.T) {
	const name = "cluster/shop/web"

	b := newBrain(t, t.TempDir())
	admin := asUser(t, "root")
	original := b.build(admin, t, "shop/web", "shop", name)
	named := b.build(admin, t, "shop-web", "shop", "shop-web")
	b.forkShop(t, "staging", app.ForkSource{})

	first := b.build(admin, t, "staging/shop/web", "staging", name)
	saved := b.SaveTag("staging", name)
	b.build(admin, t, "staging/shop/web", "staging", name)
	must(t, b.RestoreTag(admin, *saved))
	if got := b.tag(admin, t, "staging", name); got != first {
		t.Errorf("the fork has %q, want its own build", got)
	}

	b.build(admin, t, "staging/db", "staging", "postgres")
	if b.tag(admin, t, "shop", "postgres") != "" {
		t.Error("the parent gets a build of the fork")
	}
	if err := b.Push(admin, "staging", "postgres"); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("a push to another registry: %v", err)
	}

	must(t, b.RemoveTag(admin, "staging", name), b.RemoveTag(admin, "staging", "staging-web"))
	if err := b.RemoveTag(admin, "staging", name); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("removing the parent's tag: %v", err)
	}
	must(t, b.Purge(admin, "staging"))
	b.wantUsage(t, "staging", 0)
	b.wantImage(t, name, original)
	b.wantImage(t, "cluster/shop-web", named)
}

func TestForksShareTheImageQuota(t *testing.T) {
	b := newBrain(t, t.TempDir())
	b.quotas.Store("shop", 2)
	b.forkShop(t, "one", app.ForkSource{})
	b.forkShop(t, "two", app.ForkSource{})
	first, _ := randomImage(t, 1, 1)
	second, dgst := randomImage(t, 1, 1)

	must(t, b.pushAs(t, buildOf("one"), "one/web", first))
	b.wantUsage(t, "shop", 2)
	if err := b.pushAs(t, buildOf("two"), "two/web", second); !strings.Contains(fmt.Sprint(err), "--project shop") {
		t.Fatalf("beyond the quota: %v", err)
	}
	must(t, b.Purge(t.Context(), "one"), b.pushAs(t, buildOf("two"), "two/web", second))

	b.inUse[registry.ImageKey("cluster/two/web", dgst)] = []string{"web.shop"}
	must(t, b.Purge(t.Context(), "two"))
	b.wantImage(t, "cluster/two/web", dgst)
}

func TestEditorsOfAForkGetTheAdminsBuildsThatItRuns(t *testing.T) {
	b := newBrain(t, t.TempDir())
	built := b.build(asUser(t, "root"), t, "shop-web", "shop", "shop-web")
	b.forkShop(t, "staging", app.ForkSource{})

	for user, want := range map[string]string{"web.shop": "", "web.staging": built} {
		b.inUse[registry.ImageKey("cluster/shop-web", built)] = []string{user}
		if got := b.tag(asUser(t, "ann", "staging"), t, "staging", "staging-web"); got != want {
			t.Errorf("while %s runs it: got %q, want %q", user, got, want)
		}
	}
}
