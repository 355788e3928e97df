package clustertest_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

const migratingFile = `name: shop
volumes: {data: {}, uploads: {}}
services:
  db: {image: cluster/shop/web, command: [database], expose: [8080], volumes: ["data:/data"]}
  migrate:
    image: cluster/shop/web
    command: [migrate]
    environment: ["SCHEMA=${JOB:-}", "FAIL=${JOB_FAILS:-}"]
    depends_on: [db]
  web:
    image: cluster/shop/web
    command: [site]
    expose: [8080]
    environment: ["SCHEMA=${WEB:-}", "CONVERT=${WEB:-}", "FAIL=${WEB_FAILS:-}"]
    volumes: ["uploads:/uploads"]
    depends_on: {migrate: {condition: service_completed_successfully}}
`

// A migratingShop runs migratingFile. Its database takes a while to restart, and the site can't start without it.
type migratingShop struct {
	*clustertest.Cluster
	t      *testing.T
	dir    string
	cell   *clustertest.Node
	schema atomic.Pointer[string] // the database's file; nil while that is down
}

func newMigratingShop(t *testing.T) *migratingShop {
	s := &migratingShop{Cluster: newSnapshotCluster(t), t: t, dir: t.TempDir()}
	s.cell = s.AddCell("a", clustertest.WithPeerPort)
	must(0, s.PushImage("cluster/shop/web", s.Ready.Token))(t)
	must(0, os.WriteFile(filepath.Join(s.dir, "compose.yaml"), []byte(migratingFile), 0o600))(t)

	migrate := func(p *clustertest.Process) bool {
		time.Sleep(time.Second)
		file := s.schema.Load()
		return file != nil && (p.Getenv("SCHEMA") == "" || os.WriteFile(*file, []byte(p.Getenv("SCHEMA")), 0o600) == nil)
	}
	s.Program("database", func(p *clustertest.Process) int {
		file := filepath.Join(p.Mounts[0].Dir, "file")
		if _, err := os.Stat(file); err == nil {
			time.Sleep(10 * time.Second)
		}
		s.schema.Store(&file)
		defer p.Sleep(time.Second)
		defer s.schema.Store(nil)
		return notebook(p)
	})
	s.Program("migrate", func(p *clustertest.Process) int {
		if !migrate(p) || p.Getenv("FAIL") != "" {
			return 1
		}
		return 0
	})
	s.Program("site", func(p *clustertest.Process) int {
		if !migrate(p) {
			return 1
		}
		return notebook(p)
	})
	return s
}

func (s *migratingShop) up(env map[string]string) error {
	ctx := s.t.Context()
	engine := apply.Env{Brain: s.Client, Progress: apply.Silent{}, Force: true}
	files := must(source.Load(ctx, source.Source{Dir: s.dir, Host: "a", Env: env}))(s.t)
	defer time.Sleep(10 * time.Second)
	return execute.New(&engine).Up(ctx, must(prepare.Files(ctx, &engine, files, plan.Options{}))(s.t))
}

func (s *migratingShop) expectSchema(want string) {
	s.t.Helper()
	s.Wait("the database runs", func() bool { return s.schema.Load() != nil })
	if got := must(os.ReadFile(*s.schema.Load()))(s.t); string(got) != want {
		s.t.Fatalf("the schema is %q, want %q", got, want)
	}
}

func TestRestoringDataUndoesAMigration(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		env     map[string]string
		project bool
	}{
		"failed app":              {map[string]string{"WEB": "new", "WEB_FAILS": "1"}, false},
		"failed app, project":     {map[string]string{"WEB": "new", "WEB_FAILS": "1"}, true},
		"failed job":              {map[string]string{"WEB": "new", "JOB": "new", "JOB_FAILS": "1"}, false},
		"failed job, project":     {map[string]string{"JOB": "new", "JOB_FAILS": "1"}, true},
		"successful app":          {map[string]string{"WEB": "new"}, false},
		"successful job, project": {map[string]string{"WEB": "new", "JOB": "new"}, true},
	} {
		runVirtual(t, name, func(t *testing.T) {
			ctx := t.Context()
			s := newMigratingShop(t)
			must(0, s.up(map[string]string{"JOB": "old"}))(t)
			if err := s.up(tt.env); (err != nil) != (tt.env["WEB_FAILS"]+tt.env["JOB_FAILS"] != "") {
				t.Fatalf("the release has ended with %v", err)
			}
			s.expectSchema("new")

			if tt.project {
				d := must(s.RollBackProject(ctx, app.ProjectRollback{Project: "shop", RestoreData: true}))(t)
				expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "from before release 2")
			} else {
				must(s.RollbackData(ctx, "web.shop", app.RestoreData))(t)
			}

			time.Sleep(30 * time.Second)
			s.expectSchema("old")
			if web := s.Status("web.shop"); web.RunningRevision(1) != 1 || web.App.GuardsData() {
				t.Errorf("the old version doesn't run: %+v, %+v", web.App.Rollout, web.Instances)
			}
			if kept := snapshotNames(t, s.Cluster, "data.shop", app.SnapshotReplaced); len(kept) != 1 {
				t.Errorf("the restore has kept %v", kept)
			}
			if _, err := s.RollbackData(ctx, "web.shop", app.RestoreData); !errors.Is(err, app.ErrInvalid) {
				t.Errorf("restoring twice: got %v", err)
			}
		})
	}
}

