package clustertest_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// listenAt serves on the port in its first argument, after the time in its second, and answers with the status in its third. It keeps
// printing lines, so it always seems to be at work.
func listenAt(p *clustertest.Process) int {
	port, _ := strconv.Atoi(p.Args[1])
	delay, _ := time.ParseDuration(p.Args[2])
	status, _ := strconv.Atoi(p.Args[3])
	if !p.Sleep(delay) {
		return 0
	}

	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/report" {
			p.Sleep(20 * time.Second)
		}
		w.WriteHeader(status)
	})}
	defer srv.Close()

	if !slices.ContainsFunc(p.Attachment.Ports, func(m app.PortMapping) bool { return m.Container == port }) {
		p.Bind(port)
	} else if p.Serve(srv, port) != nil {
		return 1
	}
	for p.Sleep(time.Second) {
		p.Println("still here")
	}
	return 0
}

// A routedShop is a Compose project whose route web-shop has to answer.
type routedShop struct {
	*clustertest.Cluster
	t      *testing.T
	dir    string
	output *transcript
}

func newRoutedShop(t *testing.T, services string) *routedShop {
	c := &routedShop{Cluster: clustertest.NewWithCell(t), t: t, dir: t.TempDir()}
	c.Program("listen", listenAt)
	check(t, c.up(t.Context(), services))
	c.Wait("the site answers", c.answers)
	time.Sleep(10 * time.Second)
	return c
}

func (c *routedShop) up(ctx context.Context, services string) error {
	file := "name: shop\nvolumes: {data: {}}\nservices: {" + services + "}"
	check(c.t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(file), 0o600))
	files := must(source.Load(ctx, source.Source{Dir: c.dir, Host: "laptop"}))(c.t)

	c.output = &transcript{}
	return reserveAndUp(ctx, &apply.Env{Brain: c.Client, Progress: c.output, Force: true}, files)
}

func (c *routedShop) answers() bool {
	status, _ := c.Get("web-shop", "/")
	return status == http.StatusOK
}

// visit requires an answer to one request after the other, until stop is called.
func (c *routedShop) visit() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var visiting sync.WaitGroup
	visiting.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
			if !c.answers() {
				c.t.Error("a request has failed during the release")
				return
			}
		}
	})
	return func() {
		cancel()
		visiting.Wait()
	}
}

func (c *routedShop) expectFailure(err error, want string) {
	c.t.Helper()
	if (err != nil) != (want != "") || (err != nil && !strings.Contains(apply.FailureText(err), want)) {
		c.t.Fatalf("got %v, want the failure %q after:\n%s", err, want, c.output.text)
	}
}

func (c *routedShop) expectOutput(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if !strings.Contains(c.output.text, text) {
			c.t.Errorf("%q is missing in:\n%s", text, c.output.text)
		}
	}
}

// webAt returns the service web, whose route leads to a port.
func webAt(port int, command, more string) string {
	return fmt.Sprintf("web: {image: cluster/test, command: 'listen %s', expose: [%d], x-lattice: {routes: ['web-shop:%[2]d']}, %s}",
		command, port, more)
}

func TestReleaseWaitsForItsRoutes(t *testing.T) {
	const (
		volume  = "volumes: ['data:/data']"
		healthy = "healthcheck: {test: [CMD, exit, '0']}"
		closed  = "nothing listens on port 3000"
	)
	for name, tt := range map[string]struct {
		command, more string
		failure       string
	}{
		"wrong port":                     {command: "8080 0s 200", failure: closed},
		"wrong port with a volume":       {command: "8080 0s 200", more: volume, failure: closed},
		"wrong port with a health check": {command: "8080 0s 200", more: healthy, failure: closed},
		"wrong port with both":           {command: "8080 0s 200", more: volume + ", " + healthy, failure: closed},
		"right port":                     {command: "3000 0s 200"},
		"slow start":                     {command: "3000 45s 200"},
		"slow start with a health check": {command: "3000 45s 200", more: healthy},
	} {
		runVirtual(t, name, func(t *testing.T) {
			c := newRoutedShop(t, webAt(8080, "8080 0s 200", tt.more))
			if !strings.Contains(tt.more, volume) {
				defer c.visit()()
			}

			began := time.Now()
			c.expectFailure(c.up(t.Context(), webAt(3000, tt.command, tt.more)), tt.failure)
			if took := time.Since(began); took > 2*app.DefaultStartTimeout {
				t.Errorf("the release has taken %v", took)
			}
			if tt.failure != "" {
				c.Wait("the old version answers", c.answers)
			} else if !c.answers() {
				t.Error("the release has ended before its route answers")
			}
		})
	}
}

