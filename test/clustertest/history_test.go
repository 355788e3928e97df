package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestOneHistory(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*busyShop){
		"listed":           (*busyShop).testEditsAreListed,
		"rolled back":      (*busyShop).testRollbackToAnEdit,
		"source goes back": (*busyShop).testRollbackOfASourceKeepsEdits,
		"failed":           (*busyShop).testEditFailsWithItsRollout,
		"cancelled":        (*busyShop).testEditOutlastsItsLeaderAndIsCancelled,
		"many":             (*busyShop).testEditsDisplaceNoDeploy,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newBusyShop(t)) })
	}
}

// editApp does what 'ltc update --no-wait' does.
func editApp(ctx context.Context, c *client.Client, name string, o app.RolloutOptions, change func(*app.App)) error {
	ctx, end, err := c.ReserveEdit(ctx, name)
	if err != nil {
		return err
	}
	defer end()

	now, err := c.App(ctx, name)
	if err != nil {
		return err
	}
	change(&now.App)
	return onlyError(c.UpdateApp(ctx, now.App, o, false))
}

func setEnv(ctx context.Context, c *client.Client, name, variable, value string) error {
	return editApp(ctx, c, name, app.RolloutOptions{}, func(a *app.App) {
		env := map[string]string{}
		maps.Copy(env, a.Env)
		env[variable] = value
		a.Env = env
	})
}

// paint sets the variable COLOUR of web, and waits for the rollout.
func (c *busyShop) paint(colour string) {
	c.t.Helper()
	check(c.t, setEnv(c.t.Context(), c.Client, "web.shop", "COLOUR", colour))
	c.awaitNewestRelease()
}

func (c *busyShop) awaitNewestRelease() app.Release {
	c.t.Helper()
	newest := must(c.Releases(c.t.Context()))(c.t)[0]
	return must(c.FollowRelease(c.t.Context(), newest.ID, func(string) {}))(c.t)
}

func (c *busyShop) expectHistory(want ...string) {
	c.t.Helper()
	var got []string
	for _, d := range slices.Backward(must(c.Releases(c.t.Context()))(c.t)) {
		got = append(got, strings.TrimSpace(fmt.Sprint(d.Number, " ", d.Trigger, " ", d.State, " ", d.Subject)))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the history is %q, want %q", got, want)
	}
}

func (c *busyShop) expectColour(want string) {
	c.t.Helper()
	if got := c.Status("web.shop").App.Env["COLOUR"]; got != want {
		c.t.Errorf("the colour is %q, want %q", got, want)
	}
}

func (c *busyShop) rollBack(release int) {
	c.t.Helper()
	must(c.RollBackProject(c.t.Context(), app.ProjectRollback{Project: "shop", Release: release}))(c.t)
	if d := c.awaitNewestRelease(); d.State != app.ReleaseSucceeded {
		c.t.Fatalf("the rollback has ended as %s: %s", d.State, d.Error)
	}
}

func (c *busyShop) testEditsAreListed() {
	ctx := c.t.Context()
	c.Create("extra.shop", 1, app.Spec{})
	c.paint("red")
	c.paint("red")
	must(c.Scale(ctx, "web.shop", 2))(c.t)
	if _, err := c.CreateApp(ctx, c.Status("extra.shop").App); !errors.Is(err, app.ErrExists) {
		c.t.Errorf("got %v", err)
	}
	must(c.Rollback(ctx, "web.shop", 0))(c.t)
	c.awaitNewestRelease()

	c.expectHistory("1 up succeeded", "2 edit succeeded create extra.shop", "3 edit succeeded update web.shop",
		"4 edit succeeded roll back web.shop")
}

func (c *busyShop) testRollbackToAnEdit() {
	c.paint("red")
	c.Create("extra.shop", 1, app.Spec{})
	c.paint("blue")
	check(c.t, <-c.up(2))

	c.rollBack(2)
	c.expectColour("red")
	c.expectVersion("shop", 1)
	if c.Status("migrate.shop").App.Env["V"] != "2" || c.Status("extra.shop").RunningCount() != 1 {
		c.t.Error("other apps have gone back, too")
	}

	c.rollBack(4)
	c.expectColour("blue")
}

func (c *busyShop) testRollbackOfASourceKeepsEdits() {
	check(c.t, <-c.up(2))
	c.paint("red")
	c.Create("extra.shop", 1, app.Spec{})

	c.rollBack(0)
	c.expectVersion("shop", 1)
	c.expectColour("red")
	c.WaitRunning("extra.shop", 1)
}

func (c *busyShop) testEditFailsWithItsRollout() {
	c.Program("crash", func(*clustertest.Process) int { return 1 })
	crash := func(a *app.App) { a.Args = []string{"crash"} }
	check(c.t, editApp(c.t.Context(), c.Client, "web.shop", app.RolloutOptions{}, crash))

	c.awaitNewestRelease()
	c.expectHistory("1 up succeeded", "2 edit failed update web.shop")
}

func (c *busyShop) testEditOutlastsItsLeaderAndIsCancelled() {
	ctx := c.t.Context()
	c.Create("extra.shop", 2, app.Spec{})
	c.WaitRunning("extra.shop", 2)
	paint := func(a *app.App) { a.Env = map[string]string{"COLOUR": "red"} }
	check(c.t, editApp(ctx, c.Client, "extra.shop", app.RolloutOptions{Strategy: app.Canary}, paint))
	canary := must(c.Releases(ctx))(c.t)[0]

	c.Brain.Stop()
	c.Brain.Start()
	time.Sleep(time.Minute)
	check(c.t, <-c.up(2)) // it doesn't wait for the canary

	check(c.t, c.CancelOperation(ctx, canary.ID))
	must(c.FollowRelease(ctx, canary.ID, func(string) {}))(c.t)
	c.expectHistory("1 up succeeded", "2 edit succeeded create extra.shop", "3 edit cancelled update extra.shop", "4 up succeeded")
	if got := c.Status("extra.shop").App.Env["COLOUR"]; got != "" {
		c.t.Errorf("the colour is still %s", got)
	}
}

func (c *busyShop) testEditsDisplaceNoDeploy() {
	check(c.t, <-c.up(2))
	check(c.t, <-c.up(3))
	for i := range 25 {
		c.Create(fmt.Sprintf("extra-%d.shop", i), 0, app.Spec{})
	}

	if all := must(c.Releases(c.t.Context()))(c.t); len(all) != 23 || all[0].Number != 28 || all[22].Number != 1 {
		c.t.Errorf("want the 3 deploys and 20 edits, got %+v", all)
	}
}
