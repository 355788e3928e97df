package clustertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
	"lattice/test/tier"
)

// A checkedShop has a migration, and a site that answers with the status in its variable.
type checkedShop struct {
	*clustertest.Cluster
	t   *testing.T
	dir string

	mu         sync.Mutex
	migrations []string // the versions that have begun to run
}

const checkedShopFile = `name: shop
services:
  migrate: {image: cluster/shop/web, command: [migrate], environment: [V]}
  web:
    image: cluster/shop/web
    command: [site]
    environment: [V]
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-lattice: {routes: ["web-shop:8080"]}
`

func TestReleasesAreChecked(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, test := range map[string]func(*checkedShop){
		"failed migration":    (*checkedShop).testFailedMigrationGoesBack,
		"cancelled migration": (*checkedShop).testCancelledMigrationGoesBackLater,
		"rollback":            (*checkedShop).testRolledBackMigrationGoesBack,
		"broken page":         (*checkedShop).testBrokenPageFailsTheRelease,
		"visitors":            (*checkedShop).testVisitorsForceNoRollback,
		"full pool":           (*checkedShop).testLoadForcesNoRollback,
		"cancelled check":     (*checkedShop).testCancelledCheckUndoes,
		"removed service":     (*checkedShop).testRemovedServiceComesBack,
		"renamed writer":      (*checkedShop).testRenamedWriterGoesBack,
		"edit":                (*checkedShop).testBrokenEditGoesBack,
		"removal":             (*checkedShop).testRemovalEndsAlerts,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newCheckedShop(t)) })
	}
}

func newCheckedShop(t *testing.T) *checkedShop {
	c := &checkedShop{Cluster: clustertest.New(t), t: t, dir: filepath.Join(t.TempDir(), "shop")}
	c.AddCell("a")
	check(t, c.PushImage("cluster/shop/web", c.Ready.Token))
	check(t, os.Mkdir(c.dir, 0o700))
	check(t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(checkedShopFile), 0o600))

	c.Program("migrate", func(p *clustertest.Process) int {
		c.mu.Lock()
		c.migrations = append(c.migrations, p.Getenv("V"))
		c.mu.Unlock()

		p.Println("migrating to " + p.Getenv("V"))
		if !p.Sleep(5*time.Second) || p.Getenv("V") == "bad" {
			return 1
		}
		return 0
	})
	c.Program("site", site)

	check(t, c.up("200"))
	c.Wait("the site answers", func() bool { // 'up' returns as soon as it has started
		status, _ := c.Get("web-shop", "/")
		return status == http.StatusOK
	})
	return c
}

// site answers with the status in V, and with 500 for any other path than the front page, or if it's busy with reports.
func site(p *clustertest.Process) int {
	const poolSize = 5
	var open atomic.Int32
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer open.Add(-1)
		status := http.StatusInternalServerError
		if isFull := open.Add(1) > poolSize; r.URL.Path == "/" && !isFull {
			_, _ = fmt.Sscan(p.Getenv("V"), &status)
		}
		if r.URL.Path == "/report" {
			p.Sleep(25 * time.Second)
		}
		w.WriteHeader(status)
	})}
	if p.Serve(srv) != nil {
		return 1
	}
	defer srv.Close()

	<-p.Stopped
	return 0
}

func (c *checkedShop) up(version string) error {
	files := must(source.Load(c.t.Context(), source.Source{Dir: c.dir, Host: "laptop", Env: map[string]string{"V": version}}))(c.t)
	return reserveAndUp(c.t.Context(), &apply.Env{Brain: c.Client, Progress: apply.Silent{}, Force: true}, files)
}

// expect requires a status from the site, and the migrations so far.
func (c *checkedShop) expect(status int, migrations string) {
	c.t.Helper()
	time.Sleep(time.Minute)
	c.mu.Lock()
	defer c.mu.Unlock()
	if got, _ := c.Get("web-shop", "/"); got != status || strings.Join(c.migrations, " ") != migrations {
		c.t.Fatalf("got %d after the migrations %v, want %d after %s", got, c.migrations, status, migrations)
	}
}

func (c *checkedShop) stopAndStart() {
	check(c.t, c.StopProject(c.t.Context(), "shop"))
	check(c.t, c.StartProject(c.t.Context(), "shop"))
}

