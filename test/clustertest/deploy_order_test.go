package clustertest_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestOlderCodeDoesNotReplaceAnUpload(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	must(0, c.PushImage("cluster/shop/test", c.Ready.Token))(t)
	files := tarOf("compose.yaml", "services: {web: {image: cluster/shop/test}}")
	at := func(digit string, time int64) api.DeployUpload {
		return api.DeployUpload{Name: "shop/shop", Checkout: app.Checkout{Commit: strings.Repeat(digit, 40), CommitTime: time}}
	}

	// The first upload holds the project's turn until the second has been queued.
	queued := make(chan struct{})
	newer := make(chan error, 1)
	go func() {
		_, err := c.UploadDeploy(ctx, at("b", 20), func(w io.Writer) error {
			<-queued
			return files(w)
		})
		newer <- err
	}()
	c.Wait("the newer commit to run", func() bool {
		all := must(c.Releases(ctx))(t)
		return len(all) == 1 && all[0].State == app.ReleaseRunning
	})

	_, err := c.StartDeploy(ctx, app.DeployRequest{Project: "shop", NewProject: true, Files: map[string]string{"compose.yaml": ""}})
	if !errors.Is(err, app.ErrConflict) {
		t.Errorf("a new project with the name of one that is being deployed: got %v, want a conflict", err)
	}

	older := make(chan error, 1)
	go func() {
		_, err := c.UploadDeploy(ctx, at("a", 10), files)
		older <- err
	}()
	c.Wait("the older commit to be queued", func() bool { return len(must(c.Releases(ctx))(t)) == 2 })
	close(queued)
	must(0, errors.Join(<-newer, <-older))(t)
	expectDeploy(t, c.Client, must(c.Releases(ctx))(t)[0], app.ReleaseFailed, "has deployed the newer commit bbbbbbb")

	t.Log("Git can't know of an upload")
	ann := newPusher(t, c, c.Client)
	ann.commit("one", "")
	remote := " ssh://git@" + c.Leader().SSH + "/shop main"
	ann.fails("git push"+remote, "this push lacks the commit bbbbbbb")

	// A shallow clone can't show that it has the commit, so its time decides.
	ann.commit("two", "")
	ann.must("git clone -q --depth 1 file://$PWD ../shallow; git -C ../shallow push" + remote)
}