func TestWrongPortKeepsAProtectedAppServing(t *testing.T) {
	const format = "web: {image: cluster/test, command: 'listen 8080 0s 200', " +
		"x-lattice: {routes: ['web-shop:%d', 'web-shop-%[1]d:%[1]d'], route_options: {allow: [0.0.0.0/0]}}}"
	clustertest.Virtual(t, func(t *testing.T) {
		c := newRoutedShop(t, fmt.Sprintf(format, 8080))
		defer c.visit()()
		c.expectFailure(c.up(t.Context(), fmt.Sprintf(format, 3000)), "nothing listens on port 3000")
	})
}

func TestWrongPortLeavesNoRouteBehind(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := clustertest.NewWithCell(t)
		c.Program("listen", listenAt)
		c.Create("web", 1, app.Spec{Image: clustertest.Image, Command: strings.Fields("listen 8080 0s 200"), Ports: []int{8080}})
		settledHosts := func() (all []string) {
			time.Sleep(30 * time.Second)
			for _, r := range must(c.Routes(t.Context()))(t) {
				all = append(all, r.Host)
			}
			return all
		}
		before := settledHosts()

		spec := c.Status("web").App.Spec
		spec.Ports = []int{9090}
		setSpec(t, c, "web", spec)
		awaitRolloutEnd(t, c, func() {})
		if after := settledHosts(); !slices.Equal(after, before) {
			t.Errorf("got the hosts %q, want %q", after, before)
		}
		if status, _ := c.Get("web-9090", "/"); status != http.StatusNotFound {
			t.Errorf("the host of the wrong port answers with %d", status)
		}
	})
}

func TestWrongPortOfAnAppWithDataGetsNoMoreTime(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := clustertest.NewWithCell(t)
		c.Program("listen", listenAt)
		spec := app.Spec{Image: clustertest.Image, Command: strings.Fields("listen 8080 0s 200"), Ports: []int{8080}}
		spec.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
		c.Create("web", 1, spec)
		time.Sleep(10 * time.Second)

		spec = c.Status("web").App.Spec
		spec.Ports = []int{3000}
		setSpec(t, c, "web", spec)
		if r := awaitRolloutEnd(t, c, func() {}); r.State != app.RolloutFailed {
			t.Errorf("the rollout is %s", r.State)
		}
	})
}

func TestRouteAloneCannotBreakASite(t *testing.T) {
	web := func(port int) string {
		const format = "web: {image: cluster/test, command: 'listen 8080 0s 200', expose: [8080, 3000], x-lattice: {routes: ['web-shop:%d']}}"
		return fmt.Sprintf(format, port)
	}

	runVirtual(t, "up", func(t *testing.T) {
		c := newRoutedShop(t, web(8080))
		c.expectFailure(c.up(t.Context(), web(3000)), "nothing listens on port 3000")
		c.expectOutput("Waiting until all routes")
		c.Wait("the site answers again", c.answers)
	})

	for name, ports := range map[string][]int{"update": {8080, 3000}, "update with a new version": {3000}} {
		runVirtual(t, name, func(t *testing.T) {
			c := newRoutedShop(t, web(8080))
			a := c.Status("web.shop").App
			a.Ports = ports
			a.Routes[0].Port = 3000
			must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)

			d := must(c.FollowRelease(t.Context(), must(c.Releases(t.Context()))(t)[0].ID, func(string) {}))(t)
			if port := c.Status("web.shop").App.Routes[0].Port; d.State != app.ReleaseFailed || port != 8080 {
				t.Errorf("the release has ended as %s, with the port %d", d.State, port)
			}
			c.Wait("the site answers again", c.answers)
		})
	}
}

func TestSleepingAndBusyAppsAreChecked(t *testing.T) {
	for _, mode := range []string{"freeze", "stop"} {
		runVirtual(t, mode, func(t *testing.T) {
			const format = "web: {image: cluster/test, command: 'listen 8080 3s %d', expose: [8080], " +
				"x-lattice: {routes: [web-shop], sleep_after: 1m, sleep_mode: %s}}"
			c := newRoutedShop(t, fmt.Sprintf(format, 200, mode))
			time.Sleep(3 * time.Minute)
			if !c.Status("web.shop").Instances[0].Asleep() {
				t.Fatal("it's awake")
			}

			c.expectFailure(c.up(t.Context(), fmt.Sprintf(format, 500, mode)), "with the status 500")
			c.Wait("the old version answers", c.answers)
		})
	}

	runVirtual(t, "busy", func(t *testing.T) {
		c := newRoutedShop(t, webAt(8080, "8080 0s 200", ""))
		var visiting sync.WaitGroup
		defer visiting.Wait()
		for range 6 {
			visiting.Go(func() {
				for range 12 {
					c.Get("web-shop", "/report")
				}
			})
		}

		c.expectFailure(c.up(t.Context(), webAt(8080, "8080 0s 500", "")), "with the status 500")
	})
}

