package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A busyShop deploys versions of the project shop, each with a migration that takes two minutes.
type busyShop struct {
	*clustertest.Cluster
	t   *testing.T
	dir string

	mu     sync.Mutex
	steps  []string // of the migrations
	output []string // of the operations
}

const busyShopFile = `name: shop
services:
  migrate: {image: cluster/shop/web, command: [migrate], environment: [V], volumes: ["data:/data"]}
  web:
    image: cluster/shop/web
    command: [serve]
    expose: [8080]
    environment: [V]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: {}}
`

//test:race
func TestOperationsMeet(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, test := range map[string]func(*busyShop){
		"second up":          (*busyShop).testSecondUpWaits,
		"stop":               (*busyShop).testStopCancelsADeploy,
		"rollback":           (*busyShop).testRollbackIsRefused,
		"fork":               (*busyShop).testForkWaitsForTheMigration,
		"closed terminal":    (*busyShop).testLostClientDoesNotCancel,
		"Ctrl-C":             (*busyShop).testInterruptCancels,
		"new leader":         (*busyShop).testClaimOutlastsItsLeader,
		"cancelled build":    (*busyShop).testCancelledReservationChangesNothing,
		"lost in conversion": (*busyShop).testAbandonedConversionStartsItsApps,
		"cancelled up":       (*busyShop).testCancellationReachesTheClient,
		"fork between":       (*busyShop).testForkKeepsItsPlace,
		"down":               (*busyShop).testDownCancelsADeploy,
		"edit":               (*busyShop).testEditWaitsForADeploy,
		"stale edit":         (*busyShop).testUnreservedEditIsRefused,
		"other project":      (*busyShop).testOperationsStayInTheirProjects,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newBusyShop(t)) })
	}
}

func newBusyShop(t *testing.T) *busyShop {
	c := &busyShop{Cluster: clustertest.NewWithCell(t), t: t, dir: t.TempDir()}
	c.Program("migrate", func(p *clustertest.Process) int {
		c.note(&c.steps, "begin-"+p.Getenv("V"))
		if p.Getenv("V") != "1" && !p.Sleep(2*time.Minute) {
			return 1
		}
		c.note(&c.steps, "end-"+p.Getenv("V"))
		return 0
	})

	check(t, c.PushImage("cluster/shop/web", c.Ready.Token))
	check(t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(busyShopFile), 0o600))
	check(t, <-c.up(1))
	return c
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *busyShop) note(list *[]string, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*list = append(*list, text)
}

func (c *busyShop) joined(list *[]string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(*list, " ")
}

func (c *busyShop) context() context.Context {
	return client.WithOutput(c.t.Context(), func(line string) { c.note(&c.output, line) })
}

func (c *busyShop) engine() *apply.Env {
	return &apply.Env{Brain: c.Client, Progress: notingProgress{c: c}, Force: true}
}

func (c *busyShop) load(version int) *source.Files {
	src := source.Source{Dir: c.dir, Host: "laptop", Env: map[string]string{"V": fmt.Sprint(version)}}
	return must(source.Load(c.t.Context(), src))(c.t)
}

// inBackground calls work, and returns its result when that has had time to begin.
func inBackground(work func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- work() }()
	time.Sleep(15 * time.Second)
	return result
}

// up does what 'ltc compose up -d' does.
func (c *busyShop) up(version int) <-chan error { return c.upIn(c.context(), version) }

func (c *busyShop) upIn(ctx context.Context, version int) <-chan error {
	files := c.load(version)
	return inBackground(func() error { return reserveAndUp(ctx, c.engine(), files) })
}

// reserveAndUp deploys files as 'ltc compose up -d' does once it has loaded them.
func reserveAndUp(ctx context.Context, e *apply.Env, files *source.Files) error {
	end, err := prepare.Reserve(ctx, e, files)
	if err != nil {
		return err
	}
	defer end()

	d, err := prepare.Files(ctx, e, files, plan.Options{})
	if err != nil {
		return err
	}
	return execute.New(e).Up(ctx, d)
}

