package clustertest_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
)

func TestDevForks(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*forkableShop){
		"reused":     (*forkableShop).testDevForkIsReused,
		"owners":     (*forkableShop).testDevForksHaveOwners,
		"rights":     (*forkableShop).testDevForksNeedAnEditor,
		"at once":    (*forkableShop).testTwoRequestsGetOneDevFork,
		"failed":     (*forkableShop).testFailedDevForkIsReplaced,
		"lost":       (*forkableShop).testLostDevForkIsRefreshed,
		"no copy":    (*forkableShop).testLostDevForkSaysWhyItHasNoCopy,
		"undeployed": (*forkableShop).testDevForkOfNothing,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newForkableShop(t)) })
	}
}

// expectDevFork asks for a user's dev fork of shop, and waits until it's ready.
func (c *forkableShop) expectDevFork(user *client.Client, want string) {
	c.t.Helper()
	if f := must(user.CreateFork(c.t.Context(), "shop", app.ForkRequest{Dev: true}))(c.t); f.Name != want {
		c.t.Fatalf("got the fork %s, want %s", f.Name, want)
	}
	c.await(want, app.ForkReady, "")
}

func (c *forkableShop) addDeveloper(name string) *client.Client {
	u := must(c.AddUser(c.t.Context(), api.UserRequest{Name: name, Role: "editor", Projects: []string{"shop"}}))(c.t)
	return c.ClientWithToken(u.Token)
}

func (c *forkableShop) testDevForkIsReused() {
	t, ctx := c.t, c.t.Context()
	ann := c.addDeveloper("ann")
	c.expectDevFork(ann, "dev-ann-shop")
	c.expectRows("dev-ann-shop", "private")
	c.write("dev-ann-shop", "mine")
	must(ann.ChangeFork(ctx, "dev-ann-shop", app.ForkChange{TTL: new(app.Duration(5 * time.Minute))}))(t)

	time.Sleep(3 * time.Minute)
	if f := must(ann.Fork(ctx, "dev-ann-shop"))(t); !f.Asleep {
		t.Errorf("the fork is awake: %+v", f)
	}

	c.Brain.Stop()
	c.Brain.Start()
	c.expectDevFork(ann, "dev-ann-shop")
	time.Sleep(5 * time.Minute) // it would have expired
	c.expectRows("dev-ann-shop", "mine")
	c.expectRows("shop", "private")
}

func (c *forkableShop) testDevForksHaveOwners() {
	t, ctx := c.t, c.t.Context()
	ann, bob := c.addDeveloper("ann"), c.addDeveloper("bob")
	must(bob.CreateFork(ctx, "shop", app.ForkRequest{Name: "dev-ann"}))(t)
	c.expectDevFork(ann, "dev2-ann-shop")
	c.expectDevFork(bob, "dev-bob-shop")
	if _, err := bob.CreateFork(ctx, "shop", app.ForkRequest{Name: "dev2-ann"}); !errors.Is(err, app.ErrExists) {
		t.Errorf("taking the name of another user's fork: got %v", err)
	}

	addUser(t, c.Cluster, "viewer", "dev3-ann-shop") // who has no access to shop
	must(0, c.RemoveUser(ctx, "ann"))(t)
	c.expectDevFork(c.addDeveloper("ann"), "dev4-ann-shop")
}

func (c *forkableShop) testDevForksNeedAnEditor() {
	t, ctx := c.t, c.t.Context()
	for _, user := range []caller{addUser(t, c.Cluster, "viewer", "shop"), addUser(t, c.Cluster, "editor", "blog")} {
		if f, err := user.CreateFork(ctx, "shop", app.ForkRequest{Dev: true}); err == nil {
			t.Errorf("%s has got a fork", f.User)
		}
	}
	if _, err := c.CreateFork(ctx, "shop", app.ForkRequest{Dev: true, Name: "mine"}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("with a name: got %v", err)
	}
}

func (c *forkableShop) testTwoRequestsGetOneDevFork() {
	ann := c.addDeveloper("ann")
	var requests sync.WaitGroup
	for range 4 {
		requests.Go(func() {
			if f, err := ann.CreateFork(c.t.Context(), "shop", app.ForkRequest{Dev: true}); f.Name != "dev-ann-shop" {
				c.t.Errorf("got %q and %v", f.Name, err)
			}
		})
	}
	requests.Wait()
}

func (c *forkableShop) testFailedDevForkIsReplaced() {
	ann := c.addDeveloper("ann")
	c.enableScrub()
	c.scrubFails.Store(true)
	must(ann.CreateFork(c.t.Context(), "shop", app.ForkRequest{Dev: true}))(c.t)
	c.await("dev-ann-shop", app.ForkFailed, "no such table")

	c.scrubFails.Store(false)
	c.expectDevFork(ann, "dev-ann-shop")
	c.expectRows("dev-ann-shop", "scrubbed")
}

func (c *forkableShop) testLostDevForkIsRefreshed() {
	t, ctx := c.t, c.t.Context()
	ann := c.addDeveloper("ann")
	c.expectDevFork(ann, "dev-ann-shop")
	must(0, os.RemoveAll(filepath.Dir(rowsIn(c.server("dev-ann-shop"), "/data"))))(t)
	time.Sleep(5 * time.Minute)
	c.expectError(onlyError(ann.CreateFork(ctx, "shop", app.ForkRequest{Dev: true})), "forks have no backups")

	must(ann.RefreshFork(ctx, "dev-ann-shop", app.ForkSource{}))(t)
	c.expectDevFork(ann, "dev-ann-shop")
	c.expectRows("dev-ann-shop", "private")
}

func (c *forkableShop) testLostDevForkSaysWhyItHasNoCopy() {
	t, ctx := c.t, c.t.Context()
	ann := c.addDeveloper("ann")
	c.expectDevFork(ann, "dev-ann-shop")
	must(0, os.RemoveAll(filepath.Dir(rowsIn(c.server("dev-ann-shop"), "/data"))))(t)
	time.Sleep(5 * time.Minute)

	must(0, os.RemoveAll(filepath.Dir(rowsIn(c.server("shop"), "/data"))))(t) // the brain doesn't know yet
	must(ann.RefreshFork(ctx, "dev-ann-shop", app.ForkSource{}))(t)
	began := time.Now()
	c.await("dev-ann-shop", app.ForkFailed, "can't copy the data")
	if took := time.Since(began); took > time.Minute {
		t.Errorf("the refresh has waited %v for data that is lost", took)
	}
}

func (c *forkableShop) testDevForkOfNothing() {
	t, ctx := c.t, c.t.Context()
	user := addUser(t, c.Cluster, "editor", "blog")
	f := must(user.CreateFork(ctx, "blog", app.ForkRequest{Dev: true}))(t)
	c.await(f.Name, app.ForkReady, "")
	if apps, releases := must(user.Apps(ctx))(t), must(user.Releases(ctx))(t); len(apps)+len(releases) > 0 {
		t.Errorf("got the apps %v and the releases %v", apps, releases)
	}
}
