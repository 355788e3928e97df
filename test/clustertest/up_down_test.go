package clustertest_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
)

// A shop is the Compose project shop in a cluster with one cell.
type shop struct {
	*clustertest.Cluster
	t      *testing.T
	engine *apply.Env
	source source.Source
}

func newShop(t *testing.T) shop {
	c := clustertest.New(t)
	c.AddCell("a")
	return shop{c, t, &apply.Env{Brain: c.Client, Progress: apply.Silent{}}, source.Source{Dir: t.TempDir(), Host: "laptop"}}
}

func (s shop) write(services string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.source.Dir, "compose.yaml"), []byte("name: shop\n"+services), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s shop) up(services string) error {
	s.write(services)
	_, err := composeUp(s.t.Context(), s.engine, s.source, plan.Options{})
	return err
}

func (s shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s shop) project() source.ComposeProject {
	p, err := source.OpenProject(s.t.Context(), s.source)
	s.must(err)
	return p
}

// volumes returns the IDs of the volumes that aren't deleted, by name.
func (s shop) volumes() map[string]string {
	all, err := s.Client.Volumes(s.t.Context())
	s.must(err)
	ids := map[string]string{}
	for _, v := range all {
		if !v.Removing {
			ids[v.Name] = v.ID
		}
	}
	return ids
}

func TestAFailedMigrationKeepsTheOldVersionAndRunsOnce(t *testing.T) {
	clustertest.Virtual(t, testAFailedMigrationKeepsTheOldVersionAndRunsOnce)
}

func testAFailedMigrationKeepsTheOldVersionAndRunsOnce(t *testing.T) {
	s := newShop(t)
	var good, bad atomic.Int32
	s.Program("good", func(*clustertest.Process) int { good.Add(1); return 0 })
	s.Program("bad", func(*clustertest.Process) int { bad.Add(1); return 3 })
	const file = `services:
  migrate: {image: cluster/test, command: [VERSION]}
  web: {image: cluster/test, environment: [A=VERSION], depends_on: {migrate: {condition: service_completed_successfully}}}`
	s.must(s.up(strings.ReplaceAll(file, "VERSION", "good")))
	web := s.Status("web.shop").Instances[0].GUID

	err := s.up(strings.ReplaceAll(file, "VERSION", "bad"))
	if err == nil || !strings.Contains(err.Error(), "exit 3") {
		t.Errorf("got %v, want the migration's exit code", err)
	}
	if now := s.Status("web.shop"); now.Instances[0].GUID != web || now.App.Env["A"] != "good" {
		t.Errorf("got %+v, want the old container of web", now)
	}
	if a := s.Status("migrate.shop").App; good.Load() != 1 || bad.Load() != 1 || a.Args[0] != "good" {
		t.Errorf("the old migration ran %d times and the new one %d times, and the command is %v", good.Load(), bad.Load(), a.Args)
	}
}

// Earlier versions ran one-shot services as tasks, and recorded nothing about volumes.
func TestUpTakesOverAnOldProject(t *testing.T) { clustertest.Virtual(t, testUpTakesOverAnOldProject) }

func testUpTakesOverAnOldProject(t *testing.T) {
	s := newShop(t)
	ctx := t.Context()
	s.Program("migrate", func(*clustertest.Process) int { return 0 })

	old := app.App{Name: "migrate.shop", ApplySet: "shop", Scale: app.Scale{Instances: 1}, Spec: app.Spec{
		Image: "cluster/test", Args: []string{"migrate"}, Volumes: []app.Volume{
			{Source: "data", Path: "/data", Shared: true}, {Source: "unknown", Path: "/unknown", Shared: true},
			{Source: app.PathVolume("/state"), Path: "/state"},
		},
	}}

	_, err := s.CreateTask(ctx, app.Task{Name: old.Name, App: old, TTL: app.Duration(10 * 365 * 24 * time.Hour)})
	s.must(err)
	_, err = await.Task(ctx, s.engine, old.Name)
	s.must(err)
	before := s.volumes()
	migrateFrom(t, s.Cluster, 2)
	s.must(s.up(`services:
  migrate: {image: cluster/test, command: [migrate], volumes: [data:/data, /state]}
  web: {image: cluster/test, depends_on: {migrate: {condition: service_completed_successfully}}}
volumes: {data: }`))
	if _, err := s.Task(ctx, old.Name); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v for the task, want it gone", err)
	}
	if now := s.volumes(); len(now) != 3 || now["data"] != before["data"] || now["path_state"] != before["path_state"] {
		t.Errorf("got the volumes %v, want %v", now, before)
	}

	s.must(control.Down(ctx, s.engine, source.ComposeProject{Name: "shop"}, control.DownOptions{Volumes: true}))
	if now := s.volumes(); len(now) != 1 || now["unknown"] == "" {
		t.Errorf("got the volumes %v, want only the one that no file has declared", now)
	}
}

