package scheduler_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// A quotaTest is a scheduler whose project default has a quota.
type quotaTest struct {
	*scheduler.Scheduler
	t     *testing.T
	cells *fakeMembers

	neverStop map[string]app.Instance    // if not nil, what step has reported, and goes on reporting; by ID
	stalls    func(wire.Assignment) bool // which instances never become healthy
}

// withQuota runs a test in a bubble, with one cell.
func withQuota(t *testing.T, q app.Quota, test func(quotaTest)) {
	synctest.Test(t, func(t *testing.T) {
		cells := newFakeMembers(aliveCell("a", 1<<20))
		s := quotaTest{start(t, storetest.Open(t), cells, time.Minute), t, cells, nil, func(wire.Assignment) bool { return false }}
		s.setQuota(q)
		s.settle()
		test(s)
	})
}

func (s quotaTest) setQuota(q app.Quota) {
	s.t.Helper()
	s.ok(s.ChangeProject(asAdmin(s.t), app.DefaultProject, func(p app.Project) app.Project { p.Quota = q; return p }))
}

func (s quotaTest) ok(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s quotaTest) refused(_ any, err error) {
	s.t.Helper()
	if !errors.Is(err, app.ErrQuota) {
		s.t.Fatalf("got %v, want a refusal because of the quota; the usage is %+v", err, s.Projects()[0].Usage)
	}
}

// step reports the assigned instances of cell a, and lets the scheduler react. Instances of the image "bad" keep crashing.
func (s quotaTest) step() []wire.Assignment {
	time.Sleep(2 * time.Second)
	w, err := s.DesiredState("a")
	s.ok(nil, err)

	r := wire.CellReport{Cell: "a"}
	for _, as := range w.Assignments {
		in := app.Instance{ID: as.ID, App: as.App.Name, Index: as.Index, Cell: "a", State: app.Running, MemoryMB: as.App.MemoryMB}
		if s.stalls(as) {
			in.State = app.Claimed
		}
		if as.App.Image == "bad" {
			in.State = app.Crashed
			in.Crashes = 3
		}
		if as.Task == nil {
			r.Instances = append(r.Instances, in)
		}
	}

	if s.neverStop != nil {
		for _, in := range r.Instances {
			s.neverStop[in.ID] = in
		}
		r.Instances = slices.Collect(maps.Values(s.neverStop))
	}

	s.ok(nil, s.Report(r))
	return w.Assignments
}

// settle lets rollouts end, and returns the assignments of cell a.
func (s quotaTest) settle() (all []wire.Assignment) {
	for range 40 {
		all = s.step()
	}
	return all
}

func (s quotaTest) app(name string) app.App {
	st, _ := s.Status(name)
	return st.App
}

func (s quotaTest) update(name string, how app.Strategy, change func(*app.App)) (app.App, error) {
	a := s.app(name)
	a.Name = name
	change(&a)
	return s.Update(asAdmin(s.t), a, app.RolloutOptions{Strategy: how})
}

func sized(name string, instances, memoryMB int, volumes ...string) app.App {
	a := webApp(instances)
	a.Name = name
	a.MemoryMB = memoryMB
	for _, v := range volumes {
		a.Volumes = append(a.Volumes, app.Volume{Source: v, Path: "/" + v})
	}
	return a
}

func sizedTask(name string, memoryMB int) app.Task {
	return app.Task{Name: name, App: sized(name, 1, memoryMB)}.WithDefaults()
}

