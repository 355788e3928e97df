package clustertest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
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
)

// A writerProject is a Compose project whose services count how many of them run at once.
type writerProject struct {
	*clustertest.Cluster
	t        *testing.T
	dir      string
	name     string
	overlaps atomic.Int32
}

func newWriterProject(t *testing.T) *writerProject {
	w := &writerProject{Cluster: clustertest.New(t), t: t, dir: t.TempDir(), name: "shop"}
	var running atomic.Int32
	w.Program("writer", func(p *clustertest.Process) int {
		if running.Add(1) > 1 {
			w.overlaps.Add(1)
		}
		defer running.Add(-1)

		select {
		case <-p.Stopped:
			time.Sleep(300 * time.Millisecond) // a database flushes its buffers
		case <-p.Killed:
		}
		return 0
	})
	return w
}

// deploy applies a file in which each service mounts source.
func (w *writerProject) deploy(o plan.Options, src string, services ...string) error {
	text := "name: " + w.name + "\nvolumes: {data: {}}\nservices:\n"
	for _, name := range services {
		text += fmt.Sprintf("  %s: {image: cluster/test, command: [writer], restart: always, volumes: ['%s:/data']}\n", name, src)
	}
	w.must(os.WriteFile(filepath.Join(w.dir, "compose.yaml"), []byte(text), 0o600))

	files, err := source.Load(w.t.Context(), source.Source{Dir: w.dir, Host: "brain"})
	w.must(err)
	e := &apply.Env{Brain: w.Client, Progress: apply.Silent{}}
	d, err := prepare.Files(w.t.Context(), e, files, o)
	if err == nil {
		_, err = execute.New(e).Run(w.t.Context(), d)
	}
	return err
}

func (w *writerProject) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// waitOn waits until the only instance of an app runs its newest revision on a cell.
func (w *writerProject) waitOn(name, cell string) {
	w.t.Helper()
	w.Wait(name+" runs on "+cell, func() bool {
		s := w.Status(name)
		return len(s.Instances) == 1 && s.Instances[0].Cell == cell && s.RunningRevision(s.App.Revision) == 1
	})
}

func TestOldAndNewNeverOverlap(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"data", "/srv/db"} {
		runVirtual(t, filepath.Base(source), func(t *testing.T) {
			w := newWriterProject(t)
			ctx := t.Context()
			w.AddCell("a", "--allow-path", "/srv")
			w.must(w.deploy(plan.Options{}, source, "db"))
			_, err := w.Restart(ctx, "db.shop", -1)
			w.must(err)
			w.waitOn("db.shop", "a")

			if err := w.deploy(plan.Options{}, source, "postgres"); err == nil || !strings.Contains(err.Error(), "'ltc stop db.shop'") {
				t.Fatalf("a rename that leaves the old service: got %v, want a refusal", err)
			}
			w.must(w.deploy(plan.Options{Prune: true}, source, "postgres"))

			// This client doesn't wait for the old service, so the cell has to.
			renamed := w.Status("postgres.shop").App
			renamed.Name = "sql.shop"
			renamed.DataPeers = []string{"sql.shop"}
			w.must(w.RemoveApp(ctx, "postgres.shop", false))
			_, err = w.CreateApp(ctx, renamed)
			w.must(err)
			w.waitOn("sql.shop", "a")

			_, err = w.SetStopped(ctx, "sql.shop", true)
			w.must(err)
			w.Wait("sql has stopped", func() bool { return !w.Status("sql.shop").MayWrite() })
			w.must(w.deploy(plan.Options{}, source, "db"))
			if _, err := w.SetStopped(ctx, "sql.shop", false); !errors.Is(err, app.ErrConflict) {
				t.Errorf("starting the former service: got %v, want ErrConflict", err)
			}
			if n := w.overlaps.Load(); n > 0 {
				t.Errorf("%d containers started beside another writer", n)
			}

			w.must(w.deploy(plan.Options{}, source, "db", "sql"))
			_, err = w.SetStopped(ctx, "sql.shop", false)
			w.must(err)
			w.Wait("the services of one file share the data", func() bool { return w.overlaps.Load() == 1 })
		})
	}
}