// newest returns the newest operation of a kind, which must be in a state.
func (c *busyShop) newest(kind app.OperationKind, state app.OperationState) app.Operation {
	c.t.Helper()
	all := must(c.Operations(c.t.Context()))(c.t)
	i := slices.IndexFunc(all, func(o app.Operation) bool { return o.Kind == kind })
	if i < 0 || all[i].State != state {
		c.t.Fatalf("want a %s that is %s, got %+v", kind, state, all)
	}
	return all[i]
}

func (c *busyShop) expectVersion(project string, want int) {
	c.t.Helper()
	if got := c.Status("web." + project).App.Env["V"]; got != fmt.Sprint(want) {
		c.t.Errorf("web of %s has version %s, want %d", project, got, want)
	}
}

func (c *busyShop) expectOutput(want string) {
	c.t.Helper()
	if got := c.joined(&c.output); !strings.Contains(got, want) {
		c.t.Errorf("the output lacks %q: %s", want, got)
	}
}

func (c *busyShop) testSecondUpWaits() {
	first := c.up(2)
	running := c.newest(app.OperationDeploy, app.OperationRunning)
	second := c.up(3)
	if got := c.newest(app.OperationDeploy, app.OperationWaiting); got.WaitsFor != running.ID {
		c.t.Errorf("the second waits for %q, want %s", got.WaitsFor, running.ID)
	}
	third := c.up(4)

	check(c.t, errors.Join(<-first, <-second, <-third))
	if got := c.joined(&c.steps); got != "begin-1 end-1 begin-2 end-2 begin-3 end-3 begin-4 end-4" {
		c.t.Errorf("the migrations ran as %s", got)
	}
	c.expectVersion("shop", 4)
	c.expectOutput("'ltc operation cancel " + running.ID + "'")
}

func (c *busyShop) testStopCancelsADeploy() {
	running := c.up(2)
	queued := c.up(3)
	check(c.t, c.StopProject(c.context(), "shop"))

	if err := <-queued; err == nil || !strings.Contains(err.Error(), "cancelled by admin") {
		c.t.Errorf("the queued deploy ends with %v", err)
	}
	if <-running == nil {
		c.t.Error("the running deploy has succeeded")
	}
	c.newest(app.OperationDeploy, app.OperationCancelled)
	c.expectOutput("Cancelling admin's deploy of shop")
	c.expectVersion("shop", 1)
	if !c.Status("web.shop").App.Stopped {
		c.t.Error("the deploy has brought web back")
	}
}

func (c *busyShop) testDownCancelsADeploy() {
	running := c.up(2)
	check(c.t, control.Down(c.context(), c.engine(), source.ComposeProject{Name: "shop"}, control.DownOptions{Orphans: true}))

	if <-running == nil {
		c.t.Error("the deploy has succeeded")
	}
	c.expectOutput("Cancelling admin's deploy of shop")
	time.Sleep(5 * time.Minute)
	if left := must(c.Apps(c.t.Context()))(c.t); len(left) > 0 {
		c.t.Errorf("%s is left", left[0].App.Name)
	}
}

func (c *busyShop) testEditWaitsForADeploy() {
	running := c.up(2)
	id := c.newest(app.OperationDeploy, app.OperationRunning).ID
	edit := inBackground(func() error { return setEnv(c.context(), c.Client, "web.shop", "COLOUR", "red") })
	c.newest(app.OperationEdit, app.OperationWaiting)
	c.expectOutput("'ltc operation cancel " + id + "'")

	check(c.t, errors.Join(<-running, <-edit))
	c.expectVersion("shop", 2)
	if got := c.Status("web.shop").App.Env["COLOUR"]; got != "red" {
		c.t.Errorf("the colour is %q", got)
	}
}

func (c *busyShop) testUnreservedEditIsRefused() {
	ctx := c.t.Context()
	running := c.up(2)
	web := c.Status("web.shop").App
	web.Env = map[string]string{"COLOUR": "red"}
	_, err := c.UpdateApp(ctx, web, app.RolloutOptions{}, false)
	if !errors.Is(err, app.ErrConflict) || !strings.Contains(err.Error(), "ltc operation cancel") {
		c.t.Errorf("got %v, want a conflict with advice", err)
	}

	must(c.Scale(ctx, "web.shop", 2))(c.t)
	must(c.Restart(ctx, "web.shop", 0))(c.t)
	c.newest(app.OperationDeploy, app.OperationRunning)
	check(c.t, <-running)
}