func TestQuotaOnEveryPath(t *testing.T) {
	withQuota(t, app.Quota{MemoryMB: new(1024)}, func(s quotaTest) {
		ctx := asAdmin(s.t)
		s.ok(s.Create(ctx, sized("stopped", 1, 256)))
		s.ok(s.SetStopped(ctx, "stopped", true))
		s.ok(s.Create(ctx, sized("web", 2, 512)))
		s.settle()
		s.refused(s.Create(ctx, sized("more", 1, 16)))
		s.refused(s.DryRunCreate(ctx, sized("more", 1, 16)))
		s.refused(s.Scale(ctx, "web", 3))
		s.refused(s.DryRunScale(ctx, "web", 3))
		s.refused(s.SetStopped(ctx, "stopped", false))
		s.refused(s.update("web", app.Rolling, func(a *app.App) { a.MemoryMB = 513 }))
		s.refused(s.CreateTask(ctx, sizedTask("job", 16)))
		s.refused(s.CreateTask(ctx, app.BuildRequest{Build: app.Build{Image: "cluster/x"}}.Task().WithDefaults()))
		s.ok(s.Create(ctx, sized("web.other", 9, 512)))

		s.ok(s.CreateSchedule(ctx, app.Schedule{Name: "often", Cron: "* * * * *", Task: sizedTask("often", 0)}))
		s.ok(s.update("web", app.Rolling, func(a *app.App) { a.Image = "new" }))
		s.settle()
		sch, _ := s.Schedule("often")
		if r := s.app("web").Rollout; r.State != app.RolloutDone || len(s.Tasks()) > 0 || !strings.Contains(sch.History[0].Note, "quota") {
			s.t.Fatalf("at the quota: got the rollout %+v and the runs %+v, want one that is done, and skipped runs", r, sch.History)
		}
		s.ok(nil, s.RemoveSchedule(ctx, "often"))

		s.ok(s.update("web", app.Rolling, func(a *app.App) { a.MemoryMB = 256 }))
		s.refused(s.SetStopped(ctx, "stopped", false)) // the rollout may still fail
		s.settle()
		s.ok(s.SetStopped(ctx, "stopped", false))
		s.refused(s.Rollback(ctx, "web", 0))

		s.setQuota(app.Quota{MemoryMB: new(16)})
		s.ok(s.Restart(ctx, "web", -1))
		if n := len(s.settle()); n != 12 {
			s.t.Errorf("after lowering the quota: got %d instances, want all 12", n)
		}
		s.ok(s.Scale(ctx, "web", 1))
	})
}

func TestFailedRolloutStaysWithinTheQuota(t *testing.T) {
	withQuota(t, app.Quota{MemoryMB: new(1024)}, func(s quotaTest) {
		s.ok(s.Create(asAdmin(s.t), sized("web", 2, 512)))
		s.settle()
		split := func(image string) func(*app.App) {
			return func(a *app.App) {
				a.Instances = 8
				a.MemoryMB = 128
				a.Image = image
			}
		}

		s.refused(s.update("web", app.Canary, split("img")))
		for _, tt := range []struct {
			image string
			want  int
		}{{"bad", 2}, {"img", 8}} {
			s.ok(s.update("web", app.Rolling, split(tt.image)))
			if n := len(s.settle()); n != tt.want {
				s.t.Errorf("image %s: got %d instances, want %d", tt.image, n, tt.want)
			}
		}
	})
}

func TestStoppingInstancesCanOnlyDoubleTheQuota(t *testing.T) {
	for name, change := range map[string]func(quotaTest){
		"restart": func(s quotaTest) { s.ok(s.Restart(asAdmin(s.t), "web", -1)) },
		"remove": func(s quotaTest) {
			s.ok(nil, s.Remove(asAdmin(s.t), "web", false))
			s.ok(s.Create(asAdmin(s.t), sized("web", 2, 512)))
		},
	} {
		for _, q := range []app.Quota{{MemoryMB: new(1024)}, {Instances: new(2)}} {
			withQuota(t, q, func(s quotaTest) {
				s.neverStop = map[string]app.Instance{}
				s.ok(s.Create(asAdmin(s.t), sized("web", 2, 512)))
				for range 4 {
					s.settle()
					change(s)
				}

				s.settle()
				st, _ := s.Status("web")
				explained := slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return strings.Contains(in.Reason, "twice its quota") })
				if len(s.neverStop) != 4 || !explained {
					s.t.Errorf("%s: got %+v, want 4 containers, and a reason for those that wait", name, st.Instances)
				}

				s.neverStop = nil
				if all := s.settle(); len(all) != 2 || all[0].App.Revision != s.app("web").Revision {
					s.t.Errorf("%s: after the old instances have stopped, got %+v", name, all)
				}
			})
		}
	}
}

// The old instances of each rollout stay, and are joined by more instances with less memory each.
func TestStalledRolloutsCanOnlyDoubleTheQuota(t *testing.T) {
	withQuota(t, app.Quota{MemoryMB: new(1024)}, func(s quotaTest) {
		s.ok(s.Create(asAdmin(s.t), sized("web", 1, 1024)))
		s.settle()
		s.stalls = func(as wire.Assignment) bool { return as.Index < 1024/as.App.MemoryMB/2 } // replacements never become healthy

		for n := 2; n <= 64; n *= 2 {
			s.ok(s.update("web", app.Rolling, func(a *app.App) { a.Instances, a.MemoryMB = n, 1024/n }))
			memory := 0
			for _, as := range s.settle() {
				memory += as.App.MemoryMB
			}
			if memory > 2048 {
				s.t.Fatalf("with %d instances: got %d MiB on the cell", n, memory)
			}
		}
	})
}

