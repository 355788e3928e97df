package clustertest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestSettingsMadeByHandStay(t *testing.T) { clustertest.Virtual(t, testSettingsMadeByHandStay) }

func testSettingsMadeByHandStay(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	c.Program("crash", func(*clustertest.Process) int { return 1 })
	e := &apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	src := source.Source{Dir: t.TempDir(), Host: "brain", Project: "shop"}

	prepare := func(fields string, o plan.Options) *plan.Deployment {
		file := "services: {web: {image: cluster/test, x-lattice: {routes: ['a.example.com:8080']}, " + fields + "}}"
		must(0, os.WriteFile(filepath.Join(src.Dir, "compose.yaml"), []byte(file), 0o600))(t)
		return must(prepare.Files(ctx, e, must(source.Load(ctx, src))(t), o))(t)
	}
	up := func(fields string) error { return execute.New(e).Up(ctx, prepare(fields, plan.Options{})) }
	expectByHand := func(when, want string) {
		t.Helper()
		time.Sleep(2 * time.Minute)
		var got []string
		for _, change := range appdiff.ByHand(c.Status("web.shop").App) {
			got = append(got, change.What)
		}
		if strings.Join(got, ", ") != want {
			t.Fatalf("%s: got %q as set by hand, want %q", when, got, want)
		}
	}

	must(0, up("environment: [A=1]"))(t)
	expectByHand("at first", "")

	building := prepare("environment: [B=1]", plan.Options{})
	a := c.Status("web.shop").App
	a.MemoryMB = 200
	a.Env["HAND"] = "1"
	a.Routes = append(a.Routes, app.Route{Host: "b.example.com"})
	a.Declared = nil // as from an older client
	must(c.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	must(0, execute.New(e).Up(ctx, building))(t)
	expectByHand("after a change during a deploy", "Memory, Routes, Env HAND")

	if up("command: [crash], environment: [HAND=2]") == nil {
		t.Fatal("the broken version was deployed")
	}
	expectByHand("after a failure", "Memory, Routes, Env HAND")

	must(0, up("environment: [C=1]"))(t)
	must(c.Rollback(ctx, "web.shop", 0))(t)
	expectByHand("after a rollback", "Memory, Routes, Env HAND")

	must(0, up("environment: [B=1, HAND=1]"))(t)
	expectByHand("after the file has taken over a variable", "Memory, Routes")

	must(0, execute.New(e).Up(ctx, prepare("", plan.Options{Reset: true})))(t)
	expectByHand("after a reset", "")
}

func TestAccessGrantedByHandIsNotForDeploys(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	const web = "name: web\nimage: IMAGE\ninstances: 0\n"
	expectDeploy(t, c.Client, beginDeploy(t, c.Client, "web.yaml", web), app.ReleaseSucceeded, "")

	a := c.Status("web.shop").App
	a.Privileged = true
	must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)
	expectDeploy(t, c.Client, beginDeploy(t, c.Client, "web.yaml", web+"command: [other]"), app.ReleaseFailed, "may not use privileged")
}