func (c *busyShop) testRollbackIsRefused() {
	check(c.t, <-c.up(2))
	running := c.up(3)
	_, err := c.RollBackProject(c.t.Context(), app.ProjectRollback{Project: "shop"})
	if !errors.Is(err, app.ErrConflict) || !strings.Contains(err.Error(), "ltc operation cancel") {
		c.t.Errorf("got %v, want a conflict with advice", err)
	}
	if _, remedies := app.SplitRemedies(err); len(remedies) != 2 || !errors.Is(err, app.ErrOperationUnderWay) {
		c.t.Errorf("%v lacks its cause, or has the remedies %v", err, remedies)
	}
	check(c.t, <-running)
}

func (c *busyShop) testForkWaitsForTheMigration() {
	running := c.up(2)
	must(c.CreateFork(c.t.Context(), "shop", app.ForkRequest{Name: "staging"}))(c.t)
	time.Sleep(15 * time.Second)
	c.newest(app.OperationFork, app.OperationWaiting)

	check(c.t, <-running)
	if f := must(c.AwaitFork(c.t.Context(), "staging", ignoreStep))(c.t); f.State != app.ForkReady {
		c.t.Fatalf("the fork is %s: %s", f.State, f.Error)
	}
	c.expectVersion("staging", 2)
}

// withoutDetach sends requests as a program does that doesn't know api.DetachHeader.
type withoutDetach struct{ http.RoundTripper }

func (t withoutDetach) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Del(api.DetachHeader)
	return t.RoundTripper.RoundTrip(r)
}

func (c *busyShop) testLostClientDoesNotCancel() {
	check(c.t, c.StopProject(c.t.Context(), "shop"))
	end := must(prepare.Reserve(c.t.Context(), c.engine(), c.load(2)))(c.t)

	curl := must(client.New(client.Config{URL: c.URL(), Token: c.Token(), Transport: withoutDetach{c.Transport()}}))(c.t)
	ctx, leave := context.WithCancelCause(c.context())
	start := inBackground(func() error { return curl.StartProject(ctx, "shop") })
	leave(client.ErrDetached)
	<-start
	id := c.newest(app.OperationStart, app.OperationWaiting).ID

	end()
	o := must(c.FollowOperation(c.t.Context(), id, func(app.Operation) {}))(c.t)
	if o.State != app.OperationSucceeded || c.Status("web.shop").App.Stopped {
		c.t.Errorf("the start has ended as %s: %s", o.State, o.Error)
	}
}

func (c *busyShop) testInterruptCancels() {
	check(c.t, c.StopProject(c.t.Context(), "shop"))
	end := must(prepare.Reserve(c.t.Context(), c.engine(), c.load(2)))(c.t)

	ctx, interrupt := context.WithCancel(c.context())
	start := inBackground(func() error { return c.StartProject(ctx, "shop") })
	interrupt()
	if err := <-start; !errors.Is(err, context.Canceled) {
		c.t.Errorf("got %v", err)
	}
	c.newest(app.OperationStart, app.OperationCancelled)
	c.expectOutput("cancelled by admin")

	end()
	time.Sleep(time.Minute)
	if !c.Status("web.shop").App.Stopped {
		c.t.Error("the project was started all the same")
	}
}

func (c *busyShop) testClaimOutlastsItsLeader() {
	first := c.up(2)
	start := inBackground(func() error { return c.StartProject(c.context(), "shop") })
	queued := c.up(3)
	c.Brain.Stop()
	c.Brain.Start()

	if err := <-start; err == nil || !strings.Contains(err.Error(), "ltc operation show") {
		c.t.Errorf("the start ends with %v", err)
	}
	if err := <-first; err == nil || !strings.Contains(err.Error(), "interrupted") {
		c.t.Errorf("the deploy ends with %v", err)
	}
	check(c.t, <-queued)
	c.expectVersion("shop", 3)
	c.newest(app.OperationStart, app.OperationInterrupted)
	if got := c.joined(&c.steps); got != "begin-1 end-1 begin-2 end-2 begin-3 end-3" {
		c.t.Errorf("the migrations ran as %s", got)
	}
}