func (c *checkedShop) lastOutput() string {
	var text strings.Builder
	must(c.FollowRelease(c.t.Context(), must(c.Releases(c.t.Context()))(c.t)[0].ID, func(s string) { text.WriteString(s) }))(c.t)
	return text.String()
}

func (c *checkedShop) expectOutput(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if got := c.lastOutput(); !strings.Contains(got, text) {
			c.t.Errorf("%q is missing in:\n%s", text, got)
		}
	}
}

func (c *checkedShop) testFailedMigrationGoesBack() {
	if c.up("bad") == nil {
		c.t.Fatal("it has succeeded")
	}
	c.expectOutput("migrate | migrating to bad", "without being run")
	c.expect(200, "200 bad")
	if all := must(c.Alerts(c.t.Context()))(c.t); len(all) > 0 {
		c.t.Errorf("there are alerts: %v", all)
	}

	c.stopAndStart()
	c.expect(200, "200 bad 200")
	check(c.t, c.up("201"))
	c.expect(201, "200 bad 200 201")
}

func (c *checkedShop) testCancelledMigrationGoesBackLater() {
	var deploying sync.WaitGroup
	deploying.Go(func() { _ = c.up("201") })
	time.Sleep(2 * time.Second)
	check(c.t, c.CancelRelease(c.t.Context(), must(c.Releases(c.t.Context()))(c.t)[0].ID))
	deploying.Wait()

	_, restarted := c.Order(c.t.Context(), "migrate.shop", app.Order{Action: app.OrderRestart})
	_, forked := c.CreateFork(c.t.Context(), "shop", app.ForkRequest{Name: "copy"})
	if !errors.Is(restarted, app.ErrConflict) || !errors.Is(forked, app.ErrConflict) {
		c.t.Errorf("a restart has ended with %v, and a fork with %v", restarted, forked)
	}

	isForMigration := func(o app.Operation) bool { return !o.Ended() && o.Subject == "the migration migrate.shop" }
	if all := must(c.Operations(c.t.Context()))(c.t); !slices.ContainsFunc(all, isForMigration) {
		c.t.Errorf("nothing keeps backups waiting for the migration: %v", all)
	}

	c.Brain.Stop()
	c.Brain.Start()
	c.expect(200, "200 201")
	c.stopAndStart()
	c.expect(200, "200 201 200")
}

func (c *checkedShop) testRolledBackMigrationGoesBack() {
	check(c.t, c.up("201"))
	must(c.RollBackProject(c.t.Context(), app.ProjectRollback{Project: "shop"}))(c.t)
	c.expectOutput("Checked: web.shop answers GET / on web-shop with the status 200")
	c.expect(200, "200 201")

	c.stopAndStart()
	c.expect(200, "200 201 200")
}

func (c *checkedShop) testBrokenPageFailsTheRelease() {
	if err := c.up("500"); !strings.Contains(fmt.Sprint(err), "with the status 500") {
		c.t.Fatalf("got %v", err)
	}
	c.expectOutput("migrate.shop had completed", "the former version of web.shop answers GET / on web-shop with the status 200")
	c.expect(200, "200 500")
}

func (c *checkedShop) testVisitorsForceNoRollback() {
	var visiting sync.WaitGroup
	visiting.Go(func() {
		for range 120 {
			c.Get("web-shop", "/provoke")
			time.Sleep(time.Second)
		}
	})
	check(c.t, c.up("201"))
	visiting.Wait()

	_, body := caller{c.Client, c.Ready.Token}.send(c.t, c.Cluster, http.MethodGet, "/api/v1/project-summaries", "")
	summaries := decoded[[]api.ProjectSummary](c.t, []byte(body))
	if !slices.ContainsFunc(summaries, func(s api.ProjectSummary) bool { return slices.Contains(s.Failing, "web.shop") }) {
		c.t.Errorf("the project looks fine: %+v", summaries)
	}
	c.expect(201, "200 201")

	if err := c.up("503"); !strings.Contains(fmt.Sprint(err), "with the status 503") {
		c.t.Errorf("a version that is never available has ended with %v", err)
	}
}

func (c *checkedShop) testLoadForcesNoRollback() {
	var visiting sync.WaitGroup
	defer visiting.Wait()
	visiting.Go(func() {
		time.Sleep(time.Second) // after the first check
		for range 200 {
			visiting.Go(func() { c.Get("web-shop", "/report") })
			time.Sleep(100 * time.Millisecond)
		}
	})

	check(c.t, c.up("201"))
	c.expect(201, "200 201")
}