func TestServiceStaysWithItsHostPath(t *testing.T) {
	clustertest.Virtual(t, testServiceStaysWithItsHostPath)
}

func testServiceStaysWithItsHostPath(t *testing.T) {
	w := newWriterProject(t)
	ctx := t.Context()
	w.AddCell("b", "--allow-path", "/srv")
	w.must(w.deploy(plan.Options{}, "/srv/db", "db"))
	w.AddCell("a", "--allow-path", "/srv")

	w.must(w.RemoveApp(ctx, "db.shop", false))
	w.must(w.deploy(plan.Options{}, "/srv/db", "postgres"))
	w.waitOn("postgres.shop", "b")

	w.must(w.Drain(ctx, "b", 0))
	w.Wait("it says why it stays", func() bool {
		return strings.Contains(w.Status("postgres.shop").Instances[0].Reason, "'ltc volume forget /srv/db --cell b --project shop'")
	})
	if err := w.ForgetHostPath(ctx, "shop", api.ForgetPathRequest{Path: "/srv/db", Cell: "a"}); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("forgetting it on the wrong cell: got %v, want ErrNotFound", err)
	}
	w.must(w.ForgetHostPath(ctx, "shop", api.ForgetPathRequest{Path: "/srv/db", Cell: "b"}))
	w.waitOn("postgres.shop", "a")
}

func TestSharedPathIsHandedToAnotherCell(t *testing.T) {
	clustertest.Virtual(t, testSharedPathIsHandedToAnotherCell)
}

func testSharedPathIsHandedToAnotherCell(t *testing.T) {
	w := newWriterProject(t)
	w.AddCell("b", "--allow-path", "/srv:shared")
	w.must(w.deploy(plan.Options{}, "/srv/db", "db"))
	w.AddCell("a", "--allow-path", "/srv")
	w.AddCell("c", "--allow-path", "/srv:shared")

	w.must(w.Drain(t.Context(), "b", 0))
	w.waitOn("db.shop", "c")
	if w.overlaps.Load() > 0 {
		t.Error("the new container started before the old one had ended")
	}
}

func TestRenameWithItsDirectoryAndBack(t *testing.T) {
	clustertest.Virtual(t, testRenameWithItsDirectoryAndBack)
}

func testRenameWithItsDirectoryAndBack(t *testing.T) {
	w := newWriterProject(t)
	w.AddCell("a", "--allow-path", "/srv")
	w.must(w.deploy(plan.Options{}, "/srv/db", "db"))
	if err := w.deploy(plan.Options{}, "/srv/pg", "pg"); err == nil || !strings.Contains(err.Error(), "'ltc stop db.shop'") {
		t.Fatalf("a rename that leaves the old service: got %v, want a refusal", err)
	}
	w.must(w.deploy(plan.Options{Prune: true}, "/srv/pg", "pg"))

	// Going back to a service that has been stopped for its successor starts it again.
	_, err := w.SetStopped(t.Context(), "pg.shop", true)
	w.must(err)
	w.Wait("pg has stopped", func() bool { return !w.Status("pg.shop").MayWrite() })
	w.must(w.deploy(plan.Options{}, "/srv/pg", "sql"))
	w.must(w.deploy(plan.Options{Prune: true}, "/srv/pg", "pg"))
	w.waitOn("pg.shop", "a")

	w.name = "store"
	if err := w.deploy(plan.Options{Prune: true}, "/srv/pg", "pg"); err == nil || !strings.Contains(err.Error(), "'ltc stop pg.shop'") {
		t.Errorf("a renamed project: got %v, want a refusal", err)
	}
	if n := w.overlaps.Load(); n > 0 {
		t.Errorf("%d containers started beside another writer", n)
	}
}