func TestInstancesThatFitNowhereAreLimited(t *testing.T) {
	withQuota(t, app.Quota{}, func(s quotaTest) {
		for i := range 10 {
			s.ok(s.Create(asAdmin(s.t), sized(fmt.Sprint("app", i), 1000, 1<<21)))
		}
		if _, err := s.Create(asAdmin(s.t), sized("more", 0, 16)); !errors.Is(err, app.ErrInvalid) {
			s.t.Errorf("beyond the limit: got %v", err)
		}

		s.ok(s.Create(asAdmin(s.t), sized("more.other", 1, 16)))
		s.ok(s.Restart(asAdmin(s.t), "app0", -1))
		s.ok(s.SetStopped(asAdmin(s.t), "app0", true))
		s.ok(s.Create(asAdmin(s.t), sized("more", 999, 1<<21)))
	})
}

func TestBuildsOfAProjectWaitForTheirTurn(t *testing.T) {
	withQuota(t, app.Quota{}, func(s quotaTest) {
		build := func(project string) {
			b := app.BuildRequest{Build: app.Build{Image: "cluster/x"}, Project: project, DiskMB: 1}.Task().WithDefaults()
			b.Restricted = true
			s.ok(s.CreateTask(asAdmin(s.t), b))
		}

		running := func(want int) []wire.Assignment {
			time.Sleep(time.Second)
			w, _ := s.DesiredState("a")
			if len(w.Tasks) != want {
				s.t.Fatalf("got %d builds on the cell, want %d", len(w.Tasks), want)
			}
			return w.Tasks
		}

		for range app.MaxProjectBuilds + 2 {
			build("shop")
		}

		first := running(app.MaxProjectBuilds)[0]
		build("bank")
		running(app.MaxProjectBuilds + 1)
		s.ok(s.CancelTask(asAdmin(s.t), first.App.Name))
		running(app.MaxProjectBuilds + 1)
	})
}

func TestDefaultMemoryLimit(t *testing.T) {
	withQuota(t, app.Quota{}, func(s quotaTest) {
		ctx := asAdmin(s.t)
		for _, name := range []string{"kept", "scaled", "restarted", "started"} {
			s.ok(s.Create(ctx, sized(name, 1, 0)))
		}

		s.ok(s.SetStopped(ctx, "started", true))
		s.settle()
		s.setQuota(app.Quota{MemoryMB: new(4096)})
		s.ok(s.update("kept", app.Rolling, func(a *app.App) { a.NoRoutes = true }))
		s.ok(s.Scale(ctx, "scaled", 2))
		s.ok(s.Restart(ctx, "restarted", -1))
		s.ok(s.SetStopped(ctx, "started", false))
		s.ok(s.Create(ctx, sized("new", 1, 0)))
		s.ok(s.update("new", app.Rolling, func(a *app.App) { a.MemoryMB = 0 }))
		s.ok(s.CreateTask(ctx, sizedTask("job", 0)))
		s.ok(s.CreateSchedule(ctx, app.Schedule{Name: "often", Cron: "* * * * *", Task: sizedTask("often", 0)}))
		s.settle()
		s.ok(s.Rollback(ctx, "restarted", 1))

		for _, as := range s.settle() {
			if (as.App.MemoryMB == app.DefaultMemoryMB) == (as.App.Name == "kept") {
				s.t.Errorf("%s has a limit of %d MiB", as.App.Name, as.App.MemoryMB)
			}
		}

		if u := s.Projects()[0].Usage; u.Unlimited != 1 || u.MemoryMB != u.Instances*app.DefaultMemoryMB || s.app("new").Revision != 1 {
			s.t.Errorf("got the usage %+v, and revision %d after an update that changes nothing", u, s.app("new").Revision)
		}
	})
}

func TestGlobalAppsGrowUpToTheQuota(t *testing.T) {
	withQuota(t, app.Quota{Instances: new(2)}, func(s quotaTest) {
		global := func(name string) app.App {
			a := sized(name, 0, 16)
			a.Global = true
			return a
		}

		s.ok(s.Create(asAdmin(s.t), global("agent")))
		s.cells.Set(aliveCell("a", 512), aliveCell("b", 512), aliveCell("c", 512))
		s.settle()
		if n := s.app("agent").Instances; n != 2 {
			s.t.Errorf("got %d instances on three cells, want the 2 of the quota", n)
		}

		s.setQuota(app.Quota{Instances: new(5)})
		s.settle()
		s.refused(s.Create(asAdmin(s.t), global("second")))
		if n := s.app("agent").Instances; n != 3 {
			s.t.Errorf("after raising the quota: got %d instances, want 3", n)
		}
	})
}