func TestUnfinishedReleaseNamesItsMigration(t *testing.T) {
	const stays = ", and what it has done to the data stays"
	withJob := func(job, web string) string {
		return "migrate: {image: cluster/test, command: '" + job + "'}, " +
			webAt(8080, web, "depends_on: {migrate: {condition: service_completed_successfully}}")
	}

	for name, tt := range map[string]struct {
		services       string
		interruptAfter time.Duration
		want           string
	}{
		"failed release":      {services: withJob("sleep 2", "8080 0s 500"), want: "migrate.shop had completed"},
		"failed migration":    {services: withJob("exit 1", "8080 1s 200"), want: "migrate.shop has run without completing"},
		"failed hook":         {services: webAt(8080, "8080 1s 200", "pre_start: [{command: [exit, '1']}]"), want: "hook of web has run"},
		"Ctrl-C in migration": {withJob("sleep 30", "8080 1s 200"), 10 * time.Second, "migrate.shop has begun to run"},
		"Ctrl-C in rollout":   {withJob("sleep 2", "8080 40s 200"), 20 * time.Second, "migrate.shop had completed"},
		"Ctrl-C in check":     {withJob("sleep 2", "8080 0s 502"), 40 * time.Second, "migrate.shop had completed"},
	} {
		runVirtual(t, name, func(t *testing.T) {
			c := newRoutedShop(t, withJob("sleep 1", "8080 0s 200"))
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			if tt.interruptAfter > 0 {
				time.AfterFunc(tt.interruptAfter, interrupt)
			}

			if c.up(ctx, tt.services) == nil {
				t.Fatal("it has succeeded")
			}
			c.expectOutput(tt.want+stays, "'ltc volume backups' lists them")
			c.Wait("the old version answers", c.answers)
		})
	}
}

func TestDeployThatLosesItsBrainNamesItsMigration(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	c.Program("listen", listenAt)
	check(t, c.PushImage("cluster/shop/web", c.Ready.Token))
	deploy := func(delay string) app.Release {
		const format = "services: {web: {image: IMAGE, command: 'listen 8080 %s 200', ports: [8080], " +
			"depends_on: {migrate: {condition: service_completed_successfully}}}, " +
			"migrate: {image: IMAGE, command: 'exit 0', environment: {VERSION: %[1]s}}}"
		return beginDeploy(t, c.Client, "compose.yaml", fmt.Sprintf(format, delay))
	}
	expectDeploy(t, c.Client, deploy("0s"), app.ReleaseSucceeded, "")

	d := deploy("10m")
	c.Wait("the rollout has begun", func() bool { return c.Status("web.shop").App.Revision == 2 })
	c.Brain.PowerOff()
	c.Brain.Start()

	output := expectDeploy(t, c.Client, d, app.ReleaseInterrupted, "'ltc release show "+d.ID+"' says whether a migration has run")
	if !strings.Contains(output, "warning: migrate.shop ") || !strings.Contains(output, "A migration isn't undone.") {
		t.Errorf("got no advice on the migration in:\n%s", output)
	}
}

func TestPrintedWayBackWorks(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	command := regexp.MustCompile(`'ltc rollback --project shop (\d+) --restore-data(?: --only (\S+))?'`)
	for name, hasPlainVolume := range map[string]bool{"all data": false, "a part of the data": true} {
		runVirtual(t, name, func(t *testing.T) {
			s := newMigratingShop(t)
			if hasPlainVolume {
				file := strings.Replace(migratingFile, "uploads: {}", "uploads: {x-lattice: {snapshots: false}}", 1)
				check(t, os.WriteFile(filepath.Join(s.dir, "compose.yaml"), []byte(file), 0o600))
			}
			check(t, s.up(map[string]string{"JOB": "old"}))
			if s.up(map[string]string{"WEB": "new", "JOB": "new", "JOB_FAILS": "1"}) == nil {
				t.Fatal("the release has succeeded")
			}

			output := expectDeploy(t, s.Client, must(s.Releases(t.Context()))(t)[0], app.ReleaseFailed, "migrate.shop has run")
			printed := command.FindStringSubmatch(output)
			if printed == nil || (printed[2] != "") != hasPlainVolume {
				t.Fatalf("got the command %q in:\n%s", printed, output)
			}

			rollback := app.ProjectRollback{Project: "shop", Release: must(strconv.Atoi(printed[1]))(t), RestoreData: true}
			rollback.Only = strings.FieldsFunc(printed[2], func(r rune) bool { return r == ',' })
			expectDeploy(t, s.Client, must(s.RollBackProject(t.Context(), rollback))(t), app.ReleaseSucceeded, "from before release 2")
			s.expectSchema("old")
		})
	}
}
