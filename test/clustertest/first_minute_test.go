package clustertest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
)

func TestReleaseThatKeepsCrashingIsRolledBack(t *testing.T) {
	const file = `services:
  web: {image: cluster/test, command: [%s], expose: [8080], x-lattice: {no_implied_checks: %t}}
  worker: {image: cluster/test, environment: [VERSION=%[1]s]}`

	for name, tt := range map[string]struct {
		worksFor, outage time.Duration
		off, stays       bool
	}{
		"after the command":        {},
		"while the brain was down": {outage: 70 * time.Second},
		"after its first minute":   {worksFor: 70 * time.Second, outage: time.Second, stays: true},
		"turned off":               {off: true, stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) {
				s := newShop(t)
				s.must(s.up(fmt.Sprintf(file, "serve", false)))

				began := time.Now()
				s.Program("flaky", func(p *clustertest.Process) int {
					lifetime := max(time.Until(began.Add(tt.worksFor)), 0) + 11*time.Second
					defer time.AfterFunc(lifetime, p.Crash).Stop()
					return fakehost.Serve(p)
				})
				s.must(s.up(fmt.Sprintf(file, "flaky", tt.off)))
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("the deploy took %v", took)
				}

				time.Sleep(tt.worksFor)
				if tt.outage > 0 {
					s.Brain.Stop()
					time.Sleep(tt.outage)
					s.Brain.Start()
				}
				time.Sleep(70 * time.Second)

				for _, name := range []string{"web.shop", "worker.shop"} {
					if now := s.Status(name); (now.App.Revision == 2) != tt.stays {
						t.Errorf("%s is at revision %d", name, now.App.Revision)
					}
				}

				alerts := must(s.Alerts(t.Context()))(t)
				isRaised := slices.ContainsFunc(alerts, func(a app.Alert) bool {
					return a.Rule == app.AlertDeploy && strings.Contains(a.Cause, "web.shop began to crash")
				})
				if isRaised == tt.stays {
					t.Errorf("got the alerts %+v", alerts)
				}
			})
		})
	}
}

func TestReleaseWaitsForAWorkerThatHasCrashed(t *testing.T) {
	// The web service takes so long to listen that the worker has crashed before the release could end.
	const file = `services:
  web: {image: cluster/test, command: [%s], expose: [8080]}
  worker: {image: cluster/test, command: [%s]}`

	for name, recovers := range map[string]bool{"it recovers": true, "it keeps crashing": false} {
		t.Run(name, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) {
				s := newShop(t)
				s.must(s.up(fmt.Sprintf(file, "serve", "serve")))

				began := time.Now()
				s.Program("slow", func(p *clustertest.Process) int {
					time.Sleep(20 * time.Second)
					return fakehost.Serve(p)
				})
				s.Program("flaky", func(p *clustertest.Process) int {
					if untilCrash := time.Until(began.Add(17 * time.Second)); !recovers || untilCrash > 0 {
						defer time.AfterFunc(max(untilCrash, 3*time.Second), p.Crash).Stop()
					}
					return fakehost.Serve(p)
				})

				err := s.up(fmt.Sprintf(file, "slow", "flaky"))
				if hasFailed := err != nil && strings.Contains(err.Error(), "worker.shop"); hasFailed == recovers {
					t.Errorf("the deploy ended with %v", err)
				}
				if worker := s.Status("worker.shop").App; slices.Contains(worker.Args, "flaky") != recovers {
					t.Errorf("the worker runs %v", worker.Args)
				}
			})
		})
	}
}

func TestLostDatabaseDoesNotRevokeARelease(t *testing.T) {
	const file = `volumes: {data: {}}
services:
  db: {image: cluster/test, volumes: ["data:/data"]}
  web: {image: cluster/test, command: [%s], depends_on: [db]}`

	clustertest.Virtual(t, func(t *testing.T) {
		c := clustertest.New(t)
		lost := c.AddCell("a")
		s := shop{c, t, &apply.Env{Brain: c.Client, Progress: apply.Silent{}}, source.Source{Dir: t.TempDir(), Host: "laptop"}}
		s.must(s.up(fmt.Sprintf(file, "serve")))

		s.AddCell("b")
		moved := s.Status("web.shop").App
		moved.PlacementRules.Cell = "b"
		moved = must(s.UpdateApp(t.Context(), moved, app.RolloutOptions{}, false))(t)
		time.Sleep(time.Minute)

		outage := time.Now().Add(20 * time.Second)
		s.Program("client", func(p *clustertest.Process) int {
			defer time.AfterFunc(max(time.Until(outage), time.Second), p.Crash).Stop()
			return fakehost.Serve(p)
		})
		s.must(s.up(fmt.Sprintf(file, "client")))

		time.Sleep(time.Until(outage))
		lost.PowerOff()
		time.Sleep(time.Minute)
		if web := s.Status("web.shop").App; web.Revision == moved.Revision {
			t.Errorf("web is at revision %d, and the database has %+v", web.Revision, s.Status("db.shop").Instances)
		}
	})
}