// pushDatabase pushes a version of cluster/db that has these variables.
func pushDatabase(t *testing.T, c *clustertest.Cluster, env ...string) {
	base, via := c.RegistryEndpoint()
	image := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Config: v1.Config{Cmd: []string{"db"}, Env: env}}))(t)
	login := remote.WithAuth(&authn.Basic{Username: "test", Password: c.Ready.Token})
	must(0, remote.Write(must(name.ParseReference(base.Host+"/db"))(t), image, remote.WithTransport(via), login))(t)
}

func TestAnAutomaticUpdateOnlyRestoresWhatNobodyElseWrote(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	t.Parallel()
	for what, tt := range map[string]struct {
		failure                            string
		compose, shared, restart, recovers bool
		check                              app.Check
	}{
		"app":                   {failure: "FAIL=1", recovers: true},
		"service":               {failure: "FAIL=1", compose: true, recovers: true},
		"command as check":      {failure: "FAIL=1", check: app.Check{Type: app.CheckCommand, Command: "check"}, recovers: true},
		"listens a moment":      {failure: "LIFE=300ms", check: app.Check{Type: app.CheckCommand, Command: "check"}, recovers: true},
		"mute port":             {failure: "LIFE=20s MUTE=1", compose: true, recovers: true},
		"client of a mute port": {failure: "LIFE=20s MUTE=1 CLIENT=1", compose: true},
		"client between scans":  {failure: "LIFE=300ms MUTE=1 CLIENT=1"},
		"unwatched":             {failure: "LIFE=20s MUTE=1", restart: true},
		"another writer":        {failure: "FAIL=1", shared: true},
		"served a moment":       {failure: "LIFE=2s", compose: true},
		"crashes later on":      {failure: "LIFE=8s"},
	} {
		runVirtual(t, what, func(t *testing.T) {
			c := newSnapshotCluster(t)
			cell := c.AddCell("a")
			c.Program("db", func(p *clustertest.Process) int {
				life, err := time.ParseDuration(p.Getenv("LIFE"))
				if err != nil {
					return notebook(p)
				}
				_ = os.WriteFile(filepath.Join(p.Mounts[0].Dir, "file"), []byte("an order"), 0o600) // without it, the app doesn't wait
				_ = p.Serve(&http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					if p.Getenv("MUTE") != "" && r.Method == http.MethodOptions {
						panic(http.ErrAbortHandler)
					}
				})})
				if p.Getenv("CLIENT") != "" {
					if resp, err := clustertest.HTTPClient(t).Get("http://" + p.Attachment.IP.String() + ":8080"); err == nil {
						resp.Body.Close()
					}
				}
				select {
				case <-time.After(life):
				case <-p.Stopped:
				}
				return 1
			})

			c.Program("check", func(p *clustertest.Process) int { return len(p.Getenv("CONVERT")) })

			spec := notebookSpec("data")
			spec.Volumes[0].Shared = true
			if tt.shared {
				c.Create("other", 1, spec)
			}

			pushDatabase(t, c)
			db := app.App{Name: "db", Spec: app.Spec{Image: "cluster/db", Ports: []int{8080}, Volumes: spec.Volumes, Compose: tt.compose}}
			db.Instances = 1
			db.Check = tt.check
			db.Follow.Tags = app.FollowTag
			must(c.CreateApp(t.Context(), db))(t)
			waitForNotes(c, "db", "/write/good", "good;")
			time.Sleep(10 * time.Second)

			pushDatabase(t, c, strings.Fields("CONVERT=half "+tt.failure)...)
			if tt.restart {
				c.Wait("the new version runs", func() bool { all := cell.Processes(); return len(all) == 1 && all[0].Getenv("LIFE") != "" })
				cell.Stop()
				cell.Start()
			}
			time.Sleep(90 * time.Second)
			if r := c.Status("db").App.Rollout; r == nil || r.State != app.RolloutFailed || r.Data.Restored != tt.recovers {
				t.Fatalf("got the rollout %+v", r)
			}
			if !tt.recovers {
				waitForChoice(t, c, "db")
				if c.Status("db").App.RestoresData(time.Now()) {
					t.Error("clients are told to wait for a restore")
				}
				must(c.RollbackData(t.Context(), "db", app.RestoreData))(t)
			}
			waitForNotes(c, "db", "/", "good;")
		})
	}
}

func TestRollbackAcrossAChangedMountChangesNothing(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		s := newShop(t)
		s.must(s.up(`volumes: {old: {}}
services: {db: {image: cluster/test, volumes: ["old:/data"]}}`))
		s.must(s.up(`volumes: {old: {}, new: {}}
services: {db: {image: cluster/test, volumes: ["old:/archive", "new:/data"]}}`))
		time.Sleep(10 * time.Second)

		if _, err := s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop"}); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("got %v, want a refusal before the release begins", err)
		}
	})
}