func TestVolumeQuota(t *testing.T) {
	withQuota(t, app.Quota{Volumes: new(3)}, func(s quotaTest) {
		ctx := asAdmin(s.t)
		s.ok(s.Create(ctx, sized("db", 2, 16, "data")))
		s.refused(s.Create(ctx, sized("two", 2, 16, "data"))) // before the first ones exist
		s.settle()
		s.ok(nil, s.Remove(ctx, "db", false))
		image := sized("image", 2, 16)
		image.Digest = "sha256:1"
		image.ImageVolumes = []string{"/data"}
		s.refused(s.Create(ctx, image))
		foreign := sized("web.other", 1, 16)
		foreign.Volumes = []app.Volume{{Source: "a.default", Path: "/a", Shared: true}, {Source: "b.default", Path: "/b", Shared: true}}
		s.refused(s.Create(ctx, foreign))
		restored := func(name string, index int) app.StoredVolume {
			return app.StoredVolume{ID: app.NewGUID(), VolumeKey: app.VolumeKey{App: name, Name: "data", Index: index}, Cell: "a"}
		}
		release, err := s.Volumes().Reserve(restored("copy", 0))
		s.ok(nil, err)
		s.refused(s.Volumes().Reserve(restored("copy", 1)))
		s.ok(s.Volumes().Reserve(restored("db", 1))) // in place of one that exists
		release()
		s.ok(s.Create(ctx, sized("db", 3, 16, "data")))
	})
}

// The canary is of neither the old nor the new revision, and stays for as long as its replacement crashes.
func TestQuotaCountsInstancesOfAbandonedRevisions(t *testing.T) {
	withQuota(t, app.Quota{MemoryMB: new(1024)}, func(s quotaTest) {
		s.ok(s.Create(asAdmin(s.t), sized("web", 1, 128)))
		s.settle()
		s.ok(s.update("web", app.Canary, func(a *app.App) { a.MemoryMB = 512 }))
		s.step()

		small := func(n int) func(*app.App) {
			return func(a *app.App) {
				a.MemoryMB = 128
				a.Instances = n
				a.Image = "bad"
			}
		}
		s.refused(s.update("web", app.Rolling, small(6)))
		s.ok(s.update("web", app.Rolling, small(5)))
	})
}

// Whatever users do, what runs in the end fits the quota. The seeds are fixed, and the scheduler comes to rest after each
// change, so that a failure can be repeated.
func TestRandomChangesStayWithinTheQuota(t *testing.T) {
	for _, seed := range []uint64{1, 2, 218} {
		testRandomChanges(t, seed)
	}
}

func testRandomChanges(t *testing.T, seed uint64) {
	withQuota(t, app.Quota{MemoryMB: new(1024), Instances: new(6), Volumes: new(8)}, func(s quotaTest) {
		for round := range uint64(40) {
			for user := range uint64(4) {
				s.randomChange(rand.New(rand.NewPCG(seed, round<<8|user)))
				synctest.Wait()
			}

			s.step()
			if round%4 < 3 {
				continue
			}

			memory := 0
			indices := map[string]int{}
			for _, as := range s.settle() {
				key := fmt.Sprint(as.App.Name, "/", as.Index)
				memory += max(0, as.App.MemoryMB-indices[key])
				indices[key] = max(indices[key], as.App.MemoryMB, 1)
				if as.App.MemoryMB == 0 {
					s.t.Fatalf("seed %d: %s has no limit", seed, key)
				}
			}
			if memory > 1024 || len(indices) > 6 || len(s.Volumes().List()) > 8 {
				s.t.Fatalf("seed %d: got %d MiB in %v, and %d volumes", seed, memory, indices, len(s.Volumes().List()))
			}
		}
	})
}

// randomChange ignores errors, since most changes are refused.
func (s quotaTest) randomChange(r *rand.Rand) {
	ctx := asAdmin(s.t)
	name := fmt.Sprint("app", r.IntN(3))
	a := sized(name, r.IntN(7), []int{0, 64, 512}[r.IntN(3)], []string{"data"}[:r.IntN(2)]...)
	switch r.IntN(8) {
	case 0:
		s.Create(ctx, a)
	case 1:
		s.Scale(ctx, name, a.Instances)
	case 2:
		s.SetStopped(ctx, name, r.IntN(3) == 0)
	case 3:
		s.Rollback(ctx, name, 0)
	case 4:
		s.Promote(ctx, name)
	default:
		s.update(name, []app.Strategy{app.Rolling, app.Recreate, app.Canary}[r.IntN(3)], func(to *app.App) {
			to.Instances = a.Instances
			to.MemoryMB = a.MemoryMB
			to.Volumes = a.Volumes
			to.Image = []string{"img", "bad"}[r.IntN(2)]
		})
	}
}