func (c *checkedShop) testCancelledCheckUndoes() {
	var deploying sync.WaitGroup
	deploying.Go(func() { _ = c.up("502") })
	time.Sleep(time.Minute)
	check(c.t, c.CancelRelease(c.t.Context(), must(c.Releases(c.t.Context()))(c.t)[0].ID))
	deploying.Wait()
	c.expect(200, "200 502")
}

// failPruning deploys the file with a broken page, and removes the services that it no longer has.
func (c *checkedShop) failPruning() {
	files := must(source.Load(c.t.Context(), source.Source{Dir: c.dir, Host: "laptop", Env: map[string]string{"V": "500"}}))(c.t)
	e := &apply.Env{Brain: c.Client, Progress: apply.Silent{}, Force: true}
	if _, err := execute.New(e).Run(c.t.Context(), must(prepare.Files(c.t.Context(), e, files, plan.Options{Prune: true}))(c.t)); err == nil {
		c.t.Fatal("it has succeeded")
	}
}

func (c *checkedShop) testRemovedServiceComesBack() {
	write := func(text string) { check(c.t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(text), 0o600)) }
	write(checkedShopFile + "  api: {image: cluster/shop/web, command: [serve], volumes: ['data:/data']}\nvolumes: {data: {}}\n")
	check(c.t, c.up("200"))

	write(strings.ReplaceAll(checkedShopFile, "migrate:", "renamed:"))
	c.failPruning()
	c.Wait("the removed service runs again", func() bool {
		return slices.ContainsFunc(c.Status("api.shop").Instances, app.Instance.Accepting)
	})
	c.expect(200, "200 200 500")
	c.stopAndStart()
	c.expect(200, "200 200 500 200")
}

func (c *checkedShop) testRenamedWriterGoesBack() {
	write := func(text, writer string) {
		text += "  " + writer + ": {image: cluster/shop/web, command: [serve], volumes: ['data:/data']}\nvolumes: {data: {}}\n"
		check(c.t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(text), 0o600))
	}
	write(checkedShopFile, "worker")
	check(c.t, c.up("200"))

	write(strings.ReplaceAll(checkedShopFile, "migrate:", "renamed:"), "worker2")
	c.failPruning()
	if got := strings.Join(appNames(c.t, c.Cluster), " "); got != "migrate.shop web.shop worker.shop" {
		c.t.Errorf("got the apps %s", got)
	}

	c.Wait("the former service runs again", func() bool {
		return slices.ContainsFunc(c.Status("worker.shop").Instances, app.Instance.Accepting)
	})
	c.stopAndStart()
	c.expect(200, "200 200 500 200")
}

func (c *checkedShop) testBrokenEditGoesBack() {
	a := c.Status("web.shop").App
	a.Env = map[string]string{"V": "500"}
	must(c.UpdateApp(c.t.Context(), a, app.RolloutOptions{}, false))(c.t)
	c.expect(200, "200")
}

func (c *checkedShop) testRemovalEndsAlerts() {
	ctx := c.t.Context()
	var deploying sync.WaitGroup
	deploying.Go(func() { _ = c.up("201") })
	time.Sleep(2 * time.Second)
	c.Brain.PowerOff()
	c.Brain.Start()
	deploying.Wait()

	isAboutDeploy := func(a app.Alert) bool { return a.Rule == app.AlertDeploy }
	hasAlert := func() bool { return slices.ContainsFunc(must(c.Alerts(ctx))(c.t), isAboutDeploy) }
	c.Wait("the interrupted release has an alert", hasAlert)
	for name, purpose := range map[string]app.ForkPurpose{"shop-mine": app.ForkManual, "shop-trial": app.ForkRehearsal} {
		must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: name, Purpose: purpose}))(c.t)
		must(c.AwaitFork(ctx, name, ignoreStep))(c.t)
	}

	check(c.t, c.RemoveProject(ctx, "shop", api.ProjectRemoval{}))
	time.Sleep(time.Minute)
	if _, err := c.Fork(ctx, "shop-trial"); !errors.Is(err, app.ErrNotFound) || hasAlert() {
		c.t.Errorf("the rehearsal (%v) or the alert is left", err)
	}
	must(c.Fork(ctx, "shop-mine"))(c.t)
}
