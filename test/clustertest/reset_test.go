package clustertest_test

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

func TestResetOnTheBrain(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	const file = "name: web\nimage: cluster/shop/web\ninstances: 0\n"

	// expectReset checks the setting, and makes it again.
	expectReset := func(want bool) {
		t.Helper()
		a := c.Status("web.shop").App
		if got := a.Env["HAND"] == ""; got != want {
			t.Fatalf("the setting is gone: %t, want %t", got, want)
		}
		a.Env = map[string]string{"HAND": "1"}
		must(c.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	}

	request := app.DeployRequest{Project: "shop", Files: map[string]string{"lattice.yaml": file}, Reset: true}
	for range 2 {
		expectDeploy(t, c.Client, must(c.StartDeploy(ctx, request))(t), app.ReleaseSucceeded, "")
		expectReset(true)
	}
	request.Files = map[string]string{"Dockerfile": "FROM scratch"}
	expectDeploy(t, c.Client, must(c.StartDeploy(ctx, request))(t), app.ReleaseFailed, "nothing is reset") // these cells can't build

	p := newPusher(t, c, c.Client)
	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	p.must(fmt.Sprintf("git remote add lattice ssh://git@%s:%d/shop/shop", host, must(c.Info(ctx))(t).SSH.Port))
	p.must("echo '" + file + "' >lattice.yaml; git add .; git commit -qm One; git push lattice main")
	p.fails("git commit --allow-empty -qm Two; git push -o rest lattice main", "unknown push option")
	expectReset(false)
	p.must("git push -o reset lattice main")
	expectReset(true)

	repo := gittest.New(t)
	commit := repo.Commit("lattice.yaml", file)
	must(c.PutRepository(ctx, repositoryOf(repo, "shop")))(t)
	waitForCommit(t, c, commit)
	if _, err := addUser(t, c, "editor", "shop").Client.ResetToRepository(ctx, "shop"); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("an editor's reset with the admin's rights: got %v", err)
	}
	must(c.ResetToRepository(ctx, "shop"))(t)
	waitForCommit(t, c, commit)
	expectReset(true)

	commit = repo.Commit("README", "one")
	must(c.SyncRepository(ctx, "shop", false))(t)
	waitForCommit(t, c, commit)
	expectReset(false)

	must(0, c.RemoveApp(ctx, "web.shop", false))(t)
	if err := c.PurgeVariables(ctx, "shop"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a purge while the project follows a repository: got %v, want a conflict", err)
	}
}