func (c *busyShop) testCancelledReservationChangesNothing() {
	ctx := c.t.Context()
	files := c.load(2)
	defer must(prepare.Reserve(ctx, c.engine(), files))(c.t)()
	d := must(prepare.Files(ctx, c.engine(), files, plan.Options{}))(c.t)

	check(c.t, c.CancelOperation(ctx, c.newest(app.OperationDeploy, app.OperationRunning).ID))
	time.Sleep(time.Second)
	if err := execute.New(c.engine()).Up(ctx, d); err == nil || !strings.Contains(err.Error(), "cancelled") {
		c.t.Errorf("got %v", err)
	}
	c.expectVersion("shop", 1)
}

func (c *busyShop) testAbandonedConversionStartsItsApps() {
	ctx := c.t.Context()
	c.Create("resting.shop", 1, app.Spec{})
	must(c.SetStopped(ctx, "resting.shop", true))(c.t)

	apps := []string{"migrate.shop", "resting.shop", "web.shop"}
	must(c.BeginRelease(ctx, app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: "key", Changed: apps, Converting: apps}))(c.t)
	for _, name := range apps {
		must(c.SetStopped(ctx, name, true))(c.t)
	}
	c.Brain.Stop()
	c.Brain.Start()

	time.Sleep(2 * app.ReleaseLease)
	c.Wait("web runs again", func() bool { return c.Status("web.shop").RunningCount() == 1 })
	if got := c.joined(&c.steps); got != "begin-1 end-1" {
		c.t.Errorf("the migrations ran as %s", got)
	}
	if !c.Status("resting.shop").App.Stopped {
		c.t.Error("an app that had been stopped before was started")
	}
}

func (c *busyShop) testOperationsStayInTheirProjects() {
	ctx := c.t.Context()
	running := c.up(2)
	id := c.newest(app.OperationDeploy, app.OperationRunning).ID

	stranger := addUser(c.t, c.Cluster, "editor", "blog")
	if all := must(stranger.Operations(ctx))(c.t); len(all) > 0 {
		c.t.Errorf("a stranger sees %+v", all)
	}
	for what, err := range map[string]error{"read": onlyError(stranger.Operation(ctx, id)), "cancel": stranger.CancelOperation(ctx, id)} {
		if !errors.Is(err, app.ErrNotFound) {
			c.t.Errorf("a stranger can %s it: %v", what, err)
		}
	}
	if err := stranger.ReserveRelease(ctx, app.ReleaseReservation{Project: "shop", Key: "key"}, nil); !errors.Is(err, app.ErrForbidden) {
		c.t.Errorf("a stranger can reserve the project: %v", err)
	}

	viewer := addUser(c.t, c.Cluster, "viewer", "shop")
	must(viewer.Operation(ctx, id))(c.t)
	if err := viewer.CancelOperation(ctx, id); !errors.Is(err, app.ErrForbidden) {
		c.t.Errorf("a viewer can cancel it: %v", err)
	}
	check(c.t, <-running)
}

func (c *busyShop) testCancellationReachesTheClient() {
	running := c.up(2)
	id := c.newest(app.OperationDeploy, app.OperationRunning).ID
	check(c.t, c.CancelOperation(c.t.Context(), id))

	began := time.Now()
	if err := <-running; err == nil || time.Since(began) > app.ReleaseLease {
		c.t.Errorf("after %v, the command ends with %v", time.Since(began), err)
	}
	must(c.FollowRelease(c.t.Context(), id, func(text string) { c.note(&c.output, text) }))(c.t)
	c.expectOutput("migrate.shop is still running")
}

func (c *busyShop) testForkKeepsItsPlace() {
	first := c.up(2)
	must(c.CreateFork(c.t.Context(), "shop", app.ForkRequest{Name: "staging"}))(c.t)
	time.Sleep(time.Second)
	second := c.up(3)

	check(c.t, errors.Join(<-first, <-second))
	f := must(c.AwaitFork(c.t.Context(), "staging", ignoreStep))(c.t)
	if f.State != app.ForkReady || time.Since(f.DataAt) < 2*time.Minute {
		c.t.Errorf("the fork is %s, with data from %v, which must be from before the last migration", f.State, f.DataAt)
	}
	c.expectVersion("staging", 2)
}