func TestCopiesOfDirectoriesAndExternalVolumesOutlastEverything(t *testing.T) {
	clustertest.Virtual(t, testCopiesOfDirectoriesAndExternalVolumesOutlastEverything)
}

func testCopiesOfDirectoriesAndExternalVolumesOutlastEverything(t *testing.T) {
	s := newShop(t)
	ctx := t.Context()
	const file = `services:
  db: {image: cluster/test, volumes: [./files:/files, data:/data, outside:/outside]}
volumes: {data: , outside: {external: true}}`
	s.source.LeaveData = []string{"outside"}

	check := func(after string, err error) {
		t.Helper()
		s.must(err)
		if now := s.volumes(); len(now) != 2 || now["files"] == "" || now["outside"] == "" {
			t.Fatalf("after %s: got the volumes %v, want files and outside", after, now)
		}
	}

	s.must(s.up(file))
	check("down -v", control.Down(ctx, s.engine, s.project(), control.DownOptions{Volumes: true}))
	s.must(s.up(file))
	_, err := control.Remove(ctx, s.engine, []string{"db.shop"}, control.RemoveOptions{Volumes: true})
	check("remove --volumes", err)
	check("down -v without a file", control.Down(ctx, s.engine, source.ComposeProject{Name: "shop"}, control.DownOptions{Volumes: true}))
	s.must(s.up("services: {tests: {image: cluster/test, volumes: [files:/files]}}\nvolumes: {files: }"))
	check("down -v of a file that has a volume of that name", control.Down(ctx, s.engine, s.project(), control.DownOptions{Volumes: true}))
}

func TestAFailedServiceEndsInTheForegroundAndComesBackOtherwise(t *testing.T) {
	clustertest.Virtual(t, testAFailedServiceEndsInTheForegroundAndComesBackOtherwise)
}

func testAFailedServiceEndsInTheForegroundAndComesBackOtherwise(t *testing.T) {
	s := newShop(t)
	ctx := t.Context()
	var runs atomic.Int32
	s.Program("tests", func(p *clustertest.Process) int { runs.Add(1); p.Println("failed"); return 5 })
	s.write("services: {db: {image: cluster/test}, tests: {image: cluster/test, command: [tests], depends_on: [db]}}")
	files, err := source.Load(ctx, s.source)
	s.must(err)
	d, err := prepare.Files(ctx, s.engine, files, plan.Options{Services: []string{"tests"}})
	s.must(err)
	var told []string
	code, err := execute.New(s.engine).UpAttached(ctx, d, execute.Attachment{
		AbortOnExit: true, Line: func(l app.LogLine) error { told = append(told, l.Text); return nil },
		Exited: func(in app.Instance, _ bool) { told = append(told, in.App) },
	})
	if err != nil || code != 5 || runs.Load() != 1 || !slices.Equal(told, []string{"failed", "tests.shop"}) {
		t.Errorf("got %d, %v and %q after %d runs, want 5 and the line before the exit after one", code, err, told, runs.Load())
	}
	if db := s.Status("db.shop"); db.App.Restart != app.RestartOnFailure || db.RunningCount() != 1 {
		t.Errorf("got %+v, want db to keep running, and to come back after a crash", db)
	}
}
